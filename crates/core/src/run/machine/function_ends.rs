//! Records what a workflow's function leaves behind when it ends for good: the signals that it has not read, and the
//! warnings about calls that its cancel has skipped.
//!
//! A function can end in many decisions, since it may return, or be stopped by a cancel, a timeout or a drop. All of
//! them are committed through here.

use super::context::Context;
use crate::event::Event;
use crate::run::Run;

impl Run {
    /// Amends a decision that ends functions. The new events come first, since the decision may also end the run.
    pub(super) fn wind_up_functions(&self, cx: &mut Context<'_>) {
        let mut left = Vec::new();
        for fact in &cx.decision.events {
            let is_cancel = match fact.event {
                Event::StepCancelled { .. } => true,
                Event::StepCompleted { .. } | Event::StepFailed { .. } => false,
                _ => continue,
            };
            if let Some((code, _)) = fact.step
                && let Some(workflow) = self.parent_of(code)
                && self.code_of(workflow) == Some(code)
            {
                left.extend(self.returns_of_unread_signals(workflow));
                if is_cancel {
                    left.extend(self.warnings_of_skipped(code));
                }
            }
        }
        if !left.is_empty() {
            cx.decision.events.splice(..0, left);
        }
    }
}
