//! Asks for confirmation before a retry, an undo or a fork repeats at-most-once calls that may have had an effect.
//! Without a terminal, nobody is asked.
//!
//! A request can carry a *guard*, an option that makes the node refuse it and list such calls.

use crane_client::{Client, Error};
use crane_core::event::ForkedCall;
use crane_core::run::view::input_for_logs;
use crane_core::{Run, RunId};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::cli::failure::Failure;
use crate::cli::request::refuses_whole_body;
use crate::cli::screen::terminal::Terminal;
use crate::cli::watch::{self, ChildrenInDoubt, NAMED};
use crate::output::{self, one_line};

/// The longest input or error that is shown for a call, in characters.
const CHARS: usize = 200;
const MADE_AGAIN: &str = "may have had an effect, and would be made again";

/// A call in one of the node's lists.
#[derive(Deserialize)]
struct ListedCall {
    #[serde(flatten)]
    at: ForkedCall,
    /// How it has ended, if the list says so.
    error: Option<String>,
}

/// What a command does about calls that may have had an effect.
pub(super) enum Guard {
    Repeats,
    Asks(Terminal),
    Refuses,
}

impl Guard {
    pub(super) fn new(refuses: bool, may_ask: bool) -> Self {
        match may_ask.then(Terminal::of_this_process).flatten() {
            _ if refuses => Self::Refuses,
            Some(terminal) => Self::Asks(terminal),
            None => Self::Repeats,
        }
    }

    /// Sends `request` with the node's guard on, unless this is `Repeats`, and again with it off if the user confirms.
    /// The inner error is any other refusal.
    pub(super) async fn send<T>(
        self,
        client: &Client,
        request: impl AsyncFn(bool) -> Result<T, Error>,
        advice: &str,
    ) -> Result<Result<T, Error>, Failure> {
        let error = match request(!matches!(self, Self::Repeats)).await {
            Ok(done) => return Ok(Ok(done)),
            Err(error) => error,
        };
        match error.detail::<Vec<ListedCall>>("possible_effects") {
            Some(calls) => {
                let warning = describe(client, MADE_AGAIN, &calls, calls.len()).await;
                self.allow(&warning, advice).await?
            }
            // An older server has no guard.
            None if refuses_whole_body(&error) && matches!(self, Self::Asks(_)) => {}
            None => return Ok(Err(error)),
        }
        Ok(request(false).await)
    }

    /// Prints the warning about the calls, and fails with `advice` unless they may be repeated.
    pub(super) async fn allow(self, warning: &str, advice: &str) -> Result<(), Failure> {
        output::note(warning);
        let is_allowed = match self {
            Self::Repeats => true,
            Self::Asks(terminal) => terminal.confirms("Make them again?").await,
            Self::Refuses => false,
        };
        is_allowed
            .then_some(())
            .ok_or_else(|| Failure::failed(format!("nothing was repeated; {advice}")))
    }
}

/// Shows what has become known about the calls of a run and of its children since their end, and returns those children.
pub(super) async fn print_findings(client: &Client, run: &Run) -> ChildrenInDoubt {
    let children = ChildrenInDoubt::anywhere_below(run, client).await;
    watch::print_late_results(run);
    watch::print_late_results_below(&children);
    children
}

/// Asks a terminal once more if `repeat` names a call whose result a look-up has found, since the user may have decided
/// on the repeat before that. The call is the run's own, or in one of the `children` that are repeated with it.
pub(super) async fn confirm_named(
    run: &Run,
    children: &ChildrenInDoubt,
    repeat: &[String],
) -> Result<(), Failure> {
    let own = (run.found_results().into_iter()).map(|found| found.step.to_string());
    let own = Vec::from_iter(own.filter(|step| repeat.contains(step)));
    let below = Vec::from_iter(children.below(repeat).into_iter().flat_map(|child| {
        let found = child.run.found_results().into_iter();
        found.map(move |found| format!("{} of the child run {}", found.step, child.run.id))
    }));
    let retry = format!("crane runs retry {} --assume STEP=OUTPUT", run.id);
    let answer = "crane runs answer CHILD STEP --assume JSON, and then retry the source";
    for (calls, command) in [(own, retry.as_str()), (below, answer)] {
        if !calls.is_empty() {
            let warning = format!(
                "warning: a look-up has found a result for {}, so --repeat may have that effect twice",
                calls.join(", ")
            );
            let advice = format!("to go on with that result: {command}");
            Guard::new(false, true).allow(&warning, &advice).await?;
        }
    }
    Ok(())
}

/// Parses a preview, and builds the warning about the calls in it that may have had an effect or are still running, if
/// there are any.
pub(super) async fn read_preview<T: DeserializeOwned>(
    client: &Client,
    preview: &Value,
) -> Result<(T, Option<String>), Failure> {
    let runs: Option<usize> = read(&preview["runs_with_possible_effects"])?;
    let running = "are still running, and the fork may make them as well";
    let mut warnings = Vec::new();
    for (list, what) in [("possible_effects", MADE_AGAIN), ("running_calls", running)] {
        if let Some(calls) = read::<Option<Vec<ListedCall>>>(&preview[list])? {
            warnings.push(describe(client, what, &calls, runs.unwrap_or(calls.len())).await);
        }
    }
    let warning = (!warnings.is_empty()).then(|| warnings.join("\n"));
    Ok((read(preview)?, warning))
}

/// The warning about the calls that a fork has recorded as ones that it may make again, if it can be read and has any.
pub(super) async fn foreseen(client: &Client, fork: RunId) -> Option<String> {
    let fork = Box::pin(client.folded(fork)).await.ok()?;
    let calls = fork.foreseen_repeats().iter().cloned();
    let calls = Vec::from_iter(calls.map(|at| ListedCall { at, error: None }));
    calls.first()?;
    Some(describe(client, MADE_AGAIN, &calls, calls.len()).await)
}

pub(super) fn read<T: DeserializeOwned>(value: &Value) -> std::io::Result<T> {
    Ok(serde_json::from_str(&value.to_string())?)
}

/// The first of `total` calls, each with its error and with the input by which a person finds its effect.
async fn describe(client: &Client, what: &str, calls: &[ListedCall], total: usize) -> String {
    let mut text = format!("warning: these at-most-once calls {what}:");
    for ListedCall { at: call, error } in calls.iter().take(NAMED) {
        text += &format!("\n  {} of run {}", call.step, call.run_id);
        let mut error = error.clone();
        if let Ok(run) = Box::pin(client.folded(call.run_id)).await {
            if run.parent().is_some() && call.via != call.step {
                text += &format!(", below step {}", call.via);
            }
            let step = run.find(call.step.as_str());
            let input = step.and_then(|step| input_for_logs(&run, step));
            text.extend(input.map(|it| format!("\n    input: {}", one_line(it.as_str(), CHARS))));
            error = error.or_else(|| Some(run.step(step?)?.error.as_ref()?.message.to_string()));
        }
        if call.step.as_str().ends_with(":undo") {
            text += "\n    this is an undo: a retry goes on as though it had taken nothing back";
        }
        text.extend(error.map(|error| format!("\n    error: {}", one_line(&error, CHARS))));
    }
    match total.saturating_sub(calls.len().min(NAMED)) {
        0 => text,
        more => format!("{text}\n  and {more} more"),
    }
}
