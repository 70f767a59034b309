//! Keeps the routing of workflow functions to code versions up to date. As worker sessions come and go, it updates the
//! *rosters* (which versions serve each workflow), and then chooses a new *route* (which workers may take it) for each
//! waiting function.

use std::collections::HashSet;
use std::sync::Arc;

use crane_core::{Timestamp, ToolName, limits};

use super::claim::fits;
use super::roster::{Crew, Rosters, Terms};
use super::routes::Route;
use super::session::Session;
use super::task::Task;
use super::tool::TaskQueue;
use super::{TaskQueues, TaskUpdate};
use crate::tasks::messages::{ServedTool, SessionId};

impl TaskQueues {
    /// Chooses the route of a task that is in no lane.
    pub(super) fn route(&mut self, task: &mut Task) {
        if task.function.wish.is_some() {
            let queue = self.queues.get(&task.tool);
            task.function.route = choose(task, queue, &self.rosters, &mut self.updates);
        }
    }

    /// Moves the waiting functions of these workflows into the lanes that are right for them now.
    pub(super) fn reroute(&mut self, is_meant: impl Fn(&ToolName) -> bool) {
        let mut queues = self.queues.iter();
        if !queues.any(|(name, queue)| queue.lanes.len() > 0 && is_meant(name)) {
            return;
        }
        let mut moved = Vec::new();
        for task in self.tasks.values_mut().filter(|task| is_meant(&task.tool)) {
            let queue = self.queues.get(&task.tool);
            if choose(task, queue, &self.rosters, &mut self.updates) != task.function.route {
                moved.push(task.id);
            }
        }
        for id in moved {
            self.change(id, |_| {});
        }
    }

    /// Whether a session counts as present, so that runs wait for its version. A worker whose connection was closed may
    /// just be switching to another node, so it counts for as long as it would keep its tasks.
    fn counts(&self, id: &SessionId, session: &Session, now: Timestamp) -> bool {
        let is_there = match session.last_poll.cut_at {
            Some(at) => now.since(at) < limits::SHORTEST_LEASE,
            None => session.is_alive(now),
        };
        is_there
            && session.workflow_slots.is_some()
            && !session.is_closing
            && !session.code.is_stopping
            && !session.is_for_replays()
            && !self.dismissed.is_recent(id, now)
    }

    /// Makes the rosters agree with a session. That has to happen before it claims a task.
    pub(super) fn enlist(&mut self, id: &SessionId, now: Timestamp) {
        let Some(session) = self.sessions.get(id) else {
            return;
        };
        let terms = self.counts(id, session, now).then(|| Terms {
            group: session.group.clone(),
            version: session.code.version.clone(),
            takes_new_runs: !session.code.refuses_new_runs,
        });
        let known = session.code.enlisted.as_ref();
        if known.map(|(terms, tools)| (terms, tools)) == terms.as_ref().zip(Some(&session.tools)) {
            return;
        }
        let new = terms.map(|terms| (terms, session.tools.clone()));
        let mut changed = HashSet::new();
        for (terms, tool) in each(new.as_ref()) {
            changed.extend(
                self.rosters
                    .add(id, terms, tool, now)
                    .then(|| tool.name.clone()),
            );
        }
        for (terms, tool) in each(known) {
            changed.extend(
                self.rosters
                    .subtract(id, terms, tool)
                    .then(|| tool.name.clone()),
            );
        }
        if let Some(session) = self.sessions.get_mut(id) {
            session.code.enlisted = new;
        }
        self.reroute(|workflow| changed.contains(workflow));
    }

    /// Takes the sessions that have gone off the rosters.
    pub(super) fn sweep_rosters(&mut self, now: Timestamp) {
        let is_complete = now.since(self.awake_since) >= limits::SHORTEST_LEASE;
        if std::mem::replace(&mut self.rosters.is_complete, is_complete) != is_complete {
            self.reroute(|_| true);
        }
        let sessions = self.sessions.iter();
        let gone = sessions
            .filter(|(id, session)| session.code.is_enlisted() && !self.counts(id, session, now));
        for id in Vec::from_iter(gone.map(|(id, _)| id.clone())) {
            self.enlist(&id, now);
        }
    }

    /// Offers the other code versions to a run that was just held because its code diverged. It skips that if the same
    /// version held the run before, since the others were offered then and did not take it.
    pub(super) fn follow_hold(&mut self, task: &Task) {
        self.rosters.forget_gone();
        let Some((wish, holder)) = task.function.wish.as_ref().zip(task.holder.as_ref()) else {
            return;
        };
        if !wish.was_held_by(holder.code_version.as_ref()) {
            let crews = self.rosters.of(&task.tool).iter();
            let served = Arc::from_iter(crews.filter_map(|crew| crew.served(&task.tool)));
            self.updates.push(TaskUpdate::Held(task.id.run, served));
        }
    }
}

fn each(
    enlisted: Option<&(Terms, Vec<ServedTool>)>,
) -> impl Iterator<Item = (&Terms, &ServedTool)> {
    let enlisted = enlisted.into_iter();
    enlisted.flat_map(|(terms, tools)| tools.iter().map(move |tool| (terms, tool)))
}

fn choose(
    task: &mut Task,
    queue: Option<&TaskQueue>,
    rosters: &Rosters,
    updates: &mut Vec<TaskUpdate>,
) -> Route {
    let wish = task.is_offered().then(|| task.function.wish.clone());
    let Some(wish) = wish.flatten() else {
        return Route::Any;
    };
    let crews = rosters.of(&task.tool);
    let tool = queue.and_then(TaskQueue::declared);
    let group = task.group.clone();
    let is_for_it = |crew: &&Crew| group.is_none() || group == crew.terms.group;
    let mut new = (crews.iter().filter(is_for_it))
        .filter(|crew| crew.terms.takes_new_runs)
        .peekable();
    let is_outdated = crews.len() > 1
        && new.peek().is_some()
        && new.all(|crew| {
            crew.schema.as_ref().zip(tool).is_some_and(|(hash, tool)| {
                tool.schema(hash).is_some() && fits(task, tool, hash, updates) == Some(false)
            })
        });
    let could_take = |crew: &&Crew| {
        let schema = crew.schema.as_ref().zip(tool).filter(|_| crews.len() > 1);
        is_for_it(crew)
            && schema.is_none_or(|(hash, tool)| {
                tool.schema(hash).is_some() && fits(task, tool, hash, updates) != Some(false)
            })
    };
    Route::choose(&wish, (crews, rosters.is_complete), is_outdated, could_take)
}
