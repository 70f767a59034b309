//! Tracks what a run still waits for before it may start.
//!
//! Take a message that is sent to a thread with a delay of an hour, and that has a concurrency key. Its run first waits
//! out the hour. It then needs a permit of each concurrency key that it claims, and finally waits until the thread
//! admits it as its next turn. A run that is retried after its end queues again, in what is called a new *round*.

use crate::run::{Phase, Run};
use crate::time::Timestamp;

/// How far a run is on the way to its start.
#[derive(Clone, Debug, Default, PartialEq)]
pub(in crate::run) struct Queuing {
    pub(in crate::run) delay: Option<Delay>,
    /// How many of the run's concurrency keys have not given it a permit yet in this round.
    pub(in crate::run) open_claims: usize,
    /// Whether the run's thread has yet to admit it in this round.
    pub(in crate::run) needs_turn: bool,
}

/// The delay of a run.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(in crate::run) struct Delay {
    pub(in crate::run) until: Timestamp,
    is_over: bool,
}

impl Delay {
    pub(in crate::run) fn until(until: Timestamp) -> Self {
        Self {
            until,
            is_over: false,
        }
    }
}

impl Queuing {
    pub(in crate::run) fn end_delay(&mut self) {
        if let Some(delay) = &mut self.delay {
            delay.is_over = true;
        }
    }
}

impl Run {
    /// The time at which the run's delay ends, while the run is waiting for it.
    pub fn delayed_until(&self) -> Option<Timestamp> {
        let delay = self.facts.queuing.delay?;
        let is_open = matches!(self.phase, Phase::Pending | Phase::Running);
        (is_open && !delay.is_over).then_some(delay.until)
    }

    /// The time for which a delayed run was submitted. It stays known after that time, and after the run's end.
    pub fn due_at(&self) -> Option<Timestamp> {
        self.facts.queuing.delay.map(|delay| delay.until)
    }

    /// Whether the run was submitted with a delay.
    pub fn was_delayed(&self) -> bool {
        self.facts.queuing.delay.is_some()
    }

    /// Whether the run has a delay that is not over. This stays true if the run is cancelled during the delay.
    pub fn was_never_due(&self) -> bool {
        self.facts.queuing.delay.is_some_and(|delay| !delay.is_over)
    }

    /// Whether the run is past any delay, and waits for a permit of a concurrency key or for its thread to admit it.
    pub fn is_queued(&self) -> bool {
        let queuing = &self.facts.queuing;
        (queuing.open_claims > 0 || queuing.needs_turn)
            && matches!(self.phase, Phase::Pending | Phase::Running)
            && !self.was_never_due()
    }

    /// Whether the run must not start yet, even if the node has a free slot for it.
    pub(in crate::run) fn is_kept_back(&self) -> bool {
        self.is_queued() || self.was_never_due()
    }
}
