//! Formats the warnings that a person should see even if a run completed: the run's own warnings, and chat history that
//! a model did not get.

use crane_core::warning::Warning;
use crane_core::{Run, StepIndex};

use super::one_line;

/// The warnings about a run, each with what to do.
pub fn of(run: &Run) -> Vec<String> {
    let warnings = run.warnings();
    let warnings = warnings.map(|warning| format!("warning: {}", describe(warning)));
    warnings.chain(first_lost_history(run)).collect()
}

/// One of the run's own warnings on one line: its step, its message, and its kind and count.
pub fn describe(warning: &Warning) -> String {
    let step = warning.step.as_ref().map(|step| format!("{step}: "));
    let times = (warning.count > 1).then(|| format!(", {} times", warning.count));
    let (step, times) = (step.unwrap_or_default(), times.unwrap_or_default());
    let text = format!("{step}{} [{}{times}]", warning.message, warning.kind);
    one_line(&text, usize::MAX)
}

/// The warning about the first agent of a run whose chat has lost its beginning.
pub fn first_lost_history(run: &Run) -> Option<String> {
    let mut steps = (0..run.steps.len()).map(StepIndex::from_position);
    steps.find_map(|step| lost_history(run, step))
}

/// The warning about an agent whose chat has lost its beginning.
pub fn lost_history(run: &Run, step: StepIndex) -> Option<String> {
    let address = run.has_lost_history(step).then(|| run.address(step))??;
    Some(format!(
        "warning: the model of step {address} has not seen all earlier turns of its chat, since their runs were \
         deleted; to keep the turns of future chats longer, raise retention_age and retention_bytes in crane.toml"
    ))
}
