//! After a rewind of its store, a run may have gone further than its events say. So it takes each at-most-once call for
//! one that was made and got no answer, and [settles that doubt](super::doubt) before it makes the call.

mod fold;

use std::sync::Arc;

use super::messages::{Effect, Outcome};
use crate::event::{Addition, Event, Fact, Reconcile, Settled};
use crate::ids::{Attempt, StepIndex};
use crate::plan::{Action, Delivery, WaitFor};
use crate::run::machine::context::Context;
use crate::run::{Extent, Phase, Rewinds, Rewound, Run, StepStatus};
use crate::tool::{ErrorKind, ToolError};

/// Crane's own tools are in no catalog. A bulk action is not among these, since it may order calls to be repeated.
const REPEATABLE_TOOLS: [&str; 3] = [
    crate::notify::TOOL,
    crate::run::RunKind::EVALUATION_TOOL,
    crate::run::RunKind::ERASURE_TOOL,
];

impl Run {
    /// Whether the run has yet to record one of these marks, or that they are cleared.
    pub fn lags_rewinds(&self, marks: &Rewinds) -> bool {
        self.takes_rewinds() && (self.unseen_mark(marks).is_some() || self.is_cleared_in(marks))
    }

    fn takes_rewinds(&self) -> bool {
        self.accepted.is_some() && !self.status().is_ended() && !self.is_replay()
    }

    fn unseen_mark(&self, marks: &Rewinds) -> Option<Rewound> {
        let mut unseen = self.marks_unseen(marks)?;
        let times = (self.steps.iter()).map(|it| it.completed_at.unwrap_or(it.attempted_at));
        let last = times.filter(|at| *at < unseen.marked_at).max();
        unseen.since = last.unwrap_or_default().max(self.created_at);
        Some(unseen)
    }

    fn is_cleared_in(&self, marks: &Rewinds) -> bool {
        self.rewound().is_some_and(|own| {
            let mut later = marks.all().iter().filter(|it| it.at >= own.marked_at);
            !own.is_cleared && later.any(|it| it.cleared_at.is_some())
        })
    }

    /// The fact that clears the rewind of the run, if it has one.
    pub(super) fn clearing(&self, by: Option<Arc<str>>) -> Option<Fact> {
        self.rewound()
            .filter(|it| !it.is_cleared && self.takes_rewinds())?;
        Some(Fact {
            by,
            ..Addition::RewindCleared {}.into()
        })
    }

    /// Records what is new of rewinds. Nothing else may be decided about an open run before that.
    pub(super) fn follow_rewinds(&mut self, cx: &mut Context<'_>) {
        let Some(marks) = self.live.rewinds.clone().filter(|it| self.lags_rewinds(it)) else {
            return;
        };
        if let Some(rewound) = self.unseen_mark(&marks) {
            cx.note(Addition::RunRewound(rewound));
            self.commit(cx);
            // Local calls come before their functions.
            for step in (0..self.steps.len()).rev().map(StepIndex::from_position) {
                self.rewind_attempt(cx, step, rewound.extent);
                self.commit(cx);
            }
        }
        if self.is_cleared_in(&marks) {
            cx.decision.events.extend(self.clearing(None));
            self.commit(cx);
        }
        if self.phase != Phase::Pending {
            self.settle(cx);
        }
    }

    /// Ends an attempt that was queued or running where the events stop.
    fn rewind_attempt(&self, cx: &mut Context<'_>, step: StepIndex, extent: Extent) {
        if self.status_of(step) != Some(StepStatus::Running) || self.phase == Phase::Cancelling {
            return;
        }
        let attempt = self.last_attempt(step);
        if self.may_have_been_made(step) {
            self.doubt_lost_attempt(cx, step, attempt);
        } else if self.is_cut_off(step, extent) {
            self.reported(cx, step, Outcome::Interrupted, 0);
        } else {
            return;
        }
        let abort = Effect::AbortStep { step, attempt };
        cx.decision
            .effects
            .extend(self.has_own_attempts(step).then_some(abort));
    }

