//! Folds `run_rewound` and `rewind_cleared`, and with them stops and restarts the deadlines of a run. Both events may
//! occur in any stage.
//!
//! In a *rewind*, the store has or may have lost the events of some period, the *lost time*. Suppose that a person
//! approved a step in that period. The restored run waits for the approval again, and its timeout may be long past. It
//! would fail at once, and undo its steps. So if the store's *mark* says that the loss is `Certain`, the run is *held*:
//! its deadlines and undos wait until an operator *clears* the rewind.
//!
//! The milder extents hold nothing. `Possible` means that events may have been lost, and `Resent` that the run is new
//! but a lost run may have had its idempotency key.

use super::eras::Era;
use super::reach::is_sleeping;
use super::state::{RunRewind, Targets};
use super::{Extent, Rewound};
use crate::event::Record;
use crate::ids::StepIndex;
use crate::run::{Run, doubts};
use crate::time::Timestamp;

/// Where a rewound run stands. Its calls are checked in every stage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// The store may have lost nothing, so deadlines and undos go on.
    Open,
    /// Events are lost for certain. An answer may be among them, so deadlines and undos wait for an operator.
    Held { since: Timestamp },
    /// An operator has cleared the rewind.
    Cleared,
}

/// What happens to a rewound run.
#[derive(Clone, Copy, Debug)]
enum RewindEvent {
    /// The run records a mark. The value is the most severe extent of all its marks, including the new one.
    Marked(Extent),
    /// It records the clearing, or a mark that is cleared already.
    Cleared,
}

impl Stage {
    /// The stage after an event at this time.
    fn after(self, event: RewindEvent, at: Timestamp) -> Self {
        use Extent::{Certain, Possible, Resent};
        use RewindEvent::Marked;

        match (self, event) {
            (Self::Open | Self::Cleared, Marked(Resent | Possible)) => Self::Open,
            (Self::Open | Self::Cleared, Marked(Certain)) => Self::Held { since: at },
            (Self::Held { since }, Marked(_)) => Self::Held { since },
            (Self::Open | Self::Held { .. } | Self::Cleared, RewindEvent::Cleared) => Self::Cleared,
        }
    }
}

impl Run {
    /// Whether the deadline of a step is frozen until the rewind is cleared. That applies to the timeouts of
    /// approvals, waits, groups and child runs. Sleeps, waits for a thread's messages, and calls that have started go
    /// on.
    pub(in crate::run) fn stands_still(&self, step: StepIndex) -> bool {
        self.is_held_by_rewind()
            && !is_sleeping(self, step)
            && !self.is_inbox(step)
            && (self.hold(step).is_some() || self.definition(step).is_some_and(|it| !it.is_call()))
    }
}

/// The fold of `run_rewound`.
pub(in crate::run) fn fold_run_rewound(run: &mut Run, mark: Rewound, record: &Record) {
    let era = Era::ending_at(run, record.seq);
    let first = || Box::new(RunRewind::new(mark));
    let rewind = run.facts.rewind.get_or_insert_with(first);
    rewind.eras.push(era);
    if rewind.rewound.extent == Extent::Resent {
        // The run was only sent again, and has lost nothing so far. This mark counts as its first.
        rewind.rewound = mark;
        rewind.first_marked_at = mark.marked_at;
    } else {
        rewind.rewound = merge(rewind.rewound, mark);
    }

    // What the run has found out about an earlier lost time says nothing about this one.
    rewind.checked.clear();
    rewind.rows.forget_searches();
    rewind.caught_up = Targets::default();
    rewind.completed = Targets::default();

    let event = if rewind.rewound.is_cleared {
        RewindEvent::Cleared
    } else {
        RewindEvent::Marked(rewind.rewound.extent)
    };
    change_stage(run, event, record.at);
    doubts::renew_after_rewind(run, record.at);
}

/// The fold of `rewind_cleared`.
pub(in crate::run) fn fold_rewind_cleared(run: &mut Run, at: Timestamp) {
    change_stage(run, RewindEvent::Cleared, at);
}

/// Combines two marks into one that covers both lost times, with the more severe extent.
fn merge(old: Rewound, new: Rewound) -> Rewound {
    let gravest = if old.extent > new.extent { old } else { new };
    Rewound {
        marked_at: old.marked_at.max(new.marked_at),
        since: old.since.min(new.since),
        is_forked: old.is_forked || new.is_forked,
        has_undo_above: old.has_undo_above || new.has_undo_above,
        extent: gravest.extent,
        is_cleared: gravest.is_cleared,
    }
}

fn change_stage(run: &mut Run, event: RewindEvent, at: Timestamp) {
    let Some(before) = run.rewind().map(|rewind| rewind.stage) else {
        return;
    };
    let after = before.after(event, at);
    // Do this before the stage changes, since `stands_still` finds the frozen deadlines only while the run is held.
    if let (Stage::Held { since }, Stage::Cleared) = (before, after) {
        run.resume_clocks(at);
        postpone_deadlines(run, since, at);
    }
    if let Some(rewind) = &mut run.facts.rewind {
        rewind.stage = after;
        rewind.rewound.is_cleared = after == Stage::Cleared;
    }
}

/// Gives each deadline that has stood still as much time as it had left when it stopped.
fn postpone_deadlines(run: &mut Run, held_since: Timestamp, now: Timestamp) {
    for (mut until, step) in std::mem::take(&mut run.facts.agenda.deadlines) {
        if run.stands_still(step) {
            run.change(step, |state| {
                // A wait that began while the run was held has been frozen only since its own start.
                let stopped_at = held_since.max(state.attempted_at);
                until = until.after(now.since(stopped_at));
                state.until = Some(until);
            });
        }
        run.facts.agenda.deadlines.insert((until, step));
    }
}

#[cfg(test)]
mod tests {
    use super::Stage::{Cleared, Held, Open};
    use super::*;

    const HELD_EARLIER: Stage = Held {
        since: Timestamp(1),
    };
    const NOW: Timestamp = Timestamp(2);

    /// Checks where an event leads from an open run, a held one, and a cleared one.
    #[track_caller]
    fn leads_to(event: RewindEvent, expected: [Stage; 3]) {
        let found = [Open, HELD_EARLIER, Cleared].map(|stage| stage.after(event, NOW));
        assert_eq!(found, expected, "{event:?}");
    }

    #[test]
    fn a_certain_mark_holds_a_run_until_it_is_cleared() {
        let marked = RewindEvent::Marked;
        let held_now = Held { since: NOW };
        leads_to(marked(Extent::Resent), [Open, HELD_EARLIER, Open]);
        leads_to(marked(Extent::Possible), [Open, HELD_EARLIER, Open]);
        leads_to(marked(Extent::Certain), [held_now, HELD_EARLIER, held_now]);
        leads_to(RewindEvent::Cleared, [Cleared, Cleared, Cleared]);
    }
}
