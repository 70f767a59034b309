//! Says how to settle the calls in doubt of a run and of the runs below it. There is one command for that, whatever has
//! become of the call's run.

use crane_core::run::Doubt;
use crane_core::{Run, StepIndex};

use super::advice::{input_line, late_output};
use super::{ChildrenInDoubt, how_to_settle, how_to_settle_ended};

/// The most calls whose commands are printed.
const NAMED: usize = 5;

/// A paragraph for each call of the run that has ended in doubt, unless the run is marked as checked, and for each call in
/// doubt of its `children`. The run's open doubts are among its waits, and have their commands there. But a held run
/// also gets one for each call that is still being looked up, since a person is about to decide on the hold.
pub(in crate::cli) fn how_to_settle_all(
    run: &Run,
    children: &ChildrenInDoubt,
    option: &str,
) -> Vec<String> {
    let own = run.ended_doubts().into_iter().map(|step| (run, step));
    let own = own.filter(|_| run.outcomes_checked().is_none());
    let is_held = run.first_held().is_some();
    let asked = Vec::from_iter(run.outcome_questions());
    let looked_up = run.calls_in_doubt().filter(|step| {
        is_held
            && asked.binary_search(step).is_err()
            && !run.doubt(*step).is_some_and(Doubt::is_answered)
    });
    let own = own.chain(looked_up.map(|step| (run, step)));
    let below = children.runs().flat_map(|child| {
        let steps = child.calls_in_doubt().chain(child.ended_doubts());
        steps.map(move |step| (child, step))
    });
    let mut calls = own.chain(below);
    let named = calls.by_ref().take(NAMED);
    let named =
        named.filter_map(|(owner, step)| paragraph(owner, step, owner.id != run.id, option));
    let mut paragraphs = Vec::from_iter(named);
    if calls.next().is_some() {
        paragraphs.push(format!(
            "More calls are in doubt: crane waits --kind outcome{option}"
        ));
    }
    paragraphs
}

/// The commands that settle one call in doubt, whether it is open or has ended.
pub(in crate::cli) fn how_to_settle_call(
    run: &Run,
    step: StepIndex,
    option: &str,
) -> Option<String> {
    let (id, address) = (run.id, run.address(step)?);
    Some(match run.doubt(step) {
        Some(_) => how_to_settle(id, &address, option),
        None => how_to_settle_ended(id, &address, late_output(run, step).flatten(), option),
    })
}

fn paragraph(run: &Run, step: StepIndex, is_child: bool, option: &str) -> Option<String> {
    let (id, address) = (run.id, run.address(step)?);
    let place = match is_child {
        true => format!(" of the child run {id}"),
        false => String::new(),
    };
    let commands = how_to_settle_call(run, step, option)?;
    Some(format!(
        "step {address}{place} is in doubt; find out whether it had its effect, which Crane cannot tell{}\n{commands}",
        input_line(run, step).unwrap_or_default()
    ))
}
