//! Results of at-most-once calls that arrive after the end of their attempts. For example, a payment times out after
//! 30 seconds, and its worker reports a success after 40. That report is the best evidence of what happened.
//!
//! Such a result is no event, since the run may have ended by then. The store keeps it beside the run. Code that reads
//! the run (a *reader*) adds it to its read-only copy, for the person who decides about the unknown outcome. If the
//! call is still in doubt, a late output also [settles it](super::answer).

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize};

use crate::ids::{Address, Attempt, StepIndex};
use crate::json::Json;
use crate::run::Run;
use crate::time::Timestamp;

/// What a worker has reported too late. It has one of `output`, `output_bytes` and `error`, and is stored as JSON.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LateResult {
    /// The step.
    pub step: Address,
    /// The attempt.
    pub attempt: Attempt,
    /// When the result arrived.
    pub at: Timestamp,
    /// What the call has returned.
    #[serde(
        default,
        deserialize_with = "present",
        skip_serializing_if = "Option::is_none"
    )]
    pub output: Option<Json>,
    /// The length of an output that cannot be kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub output_bytes: Option<usize>,
    /// Why the call has failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<Arc<str>>,
}

impl LateResult {
    /// A result whose content is still to be set.
    pub fn new(step: Address, attempt: Attempt, at: Timestamp) -> Self {
        Self {
            step,
            attempt,
            at,
            output: None,
            output_bytes: None,
            error: None,
        }
    }
}

impl Run {
    /// The calls of which an attempt was settled as having had no effect, and has then reported a success.
    pub(in crate::run) fn contradicted_calls(&self) -> BTreeSet<StepIndex> {
        let without_effect = &self.facts.calls.doubts.without_effect;
        let settled_late = self.late_settlements();
        late_successes(self)
            .filter(|attempt| match settled_late.get(attempt) {
                Some(settlement) => !settlement.how.had_effect(),
                None => without_effect.contains(attempt),
            })
            .map(|(step, _)| step)
            .collect()
    }

    /// Whether the last attempt of a call was settled as having had no effect, and then reported a success. A retry
    /// would repeat that call.
    pub(in crate::run) fn is_contradicted(&self, step: StepIndex) -> bool {
        self.was_settled_without_effect(step) && self.has_succeeded_late(step)
    }

    /// Whether the last attempt of a call has reported a success after its end.
    pub(super) fn has_succeeded_late(&self, step: StepIndex) -> bool {
        let last = (step, self.last_attempt(step));
        late_successes(self).any(|it| it == last)
    }
}

/// The attempts that have reported a success too late. Only a reader's copy of a run has any.
fn late_successes(run: &Run) -> impl Iterator<Item = (StepIndex, Attempt)> {
    let successes = run.late_results().iter().filter(|it| it.error.is_none());
    successes.filter_map(|late| Some((run.find(late.step.as_str())?, late.attempt)))
}

/// Reads a member for which `null` is a value.
fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Json>, D::Error> {
    Json::deserialize(deserializer).map(Some)
}
