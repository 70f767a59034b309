//! Keeps a person's answer from being applied to a result that the person never saw.
//!
//! Suppose that a function has a model write a draft, and a person approves it. A deployment then changes the input of
//! the model call. In the next replay, the model writes another draft, but the approval is the same call as before, so
//! the function would get the recorded yes and publish a text that nobody has read. The guard against repeated effects
//! does not object, since model calls may be repeated.
//!
//! The old draft has been *replaced*: the replay reached the question without having used that result, and got a
//! different one from the same target and label. `Position` finds such results, and this file decides what follows:
//!
//! ```text
//!   replaced ─┬─ by the code that has asked ───────────> a warning
//!             ├─ an effect has followed the answer ────> held before the next one; `keep` gives the old result
//!             └─ else ─────────────────────────────────> the question is asked again
//! ```
//!
//! The node notices this at the function's first entry (its message to the node) after the question. The function may
//! have got the old answer by then, so that entry is dropped, and the function runs again. A *held* function is
//! stopped until a person answers `keep`, `repeat` or `fail`.

mod position;

use std::collections::BTreeSet;
use std::sync::Arc;

use super::entry::{CutShort, Deciding};
use super::request::Request;
use crate::event::{Divergence, Event, Note, RecordedCall, Resolution, Unmet};
use crate::ids::StepIndex;
use crate::replay::rehearsal::{Forecast, Verdict};
use crate::run::Run;
use crate::run::state::workflows::{Stage, Workflow};
use crate::warning::WarningKind;
use crate::workflow::{AnswerStatus, WorkflowEntry};
pub(super) use position::{Position, Replacement};

/// What follows from the results that new code has replaced.
enum Consequence {
    Hold(Box<Divergence>),
    /// These questions are asked again, each for its reason.
    Ask(Vec<(StepIndex, Arc<str>)>),
}

/// The key that remembers a person's `repeat` for the result of this call, in any code version.
fn waiver(new: StepIndex) -> Arc<str> {
    format!("replaced by {new}").into()
}

/// The key that remembers a person's `keep`. It is offered only once: if the hold recurs, the call differs in each
/// replay.
fn kept_once(hold: &str) -> Arc<str> {
    format!("kept {hold}").into()
}

impl Workflow {
    /// Folds a person's answer to a hold, if the hold was about replaced results. Returns whether it was.
    pub(super) fn resolve_replaced(&mut self, held: &Divergence, answer: Resolution) -> bool {
        // Only such a hold has both `Missed` and calls in `passed`. There, `passed` are the new calls, and `replaced`
        // the old ones that are paired with them.
        let (Some(Unmet::Missed(id)), [_, ..]) = (&held.unmet, &*held.passed) else {
            return false;
        };
        if answer == Resolution::Repeat {
            self.holds
                .waived
                .extend(held.passed.iter().map(|new| waiver(*new)));
            self.holds.waived.insert(id.clone());
        } else {
            self.holds.waived.insert(kept_once(id));
        }
        // With `keep`, each new call returns the result of its old one from now on. With either answer the function
        // will not make the old call again, so the guard must stop waiting for it.
        for (old, new) in held.replaced.iter().zip(&held.passed) {
            if answer == Resolution::Keep {
                let old = self.answering(*old);
                self.subjects.kept.insert(*new, old);
            }
            if let Some(verdict) = self.verdict(*old) {
                verdict.is_lifted = true;
            }
        }
        true
    }
}

