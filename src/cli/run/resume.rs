//! `crane run --resume`: resumes the unfinished runs of a data directory.

use std::cell::Cell;

use crane_client::{Client, RunQuery};
use crane_core::{Run, RunId, RunStatus, Seq, limits};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};

use crate::cli::failure::Failure;
use crate::cli::format::Shape;
use crate::cli::runs::Reference;
use crate::cli::screen::Screen;
use crate::cli::session::{Access, LocalNode};
use crate::cli::target::{Connection, Target};
use crate::cli::watch;
use crate::live::Live;
use crate::output::{self, COLORS, Table, one_line};

/// Longest result in a table, in characters.
const RESULT_CHARS: usize = 80;

/// Resumes one run, or all unfinished runs.
pub(super) async fn resume(
    run: Option<Reference>,
    shape: Shape,
    is_verbose: bool,
    target: &Target,
) -> Result<u8, Failure> {
    let named = Cell::new(None);
    let work = target.open(Access::Execute, async |connection| {
        let client = &connection.client;
        let Some(local) = connection.local else {
            return Err(Failure::usage("a server resumes its runs automatically"));
        };
        if let Some(run) = &run {
            named.set(Some(run.find(client).await?));
        }
        let ids = match named.get() {
            Some(id) => vec![id],
            None => all_unfinished(client).await?,
        };
        if ids.is_empty() {
            output::note(&format!(
                "{} has no unfinished runs",
                local.path().display()
            ));
        }
        let unfinished = resumable(connection, ids).await?;
        let live = match unfinished.len() {
            1 => Live::of_one(),
            count => Live::of_several(count),
        };
        let screen = Screen::new(live.verbose(is_verbose));
        let following = Box::pin(follow_all(client, local, unfinished, &screen));
        let (runs, mut shown) = (screen.attend(connection, following).await?, Vec::new());
        for run in &runs {
            shown.extend(watch::shown(client, run, local.name(), shape).await?);
        }
        let children = match runs.as_slice() {
            [run] => watch::ChildrenInDoubt::of(run, client).await,
            _ => watch::ChildrenInDoubt::default(),
        };
        Ok((runs, shown, children))
    });
    let (runs, shown, children) = work.await.inspect_err(|failure| {
        if matches!(failure, Failure::Interrupted) {
            let id = named.get().map(|id| format!(" {id}")).unwrap_or_default();
            let option = target.option_with_workers();
            output::note(&format!(
                "unfinished runs are saved; to resume: crane run --resume{id}{option}"
            ));
        }
    })?;
    match (shape, runs.as_slice()) {
        (Shape::Json, _) => output::print_json(&shown)?,
        (Shape::Text, []) => {}
        (Shape::Text, [run]) => return watch::report(run, None, &children, target),
        (Shape::Text, several) => output::print(&results(several))?,
    }
    Ok(runs.iter().map(watch::code_of).max().unwrap_or(0))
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

/// The unfinished runs, oldest first. Child runs are left out, since their parents resume them.
async fn all_unfinished(client: &Client) -> Result<Vec<RunId>, Failure> {
    let mut query = RunQuery {
        statuses: Vec::from_iter(
            RunStatus::ALL
                .into_iter()
                .filter(|status| !status.is_ended()),
        ),
        limit: limits::PAGE_RUNS,
        ..RunQuery::default()
    };
    let mut ids = Vec::new();
    loop {
        let page = client.summaries(&query).await?.runs;
        ids.extend(page.iter().map(|run| run.run_id));
        if page.len() < query.limit {
            ids.reverse();
            return Ok(ids);
        }
        query.before = ids.last().copied();
    }
}

/// These runs with their last events. It leaves out paused runs, which would never end here, and fails if there are no
/// others.
async fn resumable(
    connection: &Connection<'_>,
    ids: Vec<RunId>,
) -> Result<Vec<(RunId, Seq)>, Failure> {
    let (mut others, mut notes) = (Vec::new(), Vec::new());
    for id in ids {
        let run = Box::pin(connection.client.folded(id)).await?;
        if run.status().is_ended() {
            let status = run.status().as_str();
            return Err(Failure::failed(format!(
                "run {id} is {status}; there is nothing to resume"
            )));
        }
        match run.is_paused() {
            true => notes.push(watch::how_to_end_pause(id, &connection.option)),
            false => others.push((id, run.seq)),
        }
    }
    if others.is_empty() && !notes.is_empty() {
        return Err(Failure::failed(notes.join("\n")));
    }
    notes.iter().for_each(|note| output::note(note));
    Ok(others)
}

/// Resumes all and follows each to its end; returns them in the order of `unfinished`.
async fn follow_all(
    client: &Client,
    local: &LocalNode,
    unfinished: Vec<(RunId, Seq)>,
    screen: &Screen,
) -> Result<Vec<Run>, Failure> {
    for (id, _) in unfinished.iter().skip(limits::FOLLOWED_RUNS) {
        local.resume(*id);
    }
    let follow = |(position, (id, seen)): (usize, (RunId, Seq))| async move {
        // A run that is followed late has already made progress, which the screen shows as well.
        let mut follower = client.follow(id);
        while follower.run().seq < seen && follower.next().await?.is_some() {}
        screen.resumes(follower.run());
        local.resume(id);
        let run = watch::to_the_end(client, follower.into_run(), Some(screen)).await?;
        Ok::<_, Failure>((position, run))
    };
    let followers = stream::iter(unfinished).enumerate().map(follow);
    let mut ended: Vec<_> = followers
        .buffer_unordered(limits::FOLLOWED_RUNS)
        .try_collect()
        .await?;
    ended.sort_by_key(|(position, _)| *position);
    Ok(ended.into_iter().map(|(_, run)| run).collect())
}
