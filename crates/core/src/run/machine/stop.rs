//! A page stops its turn. That cancels the run, and records what its running attempts have streamed.
//!
//! The stop travels as a signal. Only the run's owner has the texts, so it adds them just before the run decides.

use std::sync::Arc;

use serde_json::json;

use super::messages::{Decision, Input, Rejected};
use crate::delta::reasoning_index;
use crate::event::Addition;
use crate::ids::{Attempt, StepIndex};
use crate::json::Json;
use crate::limits::{Limits, STOPPED_TEXT_BYTES};
use crate::model::Grounds;
use crate::run::{Phase, Run, Signal, SignalKind, SignalTo, StepStatus};
use crate::time::Timestamp;

/// Marks the signal that stops a turn. The key of a user's signal is a hash.
const STOPS: Option<u128> = Some(2);
/// Its name, which no wait can have.
const NAME: &str = ":stop";

/// The data of that signal.
type Streamed = Vec<(StepIndex, Attempt, Addition)>;

impl Signal {
    /// The signal with which a page stops a turn. It is accepted and refused as a cancel is.
    pub fn stop_turn(by: Arc<str>) -> Self {
        Self {
            to: SignalTo::Name(NAME.into()),
            data: Json::null(),
            by: Some(by),
            key: STOPS,
            kind: SignalKind::Any,
            sender: Default::default(),
        }
    }

    /// Whether it is that signal.
    pub fn stops_turn(&self) -> bool {
        self.key == STOPS && matches!(&self.to, SignalTo::Name(name) if **name == *NAME)
    }
}

impl Run {
    /// Gives a stop the texts and the reasoning of the running attempts, as far as there is room.
    pub fn add_streamed(
        &self,
        stop: &mut Signal,
        text_of: impl Fn(StepIndex, Attempt) -> Option<String>,
    ) {
        let (mut streamed, mut room) = (Streamed::new(), STOPPED_TEXT_BYTES);
        for (step, state) in self.steps_that_are(StepStatus::Running) {
            for index in [step, reasoning_index(step)] {
                let text = text_of(index, state.attempt);
                let Some(text) = text.filter(|text| text.len() <= room) else {
                    continue;
                };
                room -= text.len();
                let addition = match index == step {
                    true => Addition::TextStopped { text: text.into() },
                    false => Addition::GroundsNoted(Arc::new(Grounds {
                        reasoning: text,
                        ..Grounds::default()
                    })),
                };
                streamed.push((step, state.attempt, addition));
            }
        }
        stop.data = Json::from_value(&json!(streamed));
    }

    /// Decides a stop. If something else is ending the run already, its texts are dropped as they would have been.
    pub(super) fn stop_turn(
        &self,
        stop: &Signal,
        now: Timestamp,
        limits: &Limits,
        decision: &mut Decision,
    ) -> Result<(), Rejected> {
        self.decide_into(Input::Cancel, now, limits, decision)?;
        let streamed: Streamed = serde_json::from_str(stop.data.as_str()).unwrap_or_default();
        for (step, attempt, addition) in streamed {
            let is_running = self.status_of(step) == Some(StepStatus::Running);
            if self.phase == Phase::Running && is_running && self.last_attempt(step) == attempt {
                decision.note(self.added(step, addition));
            }
        }
        for fact in &mut decision.events {
            fact.by.clone_from(&stop.by);
        }
        Ok(())
    }
}
