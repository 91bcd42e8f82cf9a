//! The exchange of messages with one driver process: it passes replies and outcomes to their
//! instances, and detects violations of the protocol.
//!
//! Guarantees: writing never blocks, and every wait for a reply ends. Only the first failure is
//! reported, before any waiting thread continues. Nothing that the driver writes after it counts.

use super::protocol::{Hello, Message, Reply, Request, SendOutcome, VERSION, printable};
use running_time::Instant;
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Condvar, Mutex, MutexGuard};
use std::time::Duration;

const LINE_BYTES_MAX: u64 = 64 << 20;
/// Of a login banner before the hello.
const IGNORED_LINES_MAX: u32 = 1000;
/// Longer than the Java client blocks by default (`max.block.ms`).
const REPLY_TIMEOUT: Duration = Duration::from_secs(75);

/// Gets the outcomes of a producer, on the thread that reads. The error is a violation.
pub(crate) type OnOutcomes = Box<dyn Fn(Vec<SendOutcome>) -> Result<(), String> + Send>;
/// Gets the reason of a failure, and when the driver last worked. Returns the whole message.
pub(super) type OnFailure = Box<dyn Fn(&str, Instant) -> String + Send + Sync>;

pub(super) struct Channel {
    state: Mutex<State>,
    changed: Condvar,
    /// `None`: the driver was asked to exit.
    input: Mutex<Option<Sender<Vec<u8>>>>,
    unwritten_bytes: AtomicUsize,
    on_failure: OnFailure,
}

#[derive(Default)]
struct State {
    hello: Option<Hello>,
    ignored_lines: u32,
    pings: u64,
    /// Hellos and pongs.
    answers: u64,
    answered: Option<Instant>,
    instances: BTreeMap<u32, Mailbox>,
    last_instance: u32,
    failure: Option<String>,
}

struct Mailbox {
    awaits_reply: bool,
    reply: Option<Box<Reply>>,
    on_outcomes: Option<OnOutcomes>,
}

impl Channel {
    /// Also returns the lines for [`Channel::write_to`].
    pub(super) fn new(on_failure: OnFailure) -> (Channel, Receiver<Vec<u8>>) {
        let (input, lines) = channel();
        let (state, changed, unwritten_bytes) = Default::default();
        let input = Mutex::new(Some(input));
        (Channel { state, changed, input, unwritten_bytes, on_failure }, lines)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no holder of this lock panics")
    }

