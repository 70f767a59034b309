//! Warns when a chat *turn* (one run of a thread) completes and its page showed none of the models' answers, for
//! example because they were not streamed. `Sight` holds the rules for what the page may see, which come from its token
//! (the *chat pass*). `Manner` says how a model was asked to answer: as streamed text, as whole text or as data.

use super::manner::Manner;
use super::sight::Sight;
use super::texts::ShownText;
use super::values::{Values, Wanted};
use crate::event::{Event, Fact};
use crate::ids::StepIndex;
use crate::run::Run;
use crate::warning::WarningKind;

const MESSAGE: &str = "the page has got no answer, because the model calls did not stream or had a schema, and the \
    result is no text; return the answer as a string, stream it, or make the pass with unstreamed=True \
    (unstreamed: true in TypeScript), which also shows what a guardrail has blocked";

impl Run {
    /// The warning to record before the event `end`, if one is due. It is judged by the chat pass that started the
    /// turn.
    pub(in crate::run) fn warn_of_hidden_answer(&self, end: &Event) -> Option<Fact> {
        let (sent, Event::RunCompleted { result }) = (self.sent()?, end) else {
            return None;
        };
        let steps = || (0..self.steps.len()).map(StepIndex::from_position);
        steps().find(|step| self.executor(*step).stores_a_request())?;
        let result = self.payload(result)?.as_str();
        if serde_json::from_str::<String>(result).is_ok_and(|text| !text.trim().is_empty()) {
            return None;
        }
        let sight = Sight {
            steps: sent.filtered_steps.clone(),
            ..Sight::default()
        };
        let (mut values, mut is_hidden) = (Values::default(), false);
        for step in steps().rev() {
            let text = (self.address(step)).and_then(|at| ShownText::of(&sight, self, step, &at));
            let Some(mut text) = text.filter(|it| !it.is_question() && self.output(step).is_some())
            else {
                continue;
            };
            // If a payload is missing, the decision is made again after it is loaded.
            let manner = lending(self, &mut values, |it| text.read_manner(self, step, it));
            if text.is_shown(self, step) || manner == Some(Manner::Whole) && result == "null" {
                return None;
            }
            is_hidden |= self.executor(step).stores_a_request() && manner != Some(Manner::Silent);
        }
        is_hidden.then(|| self.warning(StepIndex(0), WarningKind::HiddenAnswer, MESSAGE))?
    }
}

/// Calls `read` and supplies the payloads that it asks for from the run's memory; `None` if one is not there.
fn lending<T>(
    run: &Run,
    values: &mut Values,
    mut read: impl FnMut(&mut Values) -> Result<T, Wanted>,
) -> Option<T> {
    values.give_back();
    loop {
        let wanted = match read(values) {
            Ok(value) => return Some(value),
            Err(wanted) => wanted,
        };
        let whole = run.payload(&wanted.value)?.as_str();
        let start = &whole[..whole.floor_char_boundary(wanted.bytes)];
        values.lend(&wanted, start.to_owned());
    }
}
