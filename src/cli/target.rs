//! The target of a command: a data directory of this machine, or a server. A command reaches both through a
//! [`Client`], so it is written once.
//!
//! ```text
//!   --server, CRANE_SERVER ─────────────────────────────> server ── HTTP ────────────────────┐
//!   --data, --config, ./crane-data ──┬─ open in another process ──> its node ── HTTP ────────┼──> Client
//!                                    └─ otherwise ──> a node in this process ── its routes ──┘
//! ```
//!
//! Options take precedence over the environment, so that a command on a data directory works without
//! unsetting a variable.

use std::path::{Path, PathBuf};

use clap::Args;
use crane_client::{Client, Error};
use crane_core::{Limits, limits};
use futures_util::future::LocalBoxFuture;
use tokio::time::{Instant, sleep};

use super::failure::Failure;
use super::place::{ConfigFile, Data};
use super::remote::{Remote, ServerOptions, attend};
use super::request;
use super::session::{self, Access, LocalNode};
use super::supervised::WorkOptions;
use crate::config::{Config, Hidden, PostgresConfig};
use crate::plan_file::Document;

/// Where the runs are.
#[derive(Clone, Debug, Args)]
pub(super) struct Place {
    #[command(flatten)]
    server: ServerOptions,

    #[command(flatten)]
    data: Data,
}

/// Where the runs are, for commands whose `--data` is what they send.
#[derive(Clone, Debug, Args)]
pub(super) struct SenderPlace {
    #[command(flatten)]
    server: ServerOptions,

    /// Directory that holds the runs, which is `--data` in other commands [default: ./crane-data]
    #[arg(long = "data-dir", value_name = "DIR")]
    directory: Option<PathBuf>,

    #[command(flatten)]
    config: ConfigFile,
}

impl SenderPlace {
    /// As [`Place::find`].
    pub(super) fn find(self) -> Result<Target, Failure> {
        if self.server.is_typed() && self.directory.is_some() {
            return Err(Failure::usage("--server cannot be used with --data-dir"));
        }
        let (server, data) = (self.server, Data::named(self.directory, self.config));
        Place { server, data }.find()
    }
}

impl Place {
    /// The target. A data directory that another process has open is reached through the node of that process.
    pub(super) fn find(&self) -> Result<Target, Failure> {
        let named = self.named()?;
        Ok(match named.data().map(Remote::at_work_on).transpose()? {
            Some(Some(remote)) => Target::Server(remote),
            Some(None) | None => named,
        })
    }

    /// The target of a command that executes runs. Fails if `--work` or `--detach` does not suit it.
    pub(super) fn find_for(&self, work: &WorkOptions, detach: bool) -> Result<Target, Failure> {
        match self.find()? {
            Target::Server(server) if !work.commands.is_empty() => Err(Failure::usage(format!(
                "--work needs a node in this process, but the run would go to {}; use `crane serve --work` \
                 there, or another directory with --data DIR",
                server.client.server()
            ))),
            server @ Target::Server(_) => Ok(server),
            Target::Data(..) => self.local(work, detach),
        }
    }

    /// The data directory, even if a server is named. Fails with `--detach`.
    pub(super) fn local(&self, work: &WorkOptions, detach: bool) -> Result<Target, Failure> {
        match detach {
            true => Err(Failure::usage(
                "--detach requires --server URL (or CRANE_SERVER); without a server the run lives in this process",
            )),
            false => Ok(Target::Data(self.data.clone(), work.clone())),
        }
    }

    /// The target that was named, even if it is a data directory in use.
    pub(super) fn named(&self) -> Result<Target, Failure> {
        match self.server.clone().find(self.data.is_given())? {
            Some(server) => Ok(Target::Server(server)),
            None => self.local(&WorkOptions::default(), false),
        }
    }

    /// A client for commands that need a running node. If nothing names one, it is at the address where
    /// `crane serve` would listen.
    pub(super) fn running_node(self) -> Result<Client, Failure> {
        if let Target::Server(remote) = self.find()? {
            return Ok(remote.client);
        }
        let config = self.config()?;
        if self.data.is_given() {
            return Err(Failure::failed(format!(
                "no node listens for {}; start `crane serve{}`, or name a node with --server URL",
                config.node.data.display(),
                self.data.option()
            )));
        }
        let url = config.api.url(config.api.listen);
        Ok(self.server.remote(&url, false)?.client)
    }

    /// The configuration for work in this process.
    pub(super) fn config(&self) -> Result<Config, Failure> {
        self.data.find()
    }

    /// The database at `url`, with the other settings of databases from the configuration.
    pub(super) fn database(self, url: String) -> Result<PostgresConfig, Failure> {
        let url = Hidden::new(url);
        Ok(match self.config()?.store.postgres {
            Some(configured) => PostgresConfig { url, ..configured },
            None => PostgresConfig::at(url),
        })
    }
}

