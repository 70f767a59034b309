//! Warns when a chat *turn* (one run of a thread) completes and its page showed none of the models' answers.
//!
//! This typically happens when a workflow calls a model through the proxy without streaming, and returns an object. The
//! page sees neither that answer nor the result, so the user gets an empty reply although the run succeeded. To detect
//! it, the run applies the page's own rules (`Sight`) to its steps just before it completes.

use super::manner::Manner;
use super::sight::Sight;
use super::texts::ShownText;
use super::values::{Values, Wanted};
use crate::event::{Event, Fact};
use crate::ids::StepIndex;
use crate::run::Run;
use crate::warning::WarningKind;

const MESSAGE: &str = "the chat page got no answer, because the model calls did not stream or had a schema, and the \
    result was not a string. Return the answer as a string, or stream it. Or call chat_pass with \
    unstreamed=True (chatPass with unstreamed: true in TypeScript), which also shows answers that a guardrail blocked";

impl Run {
    /// The warning to record before the event `end`, if one is due. It is judged by the chat pass that started the
    /// turn.
    pub(in crate::run) fn warn_of_hidden_answer(&self, end: &Event) -> Option<Fact> {
        let (sent, Event::RunCompleted { result }) = (self.sent()?, end) else {
            return None;
        };
        let steps = || (0..self.steps.len()).map(StepIndex::from_position);
        // The warning is only about proxied model calls.
        steps().find(|step| self.executor(*step).stores_a_request())?;
        // A result that is a text is shown as the answer, so the page is not empty.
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
            // One visible text is enough. An answer that did not stream is visible too if the turn returns nothing,
            // because the page then gets it at the end.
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
