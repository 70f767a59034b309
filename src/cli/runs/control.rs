//! `crane runs pause`, `resume`, `try-now`, `mark-checked`, `cancel` and `undo`.

use clap::Args;
use crane_api_types::NewOutcomeCheck;
use crane_core::run::Control;
use crane_core::run::view::run_view;
use crane_core::{Address, Run};

use super::{One, local, remote, require_cancellable};
use crate::cli::door::user;
use crate::cli::failure::{FAILED, Failure};
use crate::cli::format::Format;
use crate::cli::remote::{Found, attend};
use crate::cli::screen::Screen;
use crate::cli::supervised::WorkOptions;
use crate::cli::{session, watch};
use crate::config::LOCAL_NAME;
use crate::live::Live;
use crate::node::Node;
use crate::output;

/// The arguments of a command that may execute undos.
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

    /// The step, such as `fetch` or `page.3.fetch`
    #[arg(value_name = "STEP")]
    step: String,
}

impl TryNow {
    pub(super) async fn send(self) -> Result<u8, Failure> {
        let (One { id, output, place }, step) = (self.one, self.step);
        let state = format!("due to try step {step} again");
        match place.find()? {
            Found::Data(data) => {
                let run = session::to_save(&data, async |node| {
                    let (id, step) = (local::find(node, &id).await?, Address::new(&*step));
                    let changed = node.runtime().try_now(id, step, user()).await;
                    watch::with_values(node, changed.map_err(local::refused)?).await
                })
                .await?;
                print(run.id, &state, &run_view(&run, LOCAL_NAME), output)?;
                let (id, option) = (run.id, data.option());
                output::note(&format!(
                    "to continue the run: crane run --resume {id}{option}"
                ));
            }
            Found::Server(server) => {
                let run = attend(async {
                    let id = remote::find(&server.client, &id).await?;
                    let changed = server.client.try_now(id, &step).await;
                    changed.map_err(watch::about(id))
                })
                .await?;
                print(run.run_id, &state, &run, output)?;
            }
        }
        Ok(0)
    }
}

#[derive(Debug, Args)]
pub(crate) struct MarkChecked {
    #[command(flatten)]
    one: One,

    /// What you have found; it is saved with your name and the time
    #[arg(long, value_name = "TEXT")]
    comment: Option<String>,

    /// Withdraw the mark, so that `--unknown-outcomes` lists the run again
    #[arg(long)]
    withdraw: bool,
}

impl MarkChecked {
    pub(super) async fn send(self) -> Result<u8, Failure> {
        let (One { id, output, place }, comment) = (self.one, self.comment);
        let withdraw = self.withdraw;
        let state = match withdraw {
            true => "not checked, and is listed by --unknown-outcomes",
            false => "marked as checked",
        };
        match place.find()? {
            Found::Data(data) => {
                let run = session::to_save(&data, async |node| {
                    let id = local::find(node, &id).await?;
                    let runtime = node.runtime();
                    let marked =
                        Box::pin(runtime.mark_checked(id, comment, withdraw, user())).await;
                    watch::with_values(node, marked.map_err(local::refused)?).await
                })
                .await?;
                print(run.id, state, &run_view(&run, LOCAL_NAME), output)?;
            }
            Found::Server(server) => {
                let run = attend(async {
                    let id = remote::find(&server.client, &id).await?;
                    let check = NewOutcomeCheck { comment, withdraw };
                    let marked = server.client.mark_checked(id, &check).await;
                    marked.map_err(watch::about(id))
                })
                .await?;
                print(run.run_id, state, &run, output)?;
            }
        }
        Ok(0)
    }
}

pub(super) async fn set_paused(
    One { id, output, place }: One,
    is_paused: bool,
) -> Result<u8, Failure> {
    let (control, state) = if is_paused {
        (Control::Pause, "paused")
    } else {
        (Control::Resume, "resumed")
    };
    match place.find()? {
        Found::Data(data) => {
            let run = session::to_save(&data, async |node| {
                let changed = node
                    .runtime()
                    .control(local::find(node, &id).await?, control, user())
                    .await;
                watch::with_values(node, changed.map_err(local::refused)?).await
            })
            .await?;
            print(run.id, state, &run_view(&run, LOCAL_NAME), output)?;
            if !is_paused {
                output::note(&format!(
                    "to continue the run: crane run --resume {}{}",
                    run.id,
                    data.option()
                ));
            }
        }
        Found::Server(server) => {
            let run = attend(async {
                let id = remote::find(&server.client, &id).await?;
                let changed = if is_paused {
                    server.client.pause(id).await
                } else {
                    server.client.resume(id).await
                };
                changed.map_err(watch::about(id))
            })
            .await?;
            print(run.run_id, state, &run, output)?;
        }
    }
    Ok(0)
}

