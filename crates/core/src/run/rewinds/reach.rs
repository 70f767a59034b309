//! Works out which steps a run can have reached in the *lost time*, the period whose events the store lost in a rewind.
//! That period ends at the rewind's *mark*. Only those steps must be checked for effects that already happened: a step
//! after a sleep of a week was not reached in a lost hour.
//!
//! A sleep that begins after the mark may also have begun, and ended, in the lost time. So only its length counts: the
//! sleeps before a step add up to its *earliest arrival*, the earliest time at which the run can have come to it.
//!
//! In the lost time the run may also have taken a path without those sleeps, so they move the earliest arrival no
//! further than the mark. From there on, a call is exempt only if an earlier call of the same *target* (tool or
//! workflow) turned out not to have been made in the lost time. The run has then *caught up* for that target.

use super::state::RunRewind;
use super::{Extent, Rewound};
use crate::event::{Event, Record};
use crate::ids::StepIndex;
use crate::plan::{Action, Step, WaitFor};
use crate::run::state::wait::WaitReason;
use crate::run::{Run, StepStatus};
use crate::time::Timestamp;

impl Run {
    /// The rewind that is inherited by the runs that this step creates. The creating run does not learn what their
    /// checks find. So once an operator has cleared the rewind, and after sleeps as long as the lost time, the runs of
    /// a loop's later iterations get the mildest extent, `Resent`. Their calls then only run their `reconcile` function
    /// once.
    pub fn rewind_for(&self, step: StepIndex) -> Option<Rewound> {
        let mut rewound = rewind_at(self, step)?;
        if rewound.since == rewound.marked_at && rewound.is_cleared && self.is_later_turn(step) {
            rewound.extent = Extent::Resent;
        }
        Some(rewound)
    }

    /// Whether the step counts as a later iteration (*turn*) of a loop, because a step with the same target ended
    /// before a sleep. A loop may also consist of runs that start each other, so it is enough that the run has no lost
    /// time left. For a step with a child run, the run must instead have caught up for its target.
    pub(in crate::run) fn is_later_turn(&self, step: StepIndex) -> bool {
        if self.definition(step).is_some_and(Step::is_child) {
            return has_caught_up(self, step);
        }
        self.rewind().is_some_and(|rewind| {
            rewind.completed.has_slept_since(self.approval_target(step))
                || rewind.rewound.since == rewind.rewound.marked_at
        })
    }

    /// The earliest time at which the run can have come to this step before the rewind; `None` without a rewind.
    pub(in crate::run) fn earliest_arrival(&self, step: StepIndex) -> Option<Timestamp> {
        let rewind = self.rewind()?;
        let graph = &self.facts.graph;
        // A step comes no earlier than what it depends on, or than the step that it undoes. That also holds for each
        // step around it.
        let before = self.outward_steps(step).flat_map(|step| {
            let part = graph.part(graph.part_of(step));
            let first = part.map_or(StepIndex(0), |part| part.first);
            let definition = self.definition(step).into_iter();
            let offsets = definition.flat_map(|it| &it.depends_on);
            let dependencies = offsets.map(move |offset| first.plus(*offset));
            dependencies.chain([graph.undone_by(step).unwrap_or(step)])
        });
        let times = before.filter_map(|step| rewind.arrivals.get(&step).copied());
        times.chain([rewind.rewound.since]).max()
    }
}

/// The rewind as it affects one step; `None` if the step follows a sleep that was due after the mark.
pub(super) fn rewind_at(run: &Run, step: StepIndex) -> Option<Rewound> {
    let rewound = *run.rewound()?;
    let since = run.earliest_arrival(step)?;
    (since <= rewound.marked_at).then_some(Rewound { since, ..rewound })
}

/// Notes that the lost time has not reached this step.
pub(super) fn catch_up(run: &mut Run, step: StepIndex) {
    let target = run.approval_target(step).to_owned();
    if let Some(rewind) = &mut run.facts.rewind {
        rewind.caught_up.add(target);
    }
}

/// Whether a step needs no check: the lost time has not reached an earlier step with the same target, a sleep has
/// followed that one, and all sleeps add up to the lost time.
pub(super) fn has_caught_up(run: &Run, step: StepIndex) -> bool {
    run.rewind().is_some_and(|rewind| {
        rewind.caught_up.has_slept_since(run.approval_target(step))
            && run.earliest_arrival(step) >= Some(rewind.rewound.marked_at)
    })
}

/// Whether a step waits for nothing but time: it is a sleep, or a loop between two turns.
pub(super) fn is_sleeping(run: &Run, step: StepIndex) -> bool {
    let takes_time = match run.definition(step).map(|it| &it.action) {
        Some(Action::Wait(wait)) => matches!(wait.on, WaitFor::Duration(_) | WaitFor::Time(_)),
        action => matches!(action, Some(Action::Steps(_))),
    };
    takes_time
        && run.status_of(step) == Some(StepStatus::Waiting)
        && run.hold(step).is_none()
        && !run.is_inbox(step)
}

