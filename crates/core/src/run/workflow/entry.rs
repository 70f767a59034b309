//! Decides an *entry*: a message from a workflow's function with its results, values, cancels and new calls, and
//! perhaps its suspension or end. Each part is applied before the next is decided, so that a call can depend on a
//! result in the same entry. None of these decisions reads a payload, so an entry never has to be repeated after a
//! load.
//!
//! The *answer* is the node's reply to an entry. `code` is the step that runs the function.

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::sync::Arc;

use super::proxy::Serving;
use super::request::check_depth;
use crate::event::{Event, Fact, Note};
use crate::ids::StepIndex;
use crate::json::Json;
use crate::limits::{self};
use crate::plan::Delivery;
use crate::run::machine::advance::failed;
use crate::run::machine::context::Context;
use crate::run::machine::report::cancelled;
use crate::run::state::workflows::{Slot, Stage, Unanswered, Workflow};
use crate::run::{Outcome, Phase, Run, StepStatus};
use crate::tool::ToolError;
use crate::warning::WarningKind;
use crate::workflow::{
    AnswerStatus, Call, CallError, LocalResult, ReceivedEntry, RecordedValue, ValueId, WorkflowEnd,
    WorkflowEntry,
};

/// The context for deciding one entry.
pub(super) struct Deciding<'t, 'l> {
    pub(super) run: &'t mut Run,
    pub(super) workflow: StepIndex,
    pub(super) reply: Unanswered,
    pub(super) cx: &'t mut Context<'l>,
}

/// Signals that the rest of the entry is dropped. The status of the answer or the state of the function says why.
pub(super) struct Dropped;

impl Run {
    /// Decides and applies an entry. It is answered at the end of the turn.
    pub(in crate::run) fn take_entry(&mut self, cx: &mut Context<'_>, input: &ReceivedEntry) {
        if self.rehearsed().is_some() {
            return self.rehearse_entry(cx, input);
        }
        let (code, attempt) = (input.step, input.attempt);
        // The function has read events that the store lost in a rewind, such as the restore of a backup. It would wait
        // for calls that the run does not have, so its attempt counts as lost.
        let is_ahead = self
            .silent_since_rewind(code)
            .is_some_and(|first| input.entry.after >= first);
        if is_ahead && self.phase == Phase::Running && self.over_reason(code, attempt).is_none() {
            self.reported(cx, code, Outcome::Lost, 0);
            self.commit(cx);
        }
        let workflow = self
            .parent_of(code)
            .filter(|_| self.over_reason(code, attempt).is_none());
        let order = workflow.map_or(Ordering::Less, |_| self.count_entry(input));
        let mut reply = Unanswered {
            is_new: order.is_gt(),
            code,
            attempt,
            status: AnswerStatus::Ok,
            over: None,
            after: input.entry.after,
            room: input.room,
            events: (self.seq, self.seq),
            same: BTreeSet::new(),
            sent: Vec::new(),
        };
        if let Some(workflow) = workflow.filter(|_| order.is_ge()) {
            self.live.payloads.forget_reads();
            let mut deciding = Deciding {
                run: self,
                workflow,
                reply,
                cx,
            };
            // Dropping the rest of an entry does not fail the turn.
            _ = deciding.decide(input);
            reply = deciding.reply;
        }
        reply.events.1 = self.seq;
        reply.over = self.over_reason(code, attempt);
        self.live.functions.unanswered.push(reply);
    }

    /// Compares an entry's attempt and number with the highest that its function has sent, and remembers the higher
    /// one.
    fn count_entry(&mut self, input: &ReceivedEntry) -> Ordering {
        let highest = self.live.functions.entries.entry(input.step).or_default();
        let own = (input.attempt, input.entry.n);
        own.cmp(&std::mem::replace(highest, own.max(*highest)))
    }
}

