//! Look-ups of calls that have [ended in doubt](super::ended). The run does not make them, since it may have ended too.
//! Its node asks a reader's copy what to look up, runs the task, and stores what follows as a [record](super::records).
//!
//! A result that such a look-up finds settles nothing. Suppose that run A is cancelled with claim 7 unpaid, and that run
//! B then pays it. A search by the claim's number finds B's payment, and A must not refund that.

use std::sync::Arc;
use std::time::Duration;

use super::look_up::{Finding, read_finding, task_of};
use super::records::{DoubtRecord, FoundResult, LateFinding, LateSettlement};
use crate::event::{AddedEvent, Reconcile, Record, Settled};
use crate::ids::StepIndex;
use crate::json::Json;
use crate::limits::{LATE_OUTPUT_BYTES, LOOK_UP_PERIOD, STORED_FINDINGS};
use crate::run::machine::context::Context;
use crate::run::machine::report::bounded;
use crate::run::{EffectState, LookUpNumber, Outcome, Run, StartStep, rewinds};
use crate::time::Timestamp;
use crate::tool::ToolError;

/// The numbers of these look-ups begin here, far above those of an open call.
const FIRST_NUMBER: u32 = 1 << 30;

/// A look-up of an ended call that is about to begin.
#[doc(hidden)]
#[derive(Debug)]
pub struct LateLookUp {
    /// The task for a worker.
    pub task: Box<StartStep>,
    /// Whether a worker is still running the call itself, so that a finding of "no effect" proves nothing.
    pub overlaps_call: bool,
}

impl Run {
    /// Whether the step has ended in doubt, and has a function that looks it up.
    #[doc(hidden)]
    pub fn can_look_up_late(&self, step: StepIndex) -> bool {
        self.reconcile(step) == Some(Reconcile::LookUp) && self.has_ended_in_doubt(step)
    }

    /// The calls of an ended run that are looked up without anybody asking for that, each with the age of its doubt.
    #[doc(hidden)]
    pub fn outliving_look_ups(&self, now: Timestamp) -> Vec<(StepIndex, Duration)> {
        if !self.status().is_ended() || self.outcomes_checked().is_some() {
            return Vec::new();
        }
        let marked = self.facts.calls.doubts.outliving.iter();
        let calls = marked.filter_map(|&(step, attempt)| {
            let age = now.since(self.step(step)?.completed_at?);
            let is_wanted = attempt == self.last_attempt(step)
                && self.can_look_up_late(step)
                && self.found_output(step).is_none();
            (is_wanted && age <= LOOK_UP_PERIOD).then_some((step, age))
        });
        calls.collect()
    }

    /// The output that a look-up has last found for an ended call.
    #[doc(hidden)]
    pub fn found_output(&self, step: StepIndex) -> Option<&Json> {
        self.learned(step)?.found.as_ref()
    }

    /// The outputs that look-ups have found for the calls that are still in doubt.
    #[doc(hidden)]
    pub fn found_results(&self) -> Vec<FoundResult> {
        let learned = self.live.aftermaths.as_deref().into_iter().flatten();
        let found = learned.filter_map(|(&(step, attempt), known)| {
            let is_open = attempt == self.last_attempt(step) && self.has_ended_in_doubt(step);
            Some(FoundResult {
                output: known.found.as_ref().filter(|_| is_open)?.clone(),
                step: self.address(step)?,
                attempt,
            })
        });
        found.collect()
    }

    /// The latest stored result of a look-up of an ended call.
    #[doc(hidden)]
    pub fn last_finding(&self, step: StepIndex) -> Option<&LateFinding> {
        self.learned(step)?.last_finding.as_ref()
    }

    /// Prepares a look-up. `input` is the whole input of the call. No event counts these look-ups, so the caller gives
    /// each a `serial` that no recent one had.
    #[doc(hidden)]
    pub fn late_look_up(&self, step: StepIndex, input: Json, serial: u32) -> Option<LateLookUp> {
        let number = LookUpNumber(FIRST_NUMBER + serial % FIRST_NUMBER);
        let mut task = task_of(self, step, number, input)?;
        // The call's key is from the round in which it was made, and not from one that has only run undos.
        let round = self.step(step)?.key_round.or(self.facts.undos.work_round);
        task.round = round.unwrap_or(self.round);
        let overlaps_call = self.is_body_running(step);
        Some(LateLookUp {
            task,
            overlaps_call,
        })
    }

