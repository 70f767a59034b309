//! Follows runs until they end, by folding their events, and reports their outcome. In the hints that suggest a
//! command, `option` holds the command-line options that select the same server or data directory.

mod advice;
mod answers;
mod children;
mod doubts;
mod repeats;

use crane_client::{Client, Error};
use crane_core::event::FailureReason;
use crane_core::payload::is_left_out;
use crane_core::run::view::{MapProgress, run_view};
use crane_core::{Address, Json, Run, RunId, RunStatus};
use serde::Deserialize;

use super::failure::{FAILED, Failure};
use super::folder;
use super::format::Shape;
use super::place::{quoted_word, sender_option};
use super::screen::Screen;
use super::target::Target;
use crate::live::names;
use crate::output;

pub(super) use advice::{
    print_late_results, print_late_results_below, print_unknown_calls, print_withheld_undos,
    returned_undo, unknown_outcomes, with_flags,
};
pub(super) use answers::{how_to_answer, how_to_decide, how_to_signal};
pub(super) use children::ChildrenInDoubt;
pub(super) use doubts::{how_to_settle_all, how_to_settle_call};
pub(super) use repeats::{NAMED, names, steps};

/// The option that a command needs to execute a workflow in its own process.
pub(super) const WORK: &str = " --work \"COMMAND\"";

/// Follows a run from its next event until it next ends, even over restarts of its server.
pub(super) async fn to_the_end(
    client: &Client,
    run: Run,
    screen: Option<&Screen>,
) -> Result<Run, Failure> {
    let (id, mut follower) = (run.id, client.follow_from(run));
    let on_text = |delta| {
        if let Some(screen) = screen {
            screen.text(id, &delta);
        }
    };
    loop {
        let record = match follower.next_with_text(on_text).await {
            Ok(Some(record)) => record,
            Ok(None) if follower.run().status().is_ended() => break,
            Ok(None) | Err(Error::Lost { .. }) if client.is_in_process() => {
                return Err(Failure::failed(format!(
                    "the node stopped before run {id} ended; to continue it, use `crane run --resume {id}` with the \
                     same data directory"
                )));
            }
            Ok(None) => {
                let server = client.server();
                return Err(Failure::failed(format!(
                    "{server} sends no more events of run {id}, which may still be running; check that with \
                     `crane runs show {id}`"
                )));
            }
            Err(error) => return Err(error.into()),
        };
        if let Some(screen) = screen {
            screen.event(follower.run(), &record);
        }
        // The outcome is known; it does not matter if the node stops now.
        if record.event.is_terminal() {
            break;
        }
    }
    Ok(follower.into_run())
}

/// Shows the state of a run that has begun earlier, and follows it unless it has ended.
pub(super) async fn join(client: &Client, run: Run, screen: &Screen) -> Result<Run, Failure> {
    screen.joins(&run);
    match run.status().is_ended() {
        true => Ok(run),
        false => to_the_end(client, run, Some(screen)).await,
    }
}

/// Why a paused run would never end in this process, and what to do.
pub(super) fn how_to_end_pause(id: RunId, option: &str) -> String {
    format!("run {id} is paused; to end the pause: crane runs resume {id}{option}")
}

/// The command that prints the tracebacks of a step.
pub(super) fn how_to_see_traceback(id: RunId, step: &Address, option: &str) -> String {
    let word = quoted_word(step);
    format!("hint: to see where {step} failed: crane runs show {id} --step {word}{option}")
}

/// The commands that let a held workflow continue. `step` is its function, and `choices` are the answers that it takes.
pub(super) fn how_to_end_hold(
    id: RunId,
    step: &Address,
    choices: &[(&str, &str)],
    option: &str,
) -> String {
    let step = quoted_word(names::of_address(step.as_str()));
    let sending = sender_option(option);
    let answers = choices.iter().map(|(word, what)| {
        format!("\nto {what}: crane runs answer {id} {step}{sending} --data {word}")
    });
    format!(
        "to run the code again, after a fix or once the earlier call is undone or known to have had no effect: \
         crane runs try-now {id} {step}{option}{}",
        String::from_iter(answers)
    )
}

