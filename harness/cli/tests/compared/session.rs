//! The requests to one broker, and its responses in their order.

use crate::answer::{self, Fields};
use crate::connection::{Connection, Received};
use crate::requests::{check_response, text};
use std::fmt::Debug;
use std::time::{Duration, Instant};
use wire::api::key;
use wire::{Guarded, Request, frame, messages as m};

/// How long a broker may respond with an error that goes away, such as that of a coordinator that
/// is loading.
const SETTLED_WITHIN: Duration = Duration::from_secs(30);

/// Errors of a broker that is not ready: LEADER_NOT_AVAILABLE, NOT_LEADER_OR_FOLLOWER,
/// COORDINATOR_LOAD_IN_PROGRESS, COORDINATOR_NOT_AVAILABLE, NOT_COORDINATOR,
/// CONCURRENT_TRANSACTIONS.
const PASSING: [i16; 6] = [5, 6, 14, 15, 16, 51];

/// One response.
pub struct Step {
    pub name: String,
    pub fields: Fields,
}

pub struct Session {
    pub port: u16,
    /// `None`: the listener has no authentication.
    pub user: Option<&'static str>,
    connection: Connection,
    pub steps: Vec<Step>,
}

impl Session {
    pub fn new(port: u16) -> Session {
        Session { port, user: None, connection: Connection::to(port), steps: Vec::new() }
    }

    /// A session that logs in with the user's password.
    pub fn of_user(port: u16, user: &'static str) -> Session {
        let connection = connect(port, Some(user));
        Session { port, user: Some(user), connection, steps: Vec::new() }
    }

    /// The next requests go to this broker.
    pub fn connect_to(&mut self, port: u16) {
        (self.port, self.connection) = (port, connect(port, self.user));
    }

    /// Records the first response, also if its error usually goes away.
    pub fn ask_once<R: Request>(&mut self, name: &str, version: i16, body: &R)
    where
        R::Response: Guarded + Debug,
    {
        let fields = self.send(version, body).map_or_else(closed, |answer| answer::fields(&answer));
        self.record(R::KEY, version, name, fields);
    }

    /// Sends a request until the broker is ready to respond to it, and records the response.
    /// `None`: the broker closed the connection.
    pub fn ask<R: Request>(&mut self, name: &str, version: i16, body: &R) -> Option<R::Response>
    where
        R::Response: Guarded + Debug,
    {
        self.ask_until(name, version, body, |_| true)
    }

    /// Like [`Session::ask`], for a response that changes until `done`.
    pub fn ask_until<R: Request>(
        &mut self,
        name: &str,
        version: i16,
        body: &R,
        done: impl Fn(&R::Response) -> bool,
    ) -> Option<R::Response>
    where
        R::Response: Guarded + Debug,
    {
        let deadline = Instant::now() + SETTLED_WITHIN;
        loop {
            let answer = self.send(version, body);
            let fields = match &answer {
                Some(answer) => answer::fields(answer),
                None => closed(),
            };
            let is_ready = answer.as_ref().is_none_or(&done) && !is_passing(&fields);
            if is_ready || Instant::now() > deadline {
                self.record(R::KEY, version, name, fields);
                return answer;
            }
            std::thread::park_timeout(Duration::from_millis(20));
        }
    }

    /// Sends the frame of a request with the correlation id 7, and records the response.
    pub fn ask_frame(&mut self, name: &str, api_key: i16, version: i16, request: &[u8]) {
        self.ask_frame_until(name, (api_key, version), request, |_| true);
    }

    /// Like [`Session::ask_frame`], for a response that changes until `done`.
    pub fn ask_frame_until(
        &mut self,
        name: &str,
        (api_key, version): (i16, i16),
        request: &[u8],
        done: impl Fn(&Fields) -> bool,
    ) {
        let deadline = Instant::now() + SETTLED_WITHIN;
        loop {
            let fields = self.send_frame((api_key, version), request);
            if done(&fields) && !is_passing(&fields) || Instant::now() > deadline {
                return self.record(api_key, version, name, fields);
            }
            std::thread::park_timeout(Duration::from_millis(20));
        }
    }

