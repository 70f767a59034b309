//! Balances a workflow's functions across a *crew*, a set of interchangeable workers, so that the first worker to poll
//! does not take them all. A worker's session leaves a function to the others if
//!
//! * its poll has already taken its share of the waiting functions;
//! * another session is polling and has fewer active functions; or
//! * the crew has only just appeared, and the session has already had its first share of an older backlog.
//!
//! Only the last rule applies to a worker that is alone in its crew.

use std::ops::Bound;

use crane_core::{Timestamp, limits};

use super::claim::Spread;
use super::roster::Crew;
use super::session::Session;
use super::tool::TaskQueue;
use crate::tasks::messages::{ServedTool, SessionId};

impl Spread<'_> {
    /// Whether a session, whose poll has already `taken` this many functions here, leaves the workflow's next function
    /// to other workers. If a less loaded session should take it, this wakes that session.
    pub(super) fn leaves(
        &self,
        (id, session): (&SessionId, &Session),
        (served, queue): (&ServedTool, &TaskQueue),
        taken: usize,
    ) -> bool {
        let enlisted = session.code.enlisted.as_ref();
        let Some(crew) = enlisted.and_then(|(terms, _)| self.rosters.crew(terms, served)) else {
            return false;
        };
        if session.tasks.portion.given.saturating_add(taken) >= limits::FIRST_FUNCTIONS
            && self.clock.now().since(crew.since) < limits::CREW_GATHERING
            && self.has_older(session, queue, crew.since)
        {
            return true;
        }
        if crew.members.len() == 1 {
            return false;
        }
        let part = (queue.lanes.len() + taken) / (2 * crew.members.len());
        if taken >= part.max(limits::POLL_FUNCTIONS) {
            return true;
        }
        // A poll that seems open may never claim, so a function waits for it only briefly.
        let other = self.lighter(id, session, crew);
        let other = other.filter(|_| !self.has_older(session, queue, self.clock.now()));
        other
            .inspect(|other| other.changed.notify_waiters())
            .is_some()
    }

    /// Whether, at the time `then`, a function that this session could take had been waiting for at least one sweep
    /// interval.
    fn has_older(&self, session: &Session, queue: &TaskQueue, then: Timestamp) -> bool {
        let lanes = queue.lanes.open_to(session.group.as_ref(), &session.code);
        let mut firsts = lanes
            .flat_map(|lane| self.waiting.loads(lane))
            .filter_map(|load| load.first);
        firsts.any(|first| then.since(first.0) >= limits::TASK_SWEEP)
    }

    /// The least loaded polling session among the next few members of the crew, if it has less load than this one.
    /// Polls at other nodes are left out, since this node hears of them late.
    fn lighter(&self, id: &SessionId, session: &Session, crew: &Crew) -> Option<&Session> {
        if session.remote.is_some() {
            return None;
        }
        let after = (Bound::Excluded(id), Bound::Unbounded);
        let ring = (crew.members.range::<SessionId, _>(after))
            .chain(crew.members.range::<SessionId, _>(..id));
        let others = ring
            .take(limits::COMPARED_WORKERS)
            .filter_map(|(other, _)| self.sessions.get(other));
        let working = |one: &Session| one.tasks.portion.working;
        others
            .filter(|other| is_asking(other) && working(other) < working(session))
            .min_by_key(|other| working(other))
    }
}

fn is_asking(session: &Session) -> bool {
    session.remote.is_none()
        && session.last_poll.open_until.is_some()
        && session.last_poll.number != session.tasks.portion.served_poll
        && session.room(true) > 0
}
