//! What holds up the calls of a tool, for readers of runs. Nothing here adds a gate.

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
    /// For all other calls.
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
        // With endpoints, the tool's own gate is not that of a call whose endpoint is unknown.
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