impl Ending {
    fn find(&self) -> Result<Found, Failure> {
        let found = self.one.place.clone().find()?;
        match &found {
            Found::Data(data) => session::require_existing(data)?,
            Found::Server(server) => self.work.refuse_for(&server.client)?,
        }
        Ok(found)
    }

    pub(super) async fn cancel(self) -> Result<u8, Failure> {
        let data = match self.find()? {
            Found::Data(data) => data,
            Found::Server(server) => {
                return remote::cancel(&self.one.id, self.one.output, &server.client).await;
            }
        };
        let Run {
            id, seq, ref plan, ..
        } = local::load(&data, &self.one.id).await?;
        let cancel = async |node: &Node| {
            require_cancellable(id, local::loaded(node, id).await?.status())?;
            node.runtime()
                .cancel_by(id, user())
                .await
                .map_err(local::refused)
        };
        // Only undos need workers and MCP servers.
        let run = if plan
            .as_ref()
            .is_some_and(|plan| plan.steps().any(|step| step.undo.is_some()))
        {
            session::with_workers(&data, &self.work, async |node, _| {
                cancel(node).await?;
                let screen = Screen::new(Live::of_one());
                Box::pin(screen.attend(node, &data, watch::to_the_end(node, id, seq, &screen)))
                    .await
            })
            .await?
        } else {
            session::with_existing(&data, async |node| {
                cancel(node).await?;
                watch::with_values(
                    node,
                    node.runtime()
                        .ended(id)
                        .await?
                        .ok_or_else(|| watch::not_found(id))?,
                )
                .await
            })
            .await?
        };
        print(
            id,
            &watch::state(&run),
            &run_view(&run, LOCAL_NAME),
            self.one.output,
        )?;
        Ok(0)
    }

    pub(super) async fn undo(self) -> Result<u8, Failure> {
        let (found, screen) = (self.find()?, Screen::new(Live::of_one()));
        let (run, node) = match found {
            Found::Data(data) => {
                session::with_workers(&data, &self.work, async |node, _| {
                    let before =
                        local::loaded(node, local::find(node, &self.one.id).await?).await?;
                    // The order would wake an unfinished run.
                    require_failed_undos(&before)?;
                    node.runtime()
                        .control(before.id, Control::Undo, user())
                        .await
                        .map_err(local::refused)?;
                    let following = watch::to_the_end(node, before.id, before.seq, &screen);
                    Ok((
                        Box::pin(screen.attend(node, &data, following)).await?,
                        LOCAL_NAME.to_owned(),
                    ))
                })
                .await?
            }
            Found::Server(server) => {
                attend(Box::pin(async {
                    let id = remote::find(&server.client, &self.one.id).await?;
                    let before = server.client.folded(id).await.map_err(watch::about(id))?;
                    require_failed_undos(&before)?;
                    let node = server.client.undo(id).await?.node;
                    Ok((
                        watch::remote_to_the_end(&server.client, id, before.seq, Some(&screen))
                            .await?,
                        node,
                    ))
                }))
                .await?
            }
        };
        drop(screen);
        print(
            run.id,
            &watch::state(&run),
            &run_view(&run, &node),
            self.one.output,
        )?;
        Ok(if watch::has_failed_undos(&run) {
            FAILED
        } else {
            0
        })
    }
}

fn require_failed_undos(run: &Run) -> Result<(), Failure> {
    match watch::has_failed_undos(run) {
        true => Ok(()),
        false => Err(Failure::failed(format!(
            "run {} is {}; there is no failed undo to repeat",
            run.id,
            watch::state(run)
        ))),
    }
}

fn print(
    id: crane_core::RunId,
    state: &str,
    run: &impl serde::Serialize,
    format: Format,
) -> Result<(), Failure> {
    match format {
        Format::Table => output::print(&format!("run {id} is {state}"))?,
        Format::Json => output::print_json(run)?,
        Format::Ids => output::print(&id.to_string())?,
    }
    Ok(())
}
