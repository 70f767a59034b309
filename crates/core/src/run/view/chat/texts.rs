//! Tracks the text that a chat page shows for one step.
//!
//! While the step runs, its text grows by streamed pieces, which are stored nowhere. When the attempt ends, the
//! recorded text replaces them, so that the page ends up with what a reload would show. If that does not simply extend
//! the streamed text, as after a failed attempt, `version` changes, and the page's stream starts over.
//!
//! The page's `Sight` selects the steps. Whether a selected model's answer is shown also depends on its `Manner`, that
//! is, on whether it was requested as streamed text, as whole text or as data.

use super::grounds::ShownGrounds;
use super::manner::Manner;
use super::sight::{Sight, takes_words};
use super::values::{ProxiedReply, Values, Wanted, conversation_of};
use crate::delta::StepDelta;
use crate::ids::{Address, Attempt, StepIndex};
use crate::run::view::StepNames;
use crate::run::{Run, StepStatus};

/// Where the record has the text of a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Source {
    /// In the response of a provider.
    Proxied,
    /// In the answer of one of Crane's own model calls. The given step, an agent or the `llm` call itself, has the task
    /// as its input.
    Model(StepIndex),
    /// In the step's output, if that is a string.
    Output,
    /// In the step's question.
    Question,
}

/// A step whose text the page's `Sight` selects.
#[derive(Debug)]
pub(super) struct ShownText {
    source: Source,
    /// How its model answers, once that is known.
    manner: Option<Manner>,
    pub(super) text: String,
    /// The attempt that streamed `text`, and its length in characters; `None` for a recorded text.
    streamed: Option<(Attempt, usize)>,
    pub(super) version: u32,
    pub(super) grounds: ShownGrounds,
}

impl ShownText {
    /// The text of `step` as a page sees it; `None` if `sight` does not select it.
    pub(super) fn of(sight: &Sight, run: &Run, step: StepIndex, address: &Address) -> Option<Self> {
        let (executor, definition) = (run.executor(step), run.definition(step)?);
        let named = sight.steps.as_deref().map(StepNames);
        let source = if takes_words(run, step) {
            Source::Question
        } else if executor.stores_a_request() || definition.is_model_call() {
            // An `agent` or `llm` step makes its model calls as inner steps, which are judged by where that step was
            // called.
            let caller = conversation_of(run, step).unwrap_or(step);
            let is_selected = match named {
                Some(named) => named.around(run, address.as_str()).is_some(),
                None => is_outside_steps(run, caller),
            };
            is_selected.then_some(match executor.stores_a_request() {
                true => Source::Proxied,
                false => Source::Model(caller),
            })?
        } else {
            // Any other call shows its output only if the pass names it exactly. Otherwise naming a step would show the
            // outputs of all tools inside it.
            let is_call = definition.is_call() && !executor.is_body_of_parent();
            (is_call && named?.name_exactly(run, step, address.as_str()))
                .then_some(Source::Output)?
        };
        Some(Self {
            source,
            // A pass with `unstreamed` treats every proxied answer as if it had streamed.
            manner: (sight.unstreamed && source == Source::Proxied).then_some(Manner::Streamed),
            text: String::new(),
            streamed: None,
            version: 0,
            grounds: ShownGrounds::new(sight),
        })
    }

    /// Whether it is a question.
    pub(super) fn is_question(&self) -> bool {
        self.source == Source::Question
    }

    /// Whether the page is shown this text, as far as is known by now.
    pub(super) fn is_shown(&self, run: &Run, step: StepIndex) -> bool {
        match self.source {
            Source::Question => true,
            Source::Proxied => self.manner == Some(Manner::Streamed),
            // A model's summary of the conversation is hidden, since it repeats the results of tools.
            Source::Model(_) => self.manner != Some(Manner::Data) && !run.is_summary(step),
            Source::Output => {
                // A step that has made calls of its own shows no text. While empty, that text would hold back all later
                // parts, including an approval that the step itself waits for.
                let call = run.record_around(step).zip(run.recorded_call(step));
                call.is_none_or(|(record, call)| !record.parents.contains(&call.id))
            }
        }
    }