impl Position<'_> {
    /// Names the first old and the first new call of a replacement, for a message.
    fn describe(&self, found: &Replacement) -> String {
        let [old, new] = [&found.old, &found.new].map(|calls| {
            let first = calls.first().map(|step| self.run.name_of(*step));
            first.unwrap_or_default()
        });
        format!("the result of {old} with a different one, that of {new}")
    }

    /// Why a question cannot simply be asked again; `None` if it can.
    fn obstacle(&self, question: StepIndex, found: &[Replacement]) -> Option<String> {
        let (run, calls) = (self.run, &self.record.calls);
        // Only a wait that the function itself will come to can be asked anew. A local call that has ended returns its
        // recorded result, and never comes to the waits inside it.
        if !run.is_wait(question) || run.callers(question).any(|step| self.is_ended(step)) {
            return Some("that question is inside another call".to_owned());
        }
        // Nothing can have followed from a question that is still open.
        let answered = calls
            .get(&question)
            .filter(|it| it.stage == Stage::Ended)?
            .ended;
        // Asking again is too late once the run has acted on the old answer. Not every later effect did that: the
        // calls that new code made on its way to the question do not count, nor the local calls around the new
        // results.
        let new = found.iter().flat_map(|found| &found.new);
        let around_new_results = BTreeSet::from_iter(new.flat_map(|step| run.callers(*step)));
        let (effect, _) = calls.range(question..).find(|(step, state)| {
            let acts_on_answer =
                |call: &RecordedCall| call.has_effect() && !self.is_ahead(**step, question);
            state.added > answered
                && !around_new_results.contains(step)
                && run.recorded_call(**step).is_some_and(acts_on_answer)
                && run.may_have_effect(**step, state)
        })?;
        Some(format!(
            "{} already acted on the answer",
            run.name_of(*effect)
        ))
    }

    /// The hold for a replacement whose question cannot be asked again, unless a person has accepted the replacement.
    fn hold(&self, found: &Replacement, obstacle: &str) -> Option<Divergence> {
        let (run, record) = (self.run, self.record);
        // A `repeat` is remembered in two ways: for the new calls, whatever the version, and under this id for the
        // whole code version. Without the id, a call that differs in each replay would be held each time.
        let version = record.versions.latest.as_deref().unwrap_or_default();
        let id: Arc<str> = format!("replaced {} in {version}", found.old.first()?).into();
        let is_accepted = |new: &StepIndex| {
            (run.callers(*new).chain([*new]))
                .any(|step| record.holds.waived.contains(&waiver(step)))
        };
        if record.holds.waived.contains(&id) || found.new.iter().all(is_accepted) {
            return None;
        }
        let (replaced, passed) = self.pairs(found);
        let may_keep = !replaced.is_empty() && !record.holds.waived.contains(&kept_once(&id));
        let reason = format!(
            "new code replaced {}. A person was asked about the old result in {}, and Crane cannot ask again because \
             {obstacle}. Answer {}\"repeat\" to go on with the new result",
            self.describe(found),
            run.name_of(found.question),
            if may_keep {
                "\"keep\" to go on with the old result, or "
            } else {
                ""
            },
        );
        Some(Divergence {
            reason: reason.into(),
            call: run.shown_calls(found.new.iter().take(1)).pop(),
            error: None,
            recorded: run.shown_calls(found.old.iter()),
            replaced,
            passed,
            may_keep,
            unmet: Some(Unmet::Missed(id)),
        })
    }

    /// Decides what follows from the replaced results of all reached questions that other code has asked. `acts` means
    /// that the function is about to cause an effect or to ask.
    fn consequence(&self, acts: bool) -> Option<Consequence> {
        let (mut held, mut again) = (None, Vec::new());
        for question in self.questions().filter(|step| self.is_of_other_code(*step)) {
            let found = self.replacements(question);
            let Some(first) = found.first() else { continue };
            match self.obstacle(question, &found) {
                Some(why) => {
                    held = held.or_else(|| found.iter().find_map(|it| self.hold(it, &why)))
                }
                None => {
                    let reason = format!("new code replaced {}", self.describe(first));
                    again.push((question, reason.into()));
                }
            }
        }
        // A hold comes before any new question, since `keep` would change what that question is about. With nothing to
        // ask, the hold is put off until the function acts, because a new result does no harm before that.
        match (held, again.is_empty()) {
            (Some(held), false) => Some(Consequence::Hold(held.into())),
            (Some(held), true) => acts.then(|| Consequence::Hold(held.into())),
            (None, false) => Some(Consequence::Ask(again)),
            (None, true) => None,
        }
    }

    /// The warning for a replacement that causes neither a question nor a hold: one by unchanged code, or in a function
    /// that `ends`.
    fn warning(&self, ends: bool) -> Option<String> {
        let questions = self.questions();
        let mut questions = questions.filter(|step| ends || !self.is_of_other_code(*step));
        let found = questions.find_map(|step| self.replacements(step).into_iter().next())?;
        let advice = match self.is_of_other_code(found.question) {
            true => "Check whether the person's answer also holds for the new result",
            false => {
                "The code version is the same, so an input probably changes on each replay; get it from a step, \
                 ctx.now() or ctx.uuid()"
            }
        };
        let (what, question) = (self.describe(&found), self.run.name_of(found.question));
        Some(format!(
            "a replay replaced {what}. A person was asked about the old result in {question}, and was not asked again. \
             {advice}"
        ))
    }
}

impl Run {
    /// The verdict of a rehearsal on a function that has replaced a result.
    pub(super) fn forecast_of_replaced(
        &self,
        workflow: StepIndex,
        unreached: &[Arc<str>],
    ) -> Option<Forecast> {
        Some(
            match Position::of(self, workflow, unreached)?.consequence(true)? {
                Consequence::Hold(held) => {
                    Forecast::new(Verdict::WouldBeHeld, held.reason.to_string())
                }
                Consequence::Ask(again) => {
                    Forecast::new(Verdict::AsksAgain, again.first()?.1.to_string())
                }
            },
        )
    }
}

