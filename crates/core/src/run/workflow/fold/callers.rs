//! Tracks which code version made each call of an inner workflow (the call's *maker*). `workflow/callers.rs` uses that
//! to keep the inner workflow on the same version as its caller.
//!
//! A function's `wish` says which code version should get its next attempt. A call is *renewed* when the calling
//! function makes it again, so that it belongs to that function's current version.

use crate::event::CallKind;
use crate::ids::{Seq, StepIndex};
use crate::run::Run;
use crate::run::state::versions::MadeCall;
use crate::workflow::{Caller, Version};

impl Run {
    /// The function that has called a workflow, in this run or in its parent.
    pub(in crate::run::workflow) fn caller_of(&self, workflow: StepIndex) -> Option<&Caller> {
        match self.record(workflow)?.versions.called_in {
            Some(call) => self.maker_of(call),
            None => self.facts.workflows.caller.as_ref(),
        }
    }

    /// The workflows of this run that have begun, and whose nearest enclosing call is `call`.
    pub(in crate::run::workflow) fn called_in(&self, call: StepIndex) -> Vec<StepIndex> {
        let most = if self.is_workflow(call) {
            1
        } else {
            usize::MAX
        };
        let later = self.facts.workflows.all.range(call..).take(most);
        let inside = later.filter(|(_, record)| record.versions.called_in == Some(call));
        inside.map(|(workflow, _)| *workflow).collect()
    }

    /// In a child run, reads the calling workflow and its version from the plan that the parent sent.
    pub(in crate::run) fn read_caller(&mut self) {
        let is_due = self.facts.workflows.caller.is_none()
            && self.step(StepIndex(0)).is_some()
            && self.is_workflow(StepIndex(0));
        let plan = self.plan.as_ref().filter(|_| is_due);
        if let Some(caller) = plan.and_then(|plan| Caller::unpack(&plan.source.to_value())) {
            self.facts.workflows.caller = Some(caller);
        }
    }

    /// Lets the next attempt of a workflow go to the version of its caller.
    pub(super) fn follow_caller(&mut self, workflow: StepIndex) {
        let version = self.caller_of(workflow).and_then(|it| it.version.clone());
        if let Some(record) = self.record_mut(workflow) {
            record.versions.wish.shared = version;
        }
    }

    /// Records that the function's current version made this call: for the first time, or again at the event `renewed`.
    pub(super) fn note_maker(&mut self, workflow: StepIndex, call: StepIndex, renewed: Seq) {
        let callers = self.caller_of(workflow).map(|it| it.version.clone());
        let kind = self.recorded_call(call).map(|call| call.kind);
        let has_inside =
            matches!(kind, Some(CallKind::Workflow | CallKind::Plan)) || self.is_dynamic(call);
        let name = has_inside.then(|| self.tool(workflow).cloned()).flatten();
        let Some(record) = self.record_mut(workflow).filter(|it| it.code.is_some()) else {
            return;
        };
        let versions = &mut record.versions;
        versions.worked = callers.map(|callers| (versions.latest.clone(), callers));
        let Some(name) = name else { return };
        let by = Caller {
            workflow: name,
            version: versions.latest.clone(),
            renewed,
        };
        self.set_maker(workflow, call, by);
    }

    /// Records that a function sent an open call with another input. The call still belongs to its old version.
    pub(super) fn keep_maker(&mut self, workflow: StepIndex, call: StepIndex) {
        if let Some(by) = self.maker_of(call).cloned() {
            let renewed = self.seq;
            self.set_maker(workflow, call, Caller { renewed, ..by });
        }
    }

    fn set_maker(&mut self, workflow: StepIndex, call: StepIndex, by: Caller) {
        if let Some(versions) = self.record_mut(workflow).map(|it| &mut it.versions) {
            let (sent_by, awaited) = (versions.latest.clone(), None);
            versions.calls.insert(
                call,
                MadeCall {
                    by,
                    sent_by,
                    awaited,
                },
            );
        }
        for inner in self.called_in(call) {
            self.follow_caller(inner);
        }
        if self.facts.children.open.contains(&call) {
            self.live.due_children.entry(call).or_default();
        }
    }

    /// Records that a call waits until the function has made it again on this version. If the function is held for a
    /// person's decision, it stays on the version that the person is being asked about.
    pub(super) fn await_call(&mut self, workflow: StepIndex, call: StepIndex, version: Version) {
        let is_held = (self.code_of(workflow)).is_some_and(|code| self.divergence(code).is_some());
        let Some(versions) = self.record_mut(workflow).map(|it| &mut it.versions) else {
            return;
        };
        if !is_held {
            versions.wish.shared.clone_from(&version);
            versions.wish.pinned.clone_from(&versions.own.1);
            versions.is_awaited = true;
        }
        if let Some(made) = versions.calls.get_mut(&call) {
            made.awaited = Some(version);
        }
    }
}
