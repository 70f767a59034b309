//! What a run waits for before it starts, in this order: the end of its delay, a permit (*place*) of each concurrency
//! key that it *claims*, and its turn in a thread. It queues again in each new *round*, that is, when it is reopened
//! after its end, as by a retry.

use crate::run::{Phase, Run};
use crate::time::Timestamp;

/// How far a run is on the way to its start.
#[derive(Clone, Debug, Default, PartialEq)]
pub(in crate::run) struct Queuing {
    pub(in crate::run) delay: Option<Delay>,
    /// How many of the run's claims have no place yet in this round.
    pub(in crate::run) open_claims: usize,
    /// Whether it still needs its turn in this round.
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
    /// The end of its delay, while it waits for that.
    pub fn delayed_until(&self) -> Option<Timestamp> {
        let delay = self.facts.queuing.delay?;
        let is_open = matches!(self.phase, Phase::Pending | Phase::Running);
        (is_open && !delay.is_over).then_some(delay.until)
    }

    /// The time for which it was submitted, also after that time or its end.
    pub fn due_at(&self) -> Option<Timestamp> {
        self.facts.queuing.delay.map(|delay| delay.until)
    }

    /// Whether it was submitted with a delay.
    pub fn was_delayed(&self) -> bool {
        self.facts.queuing.delay.is_some()
    }

    /// Whether it has a delay that is not over, also if it was cancelled meanwhile.
    pub fn was_never_due(&self) -> bool {
        self.facts.queuing.delay.is_some_and(|delay| !delay.is_over)
    }

    /// Whether it waits for a place of a concurrency key, or for its turn.
    pub fn is_queued(&self) -> bool {
        let queuing = &self.facts.queuing;
        (queuing.open_claims > 0 || queuing.needs_turn)
            && matches!(self.phase, Phase::Pending | Phase::Running)
            && !self.was_never_due()
    }

    /// Whether it must not start yet, even with a slot.
    pub(in crate::run) fn is_kept_back(&self) -> bool {
        self.is_queued() || self.was_never_due()
    }
}
