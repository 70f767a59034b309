//! Folds the two kinds of items in a workflow's record that are not calls.
//!
//! When a function reads the clock or draws a random number, it records the *value*, so that every replay gets the
//! same one. Clock readings are forgotten again where a replay should see the present time: on the retry of a failed
//! function, and when a question is asked anew.
//!
//! A *note* is a fact that the node itself adds to the record, such as that a caller went on after a provider's error.
//! No function sees it.

use std::sync::Arc;

use crate::event::{Note, StoredNote};
use crate::ids::{Seq, StepIndex};
use crate::json::Json;
use crate::run::state::workflows::{CallState, DrawnValue, ReferenceUse, Slot, Stage, Workflow};
use crate::run::{Run, StepStatus, doubts, rewinds};
use crate::time::Timestamp;
use crate::workflow::ValueId;

impl Run {
    /// Folds a value that the function has recorded, such as a time or a random number.
    pub(in crate::run) fn add_value(
        &mut self,
        workflow: StepIndex,
        id: &Arc<str>,
        parent: Option<&Arc<str>>,
        value: &Json,
    ) {
        let seq = self.seq;
        let Some(record) = self.record_mut(workflow) else {
            return;
        };
        if ValueId::unpack(id) == ValueId::Rules {
            record.rules = version_of_rules(value);
        }
        let slot = Slot::Value(record.values.len());
        record.ids.insert(id.clone(), slot);
        record.changes.insert((seq, slot));
        record.values.push(DrawnValue {
            id: id.clone(),
            parent: parent.cloned(),
            value: value.clone(),
            seq,
        });
    }

    /// Folds a note. Notes about the results of calls are also saved for forks, and the others go to `follow_note`.
    pub(in crate::run) fn absorb_note(
        &mut self,
        workflow: StepIndex,
        stored: StoredNote,
        at: Timestamp,
    ) {
        let StoredNote { note, copy } = stored;
        let seq = self.seq;
        let Some(record) = self.record_mut(workflow) else {
            return;
        };
        match note {
            Some(Note::Ahead { call, question }) => {
                record.subjects.usage.entry(call).or_default().ahead_of = Some(question);
            }
            Some(Note::Used(call)) => {
                let usage = record.subjects.usage.entry(call).or_default();
                usage.changes.push((seq, true));
            }
            Some(Note::Unused(call)) => {
                let usage = record.subjects.usage.entry(call).or_default();
                usage.changes.push((seq, false));
            }
            Some(Note::Asks(call)) => _ = record.subjects.asking.insert(call),
            Some(Note::ErrorFollowed(error)) => _ = self.follow_error(workflow, error),
            // A fork of this fork gets a new note, together with the wait.
            Some(Note::SignalLeft(wait)) => {
                if let Some((step, _)) = record.find(&wait) {
                    self.facts.signals.mark_returned(step);
                }
                return;
            }
            Some(Note::CopiedFrom(source)) => {
                record.versions.source = Some(source);
                return;
            }
            Some(Note::SourceEffects(effects)) => {
                record.unfinished.add_of_source(effects);
                return;
            }
            Some(note) => {
                self.follow_note(workflow, note, at);
                return;
            }
            // An unknown note is folded as a value, just as releases without notes do.
            None => self.add_value(workflow, &copy.id, copy.parent.as_ref(), &copy.value),
        }
        // A fork takes over the results of calls, so it needs the notes about them too.
        if let Some(record) = self.record_mut(workflow) {
            record.notes.push(DrawnValue {
                id: copy.id,
                parent: copy.parent,
                value: copy.value,
                seq,
            });
        }
    }

    /// Folds a note that concerns only this run, and that a fork therefore does not copy.
    fn follow_note(&mut self, workflow: StepIndex, note: Note, at: Timestamp) -> Option<()> {
        let caller = self.caller_of(workflow).cloned();
        let record = self.record_mut(workflow).filter(|it| it.code.is_some())?;
        match note {
            Note::AskedAgain { question, reason } => {
                let (step, _) = record.find(&question)?;
                record.subjects.questions.get_mut(&step)?.reason = Some(reason);
            }
            Note::AwaitsCaller(version) => record.versions.keep_back(version, caller?),
            Note::CallAwaited { call, version } => {
                let (call, _) = record.find(&call)?;
                self.await_call(workflow, call, version);
                self.announce(workflow, call, Stage::Open, at);
            }
            Note::CallRenewed(call) => {
                let (call, _) = record.find(&call)?;
                self.note_maker(workflow, call, self.seq);
                self.announce(workflow, call, Stage::Open, at);
            }
            Note::CallKept(call) => {
                let (call, _) = record.find(&call)?;
                self.keep_maker(workflow, call);
                self.announce(workflow, call, Stage::Open, at);
            }
            Note::ErrorForgotten(call) => {
                let call = record.any_call(&call)?;
                self.forget_error(workflow, call);
            }
            Note::ReferenceRead(call) => {
                let (step, _) = record.find(&call)?;
                record.find_mut(&call)?.reference = ReferenceUse::Read;
                self.track_equal_calls(workflow, step);
            }
            Note::Aborted(call) => {
                let (step, _) = record.find(&call)?;
                self.note_abort(workflow, step);
            }
            Note::ReferenceWithheld(call) => {
                record.find_mut(&call)?.reference = ReferenceUse::Withheld;
            }
            Note::RowMissed { call, missing } => {
                let (step, _) = record.find(&call)?;
                rewinds::fold_row_missed(self, step, missing);
            }
            Note::MadeAtMostOnce(call) => record.find_mut(&call)?.made_at_most_once = Some(at),
            Note::IfCancelled(noted) => record.if_cancelled.follow(noted),
            Note::Rules(version) => record.rules = version,
            Note::SignalsUnread { unread, read } => {
                record.unread_signals.extend(unread);
                read.iter()
                    .for_each(|wait| _ = record.unread_signals.remove(wait));
            }
            Note::Returns { target, schema } => {
                doubts::fold_result_type(self, workflow, target, schema)
            }
            Note::SignalArrived => self.note_arrival(workflow, self.seq),
            Note::CalledBy(caller) => {
                self.facts.workflows.caller = Some(caller);
                self.follow_caller(workflow);
            }
            Note::Ahead { .. }
            | Note::Asks(_)
            | Note::Used(_)
            | Note::Unused(_)
            | Note::SignalLeft(_)
            | Note::CopiedFrom(_)
            | Note::SourceEffects(_)
            | Note::ErrorFollowed(_) => {}
        }
        Some(())
    }

