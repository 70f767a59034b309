//! Checks a result that a person assumes for a call in doubt, before a workflow goes on with it.
//!
//! A text in place of a receipt would fail a run that has paid, and undo its other steps. Only the function's worker can
//! run the validators of the call's type, and a completed step cannot be opened again. So the call stays in doubt until
//! the function has got the result:
//!
//! ```text
//!   result_assumed ─> the function gets it ─┬─ it fits ─────────> call_settled, step_completed
//!                                           └─ it does not fit ─> assumption_refused, outcome_asked
//! ```
//!
//! A result that no function will read can do no harm, and is taken as it is. So is one for a call whose type the run
//! does not know, as in a plan or with an SDK of an earlier release. `workflow/assumptions.rs` has the function's side.

use std::sync::Arc;

use serde_json::Value;

use super::pending::{Order, PendingAnswer};
use super::settle::Verdict;
use super::state::set_deadline;
use crate::event::{AddedEvent, Event, Fact, Reconcile, Record, Settled};
use crate::ids::{Seq, StepIndex};
use crate::json::Json;
use crate::limits::CHECKED_RESULT_BYTES;
use crate::run::machine::context::Context;
use crate::run::machine::report::bounded;
use crate::run::{Outcome, Phase, Run};
use crate::tool::ToolError;
use crate::workflow::DROPPING_RULES;

/// How many characters of a refused result the question shows.
const SHOWN_CHARS: usize = 200;

impl Run {
    /// The JSON Schema of the result that a call's function expects, if it has named one.
    #[doc(hidden)]
    pub fn result_schema(&self, call: StepIndex) -> Option<&Value> {
        let target = self.recorded_call(call)?.target.as_str();
        self.result_schema_of(self.parent_of(call)?, target)
    }

    /// The JSON Schema of the results that a workflow's function expects of a step or a tool.
    pub(in crate::run) fn result_schema_of(
        &self,
        workflow: StepIndex,
        target: &str,
    ) -> Option<&Value> {
        let schemas = &self.facts.calls.doubts.result_schemas;
        schemas.get(&workflow)?.get(target)
    }

    /// The result that waits for the check of a call's function, with the event that has recorded it.
    pub(in crate::run) fn assumed_result(&self, call: StepIndex) -> Option<(Seq, &Json)> {
        let pending = self.doubt(call)?.pending.as_ref()?;
        match &pending.order {
            Order::Assume(output) => Some((pending.seq, output)),
            Order::Repeat => None,
        }
    }

    /// The calls that have such a result.
    pub(in crate::run) fn assumed_calls(&self) -> impl Iterator<Item = StepIndex> {
        self.facts.calls.doubts.assumed.iter().copied()
    }

    /// Why a result must not be assumed for a call that has ended or was dropped. It cannot wait for its function, so the
    /// node checks the result against the schema.
    pub(in crate::run) fn misfit_of_result(
        &self,
        call: StepIndex,
        output: &Json,
    ) -> Option<String> {
        let (schema, catalog) = self.result_schema(call).zip(self.live.catalog.get())?;
        catalog.check_schema(schema).ok()?;
        let output = output.to_value();
        // A late result may be in a form that only its SDK can read, such as `{"$packed": ...}`.
        let mut names = output.as_object().into_iter().flat_map(|it| it.keys());
        if names.any(|name| name.starts_with('$')) {
            return None;
        }
        let (place, problem) = catalog.check_data(schema, &output).into_iter().next()?;
        Some(format!(
            "the assumed result does not fit the call's type (output{place}: {problem}); give one that fits {schema}"
        ))
    }
}

/// The step that runs the function which has made a call.
fn function_of(run: &Run, call: StepIndex) -> Option<StepIndex> {
    run.code_of(run.parent_of(call)?)
}

/// Whether the function of a call will get this result, and can check it.
pub(super) fn is_checked_by_function(run: &Run, call: StepIndex, output: &Json) -> bool {
    let status = function_of(run, call).and_then(|function| run.status_of(function));
    let record = run.record_around(call);
    run.result_schema(call).is_some()
        && record.is_some_and(|record| record.rules >= DROPPING_RULES)
        && status.is_some_and(|status| !status.is_ended())
        && run.phase == Phase::Running
        && !run.part_of(call).is_stopped
        && output.size() <= CHECKED_RESULT_BYTES
}

