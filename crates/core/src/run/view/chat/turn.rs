//! Keeps the chat messages of one turn (one run of a thread) up to date while a page follows it.
//!
//! `update` is called when the run has new events. It makes an `Entry` for each new text or call that the page's
//! `Sight` selects, reads again the entries whose steps have changed, and arranges all entries into messages. Between
//! events, `add_piece` appends streamed text, usually without arranging anything again.
//!
//! The server sends the page only what was added to these messages, and a stream cannot put a part in front of one that
//! it has sent. Several rules here exist for that reason.

use std::sync::Arc;

use super::calls::ShownCall;
use super::grounds::reasoning_id;
use super::ids;
use super::message::{Answer, Call, Message, Part, Status, Text, UserMessage};
use super::progress::{self, has_asked, is_at_work, is_replaced, precedes};
use super::sight::Sight;
use super::texts::ShownText;
use super::values::{ProxiedReply, Values, Wanted};
use crate::delta::{Channel, LivePiece};
use crate::ids::{Attempt, RunId, Seq, StepIndex};
use crate::json::Json;
use crate::run::{Phase, Run, RunStatus, StepStatus};
use crate::time::Timestamp;

/// The messages of one turn, as a page with a given `Sight` sees them.
#[derive(Debug)]
pub struct TurnMessages {
    sight: Arc<Sight>,
    /// The texts and calls that may be shown, in the order of their steps.
    entries: Vec<Entry>,
    /// How many steps were scanned for entries.
    scanned: usize,
    /// The run's latest event during the last update, and how many entries that update got through. An update that
    /// stopped for a payload continues from there.
    updated: (Seq, usize),
    values: Values,
    /// Whether the user's messages are read with their text and files, or left empty.
    has_words: bool,
    /// The message that has started the turn, if a pass has sent it.
    sent: Option<UserMessage>,
    /// The user's messages that have answered the turn's questions.
    answers: Vec<UserMessage>,
    /// The result, if it is a string.
    result: String,
    messages: Vec<Message>,
    /// The event of the run that `messages` shows.
    shown: Option<Seq>,
}

/// A step's text or call that may become a part of an answer.
#[derive(Debug)]
struct Entry {
    step: StepIndex,
    id: String,
    /// The step's status, its attempt, the start of that attempt and whether it was approved, when the entry was last
    /// read. The step's input and output change only together with one of these.
    read: Option<(StepStatus, Attempt, Timestamp, bool)>,
    content: Content,
}

#[derive(Debug)]
enum Content {
    Text(ShownText),
    Call(ShownCall),
}

impl TurnMessages {
    /// Creates an empty view, which `update` fills.
    pub fn new(sight: Arc<Sight>) -> Self {
        Self {
            sight,
            entries: Vec::new(),
            scanned: 0,
            updated: (Seq(0), 0),
            values: Values::default(),
            has_words: true,
            sent: None,
            answers: Vec::new(),
            result: String::new(),
            messages: Vec::new(),
            shown: None,
        }
    }

    /// Leaves the user's messages empty, for a reader that needs only their ids.
    #[must_use]
    pub fn without_words(mut self) -> Self {
        self.has_words = false;
        self
    }

    /// The messages as of the last update, with the text that was added since.
    pub fn messages(&self) -> &[Message] {
        &self.messages
    }

    /// Follows the run, which may have any number of new events.
    ///
    /// # Errors
    /// A payload that it needs first. [Lend](TurnMessages::lend) it, and call this again.
    pub fn update(&mut self, run: &Run, proxied: ProxiedReply<'_>) -> Result<(), Wanted> {
        if self.shown == Some(run.seq) {
            return Ok(());
        }
        // Read the user's message once. The other members of the run's input were fixed by the pass that sent it, so
        // they must be hidden before any call is read.
        if let (None, Some(sent), Some(accepted)) = (&self.sent, run.sent(), &run.accepted) {
            let input = self.values.whole(&accepted.input)?;
            let words = if self.has_words { input } else { "{}" };
            self.sent = Some(UserMessage::of_input(&sent.id, words));
            Arc::make_mut(&mut self.sight).hide_inputs_of(input);
        }
        self.scan(run);
        if self.updated.0 != run.seq {
            self.updated = (run.seq, 0);
        }
        // Any entry may return early to ask for a payload. Each drops what it was lent when it is done, so the payloads
        // of only one entry are in memory at a time.
        while let Some(entry) = self.entries.get_mut(self.updated.1) {
            entry.update(&self.sight, run, &mut self.values, proxied)?;
            self.values.give_back();
            self.updated.1 += 1;
        }
        self.read_words(run)?;
        self.values.give_back();
        self.arrange(run);
        Ok(())
    }

