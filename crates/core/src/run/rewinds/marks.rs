//! Makes a run record that its store was rewound.
//!
//! When a store has or may have lost acknowledged events, as after the restore of a backup, it gets a *mark*. The fold
//! sees only a run's own events, so each open run copies the mark into its journal, as `run_rewound`. It does so
//! before it decides anything else, or it might repeat a call that it made in the *lost time*, the period whose events
//! are missing. The attempts that the journal shows as running may have ended long ago, so those that the mark affects
//! are put in doubt or interrupted.
//!
//! An operator later *clears* the mark, and the run records that in the same way.

use std::sync::Arc;

use super::calls::{doubt_lost_attempt, may_have_been_made};
use super::{Extent, Rewinds, Rewound};
use crate::event::{AddedEvent, Fact};
use crate::ids::StepIndex;
use crate::run::machine::context::Context;
use crate::run::{Effect, Outcome, Phase, Run, StepStatus};

impl Run {
    /// Tells the run the marks of its store. Its next turn records those that are new to it.
    pub fn use_rewinds(&mut self, marks: &Arc<Rewinds>) {
        if !marks.all().is_empty() {
            self.live.rewinds = Some(marks.clone());
        }
    }

    /// Whether the run has yet to record one of these marks, or that they are cleared.
    pub fn lags_rewinds(&self, marks: &Rewinds) -> bool {
        records_marks(self)
            && (mark_to_record(self, marks).is_some() || lacks_clearing(self, marks))
    }

    /// The combined effect of the marks that are later than the run's creation and than its last recorded mark; `None`
    /// if there are none.
    pub(in crate::run) fn marks_unseen(&self, marks: &Rewinds) -> Option<Rewound> {
        let seen = self.rewound().map_or(self.created_at, |it| it.marked_at);
        marks.for_tick(seen.max(self.created_at))
    }
}

/// Whether the run records marks now. An ended run learns of them when it is retried, and a replay has no effects that
/// it could repeat.
fn records_marks(run: &Run) -> bool {
    run.accepted.is_some() && !run.status().is_ended() && run.mode().has_effects()
}

/// The data of the run's next `run_rewound`, if the store has a mark that is new to it.
fn mark_to_record(run: &Run, marks: &Rewinds) -> Option<Rewound> {
    let mut mark = run.marks_unseen(marks)?;
    // The lost time begins no earlier than the last thing that the journal shows before the mark.
    let steps = run.steps.iter();
    let times = steps.map(|state| state.completed_at.unwrap_or(state.attempted_at));
    let last = times.filter(|at| *at < mark.marked_at).max();
    mark.since = last.unwrap_or_default().max(run.created_at);
    Some(mark)
}

/// Whether an operator has cleared the run's mark in the store, and the run has not recorded that.
fn lacks_clearing(run: &Run, marks: &Rewinds) -> bool {
    run.rewound().is_some_and(|own| {
        let mut later = marks.all().iter().filter(|mark| mark.at >= own.marked_at);
        !own.is_cleared && later.any(|mark| mark.cleared_at.is_some())
    })
}

/// Records what is new in the marks of the store. Nothing else may be decided about an open run before that.
pub(in crate::run) fn follow_marks(run: &mut Run, cx: &mut Context<'_>) {
    let Some(marks) = run.live.rewinds.clone().filter(|it| run.lags_rewinds(it)) else {
        return;
    };
    if let Some(mark) = mark_to_record(run, &marks) {
        cx.note(AddedEvent::RunRewound(mark));
        run.commit(cx);
        // Go backwards, so that local calls come before their functions: whether a function is interrupted depends on
        // whether one of its calls is in doubt.
        for step in (0..run.steps.len()).rev().map(StepIndex::from_position) {
            end_running_attempt(run, cx, step, mark.extent);
            run.commit(cx);
        }
    }
    if lacks_clearing(run, &marks) {
        clear(run, cx, None);
        run.commit(cx);
    }
    if run.phase != Phase::Pending {
        run.settle(cx);
    }
}

/// Clears the rewind of the run in the name of `by`. A run without one stays as it is.
pub(in crate::run) fn clear(run: &Run, cx: &mut Context<'_>, by: Option<Arc<str>>) {
    let is_open = run.rewound().is_some_and(|rewound| !rewound.is_cleared);
    if is_open && records_marks(run) {
        cx.note(Fact {
            by,
            ..AddedEvent::RewindCleared {}.into()
        });
    }
}

/// Ends an attempt that was queued or running where the journal stops, if the rewind affects it.
fn end_running_attempt(run: &Run, cx: &mut Context<'_>, step: StepIndex, extent: Extent) {
    if run.status_of(step) != Some(StepStatus::Running) || run.phase == Phase::Cancelling {
        return;
    }
    // A call that must not be repeated goes into doubt. Another attempt is interrupted if it cannot go on, which does
    // not count against its retries.
    let attempt = run.last_attempt(step);
    if may_have_been_made(run, step) {
        doubt_lost_attempt(run, cx, step, attempt);
    } else if is_interrupted(run, step, extent) {
        run.reported(cx, step, Outcome::Interrupted, 0);
    } else {
        return;
    }
    if run.has_own_attempts(step) {
        let abort = Effect::AbortStep { step, attempt };
        cx.decision.effects.push(abort);
    }
}

/// Whether a rewind interrupts a running attempt that it does not put in doubt.
fn is_interrupted(run: &Run, step: StepIndex, extent: Extent) -> bool {
    let is_its_local_call = |call: StepIndex| {
        let function = run.added_by(call).and_then(|it| run.code_of(it));
        run.executor(call).is_inline() && function == Some(step)
    };
    match extent {
        // After a mark with the extent `Certain`, no earlier task token is valid.
        Extent::Certain => run.is_with_worker(step),
        // The store may be whole, so attempts go on. The exception is a function that a worker may hold without a record,
        // or that may be running a call which is now in doubt.
        Extent::Possible => {
            run.executor(step).sends_entries()
                && (!run.is_with_worker(step) || run.calls_in_doubt().any(is_its_local_call))
        }
        Extent::Resent => false,
    }
}
