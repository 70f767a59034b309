//! Records the *grounds* of a model's answer: its reasoning and the sources that it cites, which a chat page can show.
//! They are not a part of the step's output. So when an `llm` or `agent` step gets an answer in a run of a thread,
//! they are stored in a separate event.

use std::sync::Arc;

use crate::event::AddedEvent;
use crate::ids::StepIndex;
use crate::limits::TURN_GROUNDS_BYTES;
use crate::run::machine::context::Context;
use crate::run::{Outcome, Phase, Run};

impl Run {
    /// Like [`Run::settle_model`], but also records the answer's grounds if the answer is accepted.
    pub(in crate::run) fn settle_with_grounds(
        &self,
        cx: &mut Context<'_>,
        step: StepIndex,
        mut outcome: Outcome,
        duration_us: u64,
    ) -> Option<Outcome> {
        let grounds = outcome.take_grounds().map(|it| Arc::new(it.truncated()));
        let outcome = self.settle_model(cx, step, outcome, duration_us)?;
        // The grounds are only for display. A run that has used up its room for them goes on without.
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
