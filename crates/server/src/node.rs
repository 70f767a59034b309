//! A node: the store, the tools, the planner and the supervision tree, put together.
//!
//! ```text
//!   Config ───────> EmbeddedStore ──┐
//!                   standard tools ─┼──> Runtime (shards = 2 x cores) ──> Node
//!                   rules planner ──┘            ^
//!   or ReplicatedStore, PostgresStore ─ Cluster ─┘ shards come and go
//! ```
//!
//! This is the only place that knows all parts; what the parts do is theirs.

mod equipment;
mod error;
mod host;
mod mcp;
mod publish;
mod replicated;
mod serving;
mod shared;
mod traces;
mod unfenced;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use crane_actors::clock::Clock;
use crane_actors::runtime::StartError;
use crane_actors::secrets::Secrets;
use crane_actors::tools::ToolSet;
use crane_actors::{Options, Owning, Restore, Runtime};
use crane_cluster::streams::Streams;
use crane_core::{Generation, NodeName};
use crane_mcp::client::McpServers;
use crane_router::Router;
use crane_store::RunStore;
use crane_store::embedded::{self, EmbeddedStore};
use crane_store::leases::Leases;
use crane_store::memory::MemoryStore;
use crane_store::replicated::ReplicatedStore;
use crane_tools::ToolsConfig;
use crane_tools::planner::RulesPlanner;
use futures_util::future::BoxFuture;

use crate::cluster::{self, Cluster, Link, Port, StoreKind};
use crate::config::Config;
use crate::life::Life;
use crate::server::files;
pub use equipment::Equipment;
pub use error::OpenError;
use host::Host;
#[doc(hidden)]
pub use serving::Stop;

/// A running node.
#[derive(Clone, Debug)]
pub struct Node {
    runtime: Runtime,
    router: Router,
    store: Arc<dyn RunStore>,
    /// The node's store as a `ReplicatedStore`, if it is one.
    replicated: Option<Arc<ReplicatedStore>>,
    data: Option<PathBuf>,
    clock: Clock,
    cluster: Option<Cluster>,
    /// The parts of the node that shard ownership works with.
    shared: Option<cluster::Shared>,
    mcp: Arc<McpServers>,
    exporter: Option<Arc<crane_traces::Exporter>>,
}

/// A store of several nodes, in which this one has a lease.
struct Joined {
    store: Arc<dyn Leases>,
    /// The generation of this incarnation of the node.
    generation: Generation,
    /// The id of the store, which no other store has.
    identity: String,
}

impl Joined {
    async fn of(store: Arc<dyn Leases>) -> Result<Self, crane_store::Error> {
        Ok(Self {
            generation: store.join().await?.generation,
            identity: store.identity().await?,
            store,
        })
    }
}