impl<'l> Deciding<'_, 'l> {
    /// Decides the parts of an entry in the order in which they may depend on each other: results, values, cancels,
    /// calls, and the end of the attempt.
    fn decide(&mut self, input: &ReceivedEntry) -> Result<(), Dropped> {
        let entry = &input.entry;
        let code = input.step;
        let is_cancelled = self.run.phase == Phase::Cancelling;
        if !is_cancelled {
            self.record_worker(input)?;
        }
        // The function has read nothing yet, so its replay begins.
        if !is_cancelled && entry.after.0 == 0 {
            self.run.live.functions.passed.remove(&self.workflow);
            self.run.live.functions.unreplaced.remove(&self.workflow);
            self.check_caller()?;
        }
        if let Some(warnings) = self.run.warnings_of(code, &entry.warnings, Some(entry.n)) {
            self.apply(warnings)?;
        }
        if !is_cancelled && (entry.proxy.is_some() || !entry.unrecorded.is_empty()) {
            let mut serving = self.serving();
            entry.proxy.iter().for_each(|opening| serving.open(opening));
            serving.list_unrecorded(entry.unrecorded.clone());
        }
        // Results count even in a run that is being cancelled, since their calls have had their effects.
        let mut must_replay = false;
        for result in &entry.results {
            let is_stored_as_sent = self.take_result(result)?;
            // The function has gone on with an output that the record does not have, so the rest of the entry
            // rests on a false result.
            if result.ahead && !is_stored_as_sent {
                must_replay = true;
            }
        }
        if is_cancelled {
            return self.apply(cancelled(code, input.attempt));
        } else if self.serving().is_closed() {
            self.serving()
                .end_closed(entry.suspend || entry.end.is_some());
            return Err(Dropped);
        } else if must_replay {
            self.reply.status = AnswerStatus::Replay;
            return Err(Dropped);
        }
        if self.is_stopped() {
            self.end_stranded(entry)?;
        }
        entry
            .values
            .iter()
            .try_for_each(|value| self.take_value(value))?;
        for id in &entry.cancel {
            if let Some(step) = self.open_call(id, Run::has_not_started) {
                self.apply(cancelled(step, self.run.last_attempt(step)))?;
            } else {
                self.give_up(id)?;
            }
            self.return_cancelled(id)?;
        }
        // Only these entries list what the function has not reached.
        if (entry.end.is_some() || !entry.calls.is_empty())
            && let Some(reused) = self.run.reused_calls(self.workflow, &entry.unreached)
        {
            self.apply(reused.of(code, input.attempt))?;
        }
        self.take_calls(input)?;
        match &entry.end {
            _ if self.run.miss().is_some() => Ok(()),
            Some(end) => self.end(end, entry),
            None if entry.suspend && !self.has_requests(entry) => self.suspend(entry),
            None => Ok(()),
        }
    }

    /// Records which worker runs the attempt, unless the journal has that lease and there was no rewind since.
    fn record_worker(&mut self, input: &ReceivedEntry) -> Result<(), Dropped> {
        let code = input.step;
        let is_first_since_rewind = self.run.silent_since_rewind(code).is_some();
        if !is_first_since_rewind && self.run.is_held_under(code, &input.lease) {
            return Ok(());
        }
        let taken = Event::StepTaken {
            until: self.cx.now.after(limits::LONGEST_DURATION),
            worker: input.worker.clone(),
            lease: Some(input.lease.clone()),
            code_version: input.code_version.clone(),
        };
        self.apply(taken.of(code, input.attempt))
    }

    pub(super) fn serving(&mut self) -> Serving<'_, 'l> {
        Serving {
            run: self.run,
            workflow: self.workflow,
            code: self.reply.code,
            cx: self.cx,
        }
    }

    pub(super) fn record(&self) -> Result<&Workflow, Dropped> {
        self.run.record(self.workflow).ok_or(Dropped)
    }

    /// Applies a fact behind what was decided so far.
    pub(super) fn apply(&mut self, fact: impl Into<Fact>) -> Result<(), Dropped> {
        self.cx.note(fact);
        self.commit()
    }

    /// Puts a note into the record.
    pub(super) fn note(&mut self, note: &Note) -> Result<(), Dropped> {
        self.apply(self.run.noted(self.workflow, note))
    }

    /// Ends the attempt without a failure, though its function has not asked for that.
    pub(super) fn interrupt(&mut self, resumes: bool) -> Result<(), Dropped> {
        let ignored = Vec::new();
        self.apply(
            Event::CodeSuspended { ignored, resumes }.of(self.reply.code, self.reply.attempt),
        )
    }

    /// Applies what was decided. The entry goes on as long as the attempt of its function does.
    pub(super) fn commit(&mut self) -> Result<(), Dropped> {
        let is_applied = self.run.commit(self.cx);
        let goes_on =
            is_applied && self.run.status_of(self.reply.code) == Some(StepStatus::Running);
        goes_on.then_some(()).ok_or(Dropped)
    }

    /// Fails the function for good, and with it the workflow.
    pub(super) fn fail(&mut self, error: ToolError) -> Result<(), Dropped> {
        self.apply(failed(self.reply.code, self.reply.attempt, error))
    }

    /// Ends the running attempt of the function or of a local call.
    fn report(&mut self, step: StepIndex, outcome: Outcome) -> Result<(), Dropped> {
        let took = self.attempt_time(step);
        self.run.reported(self.cx, step, outcome, took);
        self.commit()
    }

    /// How long the running attempt of a step has taken, in microseconds.
    pub(super) fn attempt_time(&self, step: StepIndex) -> u64 {
        let state = self.run.step(step);
        let began = state.map_or(self.cx.now, |state| state.attempted_at);
        u64::try_from(self.cx.now.since(began).as_micros()).unwrap_or(u64::MAX)
    }

    /// Ends the attempt of the function or of a local call with what it has returned or raised.
    fn report_end(
        &mut self,
        step: StepIndex,
        output: Option<&Json>,
        error: Option<&CallError>,
    ) -> Result<(), Dropped> {
        if error.is_none() {
            let warning = self.run.warning_of_failed_model(self.workflow, step);
            self.cx.decision.events.extend(warning);
        }
        self.report(step, outcome(output, error))
    }

    /// Ends the attempt of a local call with its result. Returns whether the record has the very output that was sent.
    fn take_result(&mut self, result: &LocalResult) -> Result<bool, Dropped> {
        let record = self.record()?;
        let Some((step, _)) = record
            .find(&result.id)
            .filter(|(step, _)| self.run.last_attempt(*step) == result.attempt)
        else {
            return Ok(false);
        };
        if record.running.contains(&step) {
            if !self.run.live.requests.claims.is_empty() {
                self.serving().warn_of_unused(&Some(result.id.clone()));
            }
            if !self.waits_for_provider(step, result.error.is_some())? {
                self.report_end(step, result.output.as_ref(), result.error.as_ref())?;
            }
            if result.changes.is_some() || self.run.changes(step).is_some() {
                let changes = result.changes.as_ref();
                let facts = self.run.record_changes(step, changes, self.cx.limits);
                self.cx.decision.events.extend(facts);
                self.commit()?;
            }
        }
        let is_same = self.run.is_local(step)
            && self.run.status_of(step) == Some(StepStatus::Completed)
            && self.run.settlement(step).is_none()
            && !result.is_changed;
        self.reply.same.extend(is_same.then_some(step));
        Ok(is_same)
    }

    /// Records a value of the function, unless the record has it already.
    fn take_value(&mut self, drawn: &RecordedValue) -> Result<(), Dropped> {
        let record = self.record()?;
        match ValueId::unpack(&drawn.id) {
            ValueId::PassedWaits => {
                let ids: Vec<String> =
                    serde_json::from_str(drawn.value.as_str()).unwrap_or_default();
                let waits = Vec::from_iter(ids.iter().filter_map(|id| Some(record.find(id)?.0)));
                let passed = self.run.live.functions.passed.entry(self.workflow);
                passed.or_default().extend(waits);
                return Ok(());
            }
            ValueId::Reserved(_) => return Ok(()),
            _ if record.ids.contains_key(&drawn.id) => return Ok(()),
            _ => {}
        }
        if let Err(error) = self.run.check_value("value", &drawn.value, self.cx.limits) {
            return self.fail(error);
        }
        let RecordedValue { id, parent, value } = drawn.clone();
        self.apply(
            self.run
                .about(self.workflow, Event::ValueRecorded { id, parent, value }),
        )
    }

    /// Notes that the function no longer awaits a call that is too late to withdraw.
    fn give_up(&mut self, id: &str) -> Result<(), Dropped> {
        let found = self.record()?.find(id).map(|(step, _)| step);
        let Some(step) = found.filter(|step| !self.run.is_wait(*step)) else {
            return Ok(());
        };
        self.run.live.functions.given_up.insert(step);
        if self.run.status_of(step) == Some(StepStatus::Completed) {
            self.run.notice_abandoned(step);
            self.commit()?;
        }
        Ok(())
    }

    /// The call with this id, if it is open and `may_end` holds of it.
    fn open_call(&self, id: &str, may_end: fn(&Run, StepIndex) -> bool) -> Option<StepIndex> {
        let (step, call) = self.run.record(self.workflow)?.find(id)?;
        let is_open = !matches!(call.stage, Stage::Dormant | Stage::Ended);
        (is_open && may_end(self.run, step)).then_some(step)
    }

    /// Ends the local calls of a stopped workflow that wait for a nested call which will never be made. An at-most-once
    /// call keeps its chance to finish until it asks for such a call.
    fn end_stranded(&mut self, entry: &WorkflowEntry) -> Result<(), Dropped> {
        let (run, record) = (&*self.run, self.record()?);
        let is_refused = |call: &&Call| {
            let recorded = record.find(&call.id);
            recorded.is_none_or(|(_, call)| !matches!(call.stage, Stage::Open | Stage::Ended))
        };
        let refused = entry.calls.iter().filter(is_refused);
        let parents = refused.filter_map(|call| Some(record.find(call.parent.as_ref()?)?.0));
        let mut stranded =
            BTreeSet::from_iter(parents.flat_map(|step| run.callers(step).chain([step])));
        for (_, slot) in record.changed_after(entry.after) {
            if let Slot::Call(step) = slot
                && run.status_of(step) == Some(StepStatus::Cancelled)
            {
                let may_repeat =
                    |caller: &StepIndex| run.delivery(*caller) == Delivery::AtLeastOnce;
                stranded.extend(run.callers(step).take_while(may_repeat));
            }
        }
        stranded.retain(|step| record.running.contains(step));
        let mut inside_out = stranded.into_iter().rev();
        inside_out.try_for_each(|step| self.report(step, Outcome::Released))
    }

    /// Whether the function has proxied model requests in progress. Its SDK cannot see those of a child process, and
    /// the end of such a call would not wake a suspended function.
    fn has_requests(&self, entry: &WorkflowEntry) -> bool {
        let proxy = self.run.proxy(self.workflow).filter(|_| !self.is_stopped());
        proxy.is_some_and(|proxy| proxy.running > 0 || proxy.changed > entry.after)
            || self
                .run
                .live
                .requests
                .waiting
                .contains_key(&self.reply.code)
    }

    /// Suspends the function. First it withdraws the questions and waits that the function no longer reaches.
    fn suspend(&mut self, entry: &WorkflowEntry) -> Result<(), Dropped> {
        self.review(entry, false)?;
        self.serving().warn_of_unused(&None);
        for id in &entry.unreached {
            if let Some(step) = self.open_call(id, Run::is_question_or_wait) {
                self.apply(self.run.withdrawal(step))?;
            }
        }
        let record = self.record()?;
        let is_idle_local = |id: &&Arc<str>| {
            record
                .find(id)
                .is_some_and(|(_, call)| matches!(call.stage, Stage::Blocked | Stage::Ready))
        };
        let mut ignored =
            BTreeSet::from_iter(entry.unreached.iter().filter(is_idle_local).cloned());
        // The suspension interrupts the local calls around open calls. Starting them again would only make them wait
        // again.
        let open = record
            .calls
            .iter()
            .filter(|(step, call)| call.stage.is_open() && !record.running.contains(step));
        let callers = open.flat_map(|(step, _)| self.run.callers(*step));
        ignored.extend(callers.filter_map(|step| Some(self.run.recorded_call(step)?.id.clone())));
        let ahead = entry.results.iter().filter(|result| result.ahead);
        let ahead = BTreeSet::from_iter(ahead.map(|result| &result.id));
        let is_news = |(_, slot)| {
            let Slot::Call(step) = slot else { return false };
            match record.calls.get(&step).zip(self.run.recorded_call(step)) {
                Some((state, call)) if state.stage == Stage::Ended => !ahead.contains(&call.id),
                Some((state, call)) if state.stage == Stage::Ready => !ignored.contains(&call.id),
                _ => false,
            }
        };
        let event = Event::CodeSuspended {
            resumes: record.open == 0
                || record.versions.must_run_again()
                || record.changed_after(entry.after).any(is_news),
            ignored: ignored.into_iter().collect(),
        };
        self.apply(event.of(self.reply.code, self.reply.attempt))
    }

    fn end(&mut self, end: &WorkflowEnd, entry: &WorkflowEntry) -> Result<(), Dropped> {
        let code = self.reply.code;
        if self.waits_for_provider(code, end.error.is_some())? {
            return Ok(());
        }
        let error = end.error.as_ref().map(CallError::to_error);
        let is_tried_again = error
            .as_ref()
            .is_some_and(|error| self.run.is_tried_again(code, error));
        // Whoever gets the function's output or state may act on it, so returning can count as an effect.
        let is_alone = self
            .run
            .plan
            .as_ref()
            .is_some_and(|it| it.root.steps.len() == 1);
        let is_last = is_alone && self.workflow == StepIndex(0) && self.run.parent().is_none();
        self.review(entry, error.is_none() && (!is_last || end.state.is_some()))?;
        if !is_tried_again && !entry.unreached.is_empty() && !self.run.is_replay() {
            let record = self.record()?;
            let divergence = self.run.guard_end(record, &entry.unreached, error.as_ref());
            let steps = self.run.unmatched(record, &entry.unreached);
            if let Some(divergence) = divergence {
                let trace = end.error.as_ref().and_then(CallError::trace);
                let trace = trace.filter(|_| !entry.tentative).map(Box::new);
                let traced = trace.and_then(|trace| self.run.trace_of(code, trace));
                self.cx.decision.events.extend(traced);
                return self.hold(divergence, entry);
            } else if !steps.is_empty() {
                let kind = WarningKind::UnmatchedCalls;
                let quiet = self.run.is_quiet(code, kind.as_str());
                self.apply(Event::CallsUnmatched { steps, quiet }.of(code, self.reply.attempt))?;
            }
        }
        self.serving().warn_of_unused(&None);
        if error.is_none() {
            self.return_unread(entry)?;
            self.take_state(end.state.as_ref())?;
            self.tell_of_questions()?;
            self.serving().warn_of_unanswered(end);
        }
        self.report_end(code, end.output.as_ref(), end.error.as_ref())
    }
}

impl Run {
    /// Whether a call can be withdrawn without having had an effect.
    fn has_not_started(&self, step: StepIndex) -> bool {
        let is_new =
            self.last_attempt(step).0 == 0 && self.status_of(step) != Some(StepStatus::Running);
        is_new || self.is_question_or_wait(step)
    }

    fn is_question_or_wait(&self, step: StepIndex) -> bool {
        self.is_wait(step)
            || self
                .call_state(step)
                .is_some_and(|call| call.stage == Stage::Asking)
    }
}

fn outcome(output: Option<&Json>, error: Option<&CallError>) -> Outcome {
    if let Some(raised) = error {
        let failure = match raised.detail() {
            Some(detail) => Outcome::Raised(raised.to_error(), Box::new(detail)),
            None => Outcome::Failed(raised.to_error()),
        };
        return failure.traced(raised.trace());
    }
    let output = output.cloned().unwrap_or_else(Json::null);
    match check_depth("output", &output) {
        Ok(()) => Outcome::Completed(output),
        Err(problem) => Outcome::Failed(ToolError::invalid_output(problem)),
    }
}