/// Completes a call with its assumed result.
pub(in crate::run) fn accept_assumed(run: &Run, cx: &mut Context<'_>, call: StepIndex) {
    let pending = run.doubt(call).and_then(|doubt| doubt.pending.as_ref());
    if let Some((pending, (_, output))) = pending.zip(run.assumed_result(call)) {
        let verdict = Verdict::new(Settled::Assumed, Outcome::Completed(output.clone()));
        pending.carry_out(run, cx, call, verdict);
    }
}

/// Opens the question again, because the call's function has found this `problem` with the assumed result.
pub(in crate::run) fn refuse_assumed(
    run: &Run,
    cx: &mut Context<'_>,
    call: StepIndex,
    problem: &str,
) {
    let Some((doubt, (_, output))) = run.doubt(call).zip(run.assumed_result(call)) else {
        return;
    };
    let output = output.as_str();
    let problem = format!("{output:.SHOWN_CHARS$} does not fit the call's type: {problem}");
    let problem = bounded(ToolError::transient(problem)).message;
    cx.note(run.added(call, AddedEvent::AssumptionRefused { problem }));
    cx.note(run.added(call, AddedEvent::OutcomeAsked {}));
    if run.reconcile(call) == Some(Reconcile::LookUp) && !doubt.has_stopped_looking {
        cx.note(run.added(call, AddedEvent::LookUpRequested { repeat: None }));
    }
}

/// Begins a decision with the completion of each assumed call whose check it would prevent. Otherwise a cancel would
/// discard the person's answer, and a function that ends would leave its run waiting for ever.
pub(super) fn accept_before_ends(run: &Run, cx: &mut Context<'_>) {
    let decided = &cx.decision.events;
    let is_cut_off = |call: &StepIndex| decided.iter().any(|it| prevents_check(run, it, *call));
    let calls = Vec::from_iter(run.assumed_calls().filter(is_cut_off));
    if calls.is_empty() {
        return;
    }
    let mut rest = std::mem::take(&mut cx.decision.events);
    rest.retain(|fact| {
        let is_about_call = fact.step.is_some_and(|(step, _)| calls.contains(&step));
        !(is_about_call && matches!(fact.event, Event::StepCancelled { .. }))
    });
    calls.iter().for_each(|call| accept_assumed(run, cx, *call));
    cx.decision.events.append(&mut rest);
}

/// Whether the fact ends the call without a settlement, or ends its function.
fn prevents_check(run: &Run, fact: &Fact, call: StepIndex) -> bool {
    let step = fact.step.map(|(step, _)| step);
    match fact.event {
        Event::RunCancelRequested => true,
        Event::StepCancelled { .. } => step == Some(call) || step == function_of(run, call),
        Event::StepCompleted { .. } | Event::StepFailed { .. } => step == function_of(run, call),
        _ => false,
    }
}

/// Notes the type of the results that a workflow's function expects of a step or a tool.
pub(in crate::run) fn fold_result_type(
    run: &mut Run,
    workflow: StepIndex,
    target: Arc<str>,
    schema: Value,
) {
    let schemas = &mut run.facts.calls.doubts.result_schemas;
    schemas.entry(workflow).or_default().insert(target, schema);
}

/// The fold of `result_assumed`. The call is not looked up while its result is checked.
pub(in crate::run) fn fold_result_assumed(
    run: &mut Run,
    call: StepIndex,
    output: Json,
    comment: Option<Arc<str>>,
    record: &Record,
) {
    let doubts = &mut *run.facts.calls.doubts;
    let Some(doubt) = doubts.open.get_mut(&call) else {
        return;
    };
    doubt.pending = Some(PendingAnswer::new(Order::Assume(output), comment, record));
    doubt.look_up = None;
    doubts.assumed.insert(call);
    set_deadline(run, call, None);
}

/// The fold of `assumption_refused`.
pub(in crate::run) fn fold_assumption_refused(run: &mut Run, call: StepIndex, problem: Arc<str>) {
    let doubts = &mut *run.facts.calls.doubts;
    doubts.assumed.remove(&call);
    if let Some(doubt) = doubts.open.get_mut(&call) {
        doubt.pending = None;
        doubt.refused_result = Some(problem);
    }
}
