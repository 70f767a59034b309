//! Keeps one server connected.
//!
//! ```text
//!   start the process ──> handshake ──> list tools ──> connected: list again on a change, a failure, and regularly
//!          ^                  │ fails                       │ the process ends, or the list fails
//!          └── a pause that doubles <── close its input, SIGTERM, SIGKILL <──┘
//! ```

use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use crane_actors::secrets::GivenSecret;
use crane_core::limits;
use crane_core::tool::ErrorKind;
use futures_util::FutureExt;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::catalog::ServerCatalog;
use super::config::{self, McpTransport};
use super::connection::McpConnection;
use super::http;
use super::process::{Launcher, ServerProcess};
use super::upstream::UpstreamState;
use crate::lines::RepairedLines;

pub(super) struct ServerSupervisor {
    pub(super) catalog: Arc<ServerCatalog>,
    pub(super) launcher: Arc<dyn Launcher>,
    pub(super) stopping: watch::Receiver<bool>,
}

/// What one try to connect has acquired.
#[derive(Default)]
struct Acquired {
    process: Option<Box<dyn ServerProcess>>,
    secrets: Vec<GivenSecret>,
}

impl ServerSupervisor {
    /// Connects again and again, until the node stops.
    pub(super) async fn run(self) {
        let (upstream, mut stopping) = (&self.catalog.upstream, self.stopping.clone());
        let (mut pause, mut reported) = (limits::RESTART_PAUSE, String::new());
        loop {
            let (begun, mut acquired) = (Instant::now(), Acquired::default());
            let serving = AssertUnwindSafe(Box::pin(self.serve(&mut acquired))).catch_unwind();
            let problem = tokio::select! {
                biased;
                _ = stopping.changed() => "was stopped".to_owned(),
                problem = serving => problem.unwrap_or_else(|_| {
                    crane_actors::supervised::report_failure("MCP client");
                    "made its client panic".to_owned()
                }),
            };
            let problem = config::hide(&acquired.secrets, problem);
            let is_stopping = *stopping.borrow();
            let was_connected = upstream.connection().is_ok();
            if !is_stopping && (was_connected || problem != reported) {
                self.launcher.warn(&format!(
                    "MCP server {} {problem}; trying again",
                    upstream.config.name
                ));
                reported.clone_from(&problem);
            }
            if let UpstreamState::Connected(connection) =
                upstream.state.send_replace(UpstreamState::Down(problem))
            {
                connection.close().await;
            }
            if let Some(mut process) = acquired.process
                && timeout(limits::MCP_GRACE, process.ended()).await.is_err()
            {
                process.terminate();
                let _ = timeout(limits::MCP_GRACE, process.ended()).await;
            }
            if was_connected && begun.elapsed() > limits::RESTART_PAUSE_MAX {
                pause = limits::RESTART_PAUSE;
            }
            if is_stopping || timeout(pause, stopping.changed()).await.is_ok() {
                return;
            }
            pause = (pause * 2).min(limits::RESTART_PAUSE_MAX);
        }
    }

    /// Connects, and returns the reason when the connection cannot be used any more.
    async fn serve(&self, acquired: &mut Acquired) -> String {
        let mut opened = self.connect(acquired, true).await;
        if let Err(problem) = opened {
            // Some old servers crash on the request that probes their protocol version.
            opened = self.connect(acquired, false).await.map_err(|_| problem);
        }
        let connection = match opened {
            Ok(connection) => Arc::new(connection),
            Err(problem) => return problem,
        };
        let upstream = &self.catalog.upstream;
        upstream
            .state
            .send_replace(UpstreamState::Connected(connection.clone()));
        tracing::info!(server = upstream.config.name, "MCP server connected");
        let is_child = acquired.process.is_some();
        tokio::select! {
            biased;
            ending = ended(acquired) => ending,
            problem = self.refresh(&connection, is_child) => problem,
            never = connection.subscribe() => never,
        }
    }

    /// Opens a connection and lists the tools.
    async fn connect(
        &self,
        acquired: &mut Acquired,
        probes: bool,
    ) -> Result<McpConnection, String> {
        *acquired = Acquired::default();
        let settings = &self.catalog.upstream.config;
        let values = settings.fill(&mut acquired.secrets).await?;
        let secrets = acquired.secrets.clone();
        let connection = match &settings.transport {
            McpTransport::Url(url) => {
                McpConnection::open(http::transport(url, &values)?, probes, secrets).await?
            }
            McpTransport::Command(command) => {
                let (catalog, hidden) = (self.catalog.clone(), secrets.clone());
                let mask = Box::new(move |line| catalog.mask(config::hide(&hidden, line)));
                let launched = self.launcher.launch(&settings.name, command, &values, mask);
                let (process, output, input) = launched.map_err(|error| {
                    format!(
                        "cannot be started: {error}; check mcp.{}.command",
                        settings.name
                    )
                })?;
                acquired.process = Some(process);
                match McpConnection::open((RepairedLines::new(output), input), probes, secrets)
                    .await
                {
                    Ok(connection) => connection,
                    Err(problem) => {
                        return Err(match timeout(limits::MCP_GRACE, ended(acquired)).await {
                            Ok(ending) => format!("{problem}, and {ending}"),
                            Err(_) => problem,
                        });
                    }
                }
            }
        };
        let tools = connection.list_tools().await;
        self.catalog
            .update(tools.map_err(|error| error.to_string())?);
        Ok(connection)
    }

    /// Keeps the tools up to date until the server fails to list them.
    async fn refresh(&self, connection: &McpConnection, is_child: bool) -> String {
        loop {
            sleep(limits::RESTART_PAUSE).await;
            let _ = timeout(limits::MCP_REFRESH, connection.stale()).await;
            match connection.list_tools().await {
                Ok(tools) => self.catalog.update(tools),
                Err(error) if error.kind == ErrorKind::RateLimited => {}
                // A restart would cut off its calls, and it may only be busy with them.
                Err(_) if is_child && connection.is_open() && connection.has_calls() => {}
                Err(error) => return error.to_string(),
            }
        }
    }
}

/// Waits for the end of the process; for ever without one.
async fn ended(acquired: &mut Acquired) -> String {
    match &mut acquired.process {
        Some(process) => process.ended().await,
        None => std::future::pending().await,
    }
}
