//! Stage 2 of a doubt, in which it is unknown whether a call had its effect: a worker runs the call's `reconcile`
//! function, which asks the outside service what happened. One such try is a *look-up*.
//!
//! A look-up is a task of the call's own step, but in a separate queue, so that no worker mistakes it for the call.
//! The step's deadline drives it: between two look-ups the deadline is the start of the next one, and during one it is
//! the time to give up. After the first five a person is asked, and the look-ups go on [more slowly](super::pauses).
//! Between two of them the run rests like any other that waits for a time.

use std::sync::Arc;
use std::time::Duration;

use serde::Deserialize;

use super::pauses::look_up_pause;
use super::pending::{Order, PendingAnswer};
use super::repeat;
use super::settle::{Verdict, settle};
use super::state::{Doubt, set_deadline};
use crate::event::{AddedEvent, ErrorDetail, Fact, Reconcile, Record, RepeatOrder, Settled};
use crate::ids::{Attempt, StepIndex};
use crate::json::Json;
use crate::limits::{LOOK_UP_PAUSES, LOOK_UP_TIMEOUT, Limits, RUN_LOOK_UP_BYTES};
use crate::run::machine::context::Context;
use crate::run::machine::report::bounded;
use crate::run::{Effect, Outcome, Rejected, Run, StartStep, rewinds};
use crate::time::Timestamp;
use crate::tool::ToolError;

const NO_EFFECT: &str = "the look-up has found no effect";
const STILL_RUNNING: &str =
    "the look-up has found no effect, but a worker was still running the call";
const OTHER_REFERENCE: &str = "the look-up has found no effect, but before the store was rewound, the call may have \
    been made under another reference; search for it by its arguments";
const MAY_BE_UNDONE: &str = "the look-up has found nothing, but it ignores what was undone; if a lost run with this \
    idempotency key has made and undone the call, fail it, and otherwise repeat it";

/// What a task or a report of a step is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Execution {
    /// An attempt of the call itself.
    Attempt(Attempt),
    /// A look-up of the call, which is in doubt.
    LookUp(LookUpNumber),
}

/// The number of a look-up. It counts from 0, over all attempts of its call.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct LookUpNumber(pub(crate) u32);

/// A look-up in progress.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct LookUp {
    number: LookUpNumber,
    /// Whether a worker was still running the call when the look-up began.
    overlaps_call: bool,
}

/// The output of a look-up.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Finding {
    /// The call has had its effect, and this is its output.
    Found(Json),
    /// The service does not know the call. Its request may still be on the way.
    Nothing(Arc<str>),
    /// The function cannot tell.
    Unclear(Arc<str>),
    /// The service confirms that the call has had no effect, and can have none any more.
    NoEffect(Arc<str>),
    /// The call has failed for good.
    Failed {
        message: Arc<str>,
        r#type: Option<Arc<str>>,
        data: Option<Json>,
    },
}

/// Why a look-up does not settle its call, in words for the person who may have to decide.
enum Problem {
    /// It has not found the call, which proves nothing yet.
    NotFound(Arc<str>),
    /// It has not found the call, and no later one will prove more.
    NeedsPerson(Arc<str>),
    /// It could not search.
    Failed(Arc<str>),
    /// The call has had its effect or may still have it, but the run has no result to go on with.
    ForbidsRepeat(Arc<str>),
}

impl Problem {
    fn text(&self) -> Arc<str> {
        let (Self::NotFound(text)
        | Self::NeedsPerson(text)
        | Self::Failed(text)
        | Self::ForbidsRepeat(text)) = self;
        bounded(ToolError::transient(text.clone())).message
    }
}

impl Run {
    /// The look-up that is in progress for a call.
    pub(crate) fn look_up_in_progress(&self, step: StepIndex) -> Option<LookUpNumber> {
        Some(self.doubt(step)?.look_up?.number)
    }

    /// The fact that makes the next look-up of a call due, if it is in doubt and has a function for that. A call
    /// is not looked up while an assumed result is checked.
    pub(in crate::run) fn look_up_request(&self, step: StepIndex) -> Option<Fact> {
        self.doubt(step)?;
        (self.reconcile(step)? == Reconcile::LookUp && self.assumed_result(step).is_none())
            .then(|| self.added(step, AddedEvent::LookUpRequested { repeat: None }))
    }
}

/// Decides what follows when the deadline of a call in doubt has passed: its next look-up starts, or the one in
/// progress has taken too long.
pub(in crate::run) fn look_up_is_due(run: &Run, cx: &mut Context<'_>, step: StepIndex) {
    if run.look_up_in_progress(step).is_none()
        && let Some(task) = next_task(run, step)
    {
        // Record whether the call's own code is still running. If so, a finding of "no effect" cannot be trusted, even
        // if that code has ended by the time the finding arrives.
        let overdue = run.is_body_running(step);
        cx.note(run.added(step, AddedEvent::LookUpStarted { overdue }));
        cx.decision.effects.push(Effect::StartStep(task));
    } else {
        let problem = Problem::Failed("the look-up has not answered".into());
        end_without_verdict(run, cx, step, &problem);
    }
}

