//! Reports what delays the calls of a tool (an open breaker, a rate limit or a pause), so that views of a run can show
//! why a step waits. It only reads the existing gates, and never creates one.

use std::collections::HashMap;
use std::sync::Arc;

use crane_core::Timestamp;
use crane_core::breaker::{Mode, State};

use super::Gates;
use crate::admission::gate::Gate;

/// What holds up the calls at one gate; by default nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Holdup {
    /// Whether its breaker is open or half-open.
    pub(crate) is_tripped: bool,
    /// When its rate or its pause allows the next call.
    pub(crate) next_call_at: Option<Timestamp>,
}

/// What holds up the calls at all gates of a tool.
#[derive(Debug, Default)]
pub(crate) struct Holdups {
    /// Only the endpoints whose calls are held up.
    pub(crate) endpoints: HashMap<Arc<str>, Holdup>,
    /// What holds up the calls to any other endpoint.
    pub(crate) others: Holdup,
}

impl Holdup {
    fn of(gate: &mut Gate, now: Timestamp) -> Self {
        let blocked = gate.obstacle(now);
        Self {
            is_tripped: gate.breaker.state() != State::Closed,
            next_call_at: blocked.next_call_at(),
        }
    }
}

impl Gates {
    /// What holds up the calls of the tool now.
    pub(crate) fn holdups(&self, now: Timestamp) -> Holdups {
        let mut inner = self.lock();
        let mut holdups = Holdups::default();
        // If the tool has endpoints, its own gate says nothing about a call whose endpoint is unknown.
        if inner.endpoints.is_empty() || inner.own.breaker.mode() == Mode::ForcedOpen {
            holdups.others = Holdup::of(&mut inner.own, now);
            return holdups;
        }
        for (endpoint, gate) in &mut inner.endpoints {
            let holdup = Holdup::of(gate, now);
            if holdup != Holdup::default() {
                holdups.endpoints.insert(endpoint.clone(), holdup);
            }
        }
        holdups
    }
}
