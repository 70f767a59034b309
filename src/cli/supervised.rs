//! The workers that a node starts itself: `--work` and `[workers.NAME]`.
//!
//! ```text
//!   start ──> a loopback port, and for each command a token with the role `work`
//!         └─> instance: started ──> ended ──> pause ──> started ...     stop: SIGTERM, SIGTERM, SIGKILL
//! ```
//!
//! The port is theirs alone, so it needs no certificate and stays open while the node drains. A worker declares its
//! tools before it asks for tasks: it is ready with the first `POST /work` that has its token.

mod instance;

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::Request;
use axum::http::header::AUTHORIZATION;
use axum::middleware::map_request;
use clap::Args;
use crane_api_types::Role;
use crane_core::limits;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout, timeout_at};

use super::endpoint;
use super::failure::Failure;
use super::place::quoted;
use crate::config::{Config, WorkerConfig};
use crate::life::Life;
use crate::node::Node;
use crate::output;
use crate::process::ProcessGuard;
use crate::server::{self, Server};
use crate::token::{Caller, TokenHash};
use instance::{Instance, Startup, WorkerCommand};

/// Workers of the command line.
#[derive(Clone, Debug, Default, Args)]
pub(super) struct WorkOptions {
    /// A worker to start, watch and restart, such as "python shop.py"; may be repeated
    #[arg(long = "work", value_name = "COMMAND", value_parser = WorkerConfig::of_line)]
    pub(super) commands: Vec<WorkerConfig>,
}

impl WorkOptions {
    /// The options that another command needs to start the same workers.
    pub(super) fn option(&self) -> String {
        let option = |worker: &WorkerConfig| {
            let words = std::iter::once(&worker.program).chain(&worker.arguments);
            let words: Vec<_> = words.map(|word| quoted(word.as_ref())).collect();
            format!(" --work {}", quoted(words.join(" ").as_ref()))
        };
        self.commands.iter().map(option).collect()
    }
}

/// The running workers; they are killed when this is dropped.
#[derive(Default)]
pub(super) struct SupervisedWorkers {
    commands: Arc<[Arc<WorkerCommand>]>,
    /// The time that they get to stop. Each instance has a receiver until its process has ended.
    stopping: watch::Sender<Option<Duration>>,
    tasks: JoinSet<()>,
}

impl SupervisedWorkers {
    /// Starts the workers of the configuration and those of the command line.
    pub(super) fn start(
        node: &Node,
        config: &Config,
        options: &WorkOptions,
    ) -> Result<Self, Failure> {
        let failed = |error| Failure::failed(format!("cannot listen for workers: {error}"));
        let commands = config
            .workers
            .iter()
            .chain(&options.commands)
            .map(|worker| {
                Ok(Arc::new(WorkerCommand {
                    config: worker.clone(),
                    token: endpoint::new_token()?,
                    startup: watch::Sender::new(Startup::Pending),
                }))
            });
        let mut workers = Self {
            commands: commands.collect::<io::Result<_>>().map_err(failed)?,
            ..Self::default()
        };
        if workers.is_empty() {
            return Ok(workers);
        }
        let url = workers.listen(node, config).map_err(failed)?;
        let guard = ProcessGuard::start()
            .map_err(|error| Failure::failed(format!("cannot start a process: {error}")))?;
        for worker in workers.commands.iter() {
            for number in 1..=worker.config.instances {
                let command = worker.command(&url, config);
                let mut instance = Instance::new(
                    worker.clone(),
                    number,
                    command,
                    guard.clone(),
                    node.runtime().clone(),
                );
                let first = instance
                    .spawn()
                    .map_err(|problem| worker.failure(&problem))?;
                workers
                    .tasks
                    .spawn(instance.keep(first, workers.stopping.subscribe()));
            }
        }
        Ok(workers)
    }

