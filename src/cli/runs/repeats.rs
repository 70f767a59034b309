//! Asks for confirmation before a retry, an undo or a fork repeats at-most-once calls that may have had an effect.
//! Without a terminal, nobody is asked.
//!
//! A request can carry a *guard*, an option that makes the node refuse it and list such calls.

use crane_client::{Client, Error, PossibleEffect};
use crane_core::Run;
use crane_core::run::view::input_for_logs;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::cli::failure::Failure;
use crate::cli::request::refuses_whole_body;
use crate::cli::screen::terminal::Terminal;
use crate::cli::watch::{self, ChildrenInDoubt};
use crate::output::{self, one_line};

/// The most calls that a warning lists.
pub(super) const NAMED: usize = 10;
/// The longest input or error that is shown for a call, in characters.
const CHARS: usize = 200;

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
        match error.detail::<Vec<PossibleEffect>>("possible_effects") {
            Some(calls) => {
                self.allow(&describe(client, &calls, calls.len()).await, advice)
                    .await?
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

/// Asks a terminal once more if `repeat` names a call of the run whose result a look-up has found, since the user may
/// have decided on the repeat before that.
pub(super) async fn confirm_named(run: &Run, repeat: &[String]) -> Result<(), Failure> {
    let found = run.found_results();
    let steps = found.iter().map(|found| found.step.as_str());
    let named = Vec::from_iter(steps.filter(|step| repeat.iter().any(|name| name == step)));
    if named.is_empty() {
        return Ok(());
    }
    let advice = format!("crane runs retry {} --assume STEP=OUTPUT", run.id);
    confirm_found(&named.join(", "), &advice).await
}

/// As [`confirm_named`], for the calls in the children below the steps in `repeat`. Only a fork repeats these.
pub(super) async fn confirm_named_below(
    children: &ChildrenInDoubt,
    repeat: &[String],
) -> Result<(), Failure> {
    let named = children.below(repeat).into_iter().flat_map(|child| {
        let found = child.run.found_results().into_iter();
        found.map(move |found| format!("{} of the child run {}", found.step, child.run.id))
    });
    let named = Vec::from_iter(named);
    if named.is_empty() {
        return Ok(());
    }
    let advice = "crane runs answer CHILD STEP --assume JSON, and then retry the source";
    confirm_found(&named.join(", "), advice).await
}

async fn confirm_found(calls: &str, command: &str) -> Result<(), Failure> {
    let warning = format!(
        "warning: a look-up has found a result for {calls}, so --repeat may have that effect twice"
    );
    let advice = format!("to go on with that result: {command}");
    Guard::new(false, true).allow(&warning, &advice).await
}

/// Parses a preview, and builds the warning about the calls in it that may have had an effect, if there are any.
pub(super) async fn read_preview<T: DeserializeOwned>(
    client: &Client,
    preview: &Value,
) -> Result<(T, Option<String>), Failure> {
    let Some(calls) = read::<Option<Vec<PossibleEffect>>>(&preview["possible_effects"])? else {
        return Ok((read(preview)?, None));
    };
    let runs: Option<usize> = read(&preview["runs_with_possible_effects"])?;
    let warning = describe(client, &calls, runs.unwrap_or(calls.len())).await;
    Ok((read(preview)?, Some(warning)))
}

pub(super) fn read<T: DeserializeOwned>(value: &Value) -> std::io::Result<T> {
    Ok(serde_json::from_str(&value.to_string())?)
}

/// The first of `total` calls, each with its error and with the input by which a person finds its effect.
async fn describe(client: &Client, calls: &[PossibleEffect], total: usize) -> String {
    let mut text =
        "warning: these at-most-once calls may have had an effect, and would be made again:"
            .to_owned();
    for call in calls.iter().take(NAMED) {
        text += &format!("\n  {} of run {}", call.step, call.run_id);
        if let Ok(run) = Box::pin(client.folded(call.run_id)).await {
            if run.parent().is_some() && call.via != call.step {
                text += &format!(", below step {}", call.via);
            }
            let input = run
                .find(call.step.as_str())
                .and_then(|step| input_for_logs(&run, step));
            text.extend(
                input.map(|input| format!("\n    input: {}", one_line(input.as_str(), CHARS))),
            );
        }
        if call.step.as_str().ends_with(":undo") {
            text += "\n    this is an undo: a retry goes on as though it had taken nothing back";
        }
        text += &format!("\n    error: {}", one_line(&call.error, CHARS));
    }
    match total.saturating_sub(calls.len().min(NAMED)) {
        0 => text,
        more => format!("{text}\n  and {more} more"),
    }
}
