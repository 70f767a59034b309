//! Keeps an inner workflow and its caller on the same code version during a deployment.
//!
//! Suppose that version 1 of `order` has called the workflow `refund` with an amount in euros, and version 2 changes
//! both to cents. If a worker of version 2 ran that `refund`, it would misread the input. So another version of the
//! same program may run the inner workflow only after its own `order` has made the same call, which *renews* the call.
//! If it makes a different call, the guard against repeated effects holds `order` for a person.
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
//! If the inner workflow is a child run, the two arrows cross between runs. The parent sends its child *orders*, and
//! the child responds with *reports*. In identifiers, `code` is the step that runs a workflow's function, and a call's
//! *maker* is the function and the version that made it.

use std::sync::Arc;

use super::entry::{CutShort, Deciding};
use crate::event::{CallKind, Divergence, Event, Fact, Note, Unmet};
use crate::ids::{StepIndex, ToolName};
use crate::limits::VAIN_RENEWALS;
use crate::run::machine::context::Context;
use crate::run::machine::round;
use crate::run::state::workflows::{Stage, Workflow};
use crate::run::{CallerWait, ChildOrder, Report, Run, StepStatus, WaitReason};
use crate::workflow::{Call, Caller, IfChanged, RenewedCall, Version};

/// The step of the workflow in a child run, which is the first step of its plan.
const OF_CHILD: StepIndex = StepIndex(0);

impl Run {
    /// Notes whether the worker that is about to run the function `code` also serves the workflow that called it, and
    /// so belongs to the same program. `has` tells whether that worker serves a workflow.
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

    /// Handles a child's report that it waits for `call` to be renewed, by running the calling function again.
    pub(in crate::run) fn follow_awaiting(
        &self,
        cx: &mut Context<'_>,
        call: StepIndex,
        wait: CallerWait,
    ) {
        // The report is outdated if the function has made the call again since the child last heard of it.
        let maker = self.maker_of(call);
        if maker.is_none_or(|maker| maker.renewed != wait.renewed) {
            return;
        }
        if !self.is_replaced_map(call) {
            self.ask_for_call(cx, call, wait.version);
        } else if let Some((workflow, call)) = self.parent_of(call).zip(self.recorded_call(call)) {
            // The function has made another map without this item, and will not renew this one. The item then stays on
            // its old version, or is held for a person.
            cx.note(self.noted(workflow, &Note::CallKept(call.id.clone())));
        }
    }

    /// Resumes this child run after its parent made the call again.
    pub(in crate::run) fn follow_parent(&self, cx: &mut Context<'_>, caller: &Caller) {
        if self.is_news(caller) {
            cx.decision.events.extend(self.release_awaiting(OF_CHILD));
            cx.note(self.noted(OF_CHILD, &Note::CalledBy(caller.clone())));
        }
    }

    /// Whether `caller` is a later renewal than this child run knows of, and the child can still act on it.
    fn is_news(&self, caller: &Caller) -> bool {
        let known = self.caller_of(OF_CHILD);
        known.is_some_and(|known| known.renewed < caller.renewed) && self.takes_notes(OF_CHILD)
    }

    /// Whether the workflow is running and its function can still make calls, so that a note in its record matters.
    pub(super) fn takes_notes(&self, workflow: StepIndex) -> bool {
        self.runs_again(workflow) && self.status_of(workflow) == Some(StepStatus::Running)
    }

    /// Whether a function has to send a call in progress again when it reaches it. That is so if a workflow inside the
    /// call waits for a renewal. Except for the call of a tool, it is also so if the function has moved to another
    /// version since it last sent the call.
    pub(super) fn needs_renewal(&self, record: &Workflow, call: StepIndex) -> bool {
        record.versions.calls.get(&call).is_some_and(|made| {
            let is_tool = (self.recorded_call(call)).is_some_and(|it| it.kind == CallKind::Tool);
            let has_moved = made.sent_by != record.versions.latest && !is_tool;
            (made.awaited.is_some() || has_moved)
                && record.calls.get(&call).map(|call| call.stage) == Some(Stage::Open)
                && !self.is_replay()
        })
    }

    /// The version on which the caller has to renew its call before this workflow goes on; `None` if the workflow does
    /// not wait for that.
    fn awaited_version(&self, workflow: StepIndex) -> Option<&Version> {
        let kept = self.record(workflow)?.versions.kept_back.as_ref()?;
        // Every renewal changes the `Caller`, so an unchanged one means that there has been none since.
        let waits = self.caller_of(workflow) == Some(&kept.caller) && self.runs_again(workflow);
        waits.then_some(&kept.version)
    }

    /// The fact that lets the function of a workflow run again, if it is suspended.
    pub(super) fn wake_up(&self, workflow: StepIndex) -> Option<Fact> {
        let code = self.code_of(workflow)?;
        let is_suspended = self.step(code)?.wait_reason() == Some(WaitReason::Suspended);
        is_suspended.then(|| self.about(code, Event::StepRetryRequested))
    }

    /// The fact that lets the function of a workflow run again, if it is suspended to wait for a renewal.
    fn release_awaiting(&self, workflow: StepIndex) -> Option<Fact> {
        self.awaited_version(workflow)?;
        self.wake_up(workflow)
    }