    fn input(&self) -> MutexGuard<'_, Option<Sender<Vec<u8>>>> {
        self.input.lock().expect("no holder of this lock panics")
    }

    pub(super) fn send(&self, instance: Option<u32>, request: &Request<'_>) {
        let line = request.line(instance);
        if let Some(input) = &*self.input() {
            self.enqueue(input, line);
        }
    }

    fn enqueue(&self, input: &Sender<Vec<u8>>, line: Vec<u8>) {
        self.unwritten_bytes.fetch_add(line.len(), Ordering::Relaxed);
        // A driver that has closed its stdin answers no more pings.
        let _ = input.send(line);
    }

    pub(super) fn unwritten_bytes(&self) -> usize {
        self.unwritten_bytes.load(Ordering::Relaxed)
    }

    /// Returns when the driver last answered one.
    pub(super) fn ping(&self) -> Option<Instant> {
        let mut state = self.state();
        state.pings += 1;
        self.send(None, &Request::Ping);
        state.answered
    }

    /// Asks the driver to exit, and closes its stdin.
    pub(super) fn close(&self) {
        // In this order, because an exit while the channel is open is a failure.
        if let Some(input) = self.input().take() {
            self.enqueue(&input, Request::Exit.line(None));
        }
        self.changed.notify_all();
    }

    pub(super) fn is_closed(&self) -> bool {
        self.input().is_none()
    }

    pub(super) fn fail(&self, reason: &str, since: Instant) {
        self.state().failure.get_or_insert_with(|| (self.on_failure)(reason, since));
        self.close();
    }

    pub(super) fn failure(&self) -> Option<String> {
        self.state().failure.clone()
    }

    /// `None`: the channel was closed first.
    pub(super) fn hello(&self) -> Option<Hello> {
        self.wait(Duration::MAX, |state| state.hello.clone())
    }

    pub(super) fn add_instance(&self, on_outcomes: Option<OnOutcomes>) -> u32 {
        let state = &mut *self.state();
        state.last_instance += 1;
        let mailbox = Mailbox { awaits_reply: false, reply: None, on_outcomes };
        state.instances.insert(state.last_instance, mailbox);
        state.last_instance
    }

    pub(super) fn remove_instance(&self, instance: u32) {
        self.state().instances.remove(&instance);
    }

    /// `None`: the instance or the channel is closed.
    pub(super) fn call(&self, instance: u32, request: &Request<'_>) -> Option<Box<Reply>> {
        let began = Instant::now();
        self.state().instances.get_mut(&instance)?.awaits_reply = true;
        self.send(Some(instance), request);
        let reply =
            self.wait(REPLY_TIMEOUT, |state| state.instances.get_mut(&instance)?.reply.take());
        if reply.is_none() && !self.is_closed() {
            let (name, seconds) = (request.name(), REPLY_TIMEOUT.as_secs());
            self.fail(&format!("did not reply to {name} within {seconds} s"), began);
        }
        reply
    }

    fn wait<T>(&self, limit: Duration, take: impl Fn(&mut State) -> Option<T>) -> Option<T> {
        let (began, mut state) = (Instant::now(), self.state());
        loop {
            let found = take(&mut state);
            if found.is_some() || self.is_closed() || began.elapsed() >= limit {
                return found;
            }
            let waited = self.changed.wait_timeout(state, Duration::from_millis(100));
            state = waited.expect("no holder of this lock panics").0;
        }
    }

    /// Returns once the channel or the pipe is closed.
    pub(super) fn write_to(&self, mut stdin: impl Write, lines: Receiver<Vec<u8>>) {
        for line in lines {
            if stdin.write_all(&line).is_err() {
                return;
            }
            self.unwritten_bytes.fetch_sub(line.len(), Ordering::Relaxed);
        }
    }

    /// Returns at the end of the output.
    pub(super) fn read_from(&self, stdout: impl Read) {
        let (mut stdout, mut line) = (BufReader::with_capacity(1 << 16, stdout), Vec::new());
        let violation = loop {
            line.clear();
            let read = stdout.by_ref().take(LINE_BYTES_MAX).read_until(b'\n', &mut line);
            if line.len() as u64 == LINE_BYTES_MAX {
                break format!("wrote a line of more than {} MiB", LINE_BYTES_MAX >> 20);
            }
            if read.is_err() || !line.ends_with(b"\n") {
                return;
            }
            if let Err(violation) = self.receive(&line) {
                break violation;
            }
        };
        // After the driver's exit, `kubectl run --rm` writes that it has deleted the pod.
        if !self.is_closed() {
            self.fail(&violation, Instant::now());
        }
        let _ = std::io::copy(&mut stdout, &mut std::io::sink());
    }

    fn receive(&self, line: &[u8]) -> Result<(), String> {
        let message = serde_json::from_slice(line);
        let mut state = self.state();
        match message {
            _ if state.failure.is_some() => {}
            Ok(message) => state.receive(message)?,
            Err(_) if state.may_ignore(line) => state.ignored_lines += 1,
            Err(error) => {
                let beginning = String::from_utf8_lossy(&line[..line.len().min(1 << 16)]);
                let (line, error) = (printable(&beginning), printable(&error.to_string()));
                return Err(format!("wrote \"{line}\", which is no message ({error})"));
            }
        }
        self.changed.notify_all();
        Ok(())
    }
}

impl State {
    fn may_ignore(&self, line: &[u8]) -> bool {
        self.hello.is_none() && !line.starts_with(b"{") && self.ignored_lines < IGNORED_LINES_MAX
    }

    fn receive(&mut self, message: Message) -> Result<(), String> {
        match message {
            Message::Hello(Hello { protocol, .. }) if protocol != VERSION => {
                Err(format!("uses version {protocol} of the protocol instead of {VERSION}"))
            }
            Message::Hello(hello) => {
                let (library, version) = (printable(&hello.library), printable(&hello.version));
                self.hello.get_or_insert(Hello { library, version, ..hello });
                self.count_answer()
            }
            _ if self.hello.is_none() => Err("wrote another message before its hello".to_owned()),
            Message::Pong => self.count_answer(),
            Message::Reply(reply) => {
                let mailbox = self.instances.get_mut(&reply.instance).filter(|to| to.awaits_reply);
                let mailbox = mailbox.ok_or("wrote a reply without a request")?;
                (mailbox.awaits_reply, mailbox.reply) = (false, Some(reply));
                Ok(())
            }
            Message::Outcomes { instance, outcomes } => {
                let receiver = self.instances.get(&instance).and_then(|to| to.on_outcomes.as_ref());
                receiver.ok_or("wrote outcomes of an instance that is no open producer")?(outcomes)
            }
        }
    }

    fn count_answer(&mut self) -> Result<(), String> {
        (self.answers, self.answered) = (self.answers + 1, Some(Instant::now()));
        // The first hello answers no ping.
        match self.answers > self.pings + 1 {
            true => Err("answered more pings than it received".to_owned()),
            false => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_channel_is_closed_before_the_driver_can_read_the_request_to_exit() {
        // Only some rounds switch threads within `close`.
        for round in 0..2000 {
            let (channel, lines) = Channel::new(Box::new(|reason, _| reason.to_owned()));
            std::thread::scope(|scope| {
                scope.spawn(|| channel.close());
                assert_eq!(lines.recv().unwrap(), Request::Exit.line(None));
                assert!(channel.is_closed(), "round {round}");
            });
        }
    }
}
