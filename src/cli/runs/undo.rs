//! `crane runs undo`: runs the undos that have failed or were kept back, and asks before it undoes a call in doubt.

use clap::Args;
use crane_api_types::UndoOptions;
use crane_client::{Client, Error};
use crane_core::{Address, RunId};
use serde::Deserialize;

use super::control::{Change, change, follow_undos};
use super::reference::One;
use super::repeats::Guard;
use crate::cli::failure::{FAILED, Failure};
use crate::cli::screen::terminal::Terminal;
use crate::cli::session::Access;
use crate::cli::supervised::WorkOptions;
use crate::cli::watch::{self, ChildrenInDoubt};
use crate::output::{self, one_line};

#[derive(Debug, Args)]
pub(crate) struct Undo {
    #[command(flatten)]
    one: One,

    /// Without a question, also undo a call that is still in doubt after one more look-up, and repeat an undo that may have had its effect or has returned after all
    #[arg(long)]
    anyway: bool,

    /// Undo nothing if that would repeat an at-most-once undo that may have had its effect, or if a look-up leaves a call in doubt; on a terminal, the default is to ask
    #[arg(long, conflicts_with = "anyway")]
    refuse_unknown_outcomes: bool,

    #[command(flatten)]
    work: WorkOptions,
}

/// A call that its look-up has left in doubt, as the node's refusal lists it.
#[derive(Deserialize)]
struct Unsettled {
    run_id: RunId,
    step: Address,
    problem: String,
}

impl Undo {
    pub(super) async fn undo(self) -> Result<u8, Failure> {
        let target = self.one.place.find_for(&self.work, false)?;
        let undone = change(
            &target,
            Access::Execute,
            self.one.output,
            async |connection| {
                let id = self.one.id.find(&connection.client).await?;
                let before = connection.client.folded(id).await?;
                // The request would wake an unfinished run.
                if !before.has_undos_left() {
                    let state = watch::state(&before);
                    return Err(Failure::failed(format!(
                        "run {id} is {state}; there is no failed undo to repeat"
                    )));
                }
                watch::print_late_results(&before);
                if let Some(step) = watch::returned_undo(&before).filter(|_| !self.anyway) {
                    return Err(Failure::failed(format!(
                        "{step} has returned after all, so nothing was repeated; to make it once more, add --anyway"
                    )));
                }
                Box::pin(self.order(&connection.client, id)).await?;
                let run = follow_undos(connection, before).await?;
                let has_failed = watch::has_failed_undos(&run);
                if has_failed {
                    let (client, option) = (&connection.client, &connection.option);
                    let children = Box::pin(ChildrenInDoubt::anywhere_below(&run, client)).await;
                    for doubt in watch::how_to_settle_all(&run, &children, option) {
                        output::note(&format!("warning: {doubt}"));
                    }
                    watch::print_withheld_undos(&run, &children, option);
                }
                Ok(Change {
                    code: if has_failed { FAILED } else { 0 },
                    ..Change::of(id, &watch::state(&run))
                })
            },
        );
        undone.await
    }

    /// Sends the order, and again if the node refuses it because of a doubt and the user confirms.
    async fn order(&self, client: &Client, id: RunId) -> Result<(), Failure> {
        let send = async |is_guarded, anyway| -> Result<(), Error> {
            let mut options = UndoOptions::default();
            (options.refuse_unknown_outcomes, options.anyway) = (is_guarded, anyway);
            client.undo_with(id, &options).await.map(drop)
        };
        let guard = Guard::new(self.refuse_unknown_outcomes, !self.anyway);
        let advice = "if they had no effect, add --anyway";
        let undo = async |is_guarded| send(is_guarded, self.anyway).await;
        let Err(error) = Box::pin(guard.send(client, undo, advice)).await? else {
            return Ok(());
        };
        let Some(calls) = error.detail::<Vec<Unsettled>>("calls_in_doubt") else {
            return Err(error.into());
        };
        for call in calls {
            let (step, run, problem) = (call.step, call.run_id, call.problem);
            output::note(&format!(
                "warning: {step} of run {run} is still in doubt: {}",
                one_line(&problem, usize::MAX)
            ));
        }
        let question = "Undo it anyway, although it may have had no effect?";
        if !self.refuse_unknown_outcomes
            && let Some(terminal) = Terminal::of_this_process()
            && terminal.confirms(question).await
        {
            return Ok(send(true, true).await?);
        }
        let advice = "settle the call with `crane runs answer`, or add --anyway";
        Err(Failure::failed(format!("nothing was undone; {advice}")))
    }
}