    /// The record that follows from the report of a look-up; `None` if it would say nothing new. Of the findings that
    /// nobody has asked for, only the first few are stored, unless they have a result.
    #[doc(hidden)]
    pub fn judge_late_look_up(
        &self,
        step: StepIndex,
        report: LookUpReport,
        now: Timestamp,
    ) -> Option<DoubtRecord> {
        if !self.can_look_up_late(step) {
            return None;
        }
        let (address, attempt) = (self.address(step)?, self.last_attempt(step));
        let finding = match verdict(self, step, report.outcome, report.overlaps_call) {
            Ok((how, reason)) => {
                return Some(DoubtRecord::Settled(LateSettlement {
                    step: address,
                    attempt,
                    how,
                    output: None,
                    by: None,
                    at: now,
                    comment: Some(shortened(reason)),
                }));
            }
            Err(finding) => finding,
        };
        let has_room = self.learned(step).map_or(0, |known| known.findings) < STORED_FINDINGS;
        let is_wanted = has_room || report.is_requested || matches!(finding, LateFinding::Found(_));
        (is_wanted && self.last_finding(step) != Some(&finding))
            .then_some(DoubtRecord::LookedUp(address, attempt, finding))
    }

    /// Tells the run whether all nodes can read `doubt_outlives_run`. Without that event, the end of the run also ends
    /// its automatic look-ups.
    #[doc(hidden)]
    pub fn let_doubts_outlive(&mut self, is_allowed: impl FnOnce() -> bool) {
        if !self.facts.calls.doubts.calls.is_empty() {
            self.live.may_outlive = is_allowed();
        }
    }
}

/// The end of a [`LateLookUp`].
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct LookUpReport {
    /// What its worker has reported.
    pub outcome: Outcome,
    /// As in [`LateLookUp`].
    pub overlaps_call: bool,
    /// Whether a person has asked for it.
    pub is_requested: bool,
}

/// How a look-up settles an ended call as not done, with the reason; or else what it has found.
fn verdict(
    run: &Run,
    step: StepIndex,
    outcome: Outcome,
    overlaps_call: bool,
) -> Result<(Settled, Arc<str>), LateFinding> {
    let problem = |text: &str| LateFinding::Problem(shortened(text.into()));
    let verdict = match read_finding(outcome).map_err(|text| problem(&text))? {
        Finding::Found(output) if output.size() > LATE_OUTPUT_BYTES => {
            let size = output.size();
            return Err(problem(&format!(
                "the look-up has found a result, but its {size} bytes are too many to keep"
            )));
        }
        Finding::Found(output) => return Err(LateFinding::Found(output)),
        Finding::Nothing(text) | Finding::Unclear(text) => return Err(problem(&text)),
        Finding::NoEffect(reason) => (Settled::NoEffect, reason),
        Finding::Failed { message, .. } => (Settled::Failed, message),
    };
    let objection = if overlaps_call || run.is_body_running(step) {
        "a worker was still running the call"
    } else if run.has_succeeded_late(step) {
        "the call has reported a success"
    } else if rewinds::may_have_other_reference(run, step) {
        "before the store was rewound, the call may have been made under another reference"
    } else {
        return Ok(verdict);
    };
    Err(problem(&format!(
        "the look-up has found no effect, but {objection}"
    )))
}

fn shortened(text: Arc<str>) -> Arc<str> {
    bounded(ToolError::transient(text)).message
}

/// Before the event that ends a run, marks the calls whose look-ups are to go on. A run that an earlier release has ended
/// has no such marks, and is left alone: people may long since have put it right by hand.
pub(super) fn mark_outliving(run: &Run, cx: &mut Context<'_>) {
    let events = &mut cx.decision.events;
    let Some(end) = events.iter().position(|fact| fact.event.is_terminal()) else {
        return;
    };
    let doubts = &*run.facts.calls.doubts;
    // The same decision may cancel a call that is still running.
    let unsettled = doubts.calls().filter(|step| {
        let state = run.effect_state(*step);
        (state.is_in_doubt() || state == EffectState::Running)
            && run.reconcile(*step) == Some(Reconcile::LookUp)
            && !doubts.outliving.contains(&(*step, run.last_attempt(*step)))
    });
    let marks = unsettled.map(|step| run.added(step, AddedEvent::DoubtOutlivesRun {}));
    events.splice(end..end, marks);
}

/// The fold of `doubt_outlives_run`.
pub(in crate::run) fn fold_doubt_outlives_run(run: &mut Run, record: &Record) {
    run.facts.calls.doubts.outliving.extend(record.step);
}
