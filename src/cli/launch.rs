//! The shared flow of the commands that start or continue a run: they follow it in the live view, and report how it
//! ended.

use std::cell::Cell;

use crane_api_types as api;
use crane_core::{Run, RunId};

use super::failure::Failure;
use super::format::Shape;
use super::screen::Screen;
use super::session::Access;
use super::target::{Connection, Target};
use super::watch;
use crate::live::Live;
use crate::output;

/// How a command shows the run that it has started.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Launch {
    pub(super) shape: Shape,
    /// Print the run at once, and do not follow it.
    pub(super) detach: bool,
    /// Show each step inside of loops.
    pub(super) is_verbose: bool,
}

/// A run that a node has accepted, and where its live view begins.
pub(super) struct Started {
    pub(super) run: api::Run,
    pub(super) from: Beginning,
}

/// Where the live view of a run begins.
pub(super) enum Beginning {
    /// At its first event.
    New,
    /// At its present state: an earlier command with the same key has created it.
    Existing,
    /// After the events of this failed or cancelled run, which the command has just retried.
    Retried(Box<Run>),
}

impl Started {
    /// Wraps the node's response to a request that creates a run. `is_existing` says that the run existed already.
    pub(super) fn new(run: api::Run, is_existing: bool) -> Self {
        let from = match is_existing {
            true => Beginning::Existing,
            false => Beginning::New,
        };
        Self { run, from }
    }
}

impl Launch {
    /// Starts a run with `start`, follows it to its end, and returns its exit code.
    pub(super) async fn run(
        self,
        target: &Target,
        access: Access,
        start: impl AsyncFnOnce(&Connection<'_>) -> Result<Started, Failure>,
    ) -> Result<u8, Failure> {
        let (accepted, lacks_worker) = (Cell::new(None), Cell::new(false));
        let work = target.open(access, async |connection| {
            let Started { run, from } = Box::pin(start(connection)).await?;
            accepted.set(Some(run.run_id));
            let mut steps = run.plan.iter().flat_map(|plan| &plan.steps);
            let is_alone = connection.local.is_some_and(|local| !local.has_workers());
            lacks_worker.set(is_alone && steps.any(|step| step.workflow.is_some()));
            if self.detach {
                return Ok((run, None));
            }
            let ended = Box::pin(self.follow(connection, run.run_id, from)).await?;
            let json = watch::shown(&connection.client, &ended, &run.node, self.shape).await?;
            let children = watch::ChildrenInDoubt::of(&ended, &connection.client).await;
            Ok((run, Some((ended, json, children))))
        });
        match (work.await, self.shape) {
            (Ok((_, Some((ended, json, children)))), _) => {
                return watch::report(&ended, json.as_ref(), &children, target);
            }
            (Ok((run, None)), Shape::Text) => output::print(&run.run_id.to_string())?,
            (Ok((run, None)), Shape::Json) => output::print_json(&run)?,
            (Err(Failure::Interrupted), _) => {
                note_interrupted(target, accepted.get(), lacks_worker.get());
                return Err(Failure::Interrupted);
            }
            (Err(failure), _) => return Err(failure),
        }
        Ok(0)
    }

    async fn follow(
        self,
        connection: &Connection<'_>,
        id: RunId,
        from: Beginning,
    ) -> Result<Run, Failure> {
        let client = &connection.client;
        let screen = Screen::new(Live::of_one().verbose(self.is_verbose));
        let following = async {
            match from {
                Beginning::New => watch::to_the_end(client, Run::empty(id), Some(&screen)).await,
                Beginning::Retried(run) => watch::to_the_end(client, *run, Some(&screen)).await,
                Beginning::Existing => match (client.folded(id).await?, connection.local) {
                    (run, Some(_)) if run.is_paused() => Err(Failure::failed(
                        watch::how_to_end_pause(id, &connection.option),
                    )),
                    (run, Some(local)) if !run.status().is_ended() => {
                        screen.resumes(&run);
                        local.resume(id);
                        watch::to_the_end(client, run, Some(&screen)).await
                    }
                    (run, _) => watch::join(client, run, &screen).await,
                },
            }
        };
        screen.attend(connection, Box::pin(following)).await
    }
}

/// Prints the state of the run after Ctrl-C, and how to continue it. `lacks_worker` means that no worker here serves
/// its workflow.
fn note_interrupted(target: &Target, accepted: Option<RunId>, lacks_worker: bool) {
    let option = target.option_with_workers() + if lacks_worker { watch::WORK } else { "" };
    output::note(&match (target, accepted) {
        (Target::Data(..), None) => return,
        (Target::Data(..), Some(id)) => {
            format!("run {id} is saved; to resume: crane run --resume {id}{option}")
        }
        (Target::Server(_), None) => format!(
            "interrupted before the server responded; to see whether it accepted the run: crane runs list{option}"
        ),
        (Target::Server(server), Some(id)) => format!(
            "interrupted; run {id} continues on {}\n\
             to follow it: crane runs events {id} --follow{option}\n\
             to cancel it: crane runs cancel {id}{option}",
            server.client.server()
        ),
    });
}