    /// Whether this is a text answer that was not streamed. A page sees such an answer only before a question or an
    /// approval, or at the end of a turn that has no result and has shown no other answer.
    pub(super) fn is_withheld(&self) -> bool {
        self.manner == Some(Manner::Whole)
    }

    /// Finds out how its model answers. Crane's own calls always stream.
    pub(super) fn read_manner(
        &mut self,
        run: &Run,
        step: StepIndex,
        values: &mut Values,
    ) -> Result<Manner, Wanted> {
        let manner = match (self.source, self.manner) {
            (Source::Proxied, Some(known)) => known,
            (Source::Proxied, None) => values.manner(run, step)?,
            (Source::Model(caller), _) => match values.terms(run, caller)? {
                Some(terms) if terms.has_schema => Manner::Data,
                Some(_) | None => Manner::Streamed,
            },
            (Source::Output | Source::Question, _) => Manner::Streamed,
        };
        Ok(*self.manner.insert(manner))
    }

    /// Whether nothing more will be added.
    pub(super) fn is_done(&self) -> bool {
        self.streamed.is_none()
    }

    /// Updates the text after the step has changed.
    pub(super) fn update(
        &mut self,
        run: &Run,
        step: StepIndex,
        values: &mut Values,
        proxied: ProxiedReply<'_>,
    ) -> Result<(), Wanted> {
        let Some(state) = run.step(step) else {
            return Ok(());
        };
        self.read_manner(run, step, values)?;
        let is_streaming = |(attempt, _): (Attempt, usize)| {
            state.status == StepStatus::Running && state.attempt == attempt
        };
        let is_shown = self.is_shown(run, step);
        let output = run.output(step).filter(|_| is_shown || self.is_withheld());
        // The reasoning and the text stream separately. Each is left alone while its attempt runs, since the record has
        // nothing yet, and is otherwise replaced from the record.
        if !self.grounds.streamed.is_some_and(is_streaming) {
            let grounds = match (self.source, output) {
                (Source::Proxied, Some(_)) => values.grounds(run, step, proxied)?,
                _ => run.grounds(step).filter(|_| is_shown).cloned(),
            };
            self.grounds.replace(grounds.unwrap_or_default());
        }
        if self.streamed.is_some_and(is_streaming) {
            return Ok(());
        }
        let text = match (self.source, output) {
            (Source::Question, _) => state.question.as_deref().unwrap_or_default().to_owned(),
            // An attempt that did not complete has no text, unless a page stopped it and so had the text recorded.
            (_, None) if is_shown => run.stopped_text(step).unwrap_or_default().to_owned(),
            (_, None) => String::new(),
            (Source::Proxied | Source::Model(_), Some(_)) => {
                let reply = values.reply(run, step, proxied)?;
                reply.map_or_else(String::new, |reply| reply.text.clone())
            }
            (Source::Output, Some(output)) => values.string(output)?,
        };
        self.replace(text);
        self.streamed = None;
        Ok(())
    }

    /// Adds a streamed piece of the running attempt. Returns whether the piece was simply appended.
    pub(super) fn add(&mut self, piece: &StepDelta) -> bool {
        let own = self.streamed.filter(|(of, _)| *of == piece.attempt);
        let known = own.map_or(0, |(_, chars)| chars);
        if piece.from > known {
            // An earlier piece was lost, so the rest has to come from the record.
            return false;
        }
        let is_appended = own.is_some() && piece.from == known;
        if is_appended {
            self.text.push_str(&piece.text);
        } else {
            // The piece overwrites the text from its position on. That happens with a new attempt, or when a reader
            // connects again and is sent the text once more. A node that has taken the run over has only the later
            // pieces, so what precedes the piece is kept.
            let kept = self.text.chars().take(piece.from);
            self.replace(kept.chain(piece.text.chars()).collect());
        }
        self.streamed = Some((piece.attempt, piece.from + piece.text.chars().count()));
        is_appended
    }

    fn replace(&mut self, text: String) {
        self.version += u32::from(!text.starts_with(&self.text));
        self.text = text;
    }
}

/// Whether the function of the turn's own workflow has made this call itself.
fn is_outside_steps(run: &Run, step: StepIndex) -> bool {
    let call = run.recorded_call(step);
    call.is_some_and(|call| call.parent.is_none()) && run.added_by(step) == Some(StepIndex(0))
}
