//! Tracks which code version runs each function of a run, and reruns held functions when new code is deployed.
//!
//! During a deployment, workers with old and new code poll side by side. The task queues ask a function's *wish* which
//! of them should get its next attempt. If a version does not match the function's record, the function is *held* for
//! a person. The usual remedy is to deploy a fix, so the function is retried automatically when a version appears
//! under which it has not been held yet. A hold for a call with an unknown outcome needs a person instead.

use std::sync::Arc;

use crate::event::{Event, TaskLease};
use crate::ids::{Seq, StepIndex};
use crate::run::machine::context::Context;
use crate::run::state::versions::{Deployments, Versions};
use crate::run::{Phase, Run};
use crate::workflow::{ServedVersion, VersionWish};

impl Run {
    /// The code version of the last attempt of the run's outermost function that was not held. Before such an attempt,
    /// a child run has its caller's version.
    pub fn code_version(&self) -> Option<&Arc<str>> {
        let workflows = &*self.facts.workflows;
        let versions = workflows.all.values().map(|record| &record.versions);
        let outermost = versions.filter(|versions| versions.called_in.is_none());
        // `own` begins with the event that named the version, so the maximum is the latest. It is 0 if no attempt has
        // counted yet.
        match outermost.map(|versions| &versions.own).max() {
            Some((Seq(0), _)) | None => workflows.caller.as_ref()?.version.as_ref(),
            Some((_, version)) => version.as_ref(),
        }
    }

    /// Whether any function of the run that can still make calls has this code version.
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

    /// Gives later turns a way to ask which code the workers have. `make` is called only if the run may need that.
    #[doc(hidden)]
    pub fn watch_deployments(&mut self, make: impl FnOnce() -> Arc<dyn Deployments>) {
        let may_be_approved = !self.facts.agenda.held.is_empty() || self.facts.approvals.is_used();
        if may_be_approved && self.facts.workflows.is_used() {
            self.live.functions.deployments.get_or_insert_with(make);
        }
    }

    /// Whether the next attempt of a workflow's function will have other code than its latest one. Only decisions may
    /// ask, since the answer is not in the journal.
    pub(super) fn has_replaced_code(&self, workflow: StepIndex) -> bool {
        let (Some(deployments), Some(record), Some(name)) = (
            &self.live.functions.deployments,
            self.record(workflow),
            self.tool(workflow),
        ) else {
            return false;
        };
        let group = (self.accepted.as_ref()).and_then(|it| it.worker_group.as_deref());
        self.runs_again(workflow)
            && deployments.is_replaced(name, group, record.versions.latest.as_deref())
    }

    fn versions_mut(&mut self, code: StepIndex) -> Option<&mut Versions> {
        let workflow = self.is_code(code).then(|| self.parent_of(code))??;
        Some(&mut self.record_mut(workflow)?.versions)
    }

    /// Whether the journal already says that the worker session of this lease runs the step's attempt. The session can
    /// change, since an attempt that never reached its worker is given to another one.
    pub(super) fn is_held_under(&self, step: StepIndex, lease: &TaskLease) -> bool {
        let known = self.step(step).and_then(|state| state.lease.as_ref());
        known.is_some_and(|known| known.session == lease.session)
    }

    /// Folds `step_taken`, which names the code version of the worker that took an attempt.
    pub(in crate::run) fn note_version(
        &mut self,
        step: StepIndex,
        version: Option<&Arc<str>>,
        lease: Option<&TaskLease>,
    ) {
        let seq = self.seq;
        let is_known = lease.is_none_or(|lease| self.is_held_under(step, lease));
        if let Some(versions) = self.versions_mut(step) {
            versions.take(version, seq, is_known);
        }
    }

    /// Folds `step_retry_requested`: the next attempt is no longer tied to the version of the last one.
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

    /// Retries each held function if one of the `served` versions has its workflow, and the function has not been held
    /// under that version yet.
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
