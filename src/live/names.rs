//! Chooses the names that people see for steps and statuses. Crane adds internal steps around a workflow's calls: a
//! *wrapper* for the workflow of a run, and a `:code` step for its function. A function is shown under its workflow's
//! name.

use crane_core::{Address, Run, StepIndex};

/// Whether this is the one step that carries out the workflow of a run, and so stands for the run itself.
pub(crate) fn is_wrapper(run: &Run, step: StepIndex) -> bool {
    step.position() == 0 && run.workflow_name().is_some()
}

/// The workflow if `step` is its function, and otherwise `step` itself.
pub(crate) fn subject(run: &Run, step: StepIndex) -> StepIndex {
    let workflow = run
        .added_by(step)
        .filter(|_| run.executor(step).is_body_of_parent());
    workflow.unwrap_or(step)
}

/// The name of a step in a sentence. A request that changes the step needs [`Run::address`] instead.
pub(crate) fn name(run: &Run, step: StepIndex) -> Option<Address> {
    run.address(subject(run, step))
}

/// As [`name`], for a caller that has only the address.
pub(crate) fn of_address(address: &str) -> &str {
    address.strip_suffix(":code").unwrap_or(address)
}

/// The status of a run in a sentence.
pub(crate) fn status(run: &Run) -> &'static str {
    match run.first_held() {
        Some(_) => "held",
        None => run.status().as_str(),
    }
}
