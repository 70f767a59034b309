//! Warns of clean-up calls, such as a step in a `finally` block, that the cancel of a function has skipped.
//!
//! An SDK sees such calls only while it unwinds the function, when the attempt is over. It then sends one more entry,
//! with the warnings in `if_cancelled`. What becomes of them depends on the state that the entry finds:
//!
//! ```text
//!   the function waits for its next attempt ──> a note ──> warnings_given, if it is cancelled before that attempt
//!   it is cancelled, and the run is open ─────> warnings_given
//!   it is cancelled, and the run has ended ───> late warnings, which the runtime stores beside the run
//! ```

use crate::event::{Fact, Note, SkippedCalls};
use crate::ids::{Attempt, StepIndex};
use crate::limits::WARNINGS;
use crate::run::machine::context::Context;
use crate::run::state::skipped::IfCancelled;
use crate::run::{Phase, Run, StepStatus};
use crate::warning::Warning;
use crate::workflow::ReceivedEntry;

impl Run {
    /// Decides and applies the `if_cancelled` of an entry, after all of its other members.
    pub(super) fn take_if_cancelled(&mut self, cx: &mut Context<'_>, input: &ReceivedEntry) {
        let (code, sent) = (input.step, &input.entry.if_cancelled);
        if sent.is_empty() || !self.has_last_word(code, input.attempt) {
            return;
        }
        let fact = match (self.status_of(code), self.phase) {
            (Some(StepStatus::Completed | StepStatus::Failed), _) => None,
            (Some(StepStatus::Cancelled), _) | (_, Phase::Cancelling) => {
                self.warnings_of(code, &self.new_among(code, sent), None)
            }
            (_, Phase::Running | Phase::Failing) => self.note_of_skipped(code, sent),
            _ => None,
        };
        if let Some(fact) = fact {
            cx.note(fact);
            self.commit(cx);
        }
    }

    /// Whether this attempt of a function is over, and no later one has reached a worker. A replay run has no last
    /// word, since it cleans nothing up in any case.
    fn has_last_word(&self, code: StepIndex, attempt: Attempt) -> bool {
        let is_latest = |noted: &IfCancelled| noted.attempt <= attempt;
        self.if_cancelled(code).is_some_and(is_latest)
            && self.over_reason(code, attempt).is_some()
            && !self.is_replay()
    }

    /// What the function in this step has left; `None` for any other step.
    fn if_cancelled(&self, code: StepIndex) -> Option<&IfCancelled> {
        self.step(code)?;
        let record = self.record_around(code)?;
        (record.code == Some(code)).then_some(&record.if_cancelled)
    }

    /// The wanted warnings that the run does not have. Leaving out the others makes the repeat of an entry harmless.
    fn new_among(&self, code: StepIndex, sent: &[Warning]) -> Vec<Warning> {
        let wanted = self.wanted_warnings(code, sent).take(WARNINGS);
        Vec::from_iter(wanted.filter(|warning| !self.facts.warnings.has(warning)))
    }

    /// The note that makes these the function's current warnings; `None` if they are already.
    fn note_of_skipped(&self, code: StepIndex, sent: &[Warning]) -> Option<Fact> {
        let workflow = self.parent_of(code)?;
        let before = self.if_cancelled(code)?;
        let mut noted = SkippedCalls::default();
        for warning in self.wanted_warnings(code, sent).take(WARNINGS) {
            let next = before.known.len() + noted.added.len();
            let mut known = before.known.iter().chain(&noted.added);
            match known.position(|known| known.is_like(&warning)) {
                Some(position) => noted.current.push(position),
                None if next < WARNINGS => {
                    noted.current.push(next);
                    noted.added.push(warning);
                }
                None => {}
            }
        }
        let is_open = self.status_of(workflow) == Some(StepStatus::Running);
        (is_open && noted.current != before.current)
            .then(|| self.noted(workflow, &Note::IfCancelled(noted)))
    }

    /// The fact that gives the warnings which a function has left for the case that it is cancelled.
    pub(in crate::run) fn warnings_of_skipped(&self, code: StepIndex) -> Option<Fact> {
        self.warnings_of(code, &self.if_cancelled(code)?.warnings(), None)
    }

    /// Folds `step_taken`, which makes the warnings of a function's earlier attempts out of date.
    pub(in crate::run) fn outdate_skipped(&mut self, step: StepIndex, attempt: Attempt) {
        if self.is_code(step)
            && let Some(workflow) = self.parent_of(step)
            && let Some(record) = self.record_mut(workflow)
        {
            record.if_cancelled.begin(attempt);
        }
    }

    /// The warnings in an entry's `if_cancelled` that are due, and that the run lacks because it ended before the entry.
    #[doc(hidden)]
    pub fn late_warnings(
        &self,
        code: StepIndex,
        attempt: Attempt,
        sent: &[Warning],
    ) -> Vec<Warning> {
        let is_cancelled = self.status_of(code) == Some(StepStatus::Cancelled);
        match is_cancelled && self.has_last_word(code, attempt) {
            true => self.new_among(code, sent),
            false => Vec::new(),
        }
    }

    /// Whether the run may have ended with a cancelled function, in this round or an earlier one.
    #[doc(hidden)]
    pub fn may_have_late_warnings(&self) -> bool {
        let has_ended = matches!(
            self.phase,
            Phase::Completed | Phase::Failed | Phase::Cancelled
        );
        let records = self.facts.workflows.all.values();
        records.filter_map(|record| record.code).any(|code| {
            self.round.0 > 1 || has_ended && self.status_of(code) == Some(StepStatus::Cancelled)
        })
    }

    /// Adds those of these warnings that the run does not have. Only for readers.
    #[doc(hidden)]
    pub fn show_late_warnings(&mut self, warnings: Vec<Warning>) {
        for warning in warnings {
            if !self.facts.warnings.has(&warning) {
                self.facts.warnings.add(warning, self.seq);
            }
        }
    }
}
