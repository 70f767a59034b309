//! Finds out whether the *body* of a call, its code in a worker, is still running although its attempt has ended for
//! the run.
//!
//! A timeout does not stop that code. A payment that timed out may still go through a minute later, so it must not be
//! repeated or undone while its body runs. The journal cannot know whether it does. The task queues can, because workers
//! list their running tasks in their requests, so a decision asks them through `RunningBodies`.

use std::fmt;
use std::sync::Arc;

use crate::ids::StepIndex;
use crate::run::Run;

/// Knows which bodies go on in workers after the end of their attempts.
pub trait RunningBodies: fmt::Debug + Send + Sync {
    /// Whether a worker may still be running an ended attempt of this call.
    fn is_running(&self, run: &Run, call: StepIndex) -> bool;
}

impl Run {
    /// Gives later turns a way to ask which bodies are running. `make` is called only if the run may need that.
    pub fn watch_bodies(&mut self, make: impl FnOnce() -> Arc<dyn RunningBodies>) {
        // A rewind can put any call in doubt, also in the turn that records it.
        let knows_of_rewind = self.rewound().is_some() || self.live.rewinds.is_some();
        if self.facts.calls.doubts.is_used() || self.facts.undos.is_used() || knows_of_rewind {
            self.live.bodies.get_or_insert_with(make);
        }
    }

    /// Whether the last attempt of a call with `reconcile` may still have its effect. Only decisions may ask, since
    /// the answer is not in the journal.
    pub(in crate::run) fn is_body_running(&self, step: StepIndex) -> bool {
        self.facts.calls.doubts.calls.contains_key(&step)
            && !self.has_reported_its_error(step)
            && self.is_body_reported(step)
    }

    /// Whether the body of a call with `reconcile` has itself reported the error of its last attempt, and so is over.
    pub(in crate::run) fn has_reported_its_error(&self, step: StepIndex) -> bool {
        let call = self.facts.calls.doubts.calls.get(&step);
        call.is_some_and(|call| call.returned_attempt == Some(self.last_attempt(step)))
    }

    /// Whether the task queues say that an ended attempt of this call may go on. Only decisions may ask.
    pub(in crate::run) fn is_body_reported(&self, step: StepIndex) -> bool {
        let bodies = self.live.bodies.as_ref();
        bodies.is_some_and(|bodies| bodies.is_running(self, step))
    }

    /// The refusal to repeat a call whose body is still running.
    pub(in crate::run) fn still_running_message(&self, step: StepIndex) -> String {
        format!(
            "step {}: a worker may still be running the call, so it cannot be repeated yet; wait for its end, or stop that worker",
            self.name_of(step)
        )
    }
}
