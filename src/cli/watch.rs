//! Follows runs until they end and reports their outcome: runs of this process, and runs of a server,
//! which are folded here from their events.

mod advice;
mod repeats;

use std::fmt::Display;

use crane_api_types::ErrorType;
use crane_client::{Client, Error};
use crane_core::event::FailureReason;
use crane_core::run::view::{ValueBudget, run_view};
use crane_core::{Run, RunId, RunStatus, Seq};

use super::failure::{FAILED, Failure};
use super::format::Shape;
use super::place::quoted_word;
use super::screen::Screen;
use crate::node::Node;
use crate::output;

pub(super) use advice::{print_unknown_calls, unknown_outcomes, with_flags};
pub(super) use repeats::{names, steps};

/// Follows a run from the event after `seen` until it ends, and shows what happens.
pub(super) async fn to_the_end(
    node: &Node,
    id: RunId,
    seen: Seq,
    screen: &Screen,
) -> Result<Run, Failure> {
    let mut follower = node
        .runtime()
        .follow(id, seen)
        .await?
        .ok_or_else(|| not_found(id))?;
    while let Some(record) = follower
        .next_with_text(|delta| screen.text(id, &delta))
        .await?
    {
        screen.event(follower.run(), &record);
    }
    let run = follower.run().clone();
    if run.status().is_ended() {
        with_values(node, run).await
    } else {
        Err(Failure::failed(format!(
            "the node has stopped before run {id} ended"
        )))
    }
}

/// A run of this process as it is printed: with its whole result, and other values as the API shows them.
pub(super) async fn with_values(node: &Node, mut run: Run) -> Result<Run, Failure> {
    let payloads = node.runtime().payloads();
    let result = run.result.take();
    payloads
        .show(run.shown_values(), &mut ValueBudget::default())
        .await?;
    if let Some(result) = result {
        run.result = Some(payloads.whole(&result).await?);
    }
    Ok(run)
}

/// As [`to_the_end`], for a run of a server; also over restarts of the node.
pub(super) async fn remote_to_the_end(
    client: &Client,
    id: RunId,
    seen: Seq,
    screen: Option<&Screen>,
) -> Result<Run, Failure> {
    let mut follower = client.follow(id);
    let on_text = |delta| {
        if let Some(screen) = screen {
            screen.text(id, &delta);
        }
    };
    while let Some(record) = follower.next_with_text(on_text).await.map_err(about(id))? {
        if record.seq <= seen {
            continue;
        }
        if let Some(screen) = screen {
            screen.event(follower.run(), &record);
        }
        // The outcome is known; it does not matter if the server stops now.
        if record.event.is_terminal() {
            break;
        }
    }
    let run = follower.run().clone();
    if run.status().is_ended() {
        Ok(run)
    } else {
        let server = client.server();
        Err(Failure::failed(format!(
            "{server} sends no more events of run {id}, which may still be running"
        )))
    }
}

/// Follows a run of a server from where it is now; one that has ended is returned at once.
pub(super) async fn join(client: &Client, id: RunId, screen: &Screen) -> Result<Run, Failure> {
    let run = client.folded(id).await.map_err(about(id))?;
    screen.joins(&run);
    match run.status().is_ended() {
        true => Ok(run),
        false => remote_to_the_end(client, id, run.seq, Some(screen)).await,
    }
}

/// Prints the outcome of a run and returns its exit code. `node` is the node that has the run, and
/// `option` what a later command needs to find it.
pub(super) fn report(run: &Run, node: &str, shape: Shape, option: &str) -> Result<u8, Failure> {
    match (shape, &run.result) {
        (Shape::Json, _) => output::print_json(&run_view(run, node))?,
        (Shape::Text, Some(result)) => output::print_json(&result.to_value())?,
        (Shape::Text, None) => {}
    }
    advise(run, option, None);
    Ok(code_of(run))
}

