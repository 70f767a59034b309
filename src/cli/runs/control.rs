//! The commands that change one run: `crane runs pause`, `resume`, `try-now`, `mark-checked` and `cancel`.

use clap::Args;
use crane_api_types::{ErrorType, NewOutcomeCheck};
use crane_client::Client;
use crane_core::run::StepState;
use crane_core::{Address, Json, Run, RunCommand, RunId, RunStatus, StepStatus};

use super::reference::One;
use crate::cli::failure::Failure;
use crate::cli::format::Format;
use crate::cli::screen::Screen;
use crate::cli::session::Access;
use crate::cli::supervised::WorkOptions;
use crate::cli::target::{Connection, Target};
use crate::cli::watch;
use crate::live::Live;
use crate::output;

/// The arguments of a cancellation, which may execute undos.
#[derive(Debug, Args)]
pub(crate) struct Ending {
    #[command(flatten)]
    one: One,

    #[command(flatten)]
    work: WorkOptions,
}

#[derive(Debug, Args)]
pub(crate) struct TryNow {
    #[command(flatten)]
    one: One,

    /// The step, such as `fetch` or `page.3.fetch`; not needed if only one is held or waits for its next attempt
    #[arg(value_name = "STEP")]
    step: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct MarkChecked {
    #[command(flatten)]
    one: One,

    /// What you have found; it is saved with your name and the time
    #[arg(long, value_name = "TEXT")]
    comment: Option<String>,

    /// Withdraw the mark, so that the calls in doubt and the failed undos of the run are listed again
    #[arg(long)]
    withdraw: bool,
}

/// What a command has done to a run.
pub(super) struct Change {
    pub(super) id: RunId,
    /// For people.
    pub(super) sentence: String,
    /// The run in the response; without it the run is read if it has to be printed.
    pub(super) run: Option<Json>,
    /// Whether the run has steps to execute now.
    pub(super) is_due: bool,
    /// The exit code.
    pub(super) code: u8,
}

impl Change {
    /// A change that is reported as "run ID is `state`".
    pub(super) fn of(id: RunId, state: &str) -> Self {
        Self::new(id, format!("run {id} is {state}"))
    }