/// The task for the next look-up. It has the input of the call.
fn next_task(run: &Run, step: StepIndex) -> Option<Box<StartStep>> {
    let input = run.payload(run.step(step)?.input.as_ref()?)?;
    let number = run.facts.calls.doubts.calls.get(&step)?.next_look_up;
    task_of(run, step, number, input.clone())
}

/// The task for a look-up of a call that has this input.
pub(super) fn task_of(
    run: &Run,
    step: StepIndex,
    number: LookUpNumber,
    input: Json,
) -> Option<Box<StartStep>> {
    // A local call has no tool of its own. The workers of its workflow have its `reconcile` function.
    let served_step = if run.executor(step).is_inline() {
        run.parent_of(step)?
    } else {
        step
    };
    let mut task = run.start_of(step, Execution::LookUp(number).pack(), input)?;
    task.tool = run.tool(served_step)?.look_up_queue();
    Some(task)
}

/// Decides the report of a look-up, which either settles the call or counts as one more try.
pub(in crate::run) fn look_up_reported(
    run: &Run,
    cx: &mut Context<'_>,
    step: StepIndex,
    number: LookUpNumber,
    outcome: Outcome,
) -> Result<(), Rejected> {
    let in_progress = run.doubt(step).and_then(|doubt| doubt.look_up);
    let Some(look_up) = in_progress.filter(|look_up| look_up.number == number) else {
        let attempt = Execution::LookUp(number).pack();
        return Err(Rejected::Stale { step, attempt });
    };
    if outcome == Outcome::Interrupted {
        // The look-up ended with its node. It only reads, so another one starts, and this one does not count.
        cx.decision.events.extend(run.look_up_request(step));
        return Ok(());
    }
    let verdict = read_finding(outcome)
        .map_err(Problem::Failed)
        .and_then(|finding| judge(run, step, look_up, finding, cx.limits));
    match verdict {
        Ok(verdict) => settle(run, cx, step, verdict),
        Err(problem) => end_without_verdict(run, cx, step, &problem),
    }
    Ok(())
}

/// What a look-up has found. An error of the look-up itself says nothing about the call.
pub(super) fn read_finding(outcome: Outcome) -> Result<Finding, Arc<str>> {
    match outcome {
        Outcome::Traced(outcome, _) => read_finding(*outcome),
        Outcome::Completed(output) => serde_json::from_str(output.as_str())
            .map_err(|error| format!("the output of the look-up is invalid: {error}").into()),
        Outcome::Failed(error) | Outcome::Raised(error, _) => {
            Err(format!("the look-up has failed: {error}").into())
        }
        _ => Err("the look-up was lost with its worker".into()),
    }
}

/// The verdict that follows from a finding, if it is conclusive. "No effect" lets the call be made again, so that
/// verdict needs the most evidence.
fn judge(
    run: &Run,
    step: StepIndex,
    look_up: LookUp,
    finding: Finding,
    limits: &Limits,
) -> Result<Verdict, Problem> {
    let is_ordered_again = run.doubt(step).and_then(Doubt::ordered_repeat).is_some();
    match finding {
        Finding::Found(output) => match run.check_value("output", &output, limits) {
            Ok(()) => Ok(Verdict::new(
                Settled::Reconciled,
                Outcome::Completed(output),
            )),
            Err(error) => Err(Problem::ForbidsRepeat(error.message)),
        },
        Finding::Failed {
            message,
            r#type,
            data,
        } => {
            let error = ToolError::permanent(message);
            let outcome = match ErrorDetail::new(r#type, data) {
                Some(detail) => Outcome::Raised(error, Box::new(detail)),
                None => Outcome::Failed(error),
            };
            Ok(Verdict::new(Settled::Failed, outcome))
        }
        Finding::Unclear(problem) => Err(Problem::Failed(problem)),
        // "Not found" proves nothing, since the request may yet arrive. It is enough only for the precautionary
        // look-up of a run that was sent again after a rewind.
        Finding::Nothing(problem) if !rewinds::is_precaution(run, step) => {
            Err(Problem::NotFound(problem))
        }
        // A body that was still running may have had its effect just after the service was asked.
        Finding::NoEffect(_) | Finding::Nothing(_)
            if look_up.overlaps_call || run.is_body_running(step) =>
        {
            Err(Problem::ForbidsRepeat(STILL_RUNNING.into()))
        }
        Finding::NoEffect(_) if rewinds::may_have_other_reference(run, step) => {
            Err(Problem::NotFound(OTHER_REFERENCE.into()))
        }
        Finding::NoEffect(_) | Finding::Nothing(_) if rewinds::may_have_been_undone(run, step) => {
            Err(Problem::NeedsPerson(MAY_BE_UNDONE.into()))
        }
        // A person's order makes the call again even if its `retry` has no attempt left.
        Finding::NoEffect(_) | Finding::Nothing(_) if is_ordered_again => {
            Err(Problem::NotFound(NO_EFFECT.into()))
        }
        Finding::NoEffect(message) | Finding::Nothing(message) => {
            let error = ToolError::no_effect(message);
            Ok(Verdict::new(Settled::NoEffect, Outcome::Failed(error)))
        }
    }
}

