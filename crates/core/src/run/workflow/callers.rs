//! Keeps an inner workflow and its caller on the same code version during a deployment. A workflow's input means what
//! the caller's code meant by it. So another version of the same program may run the inner workflow only after that
//! version has made the call itself, which *renews* the call.
//!
//! ```text
//!   inner workflow                              its caller, in this run or in the parent
//!   v2 takes it, but v1 has called it
//!   awaits_caller, code_suspended ────────────> call_awaited; it runs again, on v2
//!                                               the guard holds it, or it sends the call again
//!   it runs again, on v2 <───────────────────── call_renewed
//! ```
//!
//! A version that does not have the caller's workflow is another program, and needs none of this.
//!
//! An *order* is a parent's message to its child run, and a *report* is the child's response. A call's *maker* is the
//! function and the version that made it. `code` is the step that runs a workflow's function.

use std::sync::Arc;

use super::entry::{Deciding, Dropped};
use crate::event::{CallKind, Divergence, Event, Fact, Note, Unmet};
use crate::ids::{StepIndex, ToolName};
use crate::run::machine::context::Context;
use crate::run::machine::round;
use crate::run::state::workflows::{Stage, Workflow};
use crate::run::{CallerWait, ChildOrder, Report, Run, StepStatus, WaitReason};
use crate::workflow::{Call, Caller, IfChanged, RenewedCall, Version};

/// The workflow of a child run.
const OF_CHILD: StepIndex = StepIndex(0);

impl Run {
    /// Notes whether the code that is about to run a function also serves the workflow that called it. `has` tells
    /// whether that code serves a workflow.
    pub fn meet_code(&mut self, code: StepIndex, has: impl FnOnce(&ToolName) -> bool) {
        let workflow = self.step(code).and_then(|_| self.parent_of(code));
        let caller = workflow.and_then(|workflow| self.caller_of(workflow));
        if caller.is_some_and(|caller| has(&caller.workflow)) {
            self.live.functions.with_caller.insert(code);
        }
    }

    /// Whether this child run waits for its parent to renew the call that started it.
    pub fn awaits_parent(&self) -> bool {
        self.awaited_version(OF_CHILD).is_some()
    }

    /// The renewal of this child run's call, if `order` reports one that the child does not know yet.
    #[doc(hidden)]
    pub fn renewed_call(&self, order: &ChildOrder) -> Option<RenewedCall> {
        let caller = Caller::unpack(&order.new.as_ref()?.plan).filter(|it| self.is_news(it))?;
        Some(RenewedCall(caller))
    }

    /// The response to an order while the child [waits for its parent](Run::awaits_parent).
    pub(crate) fn report_caller_wait(&self, order: &ChildOrder) -> Option<Report> {
        let wait = CallerWait {
            version: self.awaited_version(OF_CHILD)?.clone(),
            renewed: self.caller_of(OF_CHILD)?.renewed,
        };
        // The parent first has to learn from an ordinary report that the child exists.
        order.may_have_run.then_some(Report::AwaitsCaller(wait))
    }

    /// Runs a function again because its child run waits for the call to be renewed.
    pub(in crate::run) fn follow_awaiting(
        &self,
        cx: &mut Context<'_>,
        call: StepIndex,
        wait: CallerWait,
    ) {
        // The report is outdated if the function has made the call again since the child last heard of it.
        let maker = self.maker_of(call);
        if maker.is_some_and(|maker| maker.renewed == wait.renewed) {
            self.ask_for_call(cx, call, wait.version);
        }
    }

    /// Resumes this child run after its parent made the call again.
    pub(in crate::run) fn follow_parent(&self, cx: &mut Context<'_>, caller: &Caller) {
        if self.is_news(caller) {
            cx.decision.events.extend(self.release_awaiting(OF_CHILD));
            cx.note(self.noted(OF_CHILD, &Note::CalledBy(caller.clone())));
        }
    }

    fn is_news(&self, caller: &Caller) -> bool {
        let known = self.caller_of(OF_CHILD);
        known.is_some_and(|known| known.renewed < caller.renewed) && self.takes_notes(OF_CHILD)
    }

    fn takes_notes(&self, workflow: StepIndex) -> bool {
        self.runs_again(workflow) && self.status_of(workflow) == Some(StepStatus::Running)
    }

    /// Whether a function has to send an open call again when it reaches it.
    pub(super) fn needs_renewal(&self, record: &Workflow, call: StepIndex) -> bool {
        record.versions.calls.get(&call).is_some_and(|made| {
            let is_tool = (self.recorded_call(call)).is_some_and(|it| it.kind == CallKind::Tool);
            let has_moved = made.sent_by != record.versions.latest && !is_tool;
            (made.awaited.is_some() || has_moved)
                && record.calls.get(&call).map(|call| call.stage) == Some(Stage::Open)
                && !self.is_replay()
        })
    }

    /// The version that a workflow waits for its caller to run.
    fn awaited_version(&self, workflow: StepIndex) -> Option<&Version> {
        let (version, caller) = self.record(workflow)?.versions.kept_back.as_ref()?;
        (self.caller_of(workflow) == Some(caller) && self.runs_again(workflow)).then_some(version)
    }

