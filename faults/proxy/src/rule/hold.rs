//! A hold: which message it waits for, and what has happened to the one that it caught.
//!
//! Guarantee: it catches at most one message, on whichever connection and thread, and none after it
//! was released.

use super::TrafficDirection;
use crate::kafka::summary::Summary;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// Whether a hold waits for a request or for a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Message {
    /// `disconnect`: the sender's connection is closed when the request is caught.
    Request {
        disconnect: bool,
    },
    Response,
}

/// The messages of which a hold catches the first.
#[derive(Clone, Copy, Debug)]
pub struct Selection {
    pub message: Message,
    pub api: i16,
    /// On the listeners of controllers, instead of those of brokers.
    pub is_of_controllers: bool,
    /// Of the message.
    pub direction: TrafficDirection,
    /// The client ids whose messages always pass.
    pub spared: &'static [&'static str],
}

impl Selection {
    /// Whether such a connection can have the message. `by_node`: the rule's node opened it.
    pub(crate) fn includes(&self, is_to_controller: bool, by_node: bool) -> bool {
        let node_sends = by_node == (self.message != Message::Response);
        let excluded = if node_sends { TrafficDirection::In } else { TrafficDirection::Out };
        self.is_of_controllers == is_to_controller && self.direction != excluded
    }
}

/// How far a caught message has come.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Delivery {
    /// It is in the proxy.
    Waiting,
    /// The connection to its receiver ended first.
    Lost,
    /// The request was sent, and its response may follow.
    Unanswered,
    /// It was sent, and no response follows.
    Sent,
    /// `None`: the response could not be decoded.
    Answered(Option<Summary>),
}

/// The message that a hold has caught.
#[derive(Clone, Debug)]
pub struct Caught {
    /// The node of the rule that caught it.
    pub target: i32,
    /// The client id of the request, and the node that it is for.
    pub client_id: String,
    pub server: i32,
    pub version: i16,
    /// `None`: it could not be decoded.
    pub summary: Option<Summary>,
    /// Messages of the same API and client id that passed while it was held.
    pub overtaken_by: u64,
    pub delivery: Delivery,
    /// Until it was sent or lost.
    pub held_for: Duration,
}

/// The state of one held message, which the rules of a fault and their connections share.
#[derive(Debug)]
pub struct Hold {
    pub selection: Selection,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    caught: Option<(Caught, Instant)>,
    is_released: bool,
}

impl Hold {
    /// A hold that has caught nothing. It applies once a rule with it is added.
    pub fn new(selection: Selection) -> Hold {
        Hold { selection, state: Mutex::default() }
    }

    /// The message with its current delivery, also after the release; `None`: none was caught.
    pub fn caught(&self) -> Option<Caught> {
        self.state().caught.as_ref().map(|(caught, _)| caught.clone())
    }

    /// Whether a rule with this hold was removed, so that it catches and holds nothing more.
    pub fn is_released(&self) -> bool {
        self.state().is_released
    }

    pub(crate) fn release(&self) {
        self.state().is_released = true;
    }

    /// A message begins. Returns whether the hold waits for it.
    pub(crate) fn observe(&self, is_response: bool, api: i16, client_id: &str) -> bool {
        let selection = &self.selection;
        if (selection.message == Message::Response, selection.api) != (is_response, api) {
            return false;
        }
        match &mut self.state().caught {
            None => !selection.spared.contains(&client_id),
            Some((caught, _)) => {
                let is_waiting = caught.delivery == Delivery::Waiting;
                caught.overtaken_by += u64::from(is_waiting && caught.client_id == client_id);
                false
            }
        }
    }

    /// Returns whether this is the one message. Another connection may have been faster.
    pub(crate) fn catch(&self, caught: Caught) -> bool {
        let mut state = self.state();
        let is_first = state.caught.is_none() && !state.is_released;
        if is_first {
            state.caught = Some((caught, Instant::now()));
        }
        is_first
    }

    pub(crate) fn report(&self, delivery: Delivery) {
        if let Some((caught, since)) = &mut self.state().caught {
            if caught.delivery == Delivery::Waiting {
                caught.held_for = since.elapsed();
            }
            caught.delivery = delivery;
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
