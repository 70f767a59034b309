//! Describes the *body* of a call, its code in a worker, so that `bodies.rs` can look for it without the run.

use std::sync::Arc;

use crane_core::event::TaskLease;
use crane_core::run::StepState;
use crane_core::tool::ErrorKind;
use crane_core::{Run, RunId, StepIndex, StepStatus, Timestamp};

use crate::tasks::token::TaskId;

/// What the queues must know of a call to find its bodies.
#[derive(Debug)]
pub(crate) struct Body {
    pub(super) run: RunId,
    /// The step of the task in which it runs: the call itself, or the function of a local call.
    step: StepIndex,
    /// The id of a local call.
    pub(super) local: Option<Arc<str>>,
    /// When the earliest attempt in question began.
    pub(super) began_at: Timestamp,
    /// Since when this node has owned the run.
    pub(super) owned_since: Timestamp,
    pub(super) is_rewound: bool,
    /// Whether the run has cut the task off. The queues learn of that only once it is durable.
    pub(super) is_cut_off: bool,
    /// The lease for which an undo waits, if this node has not heard from its worker.
    pub(super) lease: Option<Arc<TaskLease>>,
}

impl Body {
    pub(crate) fn of(run: &Run, call: StepIndex, owned_since: Timestamp) -> Self {
        let local = run
            .recorded_call(call)
            .filter(|_| run.executor(call).is_inline());
        let function = local.and_then(|_| run.code_of(run.added_by(call)?));
        let step = function.unwrap_or(call);
        let began_at = run.step(call).map(|state| {
            let first = state.started_at.filter(|_| run.is_undoing());
            first.unwrap_or(state.attempted_at)
        });
        let ended_task = run.step(step).filter(|_| run.is_undoing());
        Self {
            run: run.id,
            step,
            local: local.map(|call| call.id.clone()),
            began_at: began_at.unwrap_or(owned_since),
            owned_since,
            is_rewound: run.rewound().is_some(),
            is_cut_off: ended_task.is_some_and(was_ended_by_node),
            lease: ended_task.and_then(|state| state.lease.clone()),
        }
    }

    pub(super) fn is_in(&self, task: TaskId) -> bool {
        task.run == self.run && task.step == self.step && !task.attempt.is_look_up()
    }
}

/// Whether the step of a task has ended without a result or an error from its worker.
fn was_ended_by_node(state: &StepState) -> bool {
    let is_reported = |kind| matches!(kind, ErrorKind::Permanent | ErrorKind::Transient);
    state.status == StepStatus::Cancelled
        || (state.error.as_ref()).is_some_and(|error| !is_reported(error.kind))
}

/// A body for which an undo waits.
#[derive(Debug)]
pub(super) struct AwaitedBody {
    pub(super) body: Body,
    pub(super) since: Timestamp,
    /// When the run stops waiting by itself.
    pub(super) until: Timestamp,
    /// When its worker is next asked what it holds.
    pub(super) ask_at: Timestamp,
}