    /// Like [`Session::ask_once`], for the frame of a request.
    pub fn ask_frame_once(&mut self, name: &str, (api_key, version): (i16, i16), request: &[u8]) {
        let fields = self.send_frame((api_key, version), request);
        self.record(api_key, version, name, fields);
    }

    fn send_frame(&mut self, (api_key, version): (i16, i16), request: &[u8]) -> Fields {
        self.connection.send_frame(request);
        match self.connection.receive() {
            Received::Frame(mut frame) => {
                let answered = frame::read_response_head(&mut frame, api_key, version);
                assert_eq!(answered, Ok(7));
                let text = check_response(api_key, version, &mut frame);
                let text = text.unwrap_or_else(|error| panic!("{api_key} v{version}: {error}"));
                answer::fields_of(&text)
            }
            Received::Closed => {
                self.connection = connect(self.port, self.user);
                closed()
            }
            Received::Nothing => {
                self.connection = connect(self.port, self.user);
                Fields::from([("answer".to_owned(), "none".to_owned())])
            }
        }
    }

    fn record(&mut self, api_key: i16, version: i16, name: &str, fields: Fields) {
        let api = wire::api::api_name(api_key);
        let user = self.user.map(|user| format!(" by {user}")).unwrap_or_default();
        self.steps.push(Step { name: format!("{api} v{version}, {name}{user}"), fields });
    }

    /// Repeats a request until `done`, and records nothing.
    pub fn wait_until<R: Request>(
        &mut self,
        version: i16,
        body: &R,
        done: impl Fn(&R::Response) -> bool,
    ) where
        R::Response: Guarded + Debug,
    {
        let deadline = Instant::now() + SETTLED_WITHIN;
        loop {
            let answer = self.send(version, body);
            if answer.as_ref().is_some_and(&done) {
                return;
            }
            assert!(Instant::now() < deadline, "the last answer of {}: {answer:?}", self.port);
            std::thread::park_timeout(Duration::from_millis(20));
        }
    }

    /// Sends a request once, and records nothing.
    pub fn send<R: Request>(&mut self, version: i16, body: &R) -> Option<R::Response>
    where
        R::Response: Guarded,
    {
        let correlation_id = self.connection.send(R::KEY, version, body);
        match self.connection.receive() {
            Received::Frame(mut frame) => {
                let answered = frame::read_response_head(&mut frame, R::KEY, version);
                assert_eq!(answered, Ok(correlation_id));
                let answer = frame::decode(&mut frame, version);
                Some(answer.unwrap_or_else(|error| panic!("{} v{version}: {error}", R::KEY)))
            }
            Received::Closed => {
                self.connection = connect(self.port, self.user);
                None
            }
            Received::Nothing => panic!("no answer to API {} version {version}", R::KEY),
        }
    }
}

fn connect(port: u16, user: Option<&str>) -> Connection {
    let mut connection = Connection::to(port);
    if let Some(user) = user {
        let body = m::SaslHandshakeRequest::default().with_mechanism(text("PLAIN"));
        let offered: m::SaslHandshakeResponse = connection.ask(key::SASL_HANDSHAKE, 1, &body);
        assert_eq!(offered.error_code, 0, "{offered:?}");
        let password = format!("\0{user}\0{user}-secret");
        let body = m::SaslAuthenticateRequest::default().with_auth_bytes(password.into());
        let answer: m::SaslAuthenticateResponse = connection.ask(key::SASL_AUTHENTICATE, 2, &body);
        assert_eq!(answer.error_code, 0, "{answer:?}");
    }
    connection
}

fn closed() -> Fields {
    Fields::from([("connection".to_owned(), "closed".to_owned())])
}

fn is_passing(fields: &Fields) -> bool {
    let errors = fields.iter().filter(|(path, _)| path.ends_with("error_code"));
    errors.into_iter().any(|(_, code)| code.parse().is_ok_and(|code| PASSING.contains(&code)))
}