impl RunRewind {
    /// The earliest arrival behind a sleep from `began` to `until`, given the earliest arrival before it.
    fn after_sleep(&self, arrival: Timestamp, began: Timestamp, until: Timestamp) -> Timestamp {
        let marked_at = self.rewound.marked_at;
        let earliest_end = arrival.min(began).after(until.since(began));
        let was_surely_taken = began < self.first_marked_at;
        let end = if was_surely_taken && earliest_end > marked_at {
            // The run was asleep for all of the lost time.
            until
        } else {
            earliest_end.min(marked_at)
        };
        arrival.max(end)
    }
}

/// Follows a record before it is applied, and moves the earliest arrivals behind each sleep that it ends.
pub(super) fn track(run: &mut Run, record: &Record) {
    match record.step {
        Some((step, _)) => _ = track_step(run, step, record),
        None => track_run(run, record),
    }
}

fn track_run(run: &mut Run, record: &Record) {
    let delayed_until = run.delayed_until();
    let Some(rewind) = &mut run.facts.rewind else {
        return;
    };
    match record.event {
        // The lost time may have had this round too, so its calls are checked anew.
        Event::RunReopened { .. } => rewind.checked.clear(),
        // The delay of a run is a sleep before all of its steps, unless somebody has cut it short.
        Event::RunDue if let Some(until) = delayed_until.filter(|until| *until <= record.at) => {
            let since = rewind.rewound.since;
            rewind.rewound.since = rewind.after_sleep(since, run.created_at, until);
        }
        _ => {}
    }
}

/// Returns `None` if the record leaves the step's earliest arrival as it is.
fn track_step(run: &mut Run, step: StepIndex, record: &Record) -> Option<()> {
    let definition = run.definition(step)?;
    let is_call = definition.is_call();
    let is_child = definition.is_child();
    let is_sleep = is_sleeping(run, step);
    let can_expire = matches!(definition.action, Action::Wait(_)) && !run.is_held_by_rewind();
    let began = run.step(step)?.attempted_at;
    let passed_deadline = run.step(step)?.until.filter(|until| *until <= record.at);
    let mut arrival = run.earliest_arrival(step)?;

    if is_child && matches!(record.event, Event::ChildEnded(_)) {
        // The child has checked its own calls.
        catch_up(run, step);
    } else if let Some(until) = passed_deadline.filter(|_| is_sleep || can_expire) {
        let rewind = run.facts.rewind.as_mut()?;
        let mut end = rewind.after_sleep(arrival, began, until);
        if !is_sleep {
            // An answer may have ended this wait in the lost time, so its expiry never leads beyond the mark.
            end = end.min(rewind.rewound.marked_at);
        }
        arrival = arrival.max(end);
        rewind.note_sleep();
    }

    let has_completed = matches!(
        record.event,
        Event::StepCompleted { .. } | Event::StepRepeats { .. }
    );
    if has_completed && !is_sleep {
        let target = run.approval_target(step).to_owned();
        run.facts.rewind.as_mut()?.completed.add(target);
    }

    // Only these events pass the arrival on: to the steps that follow, to the steps inside, or to the next call of a poll.
    let mut enclosing = None;
    match record.event {
        Event::StepCompleted { .. } | Event::StepFailed { .. } | Event::StepSkipped => {
            enclosing = step_waiting_only_for(run, step);
        }
        Event::StepsAdded { .. } => {}
        // The pause of a poll is a sleep, and the call behind it is a new one.
        Event::StepRepeats { at: next_call } if is_call => {
            let rewind = run.facts.rewind.as_mut()?;
            arrival = rewind.after_sleep(arrival, record.at, next_call);
            rewind.checked.remove(&step);
            rewind.note_sleep();
        }
        _ => return None,
    }
    let rewind = run.facts.rewind.as_mut()?;
    if arrival > rewind.rewound.since {
        for step in enclosing.into_iter().chain([step]) {
            rewind.arrivals.insert(step, arrival);
        }
    }
    Some(())
}

/// The step around this one, if all that it will still do follows the end of this one.
fn step_waiting_only_for(run: &Run, step: StepIndex) -> Option<StepIndex> {
    let around = run.parent_of(step)?;
    let began = run.step(step)?.attempted_at;
    let function = run.code_of(around).and_then(|code| run.step(code));
    // A function that has begun anew may yet make calls of its other branches.
    let is_idle = function.is_none_or(|function| {
        function.wait_reason() == Some(WaitReason::Suspended)
            || function.until.is_some() && function.attempted_at <= began
    });
    // The function of a workflow is an open part of it, beside the part of this step.
    let own_parts = if function.is_some() { 2 } else { 1 };
    let is_alone = run.part_of(step).open == 1 && run.facts.groups.get(&around)?.open == own_parts;
    (is_idle && is_alone).then_some(around)
}
