//! Which code versions serve each workflow. Workers that are alike form a *crew*, so that the way of a task depends on
//! the number of versions and not on that of workers.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use crane_core::workflow::ServedVersion;
use crane_core::{Timestamp, ToolName, limits};
use tokio::sync::Notify;

use super::routes::Route;
use super::session::Session;
use super::task::Task;
use super::{TaskQueues, TaskUpdate};
use crate::tools::tasks::messages::{ServedTool, SessionId};

/// The code that a session runs.
#[derive(Debug, Default)]
pub(super) struct SessionCode {
    pub(super) version: Option<Arc<str>>,
    pub(super) refuses_new_runs: bool,
    pub(super) is_stopping: bool,
    /// As what the rosters count it.
    enlisted: Option<(Terms, Vec<ServedTool>)>,
}

impl SessionCode {
    /// The routes that lead to it.
    pub(super) fn routes(&self) -> impl Iterator<Item = Route> + use<> {
        let new = (!self.refuses_new_runs).then_some(Route::NewRuns);
        let own = self.version.clone().map(Route::Version);
        [Some(Route::Any), new, own].into_iter().flatten()
    }

    pub(super) fn is_enlisted(&self) -> bool {
        self.enlisted.is_some()
    }
}

/// What the workers of a crew have in common for all their workflows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Terms {
    pub(super) group: Option<Arc<str>>,
    pub(super) version: Option<Arc<str>>,
    pub(super) takes_new_runs: bool,
}

/// The workers that serve one workflow alike.
#[derive(Debug)]
pub(super) struct Crew {
    pub(super) terms: Terms,
    /// The hash of the schema that inputs must fit.
    pub(super) schema: Option<Arc<str>>,
    /// Since when there has been such a worker.
    pub(super) since: Timestamp,
    size: usize,
}

impl Crew {
    fn served(&self, workflow: &ToolName) -> Option<ServedVersion> {
        let (group, version) = (self.terms.group.clone(), self.terms.version.clone()?);
        Some(ServedVersion::new(workflow.clone(), group, version))
    }
}

/// The crews of all workflows.
#[derive(Debug, Default)]
pub(crate) struct Rosters {
    crews: HashMap<ToolName, Vec<Crew>>,
    /// Whether this node has been awake for so long that every living worker has found it.
    pub(super) is_complete: bool,
    /// The versions that no held run of this node has missed, so that their return changes nothing.
    offered: HashSet<ServedVersion>,
    /// Whether a version has appeared that the held runs have to be offered.
    has_news: bool,
    /// Notified at that.
    pub(crate) appeared: Arc<Notify>,
}

impl Rosters {
    pub(super) fn of(&self, workflow: &ToolName) -> &[Crew] {
        self.crews.get(workflow).map_or(&[], Vec::as_slice)
    }

    /// All versions of all workflows.
    pub(crate) fn served(&self) -> Arc<[ServedVersion]> {
        let all = self.crews.iter();
        all.flat_map(|(name, crews)| crews.iter().filter_map(|crew| crew.served(name)))
            .collect()
    }

    pub(crate) fn take_news(&mut self) -> bool {
        std::mem::take(&mut self.has_news)
    }

    /// There are further held runs, which have missed the versions that are gone.
    pub(crate) fn forget_gone(&mut self) {
        let crews = &self.crews;
        self.offered.retain(|offered| {
            let mut crews = crews.get(&offered.workflow).into_iter().flatten();
            crews.any(|crew| crew.served(&offered.workflow).as_ref() == Some(offered))
        });
    }

    /// Returns whether the worker is the first of its crew.
    fn add(&mut self, terms: &Terms, tool: &ServedTool, now: Timestamp) -> bool {
        let crews = self.crews.entry(tool.name.clone()).or_default();
        let is_own = |crew: &&mut Crew| crew.terms == *terms && crew.schema == tool.schema;
        if let Some(crew) = crews.iter_mut().find(is_own) {
            crew.size += 1;
            return false;
        }
        let crew = Crew {
            terms: terms.clone(),
            schema: tool.schema.clone(),
            since: now,
            size: 1,
        };
        let served = crew.served(&tool.name);
        crews.push(crew);
        if self.offered.len() >= limits::OFFERED_VERSIONS {
            self.offered.clear();
        }
        if served.is_some_and(|served| self.offered.insert(served)) {
            self.has_news = true;
            self.appeared.notify_one();
        }
        true
    }

    /// Returns whether the worker was the last of its crew.
    fn subtract(&mut self, terms: &Terms, tool: &ServedTool) -> bool {
        let Some(crews) = self.crews.get_mut(&tool.name) else {
            return false;
        };
        let before = crews.len();
        crews.retain_mut(|crew| {
            crew.size -= usize::from(crew.terms == *terms && crew.schema == tool.schema);
            crew.size > 0
        });
        let left = crews.len();
        if left == 0 {
            self.crews.remove(&tool.name);
        }
        left < before
    }
}

impl TaskQueues {
    /// Whether runs wait for a session. One whose connection was closed may only be changing to another node, so it
    /// counts for as long as it would keep its tasks.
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
            && !self.is_dismissed(id, now)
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
                    .add(terms, tool, now)
                    .then(|| tool.name.clone()),
            );
        }
        for (terms, tool) in each(known) {
            changed.extend(
                self.rosters
                    .subtract(terms, tool)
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

    /// A function was held, and may try the other versions. It does not if this version has held it before: then the
    /// others have been offered, and have not taken it.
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
