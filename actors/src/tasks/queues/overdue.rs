//! Tracks *overdue* calls, whose code keeps running in a worker after a timeout or cancellation ended the attempt, for
//! example in a thread that cannot be interrupted. Such a call keeps its slots (*places*) under `max_parallel` and
//! under caps (cluster-wide limits) for as long as the worker lists it as held.

use std::sync::Arc;
use std::time::Duration;

use crane_core::tenant::Tenant;
use crane_core::{Timestamp, ToolName, limits};

use super::TaskQueues;
use super::lanes::Lane;
use super::task::Task;
use crate::admission::Request;
use crate::admission::caps::{CapPermit, Place};
use crate::tasks::messages::{SessionId, StopReason};
use crate::tasks::token::TaskId;

/// The slots of one overdue call. Its outcome was already reported to the breaker.
#[derive(Debug)]
pub(super) struct Overdue {
    session: SessionId,
    lease: Duration,
    tool: ToolName,
    lane: Lane,
    tenant: Tenant,
    _caps: Option<CapPermit>,
}

/// The places of the local calls of a function whose task has ended.
#[derive(Debug)]
pub(super) struct OverdueSteps {
    session: SessionId,
    lease: Duration,
    _places: Vec<Arc<Place>>,
}

impl TaskQueues {
    /// Keeps the slots of local calls whose code may still run after their function's task has ended.
    pub(super) fn begin_overdue_steps(&mut self, task: &Task, stop: Option<StopReason>) {
        let session = task.session().filter(|_| !task.function.overdue.is_empty());
        if let Some(session) = session.and_then(|id| self.sessions.get_mut(id)) {
            session.tasks.lingering.insert(task.id);
        }
        let is_stopped = stop.is_some_and(|reason| reason != StopReason::Stale);
        let places = task.function.local.outliving(is_stopped);
        if let Some((session, holder)) = task.session().zip(task.holder.as_ref())
            && !places.is_empty()
        {
            let steps = OverdueSteps {
                session: session.clone(),
                lease: holder.lease.length,
                _places: places,
            };
            self.overdue_steps.insert(task.id, steps);
        }
    }

    /// Keeps the places of a task whose worker is told to stop it. Call this before its permit is given back.
    pub(super) fn begin_overdue(&mut self, task: &Task) -> Option<()> {
        let (session, lease) = (task.session()?.clone(), task.holder.as_ref()?.lease.length);
        let queue = self.queues.get_mut(&task.tool)?;
        let (lane, tenant) = (queue.lanes.of(task.audience()), task.share.tenant.clone());
        queue.overdue += 1;
        self.waiting.hold(&lane, &tenant);
        let request = Request::task(&task.tool, &task.share);
        let overdue = Overdue {
            _caps: self.admission.adopt_caps(request),
            session,
            lease,
            tool: task.tool.clone(),
            lane,
            tenant,
        };
        self.end_overdue(task.id);
        self.overdue.insert(task.id, overdue);
        Some(())
    }

    /// Whether reports for this waiting task really concern an overdue call of a removed run, whose idempotency key,
    /// and thus id, was reused.
    pub(crate) fn is_of_removed_run(&self, id: TaskId) -> bool {
        self.overdue.contains_key(&id) && self.task(id).is_some_and(Task::is_waiting)
    }

    /// Frees the places of a call that has returned, if it is overdue.
    pub(crate) fn end_overdue(&mut self, id: TaskId) {
        let Some(overdue) = self.overdue.remove(&id) else {
            return;
        };
        self.waiting.release(&overdue.lane, &overdue.tenant);
        let queue = self.queue(&overdue.tool);
        queue.overdue -= 1;
        queue.unblock();
    }

    /// Frees the places of a session's overdue calls that its request no longer names. A request that is not a poll may
    /// be older than the task, so it counts only if the worker was already told to stop that task.
    pub(super) fn end_overdue_of(
        &mut self,
        session: &SessionId,
        is_poll: bool,
        may_hold: impl Fn(&TaskId) -> bool,
    ) {
        self.overdue_steps
            .retain(|id, steps| steps.session != *session || may_hold(id));
        let Some(session) = self.sessions.get(session) else {
            return;
        };
        let stops = session.stops.iter();
        let told = stops.filter(|(_, (_, was_sent))| is_poll || *was_sent);
        let told = told.filter_map(|(token, _)| TaskId::of(token));
        for id in Vec::from_iter(told.filter(|id| !may_hold(id))) {
            self.end_overdue(id);
        }
    }

    /// Frees the places of the overdue calls whose workers are gone.
    pub(super) fn sweep_overdue(&mut self, now: Timestamp) {
        let mut steps = std::mem::take(&mut self.overdue_steps);
        steps.retain(|_, steps| !self.is_gone(&steps.session, steps.lease, now));
        self.overdue_steps = steps;
        let gone = self.overdue.iter();
        let gone = gone.filter(|(_, overdue)| self.is_gone(&overdue.session, overdue.lease, now));
        for id in Vec::from_iter(gone.map(|(id, _)| *id)) {
            self.end_overdue(id);
        }
    }

    /// Whether a session is probably dead: it has lost its lease, or has stayed away since its connection was closed.
    fn is_gone(&self, id: &SessionId, lease: Duration, now: Timestamp) -> bool {
        let stays_away = self.sessions.get(id).is_some_and(|session| {
            let seen_at = session.seen_at.max(self.awake_since);
            let is_long_ago =
                |cut: Timestamp| now.since(cut.max(seen_at)) >= limits::SHORTEST_LEASE;
            session.last_poll.cut_at.is_some_and(is_long_ago)
        });
        stays_away || self.has_lost_lease(id, lease, now)
    }

    /// Whether a session has been silent for its whole lease, or was dismissed.
    pub(super) fn has_lost_lease(&self, id: &SessionId, lease: Duration, now: Timestamp) -> bool {
        self.sessions.get(id).is_none_or(|session| {
            now.since(session.seen_at.max(self.awake_since)) >= lease + session.delay()
        }) || self.dismissed.is_recent(id, now)
    }
}
