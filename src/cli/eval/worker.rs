//! Runs the user's new code as the worker that serves an evaluation's replays (`crane eval run --work`). The worker is
//! not restarted: if it exits early, the code has not been evaluated.

use std::path::Path;
use std::process::Command;

use crane_core::limits;
use crane_core::replay::GROUP_PREFIX;
use futures_util::future::{FutureExt as _, LocalBoxFuture, join};
use tokio::time::timeout;

use crate::cli::endpoint;
use crate::cli::failure::Failure;
use crate::cli::remote::{SERVER_VARIABLE, TOKEN_VARIABLE};
use crate::cli::supervised::SupervisedWorkers;
use crate::cli::target::{Connection, Target};
use crate::config::WorkerConfig;
use crate::process::{self, ProcessGroup, ProcessGuard};

/// The worker's process, which is killed when this is dropped.
pub(super) struct ReplayWorker {
    /// The group whose tasks it asks for.
    pub(super) group: String,
    name: String,
    process: ProcessGroup,
    /// Copies its output to standard error until the pipes close.
    logs: LocalBoxFuture<'static, ()>,
    /// The port through which it reaches a node in this process.
    _port: Option<SupervisedWorkers>,
}

impl ReplayWorker {
    /// Starts the command. For a server, it gets the token in `token_file`, or else that of this command.
    pub(super) fn start(
        worker: &WorkerConfig,
        token_file: Option<&Path>,
        (target, connection): (&Target, &Connection<'_>),
    ) -> Result<Self, Failure> {
        let failed = |error| Failure::failed(format!("cannot start {:?}: {error}", worker.program));
        let (mut command, port) = match connection.local {
            Some(local) => {
                let (command, port) = local.command_for(worker).map_err(failed)?;
                (command, Some(port))
            }
            None => (
                remote_command(worker, token_file, target, connection)?,
                None,
            ),
        };
        let random = endpoint::new_token().map_err(failed)?;
        let random = &random[random.len().saturating_sub(16)..];
        let group = format!("{GROUP_PREFIX}{random}");
        command
            .env("CRANE_REPLAY_GROUP", &group)
            .env_remove("CRANE_WORKER_GROUP");
        let guard = ProcessGuard::start().map_err(failed)?;
        let (process, pipes) = guard.spawn(&mut command).map_err(failed)?;
        let runtime = connection.local.map(|local| local.node.runtime().clone());
        let name = worker.name.clone();
        let logs = async move {
            let mask = |line| match &runtime {
                Some(runtime) => runtime.mask(line),
                None => line,
            };
            let log = |stream| process::log_lines(&name, stream, mask);
            join(log(pipes.stdout), log(pipes.stderr)).await;
        };
        Ok(Self {
            group,
            name: worker.name.clone(),
            process,
            logs: logs.boxed_local(),
            _port: port,
        })
    }

    /// Shows the worker's output until it exits, and returns that exit as a failure.
    pub(super) async fn ended(&mut self) -> Failure {
        let status = tokio::select! {
            status = self.process.wait() => {
                // A process that has left the group may keep the pipes open.
                let _ = timeout(limits::WORKER_PAUSE_MAX, &mut self.logs).await;
                status
            }
            () = &mut self.logs => self.process.wait().await,
        };
        let ending = status.map_or_else(|error| format!("was lost: {error}"), process::ending);
        Failure::failed(format!(
            "worker {} {ending} before the evaluation ended; check its output above, and that it calls crane.serve() or worker.run()",
            self.name
        ))
    }

    /// Asks it to end, and kills it if it does not.
    pub(super) async fn stop(mut self) {
        self.process.terminate();
        let _ = timeout(limits::WORKER_CLOSE, self.process.wait()).await;
    }
}

fn remote_command(
    worker: &WorkerConfig,
    token_file: Option<&Path>,
    target: &Target,
    connection: &Connection<'_>,
) -> Result<Command, Failure> {
    let mut command = Command::new(&worker.program);
    command
        .args(&worker.arguments)
        .env(SERVER_VARIABLE, connection.client.server())
        .env("CRANE_WORK", "1")
        .env("PYTHONUNBUFFERED", "1");
    let token = match (token_file, target) {
        (Some(path), _) => {
            let text = std::fs::read(path).and_then(crane_core::text::decode);
            Some(text.map_err(|error| Failure::usage(format!("{}: {error}", path.display())))?)
        }
        (None, Target::Server(server)) => server.token.as_ref().map(|it| it.reveal().to_owned()),
        (None, Target::Data(..)) => None,
    };
    command.envs(token.iter().map(|token| (TOKEN_VARIABLE, token.trim())));
    Ok(command)
}
