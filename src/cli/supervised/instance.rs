//! Runs one process of a worker that the node started itself: sets its environment, logs its output, restarts it when
//! it exits, and stops it.

use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use crane_actors::Runtime;
use crane_core::limits;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::super::failure::Failure;
use super::super::folder::Folder;
use super::super::remote::{SERVER_VARIABLE, TOKEN_FILE_VARIABLE, TOKEN_VARIABLE};
use crate::config::{self, Config, WorkerConfig};
use crate::output;
use crate::process::{self, Pipes, ProcessGroup, ProcessGuard};

type Stopping = watch::Receiver<Option<Duration>>;

/// How far a worker has come since the start of the node.
#[derive(PartialEq, Eq)]
pub(super) enum Startup {
    Pending,
    /// It has asked for tasks.
    Ready,
    /// It keeps exiting before it asks for tasks, for this reason.
    Failed(String),
}

/// What the instances of a worker share.
pub(super) struct WorkerCommand {
    pub(super) config: WorkerConfig,
    pub(super) token: String,
    pub(super) startup: watch::Sender<Startup>,
}

impl WorkerCommand {
    /// The command, with the environment of the node except for its settings and secrets.
    pub(super) fn command(&self, url: &str, node: &Config) -> Command {
        let mut command = Command::new(&self.config.program);
        command.args(&self.config.arguments);
        for name in std::env::vars_os().filter_map(|(name, _)| name.into_string().ok()) {
            if config::is_node_variable(&name) || node.secret_variables.contains(&name) {
                command.env_remove(name);
            }
        }
        command
            .env(SERVER_VARIABLE, url)
            .env(TOKEN_VARIABLE, &self.token)
            .env_remove(TOKEN_FILE_VARIABLE);
        // Tells the SDK only to serve, even if the script would start a workflow at its top level.
        command.env("CRANE_WORK", "1");
        if let Some(group) = Folder::of(&node.node.data).group_of(&self.config) {
            command.env("CRANE_WORKER_GROUP", group);
        }
        // A proxy could not reach the node's loopback port.
        command.env_remove("CRANE_PROXY");
        // Otherwise Python keeps what it prints to a pipe until it ends.
        command.env("PYTHONUNBUFFERED", "1");
        command
    }

    /// Waits until it is ready or has failed.
    pub(super) async fn started(&self) -> Result<(), Failure> {
        let mut startup = self.startup.subscribe();
        let startup = startup
            .wait_for(|startup| *startup != Startup::Pending)
            .await;
        match startup.as_deref() {
            Ok(Startup::Failed(problem)) => Err(self.failure(problem)),
            Ok(Startup::Pending | Startup::Ready) | Err(_) => Ok(()),
        }
    }

    pub(super) fn failure(&self, problem: &str) -> Failure {
        Failure::usage(format!("worker {} {problem}", self.config.name))
    }

    fn give_up_waiting(&self, ending: &str) {
        self.startup.send_modify(|startup| {
            if *startup == Startup::Pending {
                *startup = Startup::Failed(format!(
                    "{ending} before it asked for tasks, in {} tries; check its command and its output above, \
                     and that it calls crane.serve() or worker.run()",
                    limits::WORKER_STARTS
                ));
            }
        });
    }
}

/// One of the processes of a worker, over all its restarts.
pub(super) struct Instance {
    worker: Arc<WorkerCommand>,
    name: String,
    command: Command,
    guard: ProcessGuard,
    /// Hides secrets in what the process prints.
    runtime: Runtime,
}

impl Instance {
    pub(super) fn new(
        worker: Arc<WorkerCommand>,
        number: usize,
        command: Command,
        guard: ProcessGuard,
        runtime: Runtime,
    ) -> Self {
        let name = match worker.config.instances {
            1 => worker.config.name.clone(),
            _ => format!("{}.{number}", worker.config.name),
        };
        Self {
            worker,
            name,
            command,
            guard,
            runtime,
        }
    }

    pub(super) fn spawn(&mut self) -> Result<(ProcessGroup, Pipes), String> {
        let spawned = self.guard.spawn(&mut self.command);
        spawned.map_err(|error| format!("cannot start {:?}: {error}", self.worker.config.program))
    }

    /// Starts the process again whenever it ends, until the node stops.
    pub(super) async fn keep(mut self, first: (ProcessGroup, Pipes), mut stopping: Stopping) {
        let (mut spawned, mut pause) = (Ok(first), limits::RESTART_PAUSE);
        for starts in 1_u64.. {
            let begun = Instant::now();
            let ending = match spawned {
                Ok((group, pipes)) => self.watch(group, pipes, &mut stopping).await,
                Err(problem) => Some(problem),
            };
            let Some(ending) = ending else { return };
            if begun.elapsed() > limits::RESTART_PAUSE_MAX {
                pause = limits::RESTART_PAUSE;
            }
            let (name, wait) = (&self.name, output::duration(pause));
            output::note(&format!(
                "warning: worker {name} {ending}; next start in {wait}"
            ));
            if starts == limits::WORKER_STARTS {
                self.worker.give_up_waiting(&ending);
            }
            tokio::select! {
                biased;
                _ = stopping.changed() => return,
                () = sleep(pause) => pause = (pause * 2).min(limits::RESTART_PAUSE_MAX),
            }
            spawned = self.spawn();
        }
    }

    /// Logs what the process prints. Returns how it has ended, or `None` if it was stopped.
    async fn watch(
        &self,
        mut group: ProcessGroup,
        pipes: Pipes,
        stopping: &mut Stopping,
    ) -> Option<String> {
        drop(pipes.stdin);
        let mut logs = JoinSet::new();
        for stream in [pipes.stdout, pipes.stderr] {
            let (name, runtime) = (self.name.clone(), self.runtime.clone());
            let mask = move |line| runtime.mask(line);
            logs.spawn(async move { process::log_lines(&name, stream, mask).await });
        }
        let status = tokio::select! {
            biased;
            _ = stopping.changed() => None,
            status = group.wait() => Some(status),
        };
        if status.is_none() {
            let grace = stopping.borrow().unwrap_or_default();
            // The second signal makes a worker release its tasks.
            for limit in [grace, limits::WORKER_CLOSE] {
                group.terminate();
                if timeout(limit, group.wait()).await.is_ok() {
                    break;
                }
            }
        }
        drop(group);
        // A process that has left the group may keep the pipes open.
        let _ = timeout(limits::WORKER_PAUSE_MAX, logs.join_all()).await;
        Some(status?.map_or_else(|error| format!("was lost: {error}"), process::ending))
    }
}
