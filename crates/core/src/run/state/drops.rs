//! What a run knows about the cancelling of a workflow's calls. `run/workflow/drops.rs` has the decisions.
//!
//! A call is *dropped* when its caller cancels it, as with `task.cancel()` or `ctx.race`. Only calls that were first
//! made under [`DROPPING_RULES`] can be dropped, so that a run of an earlier release goes on as it would have. The same
//! rules give a function its signals one at a time (`run/waits/one_by_one.rs`).

use crate::event::WaitKind;
use crate::ids::{Attempt, Seq, StepIndex};
use crate::plan::Delivery;
use crate::run::{Run, StepStatus};
use crate::workflow::DROPPING_RULES;

/// How a call is cancelled, and whether it has been.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::run) struct Cancelling {
    /// The version of the rules of the SDK that first made the call.
    pub(in crate::run) rules: u8,
    /// Whether a running attempt is ended when the call is stopped. Otherwise it runs to its end.
    pub(in crate::run) is_interruptible: bool,
    /// Whether its caller has cancelled it after it had begun. A retry of the run that reopens the call clears this.
    pub(in crate::run) is_dropped: bool,
    /// Whether its caller has stopped waiting for it without stopping it. A retry clears this too.
    pub(in crate::run) is_aborted: bool,
    /// Whether the attempt that dropped it has failed, so that the caller's next attempt may continue it.
    pub(in crate::run) may_continue: bool,
}

/// The latest signal that a function was given.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::run) struct LatestSignal {
    /// The wait that it has ended.
    pub(in crate::run) wait: StepIndex,
    /// The event of that end.
    pub(in crate::run) ended: Seq,
    /// Whether the journal shows that it has reached the function.
    pub(in crate::run) has_arrived: bool,
}

/// A running function's word that it can do nothing until another call ends.
#[derive(Clone, Copy, Debug)]
pub(in crate::run) struct Blocked {
    pub(in crate::run) attempt: Attempt,
    pub(in crate::run) known: KnownEnds,
}

/// The ends of calls that a blocked function has got.
#[derive(Clone, Copy, Debug)]
pub(in crate::run) enum KnownEnds {
    /// All up to this event.
    UpTo(Seq),
    /// An earlier SDK never says that it is blocked. It counts as having got every end, and so gets its signals as they
    /// come.
    Assumed,
}

impl Blocked {
    /// Whether the function has got the end that this event has recorded.
    pub(in crate::run) fn has_got(self, end: Seq) -> bool {
        match self.known {
            KnownEnds::UpTo(last) => end <= last,
            KnownEnds::Assumed => true,
        }
    }
}

impl Cancelling {
    pub(in crate::run) fn is_droppable(self) -> bool {
        self.rules >= DROPPING_RULES
    }
}

impl Run {
    /// Whether a function has cancelled this call after it had begun.
    #[doc(hidden)]
    pub fn is_dropped(&self, step: StepIndex) -> bool {
        self.cancelling(step).is_dropped
    }

    /// Whether the function has said that it will not read the outcome of this call.
    pub(in crate::run) fn is_left_unread(&self, step: StepIndex) -> bool {
        let cancelling = self.cancelling(step);
        cancelling.is_dropped || cancelling.is_aborted
    }

    /// Whether the step is a local call that was aborted. Only its function could begin another attempt, and it will not.
    pub(in crate::run) fn gets_no_further_attempt(&self, step: StepIndex) -> bool {
        self.cancelling(step).is_aborted && self.executor(step).starts_on_request()
    }

    /// Whether the signal that ended this wait has gone back, because the function did not read it.
    #[doc(hidden)]
    pub fn has_returned_signal(&self, step: StepIndex) -> bool {
        self.facts.signals.has_returned(step)
    }

    fn cancelling(&self, step: StepIndex) -> Cancelling {
        self.call_state(step)
            .map(|call| call.cancelling)
            .unwrap_or_default()
    }

    /// Whether a stop of this call ends its running attempt. A worker may declare its tool as at most once after the
    /// call was made, and such a call always runs to its end.
    pub(in crate::run) fn is_interruptible(&self, step: StepIndex) -> bool {
        self.cancelling(step).is_interruptible && self.delivery(step) != Delivery::AtMostOnce
    }

    /// Whether a call that had begun was cancelled by a drop or an interruption. For its function it has ended, so that
    /// no replay can start it again, unless it is left for its caller's next attempt.
    pub(in crate::run) fn is_cut_off(&self, step: StepIndex) -> bool {
        let was_interrupted = || self.is_interruptible(step) && self.last_attempt(step).0 > 0;
        self.status_of(step) == Some(StepStatus::Cancelled)
            && (self.is_dropped(step) || was_interrupted())
            && !self.cancelling(step).may_continue
    }

    /// Whether a drop has stopped this call, and the next attempt of its caller may continue it.
    pub(in crate::run) fn is_left_for_next_attempt(&self, step: StepIndex) -> bool {
        self.status_of(step) == Some(StepStatus::Cancelled) && self.cancelling(step).may_continue
    }

    /// Whether this is a wait for a signal that ends only when its function is ready for the next one.
    pub(in crate::run) fn takes_signals_one_by_one(&self, step: StepIndex) -> bool {
        self.facts.workflows.is_used()
            && self.cancelling(step).is_droppable()
            && (self.wait(step)).is_some_and(|wait| wait.kind() == WaitKind::Signal)
    }

    /// Whether this is a sleep or a wait for a signal, whose deadline passes only after the signals that came before it.
    pub(in crate::run) fn keeps_order_with_signals(&self, step: StepIndex) -> bool {
        let kind = || self.wait(step).map(|wait| wait.kind());
        self.cancelling(step).is_droppable()
            && matches!(kind(), Some(WaitKind::Time | WaitKind::Signal))
    }

    /// Whether this wait has taken a signal that it can still give back.
    pub(in crate::run) fn may_return_signal(&self, step: StepIndex) -> bool {
        self.facts.signals.may_return(step)
    }

    /// Notes that a function has got all ends up to the event `after`, and so its latest signal if that is among them.
    pub(in crate::run) fn note_arrival(&mut self, workflow: StepIndex, after: Seq) {
        let record = self.record_mut(workflow);
        if let Some(latest) = record.and_then(|record| record.latest_signal.as_mut()) {
            latest.has_arrived |= latest.ended <= after;
        }
    }
}
