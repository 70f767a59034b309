//! Tracks the code version of a run and which workers its functions prefer. A function that is *held*, because it
//! diverged from its record, is retried automatically when a version appears that has not held it yet. A hold for a
//! call with an unknown outcome needs a person instead.

use std::sync::Arc;

use crate::event::{Event, TaskLease};
use crate::ids::{Seq, StepIndex};
use crate::run::machine::context::Context;
use crate::run::state::versions::Versions;
use crate::run::{Phase, Run};
use crate::workflow::{ServedVersion, VersionWish};

impl Run {
    /// The code version of the last attempt of the run's outermost function that was not held. Before such an attempt,
    /// a child run has its caller's version.
    pub fn code_version(&self) -> Option<&Arc<str>> {
        let workflows = &*self.facts.workflows;
        let versions = workflows.all.values().map(|record| &record.versions);
        let outermost = versions.filter(|versions| versions.called_in.is_none());
        match outermost.map(|versions| &versions.own).max() {
            Some((Seq(0), _)) | None => workflows.caller.as_ref()?.version.as_ref(),
            Some((_, version)) => version.as_ref(),
        }
    }

    /// Whether any of its open functions has this code version.
    pub fn has_function_of(&self, version: &str) -> bool {
        self.facts.workflows.all.iter().any(|(workflow, record)| {
            record.versions.own.1.as_deref() == Some(version) && self.runs_again(*workflow)
        })
    }

    /// Which workers should get the next attempt of this function. `None` in a replay, which has its own workers.
    pub fn version_wish(&self, code: StepIndex) -> Option<&VersionWish> {
        let record = self.record_around(code).filter(|_| !self.is_replay());
        record.map(|record| &record.versions.wish)
    }

    fn versions_mut(&mut self, code: StepIndex) -> Option<&mut Versions> {
        let workflow = self.is_code(code).then(|| self.parent_of(code))??;
        Some(&mut self.record_mut(workflow)?.versions)
    }

    /// Whether the run has recorded that the worker session of this lease has the step's attempt. The session can
    /// change, since an attempt that never reached its worker is given to another one.
    pub(super) fn is_held_under(&self, step: StepIndex, lease: &TaskLease) -> bool {
        let known = self.step(step).and_then(|state| state.lease.as_ref());
        known.is_some_and(|known| known.session == lease.session)
    }

    /// The fold of `step_taken`.
    pub(in crate::run) fn note_version(
        &mut self,
        step: StepIndex,
        version: Option<&Arc<str>>,
        lease: Option<&TaskLease>,
    ) {
        let (seq, is_known) = (
            self.seq,
            lease.is_none_or(|lease| self.is_held_under(step, lease)),
        );
        if let Some(versions) = self.versions_mut(step) {
            versions.take(version, seq, is_known);
        }
    }

    /// The fold of `step_retry_requested`.
    pub(in crate::run) fn release_version(&mut self, step: StepIndex) {
        let is_held = self.divergence(step).is_some();
        if let Some(versions) = self.versions_mut(step) {
            versions.release(is_held);
        }
    }

    /// Clears the version preferences on a retry, which is meant for the newest code. A parent that retries its child
    /// sends its version again in its message to the child.
    pub(in crate::run) fn release_versions(&mut self) {
        if self.facts.workflows.caller.is_some() {
            self.facts.workflows.caller = None;
        }
        let records = self.facts.workflows.all.values();
        for code in Vec::from_iter(records.filter_map(|record| record.code)) {
            if let Some(versions) = self.versions_mut(code) {
                versions.release(false);
                versions.answer();
                (versions.wish.shared, versions.kept_back) = (None, None);
            }
        }
    }

    /// Retries each held function if one of the `served` versions serves its workflow and has not held it yet.
    pub(in crate::run) fn try_versions(&self, cx: &mut Context<'_>, served: &[ServedVersion]) {
        let group = self.accepted.as_ref();
        let group = group.and_then(|accepted| accepted.worker_group.as_ref());
        for code in self.facts.agenda.held.iter().copied() {
            let Some(wish) = self.version_wish(code).filter(|_| self.may_try(code)) else {
                continue;
            };
            let is_new = |served: &ServedVersion| {
                self.tool(code) == Some(&served.workflow)
                    && group.is_none_or(|group| served.group.as_ref() == Some(group))
                    && !wish.was_held_by(Some(&served.version))
            };
            if served.iter().any(is_new) {
                cx.note(self.about(code, Event::StepRetryRequested));
            }
        }
    }

    /// Whether a function is held for something that other code could avoid. An unknown outcome needs a person.
    fn may_try(&self, code: StepIndex) -> bool {
        let held = self.divergence(code).zip(self.record_around(code));
        held.is_some_and(|(divergence, record)| {
            let mut unknown = record.unknown.iter();
            let is_in_doubt =
                !divergence.may_keep && unknown.any(|(_, step)| divergence.replaced.contains(step));
            self.phase == Phase::Running && !is_in_doubt
        })
    }
}