    /// The fact that lets the function of a workflow run again, if it is suspended.
    fn wake_up(&self, workflow: StepIndex) -> Option<Fact> {
        let code = self.code_of(workflow)?;
        let is_suspended = self.step(code)?.wait_reason() == Some(WaitReason::Suspended);
        is_suspended.then(|| self.about(code, Event::StepRetryRequested))
    }

    fn release_awaiting(&self, workflow: StepIndex) -> Option<Fact> {
        self.awaited_version(workflow)?;
        self.wake_up(workflow)
    }

    /// Runs the function that made `call` again, on this version, so that it can renew the call.
    fn ask_for_call(&self, cx: &mut Context<'_>, call: StepIndex, version: Version) {
        let made = self
            .record_around(call)
            .and_then(|it| it.versions.calls.get(&call));
        if made.is_some_and(|made| made.awaited.as_ref() != Some(&version))
            && let Some((workflow, call)) = self.parent_of(call).zip(self.recorded_call(call))
            && self.takes_notes(workflow)
        {
            let call = call.id.clone();
            cx.decision.events.extend(self.wake_up(workflow));
            cx.note(self.noted(workflow, &Note::CallAwaited { call, version }));
        }
    }
}

impl Deciding<'_, '_> {
    /// Ends an attempt at its first entry if the attempt's code version first has to make the call of this workflow
    /// itself.
    pub(super) fn check_caller(&mut self) -> Result<(), Dropped> {
        let has_caller = (self.run.live.functions.with_caller).remove(&self.reply.code);
        let (run, record) = (&*self.run, self.record()?);
        let (versions, own) = (&record.versions, &record.versions.latest);
        let Some(caller) = run.caller_of(self.workflow).filter(|it| it.version != *own) else {
            return Ok(());
        };
        let worked = versions.worked.as_ref();
        let has_worked = worked.is_some_and(|(by, under)| by == own && *under == caller.version);
        // The caller ran again for this version, but the call still belongs to the old version.
        let has_stayed = versions.kept_back.as_ref().is_some_and(|(kept, then)| {
            kept == own && then.version == caller.version && then.renewed != caller.renewed
        });
        let was_one_program = !has_stayed && worked.is_some_and(|(by, _)| *by == caller.version);
        let waiver: Arc<str> = format!("caller {}", own.as_deref().unwrap_or_default()).into();
        let is_exempt = run.is_replay() || run.live.new_code.is_some() || self.is_stopped();
        if is_exempt
            || has_worked
            || !(has_caller || was_one_program)
            || record.holds.waived.contains(&waiver)
        {
            return Ok(());
        } else if has_stayed {
            let held = Event::CodeDiverged(Arc::new(held_for(caller, own, waiver)));
            return self.apply(held.of(self.reply.code, self.reply.attempt));
        }
        let (own, call) = (own.clone(), versions.called_in);
        self.note(&Note::AwaitsCaller(own.clone()))?;
        if let Some(call) = call {
            self.run.ask_for_call(self.cx, call, own);
        }
        self.interrupt(false)
    }

    /// Records that the function made an open call again. If the call waits for another version, interrupts the attempt
    /// instead, so that the function moves there.
    pub(super) fn renew(&mut self, call: StepIndex, sent: &Call) -> Result<(), Dropped> {
        let versions = &self.record()?.versions;
        let moves = (versions.wish.shared).is_some() && versions.wish.shared != versions.latest;
        if moves && !self.run.runs_at_most_once(self.reply.code) {
            return self.interrupt(true);
        }
        let inside = self.run.called_in(call).into_iter();
        let released = inside.filter_map(|inner| self.run.release_awaiting(inner));
        self.cx.decision.events.extend(released);
        match self.is_substitute(call, sent) {
            true => self.note(&Note::CallKept(sent.id.clone())),
            false => self.note(&Note::CallRenewed(sent.id.clone())),
        }
    }

    /// Whether a call with another input has taken the id of a recorded one, by a person's answer or its own option.
    fn is_substitute(&self, call: StepIndex, sent: &Call) -> bool {
        let verdict = self.run.call_state(call).and_then(|it| it.verdict.as_ref());
        let may_keep = verdict.is_some_and(|verdict| verdict.keep_for.is_some())
            || (sent.read_options()).is_ok_and(|it| it.if_changed == Some(IfChanged::Keep));
        let inputs = self.run.recorded_call(call).zip(sent.input.as_ref());
        may_keep && inputs.is_some_and(|(recorded, input)| !round::is_same(&recorded.input, input))
    }
}

fn held_for(caller: &Caller, own: &Version, waiver: Arc<str>) -> Divergence {
    let [theirs, own] = [&caller.version, own].map(|version| match version {
        Some(version) => format!("the code version {version}"),
        None => "code without a version".to_owned(),
    });
    let reason = format!(
        "{theirs} has called this workflow but does not serve it, and {own} has not made the same call in {}; let {theirs} serve it, or answer \"repeat\" if its input means the same to both",
        caller.workflow
    );
    Divergence {
        reason: reason.into(),
        call: None,
        error: None,
        recorded: Vec::new(),
        replaced: Vec::new(),
        passed: Vec::new(),
        may_keep: false,
        unmet: Some(Unmet::Missed(waiver)),
    }
}
