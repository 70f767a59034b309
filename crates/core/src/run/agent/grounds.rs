//! Records the reasoning and the sources of Crane's own model calls in a turn, which their outputs lack.

use std::sync::Arc;

use crate::event::AddedEvent;
use crate::ids::StepIndex;
use crate::limits::TURN_GROUNDS_BYTES;
use crate::run::machine::context::Context;
use crate::run::{Outcome, Phase, Run};

impl Run {
    /// As [`Run::settle_model`], for an answer that may carry grounds. They count only if the answer does.
    pub(in crate::run) fn settle_with_grounds(
        &self,
        cx: &mut Context<'_>,
        step: StepIndex,
        mut outcome: Outcome,
        duration_us: u64,
    ) -> Option<Outcome> {
        let grounds = outcome.take_grounds().map(|it| Arc::new(it.truncated()));
        let outcome = self.settle_model(cx, step, outcome, duration_us)?;
        if let Some(grounds) = grounds
            && matches!(outcome, Outcome::Completed(_))
            && self.phase != Phase::Cancelling
            && self.grounds_bytes() < TURN_GROUNDS_BYTES
        {
            cx.note(self.added(step, AddedEvent::GroundsNoted(grounds)));
        }
        Some(outcome)
    }
}
