//! Answers questions about the programs that workers run, from what the connected workers (*sessions*) serve: which
//! workflows and tools are deployed together, and which inputs only an old code version accepts. A *crew* is a set of
//! interchangeable workers for one workflow, and its `terms` include their code version. A workflow's *roster* lists
//! its crews.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crane_core::{Timestamp, ToolName};
use serde_json::Value;

use super::TaskQueues;
use super::roster::Crew;
use super::session::Session;
use super::tool::TaskQueue;
use crate::tasks::definition::DeclaredTool;
use crate::tasks::token::TaskId;

/// A workflow whose input schema in an old code version differs from the schemas of the workers that take new runs.
#[derive(Debug)]
pub(crate) struct OldSchema {
    pub(crate) tool: Arc<DeclaredTool>,
    old: Option<Arc<str>>,
    new: Vec<Option<Arc<str>>>,
}

impl OldSchema {
    /// Whether only the old version accepts this input.
    pub(crate) fn is_needed_for(&self, input: &Value) -> bool {
        let accepts = |hash: &Option<Arc<str>>| {
            let schema = hash.as_ref().and_then(|hash| self.tool.schema(hash));
            schema.is_none_or(|schema| schema.accepts(input))
        };
        accepts(&self.old) && !self.new.iter().any(accepts)
    }
}

fn serves(session: &Session, name: &ToolName) -> bool {
    session.tools.iter().any(|tool| tool.name == *name)
}

impl TaskQueues {
    /// Whether the code version of the worker that holds the function `id` also contains `workflow`. This is assumed
    /// for a worker that has not polled this node yet.
    pub(crate) fn is_held_with(&self, id: TaskId, workflow: &ToolName) -> bool {
        let session = self
            .task(id)
            .and_then(|task| self.sessions.get(task.session()?));
        session.is_none_or(|session| {
            let version = &session.code.version;
            let is_alike = |crew: &Crew| version.is_some() && crew.terms.version == *version;
            session.tools.is_empty()
                || serves(session, workflow)
                || self.rosters.of(workflow).iter().any(is_alike)
        })
    }

    /// Whether some worker serves `tool` but not `workflow`.
    pub(crate) fn is_served_apart(
        &self,
        tool: &ToolName,
        workflow: &ToolName,
        now: Timestamp,
    ) -> bool {
        self.serving(tool, now)
            .any(|session| !serves(session, workflow))
    }

    /// The workflows that may have inputs which only this version accepts.
    pub(crate) fn old_schemas(&self, version: &str) -> Vec<OldSchema> {
        let of_workflow = |(name, crews): (&ToolName, &Vec<Crew>)| {
            let own = crews
                .iter()
                .find(|it| it.terms.version.as_deref() == Some(version))?;
            let new = crews.iter().filter(|crew| crew.terms.takes_new_runs);
            let (old, new) = (
                own.schema.clone(),
                Vec::from_iter(new.map(|it| it.schema.clone())),
            );
            let tool = self.queues.get(name).and_then(TaskQueue::declared)?.clone();
            (!new.is_empty() && !new.contains(&old)).then_some(OldSchema { tool, old, new })
        };
        self.rosters.all().filter_map(of_workflow).collect()
    }

    /// The code versions that belong to other programs, and so may call this version's workflows. Two versions count as
    /// different programs if each has a workflow that the other lacks.
    pub(crate) fn other_programs(&self, version: &str) -> Vec<Arc<str>> {
        let mut programs = BTreeMap::<_, BTreeSet<_>>::new();
        for served in &*self.rosters.served() {
            let workflows = programs.entry(served.version.clone()).or_default();
            workflows.insert(served.workflow.clone());
        }
        let own = programs.remove(version).unwrap_or_default();
        programs.retain(|_, other| !own.is_subset(other) && !other.is_subset(&own));
        programs.into_keys().collect()
    }
}
