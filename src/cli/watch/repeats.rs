//! Warns about effects that a retry of a failed run may cause twice, in the cases where the node accepts the retry
//! without asking.

use std::collections::BTreeSet;

use crane_core::plan::{Delivery, Step};
use crane_core::tool::ErrorKind;
use crane_core::{Run, StepIndex, StepStatus};

/// The most steps or calls that a message names.
pub(in crate::cli) const NAMED: usize = 10;

/// What to check before a retry of this run.
pub(super) fn warnings(run: &Run) -> Vec<String> {
    let once = names(run, failed_once(run)).map(|steps| {
        format!(
            "these at_most_once steps failed, perhaps after their effect, and a retry or fork repeats them: {steps}. \
             Check first; for a step that had its effect, retry with --assume STEP=OUTPUT"
        )
    });
    let stale = names(run, without_undo(run).into_iter()).map(|steps| {
        format!(
            "these completed steps have no undo, and a retry runs them again (at_most_once steps only with --repeat) \
             if the undone steps change their input: {steps}. Check that they are safe to repeat before you retry"
        )
    });
    once.into_iter().chain(stale).collect()
}

/// The addresses of the first steps, and the number of the others; `None` without steps.
pub(in crate::cli) fn names(run: &Run, steps: impl Iterator<Item = StepIndex>) -> Option<String> {
    let mut steps = steps.fuse();
    let named = steps
        .by_ref()
        .take(NAMED)
        .filter_map(|step| run.address(step));
    let named: Vec<String> = named.map(|address| address.to_string()).collect();
    let more = match steps.count() {
        0 => String::new(),
        count => format!(" and {count} more"),
    };
    (!named.is_empty()).then(|| named.join(", ") + &more)
}

/// All steps of a run, also those inside of others.
pub(in crate::cli) fn steps(run: &Run) -> impl Iterator<Item = StepIndex> {
    (0..run.steps.len()).map(StepIndex::from_position)
}

/// The steps with this status, without undos.
pub(super) fn with_status(run: &Run, status: StepStatus) -> impl Iterator<Item = StepIndex> {
    steps(run).filter(move |step| {
        run.step(*step).is_some_and(|state| state.status == status)
            && run.graph().undone_by(*step).is_none()
    })
}

/// The calls that were tried and have failed, unless the plan's step around them has completed.
pub(super) fn failed_calls(run: &Run) -> impl Iterator<Item = (StepIndex, ErrorKind)> {
    with_status(run, StepStatus::Failed).filter_map(move |step| {
        let (state, around) = (run.step(step)?, run.step(outermost(run, step)?)?);
        let counts = run.definition(step)?.is_call()
            && !run.executor(step).is_body_of_parent()
            && state.attempt.0 > 0
            && around.status != StepStatus::Completed;
        counts.then_some((step, state.error.as_ref()?.kind))
    })
}

/// The step of the plan itself that is this step or contains it.
fn outermost(run: &Run, step: StepIndex) -> Option<StepIndex> {
    run.find(run.address(step)?.as_str().split('.').next()?)
}

/// The at-most-once calls whose tools have reported an error. Those in doubt have their own advice.
fn failed_once(run: &Run) -> impl Iterator<Item = StepIndex> {
    failed_calls(run).filter_map(move |(step, kind)| {
        let had_no_effect = matches!(
            kind,
            ErrorKind::InvalidInput
                | ErrorKind::Unavailable
                | ErrorKind::Expression
                | ErrorKind::RateLimited
                | ErrorKind::Rejected
        );
        let error = run.step(step)?.error.as_ref()?;
        let had_no_effect =
            had_no_effect || error.had_no_effect() || run.settlement(step).is_some();
        let is_once = run.delivery(step) == Delivery::AtMostOnce;
        let has_advice = run.step(step)?.is_unanswered
            || run.has_ended_in_doubt(step) && run.outcomes_checked().is_none();
        (is_once && !had_no_effect && !has_advice).then_some(step)
    })
}

/// The plan's top-level steps that a retry starts again after undos: those that contain an undone step, and all that
/// depend on them.
fn stale(run: &Run) -> BTreeSet<StepIndex> {
    let undone = steps(run).filter(|step| run.is_undone(*step));
    let mut open: Vec<StepIndex> = undone.filter_map(|step| outermost(run, step)).collect();
    let mut stale = BTreeSet::new();
    while let Some(step) = open.pop() {
        if stale.insert(step) {
            open.extend(
                run.definition(step)
                    .iter()
                    .flat_map(|step| &step.dependents),
            );
        }
    }
    stale
}

/// The completed steps among the stale ones whose effects remain. An agent counts as one step.
fn without_undo(run: &Run) -> Vec<StepIndex> {
    let stale = stale(run);
    if stale.is_empty() {
        return Vec::new();
    }
    // The events of a server do not record which tools are pure.
    let built_in = crane_tools::standard(Default::default());
    let specs = built_in.iter().map(|tool| tool.spec());
    let pure: Vec<_> = specs
        .filter(|spec| spec.pure)
        .map(|spec| spec.name)
        .collect();
    let has_effect = |index: StepIndex, step: &Step| {
        let is_pure = || run.tool(index).is_some_and(|tool| pure.contains(tool));
        let is_call = step.is_call() && !step.is_model_call() && run.added_by(index).is_none();
        run.is_dynamic(index) || (is_call && !step.pure.unwrap_or_else(is_pure))
    };
    with_status(run, StepStatus::Completed)
        .filter(|index| {
            let around = outermost(run, *index);
            around.is_some_and(|around| stale.contains(&around) && !run.is_undone(around))
                && !run.is_undone(*index)
                && run
                    .definition(*index)
                    .is_some_and(|step| step.undo.is_none() && has_effect(*index, step))
        })
        .collect()
}