/// What a command works on.
#[derive(Debug)]
pub(super) enum Target {
    /// A data directory that no other process has open, and the workers to start for its runs.
    Data(Data, WorkOptions),
    /// A node of another process.
    Server(Remote),
}

impl Target {
    /// Does `work` with a client of the target, until it is done or interrupted. `access` is how a data directory is
    /// opened for that time.
    ///
    /// Print results after this returns: by then they are durable, and the directory is free for the next command of
    /// a pipeline.
    pub(super) fn open<'a, T: 'a>(
        &'a self,
        access: Access,
        work: impl AsyncFnOnce(&Connection<'_>) -> Result<T, Failure> + 'a,
    ) -> LocalBoxFuture<'a, Result<T, Failure>> {
        let connected = async move |client: Client, local: Option<&LocalNode>| {
            let option = self.option();
            Box::pin(work(&Connection {
                client,
                option,
                local,
            }))
            .await
        };
        match self {
            Self::Server(server) => Box::pin(attend(async move {
                connected(server.client.clone(), None).await
            })),
            Self::Data(data, workers) => {
                let work =
                    async move |local: &LocalNode| connected(local.client()?, Some(local)).await;
                Box::pin(session::with_node(data, access, workers, work))
            }
        }
    }

    /// As [`Target::open`], for work that needs only the client and whose errors are the client's.
    pub(super) async fn call<T>(
        &self,
        access: Access,
        request: impl AsyncFnOnce(&Client) -> Result<T, Error>,
    ) -> Result<T, Failure> {
        self.open(access, async |connection| {
            Ok(request(&connection.client).await?)
        })
        .await
    }

    /// The data directory, unless a node of another process is the target.
    pub(super) fn data(&self) -> Option<&Data> {
        match self {
            Self::Data(data, _) => Some(data),
            Self::Server(_) => None,
        }
    }

    /// Whether the node runs in this process, so that its runs stop when the command ends.
    pub(super) fn is_local(&self) -> bool {
        self.data().is_some()
    }

    /// Whether it is a data directory in which nothing is stored.
    pub(super) fn is_empty(&self) -> Result<bool, Failure> {
        let config = self.data().map(Data::find).transpose()?;
        Ok(config.is_some_and(|config| !session::has_state(&config)))
    }

    /// Tells the user that no running node was asked, in case an empty result surprises them. Says nothing if the user
    /// chose this target.
    pub(super) fn note_no_node(&self) {
        self.data().inspect(|data| data.note_no_node());
    }

    /// The options that another command needs to use the same data directory or server.
    pub(super) fn option(&self) -> String {
        match self {
            Self::Data(data, _) => data.option(),
            Self::Server(server) => server.option.clone(),
        }
    }

    /// The options that another command needs to use the same data directory or server, and to start the same workers.
    pub(super) fn option_with_workers(&self) -> String {
        match self {
            Self::Data(data, work) => data.option() + &work.option(),
            Self::Server(server) => server.option.clone(),
        }
    }

    /// The limits of the files that the command reads.
    pub(super) fn limits(&self) -> Result<Limits, Failure> {
        let config = self.data().map(Data::find).transpose()?;
        Ok(config.map_or_else(request::server_limits, |config| config.limits))
    }

    /// Reads a plan file. The node checks the plan; where that is possible without a node it is also checked here,
    /// so that an invalid plan creates no data directory.
    pub(super) fn read_plan(&self, path: &Path) -> Result<Document, Failure> {
        let document = request::read_document(path, &self.limits()?)?;
        if let Self::Data(data, work) = self {
            let config = data.find()?;
            let has_workers = !work.commands.is_empty() || !config.workers.is_empty();
            let has_more = !config.mcp.is_empty()
                || config.store.postgres.is_some()
                || session::has_state(&config);
            let needs_node = has_workers || (has_more && request::needs_more(&document, &config));
            if !needs_node {
                request::checked_plan(&document, &config, Vec::new())?;
            }
        }
        Ok(document)
    }
}

/// A target while it is open.
pub(super) struct Connection<'a> {
    pub(super) client: Client,
    /// As [`Target::option`].
    pub(super) option: String,
    /// The node, if it is in this process.
    pub(super) local: Option<&'a LocalNode>,
}

impl Connection<'_> {
    /// Sends a request with a plan. If the plan has an unknown tool and this process has started workers, it tries again
    /// for a short time: one command may start several workers, and only the first one was waited for.
    pub(super) async fn with_late_tools<T>(
        &self,
        request: impl AsyncFn() -> Result<T, Error>,
    ) -> Result<T, Error> {
        let until = Instant::now() + limits::LATE_DECLARATION;
        let may_come = || self.local.is_some_and(LocalNode::has_workers) && Instant::now() < until;
        loop {
            match request().await {
                Err(Error::Refused(refusal))
                    if request::lacks_tool(&refusal.findings) && may_come() =>
                {
                    sleep(limits::WORKER_PAUSE).await;
                }
                response => return response,
            }
        }
    }
}
