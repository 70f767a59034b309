//! Calls that go on after a timeout or a cancellation has ended their attempts, as a function in a thread does. They
//! keep their places under `max_parallel` and under caps for as long as their workers name them.

use std::time::Duration;

use crane_core::tenant::Tenant;
use crane_core::{Timestamp, ToolName, limits};

use super::TaskQueues;
use super::lanes::Lane;
use super::task::Task;
use crate::admission::Request;
use crate::admission::caps::CapPermit;
use crate::tools::tasks::messages::SessionId;
use crate::tools::tasks::token::TaskId;

/// The places of one such call. Its breaker has its verdict already.
#[derive(Debug)]
pub(super) struct Overdue {
    session: SessionId,
    lease: Duration,
    tool: ToolName,
    lane: Lane,
    tenant: Tenant,
    _caps: Option<CapPermit>,
}

impl TaskQueues {
    /// Keeps the places of a task whose worker is told to stop it. Call this before its permit is given back.
    pub(super) fn begin_overdue(&mut self, task: &Task) -> Option<()> {
        let (session, lease) = (task.session()?.clone(), task.holder.as_ref()?.lease.length);
        let queue = self.queues.get_mut(&task.tool)?;
        let (lane, tenant) = (
            queue.lanes.of(task.group.as_ref()),
            task.share.tenant.clone(),
        );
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

    /// The same for those that a request does not name. One that is no poll may be older than the task, unless the
    /// worker has been told to stop it.
    pub(super) fn end_overdue_of(
        &mut self,
        session: &SessionId,
        is_poll: bool,
        may_hold: impl Fn(&TaskId) -> bool,
    ) {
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

    /// The same for those whose workers are gone.
    pub(super) fn sweep_overdue(&mut self, now: Timestamp) {
        let is_gone = |overdue: &Overdue| {
            self.sessions.get(&overdue.session).is_none_or(|session| {
                let silence = now.since(session.seen_at.max(self.awake_since));
                let is_cut = |at| now.since(at).min(silence) >= limits::SHORTEST_LEASE;
                silence >= overdue.lease + session.delay()
                    || session.last_poll.cut_at.is_some_and(is_cut)
            }) || self.is_dismissed(&overdue.session, now)
        };
        let gone = self.overdue.iter().filter(|(_, overdue)| is_gone(overdue));
        for id in Vec::from_iter(gone.map(|(id, _)| *id)) {
            self.end_overdue(id);
        }
    }
}
