//! The links in notifications, through which a person answers without a token.
//!
//! When a run asks a question, a notification about it is delivered by another run, which has the notification as its
//! input. That input has a placeholder, which names the question as a `LinkPlace`. The call that sends the notification
//! gets the real link instead (see `values/link.rs`). The placeholder includes the time at which the step asked, so an
//! old link cannot answer a later question of the same step.
//!
//! ```text
//!   answer://17@1750000000000000.0199aaaa-...      the step's index, the time, and the run that asks
//! ```
//!
//! No id of a step and no name of a signal begins with a digit, so these differ from the links of plans. They also
//! lead to questions that no plan names: those of workflows, and the approvals of an agent's calls.

use super::link::{LINK, LinkPlace, LinkRef};
use crate::ids::{RunId, StepIndex};
use crate::json::Json;
use crate::run::{Rejected, Run};
use crate::time::Timestamp;

impl LinkPlace {
    /// The place of the question that a step of `run` asked at the time `since`.
    pub fn of_question(run: RunId, step: StepIndex, since: Timestamp) -> Self {
        Self {
            name: step.to_string().into(),
            item: Some(format!("{}.{run}", since.0).into()),
        }
    }

    /// The step and the time of the question, if this place identifies a single question.
    pub fn question(&self) -> Option<(StepIndex, Timestamp)> {
        let step = self.name.parse().ok()?;
        let since = self.item.as_deref()?.split('.').next()?.parse().ok()?;
        Some((StepIndex(step), Timestamp(since)))
    }

    /// Resolves a link placeholder in a call of the run `caller`, and returns the run that it leads to and the place
    /// within that run. The placeholder of a question names its run, and any other leads to `caller` itself.
    pub fn locate(self, caller: RunId) -> (RunId, Self) {
        let named = self.question().and_then(|(_, since)| {
            let (_, run) = self.item.as_deref()?.split_once('.')?;
            Some((run.parse().ok()?, since))
        });
        match named {
            Some((run, since)) => {
                let item = Some(since.0.to_string().into());
                (run, Self { item, ..self })
            }
            None => (caller, self),
        }
    }
}

impl Run {
    /// The step that a link to the question from the time `since` answers. It is refused if that question is over,
    /// unless the step has an answer and is not asking again.
    pub(in crate::run) fn asker(
        &self,
        (step, since): (StepIndex, Timestamp),
    ) -> Result<StepIndex, Rejected> {
        let is_asking = self.facts.agenda.asking.contains_key(&step);
        // A step that is asking now may have moved on to a later question, which this link must not answer.
        let is_known = match is_asking {
            true => self.is_asked_at(step, since),
            false => self.facts.signals.answer(step).is_some(),
        };
        match is_known {
            true => Ok(step),
            false => Err(Rejected::WaitIsOver(self.name_of(step))),
        }
    }

    /// Whether the step's last wait or attempt began at this time.
    pub(in crate::run) fn is_asked_at(&self, step: StepIndex, since: Timestamp) -> bool {
        self.step(step)
            .is_some_and(|state| state.attempted_at == since)
    }

    /// The link placeholder in the notification that this run delivers, and the notification itself.
    fn delivered_link(&self) -> Option<(String, serde_json::Value)> {
        if !self.traits().carries_message || self.parent().is_some() {
            return None;
        }
        let message = self.whole_input()?.to_value();
        let link = message.pointer("/data/link")?.as_str()?.to_owned();
        link.starts_with(LINK).then_some((link, message))
    }

    /// The notification that this run delivers, with each character of its link placeholder replaced by `mark`.
    pub(super) fn marked_message(&self, mark: &str) -> Option<Json> {
        let (link, mut message) = self.delivered_link()?;
        *message.pointer_mut("/data/link")? = mark.repeat(link.len()).into();
        Some(Json::from_value(&message))
    }

    /// Whether a call may get this link. A placeholder for a question names its run, and an expression could forge one,
    /// so only the placeholder in the run's own notification is accepted.
    pub(super) fn may_give(&self, link: &LinkRef, input: &Json) -> bool {
        let question = link.place(input).and_then(|place| place.question());
        question.is_none()
            || self
                .delivered_link()
                .is_some_and(|(own, _)| input.as_str().get(link.0.clone()) == Some(own.as_str()))
    }
}
