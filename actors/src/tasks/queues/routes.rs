//! Chooses which workers may take a workflow's function when several code versions are deployed. The choice, a *route*,
//! depends on the versions that the run asks for (its *wish*) and on the *crews* (sets of interchangeable workers) that
//! are present. A version has *held* a function if its code diverged from the run's record.
//!
//! | the function | goes to |
//! |---|---|
//! | shares a version with its caller or callee, which a crew has | that version |
//! | has not begun | any worker that takes new runs; as any other if the schemas of all those refuse its input |
//! | is pinned to a version that a crew has | that version |
//! | any other | the first crew by this order: it has not held the function, takes new runs, has appeared last |

use std::sync::Arc;

use crane_core::workflow::VersionWish;

use super::roster::{Crew, SessionCode};

/// Which workers, within a task's group, may take the task.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Route {
    #[default]
    Any,
    /// The workers that take new runs.
    NewRuns,
    Version(Arc<str>),
}

impl Route {
    /// All routes that include a worker with this code.
    pub(super) fn leading_to(code: &SessionCode) -> impl Iterator<Item = Self> + use<> {
        let new = (!code.refuses_new_runs).then_some(Self::NewRuns);
        let own = code.version.clone().map(Self::Version);
        [Some(Self::Any), new, own].into_iter().flatten()
    }

    /// Chooses a function's route among the crews that `could_take` it. `is_outdated` means that the crews for new runs
    /// all reject its input, and `is_complete` that all live workers are known. A route that excludes no crew becomes
    /// `Any`, so a single version needs no lane of its own and does not wake all polls.
    pub(super) fn choose(
        wish: &VersionWish,
        (crews, is_complete): (&[Crew], bool),
        is_outdated: bool,
        could_take: impl FnMut(&&Crew) -> bool,
    ) -> Self {
        let is_shared = |crew: &Crew| wish.shared.is_some() && crew.terms.version == wish.shared;
        let rank = |crew: &&Crew| {
            let version = crew.terms.version.as_ref();
            let is_pinned = version.is_some() && version == wish.pinned.as_ref();
            let is_untried = !wish.was_held_by(version);
            (
                is_shared(crew),
                is_pinned,
                is_untried,
                crew.terms.takes_new_runs,
                crew.since,
            )
        };
        let first = crews.iter().filter(could_take).max_by_key(rank);
        let route = match (wish.shared.as_ref().or(wish.pinned.as_ref()), first) {
            // The workers of that version may not have reached this node yet.
            (Some(version), _) if !is_complete => Self::Version(version.clone()),
            (_, Some(crew)) if wish.has_begun || is_shared(crew) => Self::to(crew),
            (_, Some(crew)) if is_outdated && is_complete => Self::to(crew),
            _ if wish.has_begun => Self::Any,
            _ => Self::NewRuns,
        };
        match crews.iter().all(|crew| route.includes(crew)) {
            true => Self::Any,
            false => route,
        }
    }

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