    /// The command of a worker that the caller starts and watches. Its port is open until the second value is dropped.
    pub(super) fn command_for(
        node: &Node,
        config: &Config,
        worker: &WorkerConfig,
    ) -> io::Result<(std::process::Command, Self)> {
        let worker = Arc::new(WorkerCommand {
            config: worker.clone(),
            token: endpoint::new_token()?,
            startup: watch::Sender::new(Startup::Pending),
        });
        let mut port = Self {
            commands: [worker.clone()].into(),
            ..Self::default()
        };
        let url = port.listen(node, config)?;
        Ok((worker.command(&url, config), port))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.commands.is_empty()
    }

    /// Opens their port and returns its URL.
    fn listen(&mut self, node: &Node, config: &Config) -> io::Result<String> {
        let caller = Caller {
            role: Role::Work,
            ..Caller::admin()
        };
        let hashes = self
            .commands
            .iter()
            .map(|worker| TokenHash::of(worker.token.as_bytes()));
        let mut access = config.api.clone();
        access.tls = None;
        access.tokens = hashes.map(|hash| (hash, caller.clone())).collect();
        let bound = server::bind(SocketAddr::new(Ipv4Addr::LOCALHOST.into(), 0))?;
        let (url, life) = (access.url(bound.address()?), Life::default());
        let commands = self.commands.clone();
        let router = endpoint::routes(node, config, &access, &life).layer(map_request(
            move |request: Request| {
                note_ready(&commands, &request);
                std::future::ready(request)
            },
        ));
        self.tasks
            .spawn(Server::new(router, &access, None, life).run(bound.listen()?));
        Ok(url)
    }

    /// Waits until all have declared their tools, or the time for that is over. Fails for one that cannot start.
    pub(super) async fn declared(&self) -> Result<(), Failure> {
        let until = Instant::now() + limits::WORKER_START;
        for worker in self.commands.iter() {
            match timeout_at(until, worker.started()).await {
                Ok(started) => started?,
                Err(_) => output::note(&format!(
                    "warning: worker {} has not asked for tasks within {}; does it use CRANE_SERVER and CRANE_TOKEN?",
                    worker.config.name,
                    output::duration(limits::WORKER_START)
                )),
            }
        }
        Ok(())
    }

    /// Makes requests that contain a plan wait until the workers have declared their tools, as [`Self::declared`] does.
    pub(super) fn hold_plans(&self, router: Router) -> Router {
        if self.is_empty() {
            return router;
        }
        let (commands, until) = (self.commands.clone(), Instant::now() + limits::WORKER_START);
        router.layer(map_request(move |request: Request| {
            let path = request.uri().path();
            let has_plan = !request.method().is_safe()
                && (path.ends_with("/runs")
                    || path.ends_with("/passes")
                    || path.contains("/plans"));
            let commands = commands.clone();
            async move {
                if has_plan && Instant::now() < until {
                    for worker in commands.iter() {
                        // The log has the failures of workers, and the node serves without them.
                        let _ = timeout_at(until, worker.started()).await;
                    }
                }
                request
            }
        }))
    }

    /// Stops all workers, which may finish their tasks within `grace`.
    pub(super) async fn stop(&self, grace: Duration) {
        self.stopping.send_replace(Some(grace));
        if timeout(limits::QUICK_TASK, self.stopping.closed())
            .await
            .is_err()
        {
            let wait = output::duration(grace);
            output::note(&format!(
                "waiting up to {wait} for workers; press Ctrl-C to stop them now"
            ));
            self.stopping.closed().await;
        }
    }
}

fn note_ready(commands: &[Arc<WorkerCommand>], request: &Request) {
    let header = request.headers().get(AUTHORIZATION);
    let token = header.and_then(|value| value.to_str().ok()?.rsplit(' ').next());
    let Some(token) = token.filter(|_| request.uri().path().ends_with("/v1/work")) else {
        return;
    };
    for worker in commands {
        let is_ready = *worker.startup.borrow() == Startup::Ready;
        // Hashes are compared in constant time.
        if !is_ready && TokenHash::of(token.as_bytes()) == TokenHash::of(worker.token.as_bytes()) {
            worker.startup.send_replace(Startup::Ready);
        }
    }
}