    /// Notes that the function has aborted a call, which goes on without it.
    fn note_abort(&mut self, workflow: StepIndex, step: StepIndex) {
        if let Some(call) = self.call_state_mut(step) {
            call.cancelling.is_aborted = true;
        }
        self.track_equal_calls(workflow, step);
        self.track_unfinished(workflow, step);
    }

    /// On a retry, forgets the times that a failed function read after its last call, so that it reads the clock anew.
    pub(in crate::run) fn forget_last_times(&mut self) {
        for workflow in Vec::from_iter(self.facts.workflows.all.keys().copied()) {
            let status = self.code_of(workflow).and_then(|code| self.status_of(code));
            if status == Some(StepStatus::Failed)
                && let Some(record) = self.record_mut(workflow)
            {
                let last = record.calls.last_key_value().map(|(_, call)| call.added);
                record.forget_times(|seq| Some(seq) > last);
            }
        }
    }
}

/// The version that an SDK states in its value `rules`; 0 if it cannot be read.
fn version_of_rules(value: &Json) -> u8 {
    #[derive(serde::Deserialize)]
    struct Rules {
        version: u8,
    }
    serde_json::from_str::<Rules>(value.as_str()).map_or(0, |rules| rules.version)
}

impl Workflow {
    /// If the step `old` is a question, moves what is known about its asking to the step `new`, which has taken over
    /// its call id.
    pub(super) fn pass_question_on(
        &mut self,
        (old, state): (StepIndex, &CallState),
        new: StepIndex,
    ) {
        if let Some(asked) = self.subjects.questions.remove(&old) {
            self.subjects.questions.insert(new, asked);
            // The function will go on only after the new answer, so the times that it read after the old one would lie
            // in the past.
            if state.stage == Stage::Ended {
                self.forget_times_behind(state.ended);
            }
        }
    }

    /// Forgets the times that the function read after an answer that no longer counts. The times that new code read on
    /// its way to that question are kept.
    fn forget_times_behind(&mut self, answered: Seq) {
        // New code also read times after the old answer, while it made the calls that lead up to the question. Those
        // calls may have the times in their inputs, and would look new in the next replay if the times changed. That
        // stretch reaches from the version's first attempt to the last such call.
        let noted = self.subjects.usage.iter();
        let ahead = noted.filter(|(_, usage)| usage.ahead_of.is_some());
        let ahead = ahead.filter_map(|(id, _)| Some(self.calls.get(&self.any_call(id)?)?.added));
        let on_the_way = self.versions.since..ahead.max().unwrap_or_default();
        self.forget_times(|seq| seq > answered && !on_the_way.contains(&seq));
    }

    /// Forgets the times that the function itself read at the events that `is_outdated` selects. Times that were read
    /// inside a step stay, since the step may have sent them anywhere.
    fn forget_times(&mut self, is_outdated: impl Fn(Seq) -> bool) {
        // Ids are opaque to the node. It recognizes clock readings only if the SDK has told it their prefix.
        let clock_prefix = self
            .values
            .iter()
            .find_map(|drawn| match ValueId::unpack(&drawn.id) {
                ValueId::Clock { prefix } => Some(prefix),
                _ => None,
            });
        let Some(prefix) = clock_prefix else {
            return;
        };
        // A forgotten value stays in `values`, because other slots refer to that list by position.
        for (position, drawn) in self.values.iter().enumerate() {
            if is_outdated(drawn.seq)
                && drawn.id.starts_with(prefix)
                && self.changes.remove(&(drawn.seq, Slot::Value(position)))
            {
                self.ids.remove(&drawn.id);
            }
        }
    }
}
