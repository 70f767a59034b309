//! The fold of a rewind, and of the sleeps that lead out of it.
//!
//! A sleep that begins after the mark may have begun, and ended, in the time that is lost. So only its length counts:
//! the sleeps before a step add up to the earliest time at which the run can have reached it. The lost time may
//! also have taken a way without them, so they lead up to the mark and no further. There they free only the calls of
//! a target that was found not to have been called before.

use crate::event::{Event, Reconcile, Record};
use crate::ids::StepIndex;
use crate::plan::Action;
use crate::run::state::rewinds::RunRewind;
use crate::run::{Extent, Rewound, Run, StepWait};
use crate::time::Timestamp;

impl Run {
    /// The fold of `run_rewound`. What an earlier rewind has lost stays lost.
    pub(in crate::run) fn begin_rewind(&mut self, new: Rewound, at: Timestamp) {
        let rewind = self.facts.calls.doubts.rewind.get_or_insert(RunRewind {
            rewound: new,
            held_since: None,
            first_marked_at: new.marked_at,
            caught_up: Default::default(),
            ended: Default::default(),
            checked: Default::default(),
            reached: Default::default(),
        });
        let mut old = rewind.rewound;
        if old.extent == Extent::Resent {
            (old, rewind.first_marked_at) = (new, new.marked_at);
        }
        rewind.rewound = Rewound {
            marked_at: old.marked_at.max(new.marked_at),
            since: old.since.min(new.since),
            is_forked: old.is_forked || new.is_forked,
            ..if old.extent > new.extent { old } else { new }
        };
        rewind.checked.clear();
        rewind.caught_up.clear();
        rewind.ended.clear();
        if rewind.rewound.is_cleared {
            self.end_rewind(at);
        } else if rewind.rewound.extent == Extent::Certain {
            rewind.held_since.get_or_insert(at);
        }
        // Further attempts may have followed those that were in doubt already.
        for step in Vec::from_iter(self.calls_in_doubt()) {
            let looks = self.reconcile(step) == Some(Reconcile::LookUp);
            self.facts
                .calls
                .doubts
                .calls
                .entry(step)
                .or_default()
                .returned = None;
            self.follow_doubt(step, |doubt| {
                (doubt.is_of_rewind, doubt.look_up) = (true, None);
                looks.then_some(at)
            });
        }
    }

    /// The fold of `rewind_cleared`. Each deadline has as much time left as it had when it came to stand still.
    pub(in crate::run) fn end_rewind(&mut self, at: Timestamp) {
        if let Some(held_since) = self.rewind().and_then(|it| it.held_since) {
            self.resume_clocks(at);
            for (mut until, step) in std::mem::take(&mut self.facts.agenda.deadlines) {
                if self.stands_still(step) {
                    self.change(step, |state| {
                        until = until.after(at.since(held_since.max(state.attempted_at)));
                        state.until = Some(until);
                    });
                }
                self.facts.agenda.deadlines.insert((until, step));
            }
        }
        if let Some(rewind) = self.rewind_mut() {
            (rewind.held_since, rewind.rewound.is_cleared) = (None, true);
        }
    }

    /// Follows a record of a rewound run, before it is applied.
    pub(in crate::run) fn track_rewind(&mut self, record: &Record) -> Option<()> {
        let (rewound, at) = (*self.rewound()?, record.at);
        let first_marked_at = self.rewind()?.first_marked_at;
        let after_sleep = |reached: Timestamp, began: Timestamp, until: Timestamp| {
            let due = reached.min(began).after(until.since(began));
            let is_past = due > rewound.marked_at && began < first_marked_at;
            reached.max(if is_past {
                until
            } else {
                due.min(rewound.marked_at)
            })
        };
        let Some((step, _)) = record.step else {
            if matches!(record.event, Event::RunReopened { .. }) {
                self.rewind_mut()?.checked.clear();
            } else if matches!(record.event, Event::RunDue) {
                let until = self.delayed_until().filter(|until| *until <= at)?;
                self.rewind_mut()?.rewound.since =
                    after_sleep(rewound.since, self.created_at, until);
            }
            return None;
        };
        let (state, mut slept) = (self.step(step)?, None);
        let (definition, is_sleep) = (self.definition(step)?, self.is_sleeping(step));
        let expires = matches!(definition.action, Action::Wait(_)) && !self.is_held_by_rewind();
        if definition.is_child() && matches!(record.event, Event::ChildEnded(_)) {
            self.catch_up(step);
        } else if let Some(until) = state.until.filter(|it| *it <= at && (is_sleep || expires)) {
            let due = after_sleep(self.reached(step)?, state.attempted_at, until);
            // An answer may have ended a wait in the lost time.
            slept = Some(if is_sleep {
                due
            } else {
                due.min(rewound.marked_at)
            });
            self.rewind_mut()?.note_sleep();
        }
        let is_end = matches!(
            record.event,
            Event::StepCompleted { .. } | Event::StepRepeats { .. }
        );
        if is_end && !is_sleep {
            let target = self.approval_target(step).to_owned();
            self.rewind_mut()?.ended.entry(target).or_default();
        }
        let around = match record.event {
            Event::StepCompleted { .. } | Event::StepFailed { .. } | Event::StepSkipped => {
                self.waiting_only_for(step)
            }
            Event::StepsAdded { .. } => None,
            Event::StepRepeats { at: next } if self.definition(step)?.is_call() => {
                slept = Some(after_sleep(self.reached(step).max(slept)?, at, next));
                self.rewind_mut()?.checked.remove(&step);
                self.rewind_mut()?.note_sleep();
                None
            }
            _ => return None,
        };
        let reached = self.reached(step).max(slept)?;
        let steps = around
            .into_iter()
            .chain([step])
            .filter(|_| reached > rewound.since);
        self.rewind_mut()?
            .reached
            .extend(steps.map(|it| (it, reached)));
        Some(())
    }

    /// The step around this one, if all that it will still do follows the end of this one.
    fn waiting_only_for(&self, step: StepIndex) -> Option<StepIndex> {
        let (around, began) = (self.parent_of(step)?, self.step(step)?.attempted_at);
        let function = self.code_of(around).and_then(|code| self.step(code));
        // A function that has begun anew may yet make calls of its other branches.
        let is_idle = function.is_none_or(|it| {
            it.waiting == Some(StepWait::Suspended)
                || it.until.is_some() && it.attempted_at <= began
        });
        let is_alone = self.part_of(step).open == 1
            && self.facts.groups.get(&around)?.open == 1 + u32::from(function.is_some());
        (is_idle && is_alone).then_some(around)
    }
}