    /// Supplies the payload bytes that an update asked for, as text.
    pub fn lend(&mut self, wanted: &Wanted, text: String) {
        self.values.lend(wanted, text);
    }

    /// Adds a piece of streamed text. If the run has events that no update has seen, the piece appears after the next
    /// update.
    #[doc(hidden)]
    pub fn add_piece(&mut self, run: &Run, live: &LivePiece) {
        let piece = &live.delta;
        let is_running = |step: &StepIndex| {
            let state = run.step(*step);
            state.is_some_and(|it| it.status == StepStatus::Running && it.attempt == piece.attempt)
        };
        // Ignore a piece of an attempt that is over. The record has the last word on its text.
        let Some(step) = run.find(piece.step.as_str()).filter(is_running) else {
            return;
        };
        self.scan(run);
        // The entries are sorted by step, and a step's text is its last entry.
        let end = self.entries.partition_point(|entry| entry.step <= step);
        let entry = self.entries[..end].last_mut();
        let Some(Entry {
            id,
            content: Content::Text(text),
            ..
        }) = entry.filter(|entry| entry.step == step)
        else {
            return;
        };
        if live.channel == Channel::Reasoning {
            if text.grounds.add(piece) && self.shown == Some(run.seq) {
                let reasoning = text.grounds.reasoning();
                match find_text(&mut self.messages, &reasoning_id(id)) {
                    Some(part) => {
                        let new = reasoning.get(part.text.len()..);
                        part.text.push_str(new.unwrap_or_default());
                    }
                    // These are the first words of the reasoning, so its part has yet to be made.
                    None if reasoning.len() <= piece.text.len() => self.arrange(run),
                    // The reasoning is hidden, or held back.
                    None => {}
                }
            }
            return;
        }
        let (was_empty, is_appended) = (text.text.is_empty(), text.add(piece));
        if self.shown != Some(run.seq) {
            return;
        }
        // A text that was replaced needs a new arrangement. So does one that was empty, since it had no part yet and
        // may have held back later parts. Otherwise it is enough to extend the existing part.
        if !is_appended || was_empty {
            self.arrange(run);
        } else if let Some(part) = find_text(&mut self.messages, id) {
            part.text.push_str(&piece.text);
        }
    }

    /// Makes the entries of new steps. If a step has both a call and a text, the call comes first.
    fn scan(&mut self, run: &Run) {
        for step in (self.scanned..run.steps.len()).map(StepIndex::from_position) {
            let Some(address) = run.address(step).filter(|_| !run.is_in_undo(step)) else {
                continue;
            };
            let call = ShownCall::of(&self.sight, run, step);
            let call = call.map(|call| (ids::of_call(run.id, &address), Content::Call(call)));
            let text = ShownText::of(&self.sight, run, step, &address);
            let text = text.map(|text| (ids::of_text(run.id, &address), Content::Text(text)));
            let entries = call.into_iter().chain(text).map(|(id, content)| Entry {
                step,
                id,
                read: None,
                content,
            });
            self.entries.extend(entries);
        }
        self.scanned = self.scanned.max(run.steps.len());
    }

    /// Reads the user's replies to the turn's questions, and the run's result if it is a string.
    fn read_words(&mut self, run: &Run) -> Result<(), Wanted> {
        for answer in run.sent_answers().iter().skip(self.answers.len()) {
            let text = self.has_words.then(|| self.values.string(&answer.data));
            let text = text.transpose()?.unwrap_or_default();
            self.answers.push(UserMessage::of_text(&answer.id, text));
        }
        let result = run
            .result
            .as_ref()
            .filter(|_| run.phase == Phase::Completed);
        self.result = match result.filter(|_| run.joined().is_none()) {
            Some(result) => self.values.string(result)?,
            None => String::new(),
        };
        Ok(())
    }