    /// Runs the function that made `call` again, on this version, so that it can renew the call.
    fn ask_for_call(&self, cx: &mut Context<'_>, call: StepIndex, version: Version) {
        let made = self
            .record_around(call)
            .and_then(|it| it.versions.calls.get(&call));
        // Ask only once for each version, since a child repeats its report while it waits.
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
    /// Checks, when a function starts from the top, that its code version may run this workflow. If the caller first
    /// has to renew its call on this version, the function is suspended. If that was tried in vain, it is held for a
    /// person.
    pub(super) fn check_caller(&mut self) -> Result<(), CutShort> {
        let serves_caller = (self.run.live.functions.with_caller).remove(&self.reply.code);
        let (run, record) = (&*self.run, self.record()?);
        let (versions, own) = (&record.versions, &record.versions.latest);
        // Usually there is no caller, or it has the same version.
        let Some(caller) = run.caller_of(self.workflow).filter(|it| it.version != *own) else {
            return Ok(());
        };
        // If this version has made the function's latest call, and the caller's version is the same as then, the work
        // has begun on it and stays there.
        let worked = versions.worked.as_ref();
        let has_run_before =
            worked.is_some_and(|(by, under)| by == own && *under == caller.version);
        // This version was turned away before and the caller has run again since, but the call still belongs to the old
        // version.
        let kept_back = versions.kept_back.as_ref();
        let vain_renewals = kept_back.map_or(0, |it| it.vain_renewals(own, caller));
        // This worker may not serve the caller. The two workflows still count as one program if the caller's version
        // has made this function's latest call.
        let was_one_program =
            vain_renewals == 0 && worked.is_some_and(|(by, _)| *by == caller.version);
        // A person's answer `repeat` to the hold below is remembered under this key.
        let waiver: Arc<str> = format!("caller {}", own.as_deref().unwrap_or_default()).into();
        // `new_code` is set in a rehearsal, which only predicts what a version would do.
        let is_exempt = run.is_replay() || run.live.new_code.is_some() || self.is_stopped();
        if is_exempt
            || has_run_before
            || !(serves_caller || was_one_program)
            || record.holds.waived.contains(&waiver)
        {
            return Ok(());
        } else if vain_renewals >= VAIN_RENEWALS {
            let held = Event::CodeDiverged(Arc::new(held_for(caller, own, waiver)));
            return self.apply(held.of(self.reply.code, self.reply.attempt));
        }
        // Ask a caller in this run directly. A caller in the parent run learns of the wait from this run's next report.
        let (own, call) = (own.clone(), versions.called_in);
        self.note(&Note::AwaitsCaller(own.clone()))?;
        if let Some(call) = call {
            self.run.ask_for_call(self.cx, call, own);
        }
        self.interrupt(false)
    }

    /// Handles a call in progress that the function has sent again: records the renewal, and wakes the workflows that
    /// wait for it.
    pub(super) fn renew(&mut self, call: StepIndex, sent: &Call) -> Result<(), CutShort> {
        let versions = &self.record()?.versions;
        // If the function is meant to move to another version, a renewal on this one would not help. End the attempt so
        // that the next one can go there, unless that would cut off a local call that is at most once.
        let wants_other_version =
            (versions.wish.shared).is_some() && versions.wish.shared != versions.latest;
        if wants_other_version && !self.run.runs_at_most_once(self.reply.code) {
            return self.interrupt(true);
        }
        let inside = self.run.called_in(call).into_iter();
        let released = inside.filter_map(|inner| self.run.release_awaiting(inner));
        self.cx.decision.events.extend(released);
        // A call with another input does not show that this version means the same by the recorded input. The call then
        // stays with its old version.
        match self.is_substitute(call, sent) {
            true => self.note(&Note::CallKept(sent.id.clone())),
            false => self.note(&Note::CallRenewed(sent.id.clone())),
        }
    }

    /// Wakes the suspended functions inside a dormant call that has just been sent again. A retry that assumes a result
    /// lets such a function start before its caller, for which it may then have begun to wait.
    pub(super) fn wake_inside(&mut self, call: StepIndex) -> Result<(), CutShort> {
        let inside = self.run.called_in(call).into_iter();
        let woken = Vec::from_iter(inside.filter_map(|inner| self.run.wake_up(inner)));
        woken.into_iter().try_for_each(|fact| self.apply(fact))
    }

    /// Whether `sent` has another input than the recorded call whose id it has taken. A call may do that after a
    /// person's answer `keep`, or with the option `if_changed: keep`.
    fn is_substitute(&self, call: StepIndex, sent: &Call) -> bool {
        let verdict = self.run.call_state(call).and_then(|it| it.verdict.as_ref());
        let may_keep = verdict.is_some_and(|verdict| verdict.keep_for.is_some())
            || (sent.read_options()).is_ok_and(|it| it.if_changed == Some(IfChanged::Keep));
        let inputs = self.run.recorded_call(call).zip(sent.input.as_ref());
        may_keep && inputs.is_some_and(|(recorded, input)| !round::is_same(&recorded.input, input))
    }
}

/// The reason to hold a function on the version `own`, whose caller has not renewed the call on that version.
fn held_for(caller: &Caller, own: &Version, waiver: Arc<str>) -> Divergence {
    let [theirs, own] = [&caller.version, own].map(|version| match version {
        Some(version) => format!("the code version {version}"),
        None => "code without a version".to_owned(),
    });
    let reason = format!(
        "{theirs} called this workflow, but has no worker that runs it. Crane did not run it with {own}, which did not \
         make the same call in {}. Start a worker with {theirs} that has this workflow, or answer \"repeat\" if its \
         input means the same to both versions",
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