impl Deciding<'_, '_> {
    /// Checks the questions that the function has reached for replaced results. If new code has replaced one, this may
    /// hold the function, or ask again and restart it. `acts` means that the function is about to cause an effect or to
    /// ask.
    pub(super) fn review(&mut self, entry: &WorkflowEntry, acts: bool) -> Result<(), CutShort> {
        // Without a note about any call, no result can have been replaced, which is the common case. A stopped
        // workflow makes no new calls, and a rehearsal does this check when it computes its verdict.
        let is_exempt = self.record()?.subjects.usage.is_empty()
            || self.is_stopped()
            || self.run.live.new_code.is_some();
        let position =
            (!is_exempt).then(|| Position::of(self.run, self.workflow, &entry.unreached));
        let Some(position) = position.flatten() else {
            return Ok(());
        };
        let consequence = match position.is_known() {
            true => position.consequence(acts),
            // The run was reloaded during this attempt, so nobody knows which model answers the function has used. An
            // empty `Ask` only restarts the function, and this actor then sees all its requests.
            false => (position
                .questions()
                .any(|step| position.is_of_other_code(step)))
            .then(|| Consequence::Ask(Vec::new())),
        };
        match consequence {
            Some(Consequence::Hold(held)) => self.hold(*held, entry),
            // Another branch of the function may still be on its way to the old result. If none is, the SDK sends the
            // entry again as a final one.
            Some(Consequence::Ask(_)) if entry.tentative => {
                self.reply.status = AnswerStatus::Diverges;
                Err(CutShort)
            }
            // The notes come first, so that the new questions count as being about the new results. The function may
            // have read the old answer already, so it has to start over.
            Some(Consequence::Ask(again)) => {
                self.note_usage(entry)?;
                for (question, reason) in again {
                    self.ask_again(question, reason)?;
                }
                self.serving().warn_of_unused(&None);
                self.interrupt(true)
            }
            None if (entry.suspend || entry.end.is_some()) && position.is_known() => {
                let (code, kind) = (self.reply.code, WarningKind::ReplacedResult);
                let message = position.warning(entry.end.is_some());
                let warning = message.and_then(|message| self.run.warning(code, kind, &message));
                warning.map_or(Ok(()), |warning| self.apply(warning))
            }
            None => {
                // Remember the questions that are in order, so that the next entry does not check them again.
                let clean = position.into_unreplaced();
                let known = self.run.live.functions.unreplaced.entry(self.workflow);
                known.or_default().extend(clean);
                Ok(())
            }
        }
    }

    /// When an inner workflow that has asked a person returns, notes that fact in its caller's record. A fork copies
    /// only the call's result, and could not tell otherwise that a question was inside.
    pub(super) fn tell_of_questions(&mut self) -> Result<(), CutShort> {
        let record = self.record()?;
        let call = record
            .versions
            .called_in
            .filter(|_| !record.subjects.asking.is_empty());
        let note = call.and_then(|call| self.run.noted_asking(call));
        note.map_or(Ok(()), |note| self.apply(note))
    }

    /// Writes the notes that later reviews need, before the calls of an entry are added: which of them may replace a
    /// result that a recorded question was about, and which results the entry's own questions are about.
    pub(super) fn note_position(
        &mut self,
        entry: &WorkflowEntry,
        requests: &[Option<Request>],
    ) -> Result<(), CutShort> {
        let requests = || requests.iter().flatten();
        if !entry.unreached.is_empty()
            && let Some(position) = Position::of(self.run, self.workflow, &entry.unreached)
        {
            let notes = position.notes_ahead(requests().map(|it| (&it.id, &it.site)));
            notes.iter().try_for_each(|note| self.note(note))?;
        }
        match requests().any(Request::may_ask) {
            true => self.note_usage(entry),
            false => Ok(()),
        }
    }

    /// Notes which results the function has used or left unused, for the questions that are asked next.
    fn note_usage(&mut self, entry: &WorkflowEntry) -> Result<(), CutShort> {
        let position = Position::of(self.run, self.workflow, &entry.unreached);
        let notes = position.map(|it| it.notes_of_usage()).unwrap_or_default();
        notes.iter().try_for_each(|note| self.note(note))
    }

    /// Asks a question again as a new step with the same call id, so that old answers and links no longer count.
    fn ask_again(&mut self, question: StepIndex, reason: Arc<str>) -> Result<(), CutShort> {
        if let Err(error) = self.run.check_steps(1, self.cx.limits) {
            return self.fail(error);
        }
        let old = self.run.recorded_call(question).ok_or(CutShort)?;
        let (words, _) = old.step.rsplit_once('.').ok_or(CutShort)?;
        let number = self.record()?.numbers.get(words).map_or(1, |last| last + 1);
        let call = Arc::new(RecordedCall {
            step: format!("{words}.{number}").into(),
            replaces: None,
            ..old.clone()
        });
        if (self.run.call_state(question)).is_some_and(|call| call.stage != Stage::Ended) {
            self.apply(self.run.withdrawal(question))?;
        }
        let question = call.id.clone();
        self.apply(self.run.about(self.workflow, Event::CallAdded(call)))?;
        self.note(&Note::AskedAgain { question, reason })
    }
}
