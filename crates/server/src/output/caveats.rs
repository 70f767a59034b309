//! What a person should know of a run even if it has completed: what no record protects, and what a model has not seen.

use crane_core::{Run, StepIndex};

use super::one_line;

/// Most names in a warning.
const NAMED: usize = 10;
/// Longest name, in characters.
const NAME_CHARS: usize = 100;

/// The warnings about a run, each with what to do.
pub fn of(run: &Run) -> Vec<String> {
    let mut steps = (0..run.steps.len()).map(StepIndex::from_position);
    let lost = steps.find_map(|step| lost_history(run, step));
    // A request is named by its host and path.
    let (models, tools): (Vec<String>, _) = run
        .unrecorded_tools()
        .map(|name| name.to_string())
        .partition(|name| name.contains('/'));
    let tools = listed(&tools).map(|tools| {
        format!(
            "warning: no step has recorded the calls of {tools}, so each replay after a crash or a long wait makes \
             them again\nTo protect a tool, make it a step: with @crane.step in Python, or step() in TypeScript"
        )
    });
    let models = listed(&models).map(|models| {
        format!(
            "warning: the model requests to {models} went past Crane, so no budget counts them and each replay pays \
             for them again\nTo protect them, add their provider to [models] in crane.toml"
        )
    });
    [tools, models, lost].into_iter().flatten().collect()
}

/// The warning about an agent whose chat has lost its beginning.
pub fn lost_history(run: &Run, step: StepIndex) -> Option<String> {
    let address = run.has_lost_history(step).then(|| run.address(step))??;
    Some(format!(
        "warning: the model of step {address} has not seen all earlier turns of its chat, since their runs are gone; \
         the retention of the store decides how long runs are kept"
    ))
}

fn listed(names: &[String]) -> Option<String> {
    let first = names.iter().take(NAMED);
    let first = Vec::from_iter(first.map(|name| one_line(name, NAME_CHARS))).join(", ");
    match names.len() {
        0 => None,
        count if count <= NAMED => Some(first),
        count => Some(format!("{first} and {} more", count - NAMED)),
    }
}
