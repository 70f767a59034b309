//! Resumes runs of a data directory that an earlier command has started.

use crane_core::{Run, RunId, Seq};

use super::failure::Failure;
use super::place::Data;
use super::screen::Screen;
use super::watch;
use crate::node::Node;
use crate::output;

/// Resumes a run that an earlier command has created with the same key, unless it has ended.
pub(super) async fn existing(
    node: &Node,
    run: Run,
    screen: &Screen,
    data: &Data,
) -> Result<Run, Failure> {
    if run.status().is_ended() {
        return watch::with_values(node, run).await;
    }
    without_paused(node, vec![(run.id, run.seq)], &data.option()).await?;
    let following = Box::pin(follow_one(node, run.id, run.seq, screen));
    Box::pin(screen.attend(node, data, following)).await
}

/// Leaves out paused runs, which would never end here; fails if there are no others.
pub(super) async fn without_paused(
    node: &Node,
    runs: Vec<(RunId, Seq)>,
    option: &str,
) -> Result<Vec<(RunId, Seq)>, Failure> {
    let (mut others, mut notes) = (Vec::new(), Vec::new());
    for (id, seen) in runs {
        match node.runtime().load(id).await {
            Ok(Some(run)) if run.is_paused() => notes.push(format!(
                "run {id} is paused; to end the pause: crane runs resume {id}{option}"
            )),
            _ => others.push((id, seen)),
        }
    }
    if others.is_empty() && !notes.is_empty() {
        return Err(Failure::failed(notes.join("\n")));
    }
    notes.iter().for_each(|note| output::note(note));
    Ok(others)
}

/// Resumes a run, and shows its events behind `seen` until it ends.
pub(super) async fn follow_one(
    node: &Node,
    id: RunId,
    seen: Seq,
    screen: &Screen,
) -> Result<Run, Failure> {
    if let Some(run) = node.runtime().load(id).await? {
        screen.resumes(&run);
    }
    node.runtime().resume(id);
    watch::to_the_end(node, id, seen, screen).await
}