/// The commands with which a person reports whether a call in doubt has had its effect.
pub(super) fn how_to_settle(id: RunId, step: &Address, option: &str) -> String {
    let answer = format!(
        "crane runs answer {id} {}{}",
        quoted_word(step),
        sender_option(option)
    );
    format!(
        "if {step} had its effect: {answer} --assume JSON   (its output)\n\
         if it had none, and can have none any more: {answer} --repeat   (or --fail)"
    )
}

/// The commands that settle a call that has ended in doubt, which no answer can repeat. `output` is what it is likely to
/// have returned.
pub(super) fn how_to_settle_ended(
    id: RunId,
    step: &Address,
    output: Option<&str>,
    option: &str,
) -> String {
    let output = quoted_word(output.unwrap_or("JSON"));
    let (word, option) = (quoted_word(step), sender_option(option));
    let answer = format!("crane runs answer {id} {word}{option}");
    format!(
        "if {step} had its effect: {answer} --assume {output}   (its output)\n\
         if it had none, and can have none any more: {answer} --fail"
    )
}

/// Whether a script has started the run on its own node, so that no other worker serves it.
pub(super) fn is_of_script(run: &Run) -> bool {
    let group = run
        .accepted
        .as_ref()
        .and_then(|accepted| accepted.worker_group.as_deref());
    group.is_some_and(folder::is_of_script)
}

/// How to continue an unfinished run of a data directory.
pub(super) fn how_to_continue(run: &Run, option: &str) -> String {
    let resume = format!("crane run --resume {}{option}", run.id);
    match is_of_script(run) {
        true => format!("start its script again, or: {resume}{WORK}"),
        false if has_workflow(run) => format!("{resume}{WORK}"),
        false => resume,
    }
}

/// Whether the plan of a run has a workflow.
pub(super) fn has_workflow(run: &Run) -> bool {
    run.plan.as_ref().is_some_and(|plan| plan.has_workflow())
}

/// A run as its node shows it, with its whole result.
pub(super) async fn as_json(client: &Client, id: RunId) -> Result<Json, Error> {
    #[derive(Deserialize)]
    struct Shown {
        result: Option<Json>,
    }
    let run = client.run_json(id).await?;
    let result = serde_json::from_str(run.as_str())
        .ok()
        .and_then(|shown: Shown| shown.result);
    if !result.as_ref().is_some_and(is_left_out) {
        return Ok(run);
    }
    let mut run = run.to_value();
    run["result"] = client.result(id).await?.to_value();
    Ok(Json::from_value(&run))
}

/// The JSON of a run that was followed to its end, if `shape` asks for it. `node` is the node that has the run.
///
/// The events omit different large values than the API's view of a run does, so a node in this process is asked for
/// that view. A remote server may be gone by now, so its run is built from the events.
pub(super) async fn shown(
    client: &Client,
    run: &Run,
    node: &str,
    shape: Shape,
) -> Result<Option<Json>, Failure> {
    Ok(match shape {
        Shape::Text => None,
        Shape::Json if client.is_in_process() => Some(Box::pin(as_json(client, run.id)).await?),
        Shape::Json => {
            let text = serde_json::to_string(&run_view(run, node));
            Some(Json::from_string(text.map_err(std::io::Error::from)?))
        }
    })
}

/// Prints `json` or else the result of a run, and returns its exit code.
pub(super) fn report(
    run: &Run,
    json: Option<&Json>,
    children: &ChildrenInDoubt,
    target: &Target,
) -> Result<u8, Failure> {
    match (json, &run.result) {
        (Some(json), _) => output::print_json(json)?,
        (None, Some(result)) => output::print_json(&result.to_value())?,
        (None, None) => {}
    }
    for caveat in output::caveats::of(run) {
        output::note(&caveat);
    }
    if let Some(items) = MapProgress::of_run(run).filter(|items| items.failed > 0) {
        output::note(&format!(
            "warning: {} of {} items failed; to see why, and how to redo them: crane runs show {}{}",
            items.failed,
            items.total,
            run.id,
            target.option()
        ));
    }
    if let Some(inner) = run.inner_failures() {
        output::note(&format!(
            "warning: {}; to see one that has some: crane runs show {}{}",
            crate::live::maps::inner_failures(inner),
            inner.run_id,
            target.option()
        ));
    }
    advise(run, children, target, None);
    Ok(code_of(run))
}

