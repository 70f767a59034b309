//! Tracks which code versions serve each workflow. Workers with the same group, version, input schema and willingness
//! to take new runs form a *crew*, and a workflow's *roster* is its list of crews. The cost of routing a task therefore
//! depends on the number of versions, not of workers.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use crane_core::workflow::ServedVersion;
use crane_core::{Timestamp, ToolName, limits};
use tokio::sync::Notify;

use crate::tasks::messages::{ServedTool, SessionId};

/// The code that a session runs.
#[derive(Debug, Default)]
pub(super) struct SessionCode {
    pub(super) version: Option<Arc<str>>,
    pub(super) refuses_new_runs: bool,
    pub(super) is_stopping: bool,
    /// The terms and tools under which the session is currently listed in the rosters, if it is listed.
    pub(super) enlisted: Option<(Terms, Vec<ServedTool>)>,
}

impl SessionCode {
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

/// A set of interchangeable workers for one workflow.
#[derive(Debug)]
pub(super) struct Crew {
    pub(super) terms: Terms,
    /// The hash of the schema that inputs must fit.
    pub(super) schema: Option<Arc<str>>,
    /// When the crew got its first member.
    pub(super) since: Timestamp,
    /// The member sessions, each with a reference count, which is briefly 2 while the session changes its other tools.
    pub(super) members: BTreeMap<SessionId, usize>,
}

impl Crew {
    fn is_of(&self, terms: &Terms, tool: &ServedTool) -> bool {
        self.terms == *terms && self.schema == tool.schema
    }

    pub(super) fn served(&self, workflow: &ToolName) -> Option<ServedVersion> {
        let (group, version) = (self.terms.group.clone(), self.terms.version.clone()?);
        Some(ServedVersion::new(workflow.clone(), group, version))
    }
}

/// The crews of all workflows.
#[derive(Debug, Default)]
pub(crate) struct Rosters {
    crews: HashMap<ToolName, Vec<Crew>>,
    /// Whether this node has been up for long enough that every live worker has reached it.
    pub(super) is_complete: bool,
    /// The versions that were already offered to all held runs of this node (runs whose code diverged from their
    /// record). If such a version reappears, it need not be offered again.
    offered: HashSet<ServedVersion>,
    /// Whether a version has appeared that the held runs have to be offered.
    has_news: bool,
    /// Notified when `has_news` is set.
    pub(crate) appeared: Arc<Notify>,
}

impl Rosters {
    pub(super) fn of(&self, workflow: &ToolName) -> &[Crew] {
        self.crews.get(workflow).map_or(&[], Vec::as_slice)
    }

    pub(super) fn crew(&self, terms: &Terms, tool: &ServedTool) -> Option<&Crew> {
        let mut crews = self.of(&tool.name).iter();
        crews.find(|crew| crew.is_of(terms, tool))
    }

    pub(super) fn all(&self) -> impl Iterator<Item = (&ToolName, &Vec<Crew>)> {
        self.crews.iter()
    }

    /// All versions of all workflows.
    pub(crate) fn served(&self) -> Arc<[ServedVersion]> {
        let all = self.crews.iter();
        all.flat_map(|(name, crews)| crews.iter().filter_map(|crew| crew.served(name)))
            .collect()
    }

    /// Whether some crew serves the workflow to the runs of this group, but none with this version.
    pub(crate) fn is_replaced(
        &self,
        workflow: &ToolName,
        group: Option<&str>,
        version: Option<&str>,
    ) -> bool {
        let terms = self.of(workflow).iter().map(|crew| &crew.terms);
        let mut terms =
            (terms.filter(|it| group.is_none() || it.group.as_deref() == group)).peekable();
        terms.peek().is_some() && terms.all(|it| it.version.as_deref() != version)
    }

    pub(crate) fn take_news(&mut self) -> bool {
        std::mem::take(&mut self.has_news)
    }

    /// Removes the versions that no crew serves from `offered`, because there are newly held runs that were never
    /// offered them.
    pub(crate) fn forget_gone(&mut self) {
        let crews = &self.crews;
        self.offered.retain(|offered| {
            let mut crews = crews.get(&offered.workflow).into_iter().flatten();
            crews.any(|crew| crew.served(&offered.workflow).as_ref() == Some(offered))
        });
    }

    /// Adds a worker to its crew. Returns whether that created the crew.
    pub(super) fn add(
        &mut self,
        id: &SessionId,
        terms: &Terms,
        tool: &ServedTool,
        now: Timestamp,
    ) -> bool {
        let crews = self.crews.entry(tool.name.clone()).or_default();
        if let Some(crew) = crews.iter_mut().find(|crew| crew.is_of(terms, tool)) {
            *crew.members.entry(id.clone()).or_default() += 1;
            return false;
        }
        let crew = Crew {
            terms: terms.clone(),
            schema: tool.schema.clone(),
            since: now,
            members: BTreeMap::from([(id.clone(), 1)]),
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

    /// Removes a worker from its crew. Returns whether it was the last member.
    pub(super) fn subtract(&mut self, id: &SessionId, terms: &Terms, tool: &ServedTool) -> bool {
        let Some(crews) = self.crews.get_mut(&tool.name) else {
            return false;
        };
        let before = crews.len();
        crews.retain_mut(|crew| {
            if crew.is_of(terms, tool)
                && let Some(count @ 2..) = crew.members.remove(id)
            {
                crew.members.insert(id.clone(), count - 1);
            }
            !crew.members.is_empty()
        });
        let left = crews.len();
        if left == 0 {
            self.crews.remove(&tool.name);
        }
        left < before
    }
}
