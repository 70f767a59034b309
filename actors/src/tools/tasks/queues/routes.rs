//! Which workers may take a function, given the wish of its run and the crews that are there.
//!
//! | the function | goes to |
//! |---|---|
//! | has not begun | any worker that takes new runs |
//! | is pinned to a version that a crew has | that version |
//! | any other | the first crew by this order: it has not held the function, takes new runs, has appeared last |

use std::sync::Arc;

use crane_core::ToolName;

use super::claim::fits;
use super::roster::{Crew, Rosters};
use super::task::Task;
use super::tool::TaskQueue;
use super::{TaskQueues, TaskUpdate};

/// The workers of its group that may take a task.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Route {
    #[default]
    Any,
    /// Those that take new runs.
    NewRuns,
    Version(Arc<str>),
}

impl Route {
    fn to(crew: &Crew) -> Self {
        match &crew.terms.version {
            Some(version) => Self::Version(version.clone()),
            None if crew.terms.takes_new_runs => Self::NewRuns,
            None => Self::Any,
        }
    }

    fn includes(&self, crew: &Crew) -> bool {
        match self {
            Self::Any => true,
            Self::NewRuns => crew.terms.takes_new_runs,
            Self::Version(version) => crew.terms.version.as_ref() == Some(version),
        }
    }
}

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
}

/// A route that leaves nobody out is `Any`, so one version costs neither a lane nor a wider call for workers.
fn choose(
    task: &mut Task,
    queue: Option<&TaskQueue>,
    rosters: &Rosters,
    updates: &mut Vec<TaskUpdate>,
) -> Route {
    let Some(wish) = task
        .is_offered()
        .then(|| task.function.wish.clone())
        .flatten()
    else {
        return Route::Any;
    };
    let crews = rosters.of(&task.tool);
    let tool = queue.and_then(TaskQueue::declared);
    let mut could_take = |crew: &&Crew| {
        let schema = crew.schema.as_ref().zip(tool).filter(|_| crews.len() > 1);
        (task.group.is_none() || task.group == crew.terms.group)
            && schema.is_none_or(|(hash, tool)| {
                tool.schema(hash).is_some() && fits(task, tool, hash, updates) != Some(false)
            })
    };
    let rank = |crew: &&Crew| {
        let version = crew.terms.version.as_ref();
        let is_pinned = version.is_some() && version == wish.pinned.as_ref();
        let is_untried = !wish.was_held_by(version);
        (is_pinned, is_untried, crew.terms.takes_new_runs, crew.since)
    };
    let route = match &wish.pinned {
        _ if !wish.has_begun => Route::NewRuns,
        // Its worker may not have found this node yet.
        Some(version) if !rosters.is_complete => Route::Version(version.clone()),
        _ => {
            let first = crews.iter().filter(&mut could_take).max_by_key(rank);
            first.map_or(Route::Any, Route::to)
        }
    };
    match crews.iter().all(|crew| route.includes(crew)) {
        true => Route::Any,
        false => route,
    }
}