    /// Rebuilds `messages` from the entries: the user's message, then each answer followed by the user's reply to it.
    fn arrange(&mut self, run: &Run) {
        self.shown = Some(run.seq);
        self.messages.clear();
        self.messages.extend(self.sent.clone().map(Message::User));
        // A message that still waits in the thread has no answer yet. One that another turn has taken is answered by
        // that turn, and a run that only replaces the state has nothing to say.
        let has_begun = run.was_admitted() || run.status().is_ended();
        if !has_begun || run.joined().is_some() || run.replaces_state() {
            return;
        }
        let (mut drafts, at_work) = self.drafts(run);
        // A workflow often returns the text that its model has just streamed, which must not appear twice.
        if !is_said(&self.result, &drafts)
            && let Some(last) = drafts.last_mut()
        {
            last.parts.push(Part::Text(Text {
                begins_step: last.ends_with_call(),
                ..result_text(run.id, self.result.clone())
            }));
        }
        // An answer that the user has replied to is over. Only the last one has the status of the run.
        let mut replies = self.answers.iter();
        for (earlier, draft) in drafts.into_iter().enumerate() {
            let reply = replies.next();
            self.messages.push(Message::Answer(Answer {
                id: ids::of_answer(run.id, earlier),
                status: match reply {
                    Some(_) => Status::Completed,
                    None => progress::status(&self.sight, run, &at_work),
                },
                parts: draft.parts,
            }));
            self.messages.extend(reply.cloned().map(Message::User));
        }
    }

    /// Distributes the entries over the turn's answers. It also returns the shown steps that are in progress.
    fn drafts(&self, run: &Run) -> (Vec<Draft>, Vec<StepIndex>) {
        // Each reply of the user ends an answer. It recorded how many steps the run had then, and later steps belong to
        // the next answer.
        let answers = run.sent_answers().iter();
        let ends = Vec::from_iter(answers.map(|answer| answer.steps_before));
        let mut drafts = Vec::from_iter((0..=ends.len()).map(|_| Draft::new()));
        let (mut at_work, mut has_answered) = (Vec::new(), false);
        // The texts since the last question, shown or not.
        let mut recent = Vec::new();
        for Entry {
            step, id, content, ..
        } in &self.entries
        {
            let Some(state) = run.step(*step).filter(|_| !is_replaced(run, *step)) else {
                continue;
            };
            let draft = &mut drafts[ends.partition_point(|end| *end <= step.position())];
            match content {
                Content::Call(_) if self.sight.hides(run, *step) => {}
                Content::Call(call) => {
                    let Some(input) = call.input.clone() else {
                        continue;
                    };
                    let call = Call {
                        id: id.clone(),
                        name: call.name.clone(),
                        input,
                        state: call.state(&self.sight, run, *step, id),
                    };
                    if has_asked(&self.sight, run, *step) {
                        draft.add_withheld(run, &mut recent, Some(*step));
                    }
                    draft.add_call(call, state.completed_at);
                    at_work.extend(is_at_work(run, *step).then_some(*step));
                }
                Content::Text(text) if text.is_shown(run, *step) => {
                    let is_coming = !text.is_question() && is_at_work(run, *step);
                    at_work.extend(is_coming.then_some(*step));
                    if !text.is_question() {
                        recent.push((*step, id.as_str(), text));
                        has_answered |= !text.text.trim().is_empty();
                    } else if state.question.is_some() {
                        draft.add_withheld(run, &mut recent, Some(*step));
                    }
                    draft.add_text(id, text, state.attempted_at);
                    if text.text.is_empty() && is_coming {
                        // This text is about to begin. Hold back all later parts until it has, because a stream could
                        // not put it in front of them afterward.
                        break;
                    }
                }
                Content::Text(text) => recent.push((*step, id.as_str(), text)),
            }
        }
        // A turn that has completed without a result or any visible text shows its last unstreamed answer after all.
        let has_result = run.result.as_ref().is_some_and(|it| it.as_str() != "null");
        let is_mute = run.phase == Phase::Completed && !has_result && !has_answered;
        if let Some(last) = drafts.last_mut().filter(|_| is_mute) {
            last.add_withheld(run, &mut recent, None);
        }
        (drafts, at_work)
    }
}

impl Entry {
    fn update(
        &mut self,
        sight: &Sight,
        run: &Run,
        values: &mut Values,
        proxied: ProxiedReply<'_>,
    ) -> Result<(), Wanted> {
        let is_approved = run.is_call_approved(self.step);
        let state = run.step(self.step);
        let state = state.map(|it| (it.status, it.attempt, it.attempted_at, is_approved));
        if state != self.read {
            match &mut self.content {
                Content::Text(text) => text.update(run, self.step, values, proxied)?,
                Content::Call(call) => call.update(sight, run, self.step, values, proxied)?,
            }
            self.read = state;
        }
        Ok(())
    }
}