/// Ends a look-up that has not settled its call. A repeat that has waited for it goes on. Otherwise a person is asked
/// after the first few look-ups, and again if the repeat cannot be made.
fn end_without_verdict(run: &Run, cx: &mut Context<'_>, step: StepIndex, problem: &Problem) {
    let Some(doubt) = run.doubt(step) else {
        return;
    };
    let text = problem.text();
    let ended = |next_at| {
        let problem = text.clone();
        run.added(step, AddedEvent::LookUpEnded { problem, next_at })
    };
    // After a takeover, a worker may turn out to be running the call after all.
    let may_repeat = !matches!(problem, Problem::ForbidsRepeat(_)) && !run.is_body_running(step);
    if let Some(order) = doubt.ordered_repeat().filter(|_| may_repeat) {
        cx.note(ended(None));
        let failure = matches!(problem, Problem::Failed(_)).then_some(&*text);
        let verdict = repeat::verdict(order.by.as_ref(), failure);
        return order.carry_out(run, cx, step, verdict);
    }
    cx.note(ended(next_look_up(run, doubt, cx.now)));
    // `looks` does not count this look-up yet.
    let is_time_to_ask =
        doubt.looks as usize >= LOOK_UP_PAUSES.len() || matches!(problem, Problem::NeedsPerson(_));
    if is_time_to_ask && doubt.asked_at.is_none() || doubt.is_answered() {
        cx.note(run.added(step, AddedEvent::OutcomeAsked {}));
    }
}

/// When the look-up after the one that ends `now` is due.
fn next_look_up(run: &Run, doubt: &Doubt, now: Timestamp) -> Option<Timestamp> {
    let has_room = run.facts.calls.doubts.look_up_bytes < RUN_LOOK_UP_BYTES;
    let pause = look_up_pause(doubt.looks + 1, now.since(doubt.since))?;
    (has_room && !doubt.has_stopped_looking).then(|| now.after(pause))
}

/// The fold of `look_up_requested`. The next look-up is due at once, in place of any that is in progress.
pub(in crate::run) fn fold_look_up_requested(
    run: &mut Run,
    step: StepIndex,
    repeat: Option<RepeatOrder>,
    record: &Record,
) {
    let Some(doubt) = run.facts.calls.doubts.open.get_mut(&step) else {
        return;
    };
    doubt.look_up = None;
    if let Some(RepeatOrder { comment }) = repeat {
        doubt.pending = Some(PendingAnswer::new(Order::Repeat, comment, record));
    }
    set_deadline(run, step, Some(record.at));
}

/// The fold of `look_up_started`.
pub(in crate::run) fn fold_look_up_started(
    run: &mut Run,
    step: StepIndex,
    overlaps_call: bool,
    at: Timestamp,
) {
    let doubts = &mut *run.facts.calls.doubts;
    let Some((call, doubt)) = doubts.calls.get_mut(&step).zip(doubts.open.get_mut(&step)) else {
        return;
    };
    doubt.look_up = Some(LookUp {
        number: call.next_look_up,
        overlaps_call,
    });
    call.next_look_up.0 += 1;
    let limit = match doubt.ordered_repeat() {
        // A person waits for this look-up, so its wait for a worker counts too.
        Some(_) => LOOK_UP_TIMEOUT,
        // This deadline is only a backstop. The task ends before it, even if it waits for a worker, takes too long, and
        // then loses that worker.
        None => 3 * LOOK_UP_TIMEOUT,
    };
    set_deadline(run, step, Some(at.after(limit)));
}

/// The fold of `look_up_ended`. The next look-up follows after a pause, unless this was the last.
pub(in crate::run) fn fold_look_up_ended(
    run: &mut Run,
    step: StepIndex,
    problem: Arc<str>,
    next_at: Option<Timestamp>,
    at: Timestamp,
) {
    let Some(doubt) = run.facts.calls.doubts.open.get_mut(&step) else {
        return;
    };
    let pause = LOOK_UP_PAUSES.get(doubt.looks as usize);
    doubt.look_up = None;
    doubt.problem = Some(problem);
    doubt.looks += 1;
    doubt.pending = None;
    let next = next_at.or(pause.map(|seconds| at.after(Duration::from_secs(*seconds))));
    doubt.has_stopped_looking = next.is_none();
    set_deadline(run, step, next);
}