/// Prints the calls whose outcome is unknown, and how to continue a run that has failed or was cancelled.
/// `fork` is a fork that is known to repeat those calls.
pub(super) fn advise(run: &Run, option: &str, fork: Option<(RunId, RunStatus)>) {
    // The planner refuses the same prompt again.
    let is_hopeless = run.failure == Some(FailureReason::Planning);
    let can_retry =
        matches!(run.status(), RunStatus::Failed | RunStatus::Cancelled) && !is_hopeless;
    print_unknown_calls(run, can_retry);
    if let Some((id, status)) = fork {
        output::note(&format!(
            "fork {id} has already been made to repeat {}, and is {}: crane runs show {id}{option}",
            unknown_steps(run).join(", "),
            status.as_str()
        ));
    }
    if can_retry {
        advice::print(run, option);
    } else if run.status().is_ended() && run.unchecked_calls().next().is_some() {
        // The workers come last, and this command starts none.
        let place = option.split(" --work ").next().unwrap_or_default();
        let mark = mark_command(run.id, place);
        output::note(&format!("When you have checked: {mark}"));
        if fork.is_some() {
            return;
        }
        let unknown = unknown_steps(run);
        if let Some(fork) = repeat_command(run.id, option, &unknown) {
            output::note(&match unknown.len() {
                1 => format!("If the call had no effect and no fork has repeated it: {fork}"),
                _ => format!("If the calls had no effect and no fork has repeated them: {fork}"),
            });
        }
    }
}

/// The command for a fork that makes the `unknown` calls of a run again, if it surely does: a fork keeps the failed calls
/// of a completed agent.
pub(super) fn repeat_command(id: RunId, option: &str, unknown: &[String]) -> Option<String> {
    let steps = Vec::from_iter(unknown.iter().map(quoted_word)).join(" --repeat ");
    let is_nested = steps.contains('.');
    (!unknown.is_empty() && !is_nested)
        .then(|| format!("crane runs fork {id}{option} --repeat {steps}"))
}

/// The command that marks the unknown outcomes of a run as checked.
pub(super) fn mark_command(id: RunId, place: &str) -> String {
    format!("crane runs mark-checked {id}{place} --comment TEXT")
}

/// The addresses of the calls whose outcome is unknown.
pub(super) fn unknown_steps(run: &Run) -> Vec<String> {
    let addresses = run.unknown_calls().filter_map(|step| run.address(step));
    addresses.map(|step| step.to_string()).collect()
}

/// Whether the run has ended with steps that it could not undo.
pub(super) fn has_failed_undos(run: &Run) -> bool {
    run.status().is_ended() && run.undo_counts().is_some_and(|undos| undos.failed > 0)
}

/// The status of a run, with its pause and its undos.
pub(super) fn state(run: &Run) -> String {
    format!("{}{}", run.status().as_str(), state_details(run))
}

/// What [`state`] adds to the status.
pub(super) fn state_details(run: &Run) -> String {
    let undos = run.undo_counts().into_iter().flat_map(|undos| {
        [
            (undos.completed, "undone"),
            (undos.failed, "not undone"),
            (undos.pending, "to undo"),
        ]
    });
    let undos = undos
        .filter(|(count, _)| *count > 0)
        .map(|(count, what)| format!(", {} {what}", output::counted(count, "step")));
    run.is_paused()
        .then(|| ", paused".to_owned())
        .into_iter()
        .chain(undos)
        .collect()
}

/// The exit code for the way a run ended.
pub(super) fn code_of(run: &Run) -> u8 {
    if run.status() == RunStatus::Completed {
        0
    } else {
        FAILED
    }
}

/// The error for an unknown run.
pub(super) fn not_found(id: impl Display) -> Failure {
    Failure::failed(format!(
        "run not found: {id}; `crane runs list` shows those there are"
    ))
}

/// Turns an error of a request about one run into a failure of the command.
pub(super) fn about(id: RunId) -> impl Fn(Error) -> Failure {
    move |error| match error.is(ErrorType::RunNotFound) {
        true => not_found(id),
        false => error.into(),
    }
}
