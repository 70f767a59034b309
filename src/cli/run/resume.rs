//! `crane run --resume`: resumes the unfinished runs of a data directory.

use std::cell::Cell;
use std::sync::Arc;

use crane_core::run::view::run_view;
use crane_core::{Run, RunId, RunStatus, Seq, limits};
use crane_store::{Filter, Page};
use tokio::task::JoinSet;

use super::super::failure::Failure;
use super::super::format::Shape;
use super::super::place::Data;
use super::super::resuming::{follow_one, without_paused};
use super::super::runs::{self, Reference};
use super::super::screen::Screen;
use super::super::supervised::WorkOptions;
use super::super::{session, watch};
use super::{note_resumable, path_of};
use crate::config::LOCAL_NAME;
use crate::live::Live;
use crate::node::Node;
use crate::output::{self, COLORS, Table, one_line};

/// Longest result in a table, in characters.
const RESULT_CHARS: usize = 80;
/// Runs read from the store's list at a time.
const PAGE: usize = 1_000;

/// Resumes one run, or all unfinished runs.
pub(super) async fn resume(
    run: Option<Reference>,
    shape: Shape,
    is_verbose: bool,
    data: &Data,
    work: &WorkOptions,
) -> Result<u8, Failure> {
    let named = Cell::new(None);
    session::require_existing(data)?;
    let outcome = session::with_workers(data, work, async |node, _| {
        let unfinished = match &run {
            Some(run) => {
                let id = runs::find(node, run).await?;
                named.set(Some(id));
                vec![one_unfinished(node, id).await?]
            }
            None => all_unfinished(node).await?,
        };
        if unfinished.is_empty() {
            output::note(&format!("{} has no unfinished runs", path_of(node)));
        }
        let unfinished = without_paused(node, unfinished, &data.option()).await?;
        let live = match unfinished.len() {
            1 => Live::of_one(),
            count => Live::of_several(count),
        };
        let screen = Arc::new(Screen::new(live.verbose(is_verbose)));
        let following = follow_all(node, unfinished, &screen);
        screen.attend(node, data, following).await
    })
    .await;
    let runs = match outcome {
        Ok(runs) => runs,
        Err(failure) => {
            if let Failure::Interrupted = failure {
                let id = named.get().map(|id| format!(" {id}")).unwrap_or_default();
                note_resumable("unfinished runs are", &id, data, work);
            }
            return Err(failure);
        }
    };
    match shape {
        Shape::Json => {
            let views: Vec<_> = runs.iter().map(|run| run_view(run, LOCAL_NAME)).collect();
            output::print_json(&views)?;
        }
        Shape::Text => match runs.as_slice() {
            [] => {}
            [run] => {
                watch::report(
                    run,
                    LOCAL_NAME,
                    Shape::Text,
                    &(data.option() + &work.option()),
                )?;
            }
            several => output::print(&results(several))?,
        },
    }
    Ok(runs.iter().map(watch::code_of).max().unwrap_or(0))
}

async fn one_unfinished(node: &Node, id: RunId) -> Result<(RunId, Seq), Failure> {
    let run = node
        .runtime()
        .load(id)
        .await?
        .ok_or_else(|| watch::not_found(id))?;
    if run.status().is_ended() {
        let status = run.status().as_str();
        return Err(Failure::failed(format!(
            "run {id} is {status}; there is nothing to resume"
        )));
    }
    Ok((id, run.seq))
}

/// How several runs ended.
fn results(runs: &[Run]) -> String {
    let mut table = Table::new(["RUN", "STATUS", "RESULT"]);
    for run in runs {
        let result = match (&run.result, &run.error) {
            (Some(result), _) => result.as_str(),
            (None, Some(error)) => error,
            (None, None) => "",
        };
        table.row([
            run.id.to_string(),
            COLORS.run(run.status()),
            one_line(result, RESULT_CHARS),
        ]);
    }
    table.render()
}

/// The unfinished runs and their last events, oldest first.
async fn all_unfinished(node: &Node) -> Result<Vec<(RunId, Seq)>, Failure> {
    let statuses = RunStatus::ALL
        .into_iter()
        .filter(|status| !status.is_ended())
        .collect();
    let filter = Filter {
        statuses,
        // Parents resume their children.
        lineage: crane_core::run::view::Lineage::TopLevel,
        ..Filter::default()
    };
    let mut unfinished = Vec::new();
    loop {
        let page = Page::new(unfinished.len(), PAGE);
        // Nothing runs yet, so the list stands still while it is read.
        let listing = node.runtime().list(filter.clone(), page).await?;
        let read = listing.runs.len();
        unfinished.extend(listing.runs.into_iter().map(|(id, run)| (id, run.seq)));
        if read < PAGE {
            break;
        }
    }
    unfinished.reverse();
    Ok(unfinished)
}

/// Resumes all and follows each to its end; returns them in the order of `unfinished`.
async fn follow_all(
    node: &Node,
    unfinished: Vec<(RunId, Seq)>,
    screen: &Arc<Screen>,
) -> Result<Vec<Run>, Failure> {
    for (id, _) in unfinished.iter().skip(limits::FOLLOWED_RUNS) {
        node.runtime().resume(*id);
    }
    let mut ended: Vec<Option<Run>> = Vec::new();
    ended.resize_with(unfinished.len(), || None);
    let mut followers = JoinSet::new();
    for (position, (id, seen)) in unfinished.into_iter().enumerate() {
        if followers.len() >= limits::FOLLOWED_RUNS {
            collect(followers.join_next().await, &mut ended)?;
        }
        let (node, screen) = (node.clone(), Arc::clone(screen));
        followers.spawn(async move {
            let run = follow_one(&node, id, seen, &screen).await?;
            Ok((position, run))
        });
    }
    while let Some(joined) = followers.join_next().await {
        collect(Some(joined), &mut ended)?;
    }
    Ok(ended.into_iter().flatten().collect())
}

type Joined = Result<Result<(usize, Run), Failure>, tokio::task::JoinError>;

fn collect(joined: Option<Joined>, ended: &mut [Option<Run>]) -> Result<(), Failure> {
    let Some(joined) = joined else {
        return Ok(());
    };
    let (position, run) =
        joined.map_err(|error| Failure::failed(format!("cannot follow a run: {error}")))??;
    ended[position] = Some(run);
    Ok(())
}