/// Prints the calls of a run that are in doubt, and how to continue if it has failed or was cancelled. `fork` is
/// a fork that is known to repeat those calls.
pub(super) fn advise(
    run: &Run,
    children: &ChildrenInDoubt,
    target: &Target,
    fork: Option<(RunId, RunStatus)>,
) {
    let mut option = target.option_with_workers();
    if has_workflow(run) && matches!(target, Target::Data(_, work) if work.commands.is_empty()) {
        option.push_str(WORK);
    }
    let option = &option;
    // The planner refuses the same prompt again.
    let is_hopeless = run.failure == Some(FailureReason::Planning);
    let can_retry =
        matches!(run.status(), RunStatus::Failed | RunStatus::Cancelled) && !is_hopeless;
    let doubts = how_to_settle_all(run, children, &target.option());
    for doubt in &doubts {
        output::note(&format!("warning: {doubt}"));
    }
    // A call that was made again after its doubt cannot be settled any more, even if a late result shows it was done.
    let is_past_settling = |step| !run.has_ended_in_doubt(step);
    let has_success = |step| !run.is_outcome_unknown(step);
    print_unknown_calls(run, |step| is_past_settling(step) || has_success(step));
    print_late_results_below(children);
    if let Some((id, status)) = fork {
        output::note(&format!(
            "fork {id} has already been made to repeat {}, and is {}: crane runs show {id}{option}",
            unknown_steps(run).join(", "),
            status.as_str()
        ));
    }
    advice::print_undos_left(run, children, option);
    if can_retry {
        advice::print(run, !doubts.is_empty(), option);
    } else if run.status().is_ended() && run.unchecked_calls().next().is_some() {
        if run.unchecked_calls().any(is_past_settling) {
            let mark = mark_command(run.id, target);
            output::note(&format!("When you have checked: {mark}"));
        }
        // A call whose late result contradicts its settlement has had its effect.
        if fork.is_some() || run.unknown_calls().any(has_success) {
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

/// The command for a fork that repeats the `unknown` calls of a run. It is `None` if a call is nested, since a fork
/// keeps the failed calls of a completed agent and might not repeat them.
pub(super) fn repeat_command(id: RunId, option: &str, unknown: &[String]) -> Option<String> {
    let steps = Vec::from_iter(unknown.iter().map(quoted_word)).join(" --repeat ");
    let is_nested = steps.contains('.');
    (!unknown.is_empty() && !is_nested)
        .then(|| format!("crane runs fork {id}{option} --repeat {steps}"))
}

/// The command that marks the unknown outcomes of a run as checked.
pub(super) fn mark_command(id: RunId, target: &Target) -> String {
    format!(
        "crane runs mark-checked {id}{} --comment TEXT",
        target.option()
    )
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
    format!("{}{}", names::status(run), state_details(run))
}

/// The word for a step of this run whose undo has completed. After a success, nothing was taken back.
pub(super) fn undone(run: &Run) -> &'static str {
    match run.only_cleans_up() {
        true => "cleaned up",
        false => "undone",
    }
}

/// What [`state`] adds to the status.
pub(super) fn state_details(run: &Run) -> String {
    let pending = match run.keeps_undos_back() || run.has_kept_undos() {
        true => "kept back from undoing",
        false if run.is_cleaning_up() => "to clean up",
        false => "to undo",
    };
    let (completed, failed) = (undone(run), format!("not {}", undone(run)));
    let in_doubt = u32::try_from(run.undos_left_in_doubt().count()).unwrap_or(u32::MAX);
    let undos = run.undo_counts().into_iter().flat_map(|undos| {
        [
            (undos.completed, completed),
            (undos.failed.saturating_sub(in_doubt), failed.as_str()),
            (in_doubt, "perhaps undone"),
            (undos.pending, pending),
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