    /// Whether a rewind interrupts a running attempt. A possible one spares all but those functions that a worker may hold
    /// without a record, or that may be running a call which is now in doubt.
    fn is_cut_off(&self, step: StepIndex, extent: Extent) -> bool {
        if extent == Extent::Certain {
            return self.is_with_worker(step);
        }
        let is_own = |call: StepIndex| {
            self.executor(call).is_inline()
                && self.added_by(call).and_then(|it| self.code_of(it)) == Some(step)
        };
        extent == Extent::Possible
            && self.executor(step).sends_entries()
            && (!self.is_with_worker(step) || self.calls_in_doubt().any(is_own))
    }

    /// Whether a call must not be made before somebody has found out that it had no effect before the rewind.
    pub(super) fn may_have_been_made(&self, step: StepIndex) -> bool {
        let Some(rewind) = self.rewind() else {
            return false;
        };
        let undone = self.facts.graph.undone_by(step);
        let is_checked = rewind.checked.contains_key(&step);
        let Some(rewound) = self
            .rewind_at(step)
            .filter(|_| !is_checked && !self.has_caught_up(step))
        else {
            return false;
        };
        let how = self.declared_reconcile(step).or(self.reconcile(step));
        let was_found = undone
            .and_then(|it| self.settlement(it))
            .is_some_and(Settled::had_effect);
        match rewound.extent {
            Extent::Resent if !was_found => how == Some(Reconcile::LookUp),
            Extent::Possible => how.is_some(),
            Extent::Resent | Extent::Certain => how.is_some() || self.will_be_once(step),
        }
    }

    /// Whether a call is at most once, or will be when a worker takes it. The rewind may have lost its declaration.
    fn will_be_once(&self, step: StepIndex) -> bool {
        let is_call = (self.definition(step)).is_some_and(|it| it.is_call() && !it.is_model_call());
        let is_declared = || {
            let (catalog, tool) = (self.live.catalog.get()?, self.tool(step)?.as_str());
            let is_task = catalog.delivery_since(tool).is_some();
            Some(match catalog.spec(tool) {
                Some(spec) => is_task && !spec.idempotent,
                None => !REPEATABLE_TOOLS.contains(&tool),
            })
        };
        is_call
            && !self.executor(step).is_body_of_parent()
            && match self.new_delivery(step) {
                Some(delivery) => delivery == Delivery::AtMostOnce,
                None if self.delivery(step) == Delivery::AtMostOnce => true,
                None => {
                    !self.executor(step).is_inline()
                        && self.lacks_delivery(step)
                        && is_declared() == Some(true)
                }
            }
    }

    /// Puts this attempt in doubt, in place of those that the rewind may have lost.
    pub(super) fn doubt_lost_attempt(
        &self,
        cx: &mut Context<'_>,
        step: StepIndex,
        attempt: Attempt,
    ) {
        let (declared, delivery) = (self.declared_reconcile(step), Delivery::AtMostOnce);
        let asks = declared.or(self.reconcile(step)) != Some(Reconcile::LookUp);
        let message = "the call may have been made before the store was rewound";
        let error = ToolError::new(ErrorKind::OutcomeUnknown, message);
        let events = [
            (self.delivery(step) != delivery).then_some(Event::DeliverySet { delivery }),
            declared.map(|how| Addition::ReconcileSet { how, retry: None }.into()),
            Some(
                Addition::CallInDoubt {
                    error,
                    lost: false,
                    rewound: true,
                }
                .into(),
            ),
            asks.then(|| Addition::OutcomeAsked {}.into()),
        ];
        let facts = events.into_iter().flatten().map(|it| it.of(step, attempt));
        cx.decision.events.extend(facts);
    }

    /// Whether the deadline of a step waits for the rewind to be cleared. Sleeps and calls go on.
    pub(super) fn stands_still(&self, step: StepIndex) -> bool {
        self.is_held_by_rewind()
            && !self.is_sleeping(step)
            && !self.is_inbox(step)
            && (self.hold(step).is_some() || self.definition(step).is_some_and(|it| !it.is_call()))
    }

    /// Whether a step waits for nothing but time: it is a sleep, or a loop between two turns.
    fn is_sleeping(&self, step: StepIndex) -> bool {
        let takes_time = match self.definition(step).map(|it| &it.action) {
            Some(Action::Wait(wait)) => matches!(wait.on, WaitFor::Duration(_) | WaitFor::Time(_)),
            action => matches!(action, Some(Action::Steps(_))),
        };
        takes_time
            && self.status_of(step) == Some(StepStatus::Waiting)
            && self.hold(step).is_none()
            && !self.is_inbox(step)
    }
}
