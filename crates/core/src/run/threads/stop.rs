//! Handles the stop button of a chat page, which ends the run that the thread is executing (its current *turn*).
//!
//! A stop is a cancel that also saves the half-written answer. Streamed text is not in the journal, so after a plain
//! cancel it would be gone when the page reloads. `streamed` collects the text and the reasoning of the running
//! attempts, and `stop_turn` records them together with the cancel.

use std::sync::Arc;

use crate::delta::Channel;
use crate::event::AddedEvent;
use crate::ids::{Attempt, StepIndex};
use crate::limits::STOPPED_TEXT_BYTES;
use crate::model::Grounds;
use crate::run::machine::context::Context;
use crate::run::{Phase, Rejected, Run, StepStatus, Streamed};

impl Run {
    /// The texts and the reasoning that the running attempts have streamed. Any that would exceed `STOPPED_TEXT_BYTES`
    /// in total is left out.
    #[doc(hidden)]
    pub fn streamed(
        &self,
        text_of: impl Fn(StepIndex, Channel, Attempt) -> Option<String>,
    ) -> Vec<Streamed> {
        let mut streamed = Vec::new();
        let mut room = STOPPED_TEXT_BYTES;
        for (step, state) in self.steps_that_are(StepStatus::Running) {
            for channel in Channel::ALL {
                let text = text_of(step, channel, state.attempt);
                let Some(text) = text.filter(|text| text.len() <= room) else {
                    continue;
                };
                room -= text.len();
                let addition = match channel {
                    Channel::Text => AddedEvent::TextStopped { text: text.into() },
                    Channel::Reasoning => AddedEvent::GroundsNoted(Arc::new(Grounds {
                        reasoning: text,
                        ..Grounds::default()
                    })),
                };
                streamed.push(Streamed {
                    step,
                    attempt: state.attempt,
                    addition,
                });
            }
        }
        streamed
    }

    /// Decides a stop. If the run is already failing or cancelled, the streamed texts are dropped as in any cancel.
    pub(in crate::run) fn stop_turn(
        &self,
        cx: &mut Context<'_>,
        by: Option<&Arc<str>>,
        streamed: Vec<Streamed>,
    ) -> Result<(), Rejected> {
        self.request_cancel(cx)?;
        for text in streamed {
            // An attempt may have ended since its text was collected, and that text is then out of date.
            let is_current = self.status_of(text.step) == Some(StepStatus::Running)
                && self.last_attempt(text.step) == text.attempt;
            if self.phase == Phase::Running && is_current {
                cx.note(self.added(text.step, text.addition));
            }
        }
        cx.attribute_to(by);
        Ok(())
    }
}
