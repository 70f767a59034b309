//! The tools of MCP servers as tools of a node.
//!
//! ```text
//!   supervisor ── connects, lists tools, connects again ──> catalog ──> the node's registry
//!        └──> Upstream: the current connection <── tool ── one call ──> result: an output or an error
//! ```

mod catalog;
mod config;
mod connection;
mod http;
mod process;
mod proofs;
mod repair;
mod result;
mod supervisor;
mod tool;
mod upstream;

use std::sync::Arc;

use crane_actors::Runtime;
use crane_actors::tool::Tool;
use futures_util::future::BoxFuture;
use futures_util::future::join_all;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;

use catalog::ServerCatalog;
pub use config::{McpConfig, McpTransport, secret_names};
pub use process::{Launched, Launcher, Mask, ServerProcess};
use supervisor::ServerSupervisor;

/// The MCP servers of a node. Their processes are killed when this is dropped.
#[derive(Default)]
pub struct McpServers {
    catalogs: Vec<Arc<ServerCatalog>>,
    /// Each supervisor has a receiver until it has ended.
    stopping: watch::Sender<bool>,
    tasks: JoinSet<()>,
}

impl McpServers {
    /// Connects to all servers. Returns when each has listed its tools, has failed once, or has used up its
    /// `startup_wait`; the tries continue in the background.
    pub fn start(configs: &[McpConfig], launcher: Arc<dyn Launcher>) -> BoxFuture<'_, Self> {
        Box::pin(async move {
            let mut servers = Self::default();
            for config in configs {
                let catalog = Arc::new(ServerCatalog::new(config.clone()));
                servers.catalogs.push(catalog.clone());
                let supervisor = ServerSupervisor {
                    catalog,
                    launcher: launcher.clone(),
                    stopping: servers.stopping.subscribe(),
                };
                servers.tasks.spawn(supervisor.run());
            }
            let mut waits = Vec::new();
            for catalog in &servers.catalogs {
                let (upstream, launcher) = (&catalog.upstream, &launcher);
                let (name, wait) = (&upstream.config.name, upstream.config.startup_wait);
                waits.push(async move {
                if timeout(wait, upstream.tried()).await.is_err() {
                    launcher.warn(&format!(
                        "MCP server {name} has not listed its tools within {wait:?}; they are unknown until it \
                         does. To wait longer, set mcp.{name}.startup_wait"
                    ));
                }
            });
            }
            join_all(waits).await;
            servers
        })
    }

    /// The tools to start a node with: a group for each server, and the tools that are known so far.
    pub fn tools(&self) -> Vec<Arc<dyn Tool>> {
        self.catalogs
            .iter()
            .flat_map(|catalog| catalog.tools())
            .collect()
    }

    /// Keeps the tools of this node up to date from now on.
    pub fn attach(&self, runtime: &Runtime) {
        for catalog in &self.catalogs {
            catalog.attach(runtime.clone());
        }
    }

    /// Closes all connections, and waits for the end of the processes.
    pub async fn stop(&self) {
        self.stopping.send_replace(true);
        self.stopping.closed().await;
    }
}

impl std::fmt::Debug for McpServers {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let names = self
            .catalogs
            .iter()
            .map(|catalog| &catalog.upstream.config.name);
        f.debug_list().entries(names).finish()
    }
}
