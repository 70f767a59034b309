//! Chooses which steps the table of `crane runs show` lists, and in which order. Large loops, agents and workflows are
//! abridged.
//!
//! The plan's *own* steps are its top-level steps. Agents and workflows are *dynamic* steps, which add steps while they
//! run, and only a workflow *keeps a record* of calls. A workflow's function runs in a separate step (`code_of`), and a
//! *wrapper* is the step that stands for the workflow of the whole run.

use std::collections::BTreeSet;

use crane_core::{Run, StepIndex, StepStatus};

use crate::cli::runs::waiting;
use crate::cli::watch;
use crate::live::names;
use crate::output::counted;

/// Steps inside of one group, loop or agent that a table shows.
const INNER_STEPS: usize = 20;
/// A table shows all calls of a workflow that has at most this many.
const CALLS: usize = 50;

/// The plan's own steps, each followed by some of the steps inside it, or by all of them with `all`.
pub(super) fn steps(run: &Run, all: bool) -> Vec<StepIndex> {
    let own = run.plan.as_ref().map_or(0, |plan| plan.root.steps.len());
    let is_listed =
        |step: &StepIndex| all || is_notable(run, *step) || is_own_call(run, *step, own);
    let mut inner: Vec<StepIndex> = watch::steps(run).skip(own).filter(is_listed).collect();
    // The calls of a workflow follow it, also if another workflow has made calls in between.
    inner.sort_by_cached_key(|step| lineage(run, *step));
    let is_undo = |step: &StepIndex| run.graph().undone_by(*step).is_some();
    let mut listed = Vec::new();
    for step in (0..own).map(StepIndex::from_position) {
        listed.push(step);
        let inside = inner.iter().copied();
        let inside = inside.filter(|inner| run.graph().is_inside(*inner, step));
        if all {
            listed.extend(inside.filter(|step| !is_undo(step)));
        } else if run.executor(step).keeps_a_record() {
            listed.extend(calls(run, inside.filter(|step| !is_undo(step)).collect()));
        } else if run.is_dynamic(step) {
            let older = inside.clone().count().saturating_sub(INNER_STEPS);
            listed.extend(inside.skip(older));
        } else {
            listed.extend(inside.take(INNER_STEPS));
        }
    }
    let undos = inner.iter().copied().filter(is_undo);
    listed.extend(undos.take(if all { usize::MAX } else { INNER_STEPS }));
    if !all {
        let shown = BTreeSet::from_iter(listed.iter().copied());
        listed.retain(|step| {
            // The row of a function that is stuck takes the place of its workflow's row.
            let is_replaced = run.code_of(*step).is_some_and(|code| shown.contains(&code));
            run.hold(*step).is_some() || !(is_replaced || names::is_wrapper(run, *step))
        });
    }
    listed
}

/// A line about the calls of workflows that are not `listed`, if there are any.
pub(super) fn rest(run: &Run, listed: &[StepIndex]) -> Option<String> {
    let is_call = |step: &StepIndex| run.recorded_call(*step).is_some();
    let all = watch::steps(run).filter(is_call).count();
    let shown = listed.iter().map(|step| names::subject(run, *step));
    let shown = BTreeSet::from_iter(shown.filter(is_call)).len();
    let calls = counted(all, "call");
    (shown < all).then(|| format!("\n{shown} of {calls} are listed; to list all steps, add --all"))
}

/// Whether a step is in progress or has failed. The function of a workflow counts only while it is stuck.
fn is_notable(run: &Run, step: StepIndex) -> bool {
    run.step(step).is_some_and(|state| match state.status {
        StepStatus::Waiting => !waiting::is_suspended(run, step),
        StepStatus::Running | StepStatus::Failed => !run.executor(step).is_body_of_parent(),
        StepStatus::Pending
        | StepStatus::Completed
        | StepStatus::Skipped
        | StepStatus::Cancelled => false,
    })
}

/// Whether `step` is a call made by a top-level agent or workflow, or by a workflow that is nested in one. `own` is the
/// number of top-level steps.
fn is_own_call(run: &Run, step: StepIndex, own: usize) -> bool {
    let is_own = |around: Option<StepIndex>| around.is_some_and(|around| around.position() < own);
    match run.recorded_call(step) {
        Some(_) => is_own(lineage(run, step).first().copied()),
        None => run.graph().call(step).is_some() && is_own(run.added_by(step)),
    }
}

/// The workflows and agents that have led to a step, the outermost first, and the step itself.
fn lineage(run: &Run, step: StepIndex) -> Vec<StepIndex> {
    let mut lineage = Vec::from_iter(std::iter::successors(Some(step), |step| {
        run.added_by(*step)
    }));
    lineage.reverse();
    lineage
}

/// Chooses among a workflow's steps. If there are many, it keeps the first ones in progress, the first ones that
/// failed, and the newest.
fn calls(run: &Run, inside: Vec<StepIndex>) -> Vec<StepIndex> {
    if inside.len() <= CALLS {
        return inside;
    }
    let (newest, mut active, mut failed) = (inside.len() - INNER_STEPS, 0, 0);
    let chosen = inside.into_iter().enumerate().filter(|(position, step)| {
        let count = match run.step(*step).map(|state| state.status) {
            _ if *position >= newest => return true,
            Some(StepStatus::Running | StepStatus::Waiting) => &mut active,
            Some(StepStatus::Failed) => &mut failed,
            _ => return false,
        };
        *count += 1;
        *count <= INNER_STEPS
    });
    chosen.map(|(_, step)| step).collect()
}