impl Node {
    /// Opens the store in the data directory of `config`, made if it is missing, and starts everything
    /// on it; `restore` selects the unfinished runs that are resumed. The node is alone, even if
    /// `config` names a cluster.
    ///
    /// # Errors
    /// A store that cannot be opened or owned, tools that cannot be used together.
    pub fn open(config: &Config, restore: Restore) -> BoxFuture<'_, Result<Self, OpenError>> {
        Box::pin(async move {
            if config.store.postgres.is_some() {
                return Err(OpenError::Shared);
            }
            files::raise_limit(config.api.max_connections);
            let clock = Clock::system();
            let store_options = store_options(config, &clock);
            // Opening reads and syncs files for as long as recovery takes.
            let store = tokio::task::spawn_blocking(move || EmbeddedStore::open(store_options))
                .await
                .map_err(|error| OpenError::Thread(error.to_string()))??;
            // The tools start before any run is restored, so that agents find them.
            let equipment = Equipment::start(config).await;
            let mut node = Self::start(
                Arc::new(store),
                clock,
                config,
                equipment,
                Owning::All,
                restore,
            )
            .await?;
            node.data = Some(config.node.data.clone());
            Ok(node)
        })
    }

    /// Opens a node that serves at `api`, a URL. In a cluster it begins to look for the others; it
    /// joins them with [`Node::join`].
    ///
    /// # Errors
    /// As [`Node::open`], and what keeps it from its cluster.
    pub fn serve(config: &Config, api: String) -> BoxFuture<'_, Result<Self, OpenError>> {
        Box::pin(async move {
            files::raise_limit(config.api.max_connections);
            let (clock, store_clock) = Clock::shared();
            // MCP servers start before the node has a lease, which could run out meanwhile.
            if let Some(postgres) = &config.store.postgres {
                let equipment = Equipment::start(config).await;
                let joined = shared::open(config, postgres, &clock, &store_clock).await?;
                let options = cluster_options(config, &joined, None, api);
                return Self::share(joined.store, options, clock, config, equipment).await;
            }
            if !config.is_replicated() {
                return Self::open(config, Restore::All).await;
            }
            // Here the store opens before the tools start, since other nodes may need this one for their majority.
            let port = Port::bind(&config.cluster).await?;
            let store = replicated::open(config, &port, &clock, store_clock).await?;
            let equipment = Equipment::start(config).await;
            let joined = replicated::join(&store).await?;
            let options = cluster_options(config, &joined, Some(port.streams), api);
            let mut node = Self::share(joined.store, options, clock, config, equipment).await?;
            node.replicated = Some(store);
            node.data = Some(config.node.data.clone());
            Ok(node)
        })
    }

    /// As [`Node::serve`], on a shared store that the caller has opened.
    ///
    /// # Errors
    /// As [`Node::serve`].
    pub fn serve_on(
        store: Arc<dyn Leases>,
        clock: Clock,
        equipment: Equipment,
        config: &Config,
        api: String,
    ) -> BoxFuture<'_, Result<Self, OpenError>> {
        Box::pin(async move {
            let joined = shared::join(store, config).await?;
            let options = cluster_options(config, &joined, None, api);
            Self::share(joined.store, options, clock, config, equipment).await
        })
    }

    /// Does `then` with the node; closes the node if that fails.
    async fn or_close(
        mut self,
        then: impl AsyncFnOnce(&mut Self) -> Result<(), OpenError>,
    ) -> Result<Self, OpenError> {
        if let Err(error) = then(&mut self).await {
            if let Err(error) = self.close(Duration::ZERO).await {
                tracing::warn!(%error, "the store was not closed cleanly");
            }
            return Err(error);
        }
        Ok(self)
    }

    /// Starts a node of a cluster on a store in which it has a lease.
    async fn share(
        store: Arc<dyn Leases>,
        options: cluster::Options,
        clock: Clock,
        config: &Config,
        equipment: Equipment,
    ) -> Result<Self, OpenError> {
        let link = Arc::new(Link::default());
        let owning = Owning::Leased(host::leased(&link));
        let node = Self::start(
            store.clone(),
            clock,
            config,
            equipment,
            owning,
            Restore::All,
        )
        .await?;
        let form = async |node: &mut Self| {
            let cluster = Cluster::form(options, link.clone()).await?;
            let runtime = node.runtime.clone();
            let view = Arc::new(cluster.clone());
            node.router = Router::shared(runtime.clone(), view, config.api.request_timeout);
            node.cluster = Some(cluster);
            node.shared = Some(cluster::Shared {
                store,
                host: Arc::new(Host {
                    runtime: runtime.clone(),
                    link,
                    grace: config.node.drain_timeout,
                }),
                owned: Arc::new(move || runtime.owned()),
            });
            Ok(())
        };
        node.or_close(form).await
    }

    /// Joins the cluster, if the node is part of one. Other nodes can then call it, and it begins to get shards.
    ///
    /// # Errors
    /// An address that cannot be listened on; the node is closed then.
    pub fn join(self, life: Life) -> BoxFuture<'static, Result<Self, OpenError>> {
        Box::pin(self.or_close(async |node| node.open_to_others(life).await))
    }

    async fn open_to_others(&self, life: Life) -> Result<(), OpenError> {
        let (Some(cluster), Some(shared), Some(dispatcher)) =
            (&self.cluster, &self.shared, self.router.dispatcher())
        else {
            return Ok(());
        };
        let dispatch = Arc::new(dispatcher);
        cluster.open(life, dispatch, shared.clone()).await?;
        let frontend = self.router.frontend().clone();
        cluster.keep("comparing declarations", move || {
            let frontend = frontend.clone();
            async move { frontend.keep_declarations().await }
        });
        let frontend = self.router.frontend().clone();
        cluster.keep("watching for partitions", move || {
            let frontend = frontend.clone();
            async move { frontend.watch_partitions().await }
        });
        let frontend = self.router.frontend().clone();
        cluster.keep("reporting suspects", move || {
            let frontend = frontend.clone();
            async move { frontend.report_suspects().await }
        });
        let (link, lease) = (self.router.caps(), cluster.lease());
        cluster.keep("exchanging grants of caps", move || {
            let link = link.clone();
            async move { link.keep(lease).await }
        });
        let runtime = self.runtime.clone();
        cluster.keep("reading shared rows", move || {
            let runtime = runtime.clone();
            async move { runtime.keep_shared_rows().await }
        });
        let (runtime, of, clock) = (self.runtime.clone(), cluster.clone(), self.clock.clone());
        cluster.keep("telling others", move || {
            publish::keep_publishing(runtime.clone(), of.clone(), clock.clone())
        });
        Ok(())
    }

    /// A node that keeps nothing: for questions that need tools and no data.
    ///
    /// # Errors
    /// Tools that cannot be used together.
    pub fn in_memory(config: &Config) -> BoxFuture<'_, Result<Self, OpenError>> {
        Box::pin(async move {
            let store = Arc::new(MemoryStore::new());
            let equipment = Equipment::start(config).await;
            Self::start(
                store,
                Clock::system(),
                config,
                equipment,
                Owning::All,
                Restore::None,
            )
            .await
        })
    }

    async fn start(
        store: Arc<dyn RunStore>,
        clock: Clock,
        config: &Config,
        equipment: Equipment,
        owning: Owning,
        restore: Restore,
    ) -> Result<Self, OpenError> {
        let Equipment { tools, models, mcp } = equipment;
        let exporter = traces::start(config);
        let runtime = Runtime::start(Options {
            store: store.clone(),
            tools: [tools, mcp.tools()].concat(),
            secrets: Secrets::new(config.secrets.clone()).with_hooks(config.secret_hooks.clone()),
            models,
            planner: Arc::new(RulesPlanner),
            spans: exporter.clone().map(|exporter| exporter as _),
            tenant_label: config.tenant_label.clone(),
            limits: config.limits.clone(),
            clock: clock.clone(),
            owning,
            restore,
            shards: shards(),
        })
        .await?;
        mcp.attach(&runtime);
        Ok(Self {
            mcp: Arc::new(mcp),
            exporter,
            router: Router::alone(runtime.clone(), NodeName::new(config.node.name.clone())),
            runtime,
            store,
            replicated: None,
            data: None,
            clock,
            cluster: None,
            shared: None,
        })
    }

    /// A node of parts that a test has put together.
    #[doc(hidden)]
    pub fn of(runtime: Runtime, router: Router, store: Arc<dyn RunStore>) -> Self {
        Self {
            runtime,
            router,
            store,
            replicated: None,
            data: None,
            clock: Clock::system(),
            mcp: Arc::default(),
            exporter: None,
            cluster: None,
            shared: None,
        }
    }

    /// The supervision tree.
    pub fn runtime(&self) -> &Runtime {
        &self.runtime
    }

    /// The router, which reaches all runs, including those of other nodes.
    pub fn router(&self) -> &Router {
        &self.router
    }

    /// The store under it, for reading what is stored as it is.
    pub fn store(&self) -> &dyn RunStore {
        self.store.as_ref()
    }

    /// The store, if this node has a copy of a replicated one.
    pub fn replicated(&self) -> Option<&Arc<ReplicatedStore>> {
        self.replicated.as_ref()
    }

    /// The data directory; `None` for a node that keeps nothing.
    pub fn data(&self) -> Option<&Path> {
        self.data.as_deref()
    }

    /// The cluster that it is part of, if it is one of several.
    pub fn cluster(&self) -> Option<&Cluster> {
        self.cluster.as_ref()
    }

    /// Closes at once the shards that this node still has under a lease. Call it before the node
    /// announces that it leaves: the other nodes then take over all shards that were not handed to
    /// them.
    pub async fn let_go(&self) {
        let owned = self.runtime.owned();
        if owned.is_empty() {
            return;
        }
        tracing::warn!(shards = owned.len(), "what was not handed over ends here");
        let close = |fence| self.runtime.close_shard(fence, Duration::ZERO);
        futures_util::future::join_all(owned.into_iter().map(close)).await;
    }

    /// Stops: no step starts, running ones may finish for `grace`; then closes the store.
    ///
    /// # Errors
    /// When the store cannot make its last writes durable.
    pub async fn close(&self, grace: Duration) -> Result<(), crane_store::Error> {
        let closed = self.runtime.shutdown(grace).await;
        self.mcp.stop().await;
        if let Some(exporter) = &self.exporter {
            exporter.close().await;
        }
        closed
    }
}

