//! Works out which steps a run can have reached in the *lost time*, the period whose events the store lost in a
//! rewind. That period ends at the rewind's *mark*. Only those steps must be checked for effects that already
//! happened: if the run began a sleep of a week just before a lost hour, it cannot have reached the steps after that
//! sleep.
//!
//! A sleep that begins after the mark may also have begun, and ended, in the lost time. So only its length counts. The
//! sleeps before a step add up to its *earliest arrival*, the earliest time at which the run can have come to it.
//!
//! In the lost time, the run may also have taken a path without those sleeps. So they move the earliest arrival no
//! further than the mark, and do not exempt a call by themselves. It is exempt only if, in addition, an earlier call
//! of the same *target* (tool or workflow) turned out not to have been made, and a sleep has ended since. The run has
//! then *caught up* for that target. For example, a loop that pays once a day checks its first payment after a lost
//! hour. If that one was not made, the later ones need no check.

use super::state::RunRewind;
use super::{Extent, Rewound};
use crate::event::{Event, Record};
use crate::ids::StepIndex;
use crate::plan::{Action, Step, WaitFor};
use crate::run::state::wait::WaitReason;
use crate::run::{Run, StepStatus};
use crate::time::Timestamp;

impl Run {
    /// The rewind that a run inherits if this step creates it; `None` if the lost time cannot have reached the step.
    pub fn rewind_for(&self, step: StepIndex) -> Option<Rewound> {
        let mut rewound = rewind_at(self, step)?;
        // This run does not learn what the checks of the new runs find, so a loop would pass the full rewind on
        // forever. Once an operator has cleared the rewind and the sleeps add up to the lost time, later iterations
        // pass on only the mildest extent. The calls of those runs then only run their `reconcile` function once.
        if rewound.since == rewound.marked_at && rewound.is_cleared && self.is_later_turn(step) {
            rewound.extent = Extent::Resent;
        }
        Some(rewound)
    }

    /// Whether the step counts as a later iteration (*turn*) of a loop, because a step with the same target completed
    /// before a sleep.
    pub(in crate::run) fn is_later_turn(&self, step: StepIndex) -> bool {
        // A step with a child run counts only once the run has caught up for its target.
        if self.definition(step).is_some_and(Step::is_child) {
            return has_caught_up(self, step);
        }
        // A loop may also consist of runs that start each other, each of which sees only one iteration. So it is also
        // enough that the run as a whole has no lost time left.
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

/// Notes that a step needs no further check, so that later steps with the same target can become exempt.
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
    /// The earliest arrival after a sleep from `began` to `until`, given the earliest `arrival` before it.
    fn after_sleep(&self, arrival: Timestamp, began: Timestamp, until: Timestamp) -> Timestamp {
        let marked_at = self.rewound.marked_at;
        // In the lost time, the same sleep can have begun as soon as the run arrived, and lasted just as long.
        let earliest_end = arrival.min(began).after(until.since(began));
        // A sleep that began before the first mark is in the surviving journal, so the run cannot have gone around it.
        let was_surely_taken = began < self.first_marked_at;
        let end = if was_surely_taken && earliest_end > marked_at {
            // The run was asleep for all of the lost time.
            until
        } else {
            // Only an arrival after the mark exempts a step by itself, and this sleep does not prove that much.
            earliest_end.min(marked_at)
        };
        arrival.max(end)
    }
}

/// Updates the earliest arrivals for an event that is about to be folded. An event that ends a sleep makes them later.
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

/// Updates the rewind state for an event about a step. The `Option` only serves for early returns, and the caller
/// ignores it.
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
        // A sleep has ended, or a wait has timed out. Its length delays all that follows it.
        let rewind = run.facts.rewind.as_mut()?;
        let mut end = rewind.after_sleep(arrival, began, until);
        if !is_sleep {
            // An answer may have ended this wait in the lost time, so its expiry never leads beyond the mark.
            end = end.min(rewind.rewound.marked_at);
        }
        arrival = arrival.max(end);
        rewind.note_sleep();
    }

    // Remember the target, so that a step with the same one after a sleep is recognized as a later iteration.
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
    // `since` is the default for all steps, so only later times are stored.
    if arrival > rewind.rewound.since {
        for step in enclosing.into_iter().chain([step]) {
            rewind.arrivals.insert(step, arrival);
        }
    }
    Some(())
}

/// The step that encloses `step`, if nothing else is in progress in it. All that it does from now on then comes after
/// the end of `step`, and so can take over its earliest arrival.
fn step_waiting_only_for(run: &Run, step: StepIndex) -> Option<StepIndex> {
    let around = run.parent_of(step)?;
    let began = run.step(step)?.attempted_at;
    let function = run.code_of(around).and_then(|code| run.step(code));
    // A workflow's function must be suspended, or still be in the attempt in which this step began. One that has begun
    // anew since then may yet make calls of its other branches.
    let is_idle = function.is_none_or(|function| {
        function.wait_reason() == Some(WaitReason::Suspended)
            || function.until.is_some() && function.attempted_at <= began
    });
    // The function of a workflow is an open part of it, beside the part of this step.
    let own_parts = if function.is_some() { 2 } else { 1 };
    let is_alone = run.part_of(step).open == 1 && run.facts.groups.get(&around)?.open == own_parts;
    (is_idle && is_alone).then_some(around)
}