/// An answer while its parts are gathered.
struct Draft {
    parts: Vec<Part>,
    /// When the last of the answer's calls ended; `None` while one of them is open.
    calls_ended: Option<Timestamp>,
}

impl Draft {
    fn new() -> Self {
        Self {
            parts: Vec::new(),
            calls_ended: Some(Timestamp::default()),
        }
    }

    fn ends_with_call(&self) -> bool {
        matches!(self.parts.last(), Some(Part::Call(_)))
    }

    fn add_call(&mut self, call: Call, ended: Option<Timestamp>) {
        self.calls_ended = self.calls_ended.zip(ended).map(|(a, b)| a.max(b));
        self.parts.push(Part::Call(call));
    }

    fn add_text(&mut self, id: &str, text: &ShownText, began: Timestamp) {
        let begins_step =
            self.ends_with_call() && self.calls_ended.is_some_and(|ended| ended <= began);
        let parts = text.grounds.around(Text {
            begins_step,
            version: text.version,
            ..Text::new(id.to_owned(), text.text.clone(), text.is_done())
        });
        self.parts.extend(parts.into_iter().map(Part::Text));
    }

    /// Shows a model's answer that was withheld because it did not stream, if it is the last of the `recent` texts.
    /// This happens before the step `question`, which the user might not understand without it, or for `None` at the
    /// end of the turn. The text goes here and not at its step, since a stream cannot put a part in front of one that
    /// it has sent.
    fn add_withheld(
        &mut self,
        run: &Run,
        recent: &mut Vec<(StepIndex, &str, &ShownText)>,
        question: Option<StepIndex>,
    ) {
        // The approval of a call is about its arguments, so only the very last text, which came with them, belongs to
        // it. In the other cases, skip back over empty texts and those that could not be shown. If the text found was
        // streamed, the user has it already and nothing is added.
        let is_of_call = question.is_some_and(|step| !run.is_wait(step));
        let last = recent.drain(..).rfind(|(step, _, text)| {
            let is_earlier = question.is_none_or(|question| precedes(run, *step, question));
            let has_words = text.is_withheld() && is_earlier || text.is_shown(run, *step);
            is_of_call || has_words && !text.text.trim().is_empty()
        });
        if let Some((step, id, text)) = last
            && text.is_withheld()
            && text.is_done()
            && !text.text.is_empty()
            && question.is_none_or(|question| precedes(run, step, question))
            && let Some(state) = run.step(step)
        {
            self.add_text(id, text, state.attempted_at);
        }
    }
}

impl Answer {
    /// The answer of a turn whose run is gone, made from its status and result. `result` must be the value itself, not
    /// a reference to a payload.
    pub fn of_result(run: RunId, status: RunStatus, result: Option<&Json>) -> Self {
        let result = result.filter(|_| status == RunStatus::Completed);
        let text = result.and_then(|result| serde_json::from_str::<String>(result.as_str()).ok());
        let text = text.filter(|text| !text.trim().is_empty());
        Self {
            id: ids::of_answer(run, 0),
            status: Status::of(status),
            parts: Vec::from_iter(text.map(|text| Part::Text(result_text(run, text)))),
        }
    }
}

fn result_text(run: RunId, text: String) -> Text {
    Text::new(ids::of_result(run), text, true)
}

/// Whether the result repeats one of the texts, or the end of their concatenation. White space is ignored, and an empty
/// result counts as said.
fn is_said(result: &str, drafts: &[Draft]) -> bool {
    fn letters(text: &str) -> impl DoubleEndedIterator<Item = char> {
        text.chars().filter(|letter| !letter.is_whitespace())
    }
    let texts = || {
        let parts = drafts.iter().flat_map(|draft| &draft.parts);
        parts.filter_map(|part| match part {
            Part::Text(text) => (!text.is_reasoning).then_some(text.text.as_str()),
            Part::Call(_) => None,
        })
    };
    let mut backward = texts().flat_map(letters).rev();
    (letters(result).rev()).all(|letter| backward.next() == Some(letter))
        || texts().any(|text| letters(text).eq(letters(result)))
}

fn find_text<'a>(messages: &'a mut [Message], id: &str) -> Option<&'a mut Text> {
    let answers = messages.iter_mut().filter_map(|message| match message {
        Message::Answer(answer) => Some(&mut answer.parts),
        Message::User(_) => None,
    });
    answers.flatten().rev().find_map(|part| match part {
        Part::Text(text) if text.id == id => Some(text),
        Part::Text(_) | Part::Call(_) => None,
    })
}