/// The tools of a node as the checks of a plan see them, without a node.
///
/// # Errors
/// Tools that cannot be used together.
pub fn catalog(tools: ToolsConfig) -> Result<ToolSet, OpenError> {
    let registry = ToolSet::new(crane_tools::standard(tools)).map_err(StartError::from)?;
    Ok(registry)
}

/// Builds the options for joining the cluster. `listener` is the one that a replicated store already uses.
fn cluster_options(
    config: &Config,
    joined: &Joined,
    listener: Option<Arc<Streams>>,
    api: String,
) -> cluster::Options {
    cluster::Options {
        node: NodeName::new(config.node.name.clone()),
        generation: joined.generation,
        store: match config.is_replicated() {
            true => StoreKind::Replicated,
            false => StoreKind::Postgres,
        },
        identity: joined.identity.clone(),
        listener,
        config: config.cluster.clone(),
        api,
        lease: config.cluster.lease,
        drain_timeout: config.node.drain_timeout,
    }
}

/// The options of the embedded store in the data directory of `config`.
#[doc(hidden)]
pub fn store_options(config: &Config, clock: &Clock) -> embedded::Options {
    let clock = clock.clone();
    let store = &config.store;
    let mut options = embedded::Options::new(&config.node.data, Arc::new(move || clock.now()));
    options.disk_reserve = store.disk_reserve;
    options.retention = store.retention;
    options.export_bytes = store.export_bytes;
    options.accept_corruption = store.accept_corruption;
    options
}

/// Twice the cores, so that a shard that waits for the scheduler does not hold up half the runs.
fn shards() -> usize {
    2 * thread::available_parallelism().map_or(1, usize::from)
}