    /// A change that has succeeded, and after which no step is due.
    pub(super) fn new(id: RunId, sentence: String) -> Self {
        Self {
            id,
            sentence,
            run: None,
            is_due: false,
            code: 0,
        }
    }
}

/// Changes a run with `work`, and prints the change or the run.
pub(super) async fn change(
    target: &Target,
    access: Access,
    format: Format,
    work: impl AsyncFnOnce(&Connection<'_>) -> Result<Change, Failure>,
) -> Result<u8, Failure> {
    let changed = target.open(access, async |connection| {
        let mut change = Box::pin(work(connection)).await?;
        if format == Format::Json && change.run.is_none() {
            change.run = Some(match watch::as_json(&connection.client, change.id).await {
                // A token that may only approve cannot read the run, although its change has succeeded.
                Err(error) if error.is(ErrorType::Forbidden) => {
                    Json::from_value(&serde_json::json!({ "run_id": change.id }))
                }
                run => run?,
            });
        }
        let mut next = None;
        if change.is_due && target.is_local() {
            let run = Box::pin(connection.client.folded(change.id)).await?;
            next = Some(watch::how_to_continue(&run, &connection.option));
        }
        Ok((change, next))
    });
    let (change @ Change { id, .. }, next) = changed.await?;
    match format {
        Format::Table => output::print(&change.sentence)?,
        Format::Json => output::print_json(&change.run)?,
        Format::Ids => output::print(&id.to_string())?,
    }
    if let Some(next) = next {
        output::note(&format!("to continue the run: {next}"));
    }
    Ok(change.code)
}

/// Sends a command that starts no step in a data directory, and prints that the run is in `state`.
pub(super) async fn send(one: One, command: RunCommand, state: &str) -> Result<u8, Failure> {
    let target = one.place.find()?;
    let saved = change(&target, Access::Save, one.output, async |connection| {
        let id = one.id.find(&connection.client).await?;
        Ok(Change {
            run: Some(connection.client.command_json(id, &command).await?),
            is_due: command != RunCommand::Pause,
            ..Change::of(id, state)
        })
    });
    saved.await
}

impl TryNow {
    pub(super) async fn send(self) -> Result<u8, Failure> {
        let Self { one, step } = self;
        let step = match step {
            Some(step) => Address::new(step),
            None => only_step_to_try(&one.id.read(&one.place.find()?, Client::folded).await?)?,
        };
        let state = format!("due to try step {step} again");
        send(one, RunCommand::TryNow(step), &state).await
    }
}

/// The step to retry when none is named. It must be the run's only step that is a held function, is in doubt, or waits
/// for its next attempt.
fn only_step_to_try(run: &Run) -> Result<Address, Failure> {
    let sleeps =
        |state: &StepState| state.status == StepStatus::Waiting && state.retry_at().is_some();
    let steps = Vec::from_iter(watch::steps(run).filter(|step| {
        run.divergence(*step).is_some()
            || run.doubt(*step).is_some()
            || run.status().is_ended() && run.can_look_up_late(*step)
            || run.step(*step).is_some_and(sleeps)
    }));
    let only = steps.first().filter(|_| steps.len() == 1);
    only.and_then(|step| run.address(*step)).ok_or_else(|| {
        let id = run.id;
        Failure::failed(match watch::names(run, steps.iter().copied()) {
            Some(names) => format!(
                "several steps of run {id} wait for their next attempt; name one of {names}"
            ),
            None => format!(
                "no step of run {id} is held or waits for its next attempt; the run is {}",
                watch::state(run)
            ),
        })
    })
}

impl MarkChecked {
    pub(super) async fn send(self) -> Result<u8, Failure> {
        let Self {
            one,
            comment,
            withdraw,
        } = self;
        let state = match withdraw {
            true => "not checked, and is listed again",
            false => "marked as checked",
        };
        let (target, check) = (one.place.find()?, NewOutcomeCheck { comment, withdraw });
        let marked = change(&target, Access::Save, one.output, async |connection| {
            let id = one.id.find(&connection.client).await?;
            connection.client.mark_checked(id, &check).await?;
            Ok(Change::of(id, state))
        });
        marked.await
    }
}

impl Ending {
    pub(super) async fn cancel(self) -> Result<u8, Failure> {
        let target = self.one.place.find_for(&self.work, false)?;
        let before = self.one.id.read(&target, Client::folded).await?;
        let (id, plan) = (before.id, before.plan.as_ref());
        require_cancellable(id, before.status())?;
        // Only undos need workers, MCP servers and a live view.
        let has_undos = plan.is_some_and(|plan| plan.steps().any(|step| step.undo.is_some()))
            || watch::steps(&before).any(|step| {
                before
                    .recorded_call(step)
                    .is_some_and(|call| call.undo.is_some())
            });
        let access = if has_undos {
            Access::Execute
        } else {
            Access::Read
        };
        let cancelled = change(&target, access, self.one.output, async |connection| {
            let client = &connection.client;
            match client.cancel(id).await {
                // The run has ended meanwhile, perhaps by an earlier attempt whose response was lost.
                Err(error) if error.is(ErrorType::Conflict) => {
                    let status = client.summary(id).await?.status;
                    if status != RunStatus::Cancelled {
                        require_cancellable(id, status)?;
                        return Err(error.into());
                    }
                }
                cancelled => cancelled?,
            }
            let run = match has_undos {
                true => follow_undos(connection, before).await?,
                false => watch::to_the_end(client, before, None).await?,
            };
            Ok(Change::of(id, &watch::state(&run)))
        });
        cancelled.await
    }
}

pub(super) async fn follow_undos(connection: &Connection<'_>, run: Run) -> Result<Run, Failure> {
    let screen = Screen::new(Live::of_one());
    let following = Box::pin(watch::to_the_end(&connection.client, run, Some(&screen)));
    screen.attend(connection, following).await
}

fn require_cancellable(id: RunId, status: RunStatus) -> Result<(), Failure> {
    match status.is_ended() {
        true => Err(Failure::failed(format!(
            "run {id} is {}; there is nothing to cancel",
            status.as_str()
        ))),
        false => Ok(()),
    }
}
