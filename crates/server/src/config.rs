//! The configuration of a node: its settings, where each was set, and whether they are valid.
//!
//! ```text
//!   defaults ──> crane.toml ──> CRANE__SECTION__KEY ──> flags         a later one wins
//!       └────────────┴───────┬──────────┴─────────────────┘
//!                          Reader      asks for each setting once, by name, default and range
//!                            ├──> Config     typed: what the node works with
//!                            ├──> Setting    value and origin: `crane config show`
//!                            └──> Finding    all errors together
//! ```
//!
//! A setting that is unknown, of the wrong type, out of its range or without effect is refused at
//! the start with its name and place, since it would be noticed much later otherwise. Every command
//! that opens a node uses the same configuration, so `crane serve` accepts each plan that `crane plan
//! check` accepts. docs/crane.toml lists the settings with their defaults.
//!
//! Relative paths start from the directory in which the program was started, also those in the
//! configuration file.

mod budgets;
mod certificates;
mod cluster;
mod file;
mod hidden;
mod issuers;
mod load;
mod mcp;
mod models;
mod names;
mod nearest;
mod origin;
mod planner;
mod proxy;
mod reader;
mod relations;
mod secrets;
mod sections;
mod show;
mod telemetry;
mod tenants;
mod tokens;
mod value;
mod workers;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use crane_actors::secrets::{Secret, SecretHooks};
use crane_core::Limits;
use crane_store::Retention;
use crane_tools::ToolsConfig;

use crate::telemetry::Format;
use crate::token::Tokens;
use reader::{Layers, Reader};
use secrets::Variables;

pub use crate::token::hidden::Hidden;
pub use models::ModelsConfig;
pub(crate) use models::{ConfiguredModel, ConfiguredModels};
pub use origin::{Finding, Origin, Refused};
pub use planner::PlannerConfig;
pub use reader::Setting;
#[doc(hidden)]
pub use sections::DEFAULT_DATA;
pub use telemetry::TelemetryConfig;
pub use workers::{WorkerConfig, is_node_variable};

/// What a node that is not part of a cluster calls itself in a run's `node`.
pub const LOCAL_NAME: &str = "local";

/// The file that is read if no other is named and this one exists.
pub const DEFAULT_FILE: &str = "crane.toml";

/// The settings of a node, checked and typed.
#[derive(Clone, Debug, PartialEq)]
pub struct Config {
    /// `[node]`
    pub node: NodeConfig,
    /// `[api]`
    pub api: ApiConfig,
    /// `[limits]`
    pub limits: Limits,
    /// `[store]`
    pub store: StoreConfig,
    /// `[cluster]`
    pub cluster: ClusterConfig,
    /// `[tools]`
    pub tools: ToolsConfig,
    /// `[models]`
    pub models: ModelsConfig,
    /// `[secrets]`
    pub secrets: BTreeMap<String, Secret>,
    /// For each secret, the hooks that may use it.
    pub secret_hooks: SecretHooks,
    /// The environment variables from which secrets are read.
    pub secret_variables: Vec<String>,
    /// `[planner]`
    pub planner: PlannerConfig,
    /// `[tenants] label`
    pub tenant_label: Option<std::sync::Arc<str>>,
    /// `[mcp]`
    pub mcp: Vec<crane_mcp::client::McpConfig>,
    /// `[workers]`
    pub workers: Vec<WorkerConfig>,
    /// `[telemetry]`
    pub telemetry: TelemetryConfig,
    /// `[log]`
    pub log: LogConfig,
}

/// The node itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeConfig {
    /// Its name, as in a run's `node`.
    pub name: String,
    /// The data directory; created if it is missing.
    pub data: PathBuf,
    /// How long a node that stops waits for running steps.
    pub drain_timeout: Duration,
}

/// The HTTP API and its listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApiConfig {
    /// The address on which it listens.
    pub listen: SocketAddr,
    /// The accepted tokens and issuers. Requests need a token unless this is empty.
    pub tokens: Tokens,
    /// Whether it may listen on other interfaces than loopback without tokens.
    pub insecure_no_auth: bool,
    /// The files for TLS; without them connections are not encrypted.
    pub tls: Option<TlsFiles>,
    /// Most connections open at the same time.
    pub max_connections: usize,
    /// How long a request may take; requests that wait for a run and streams have limits of their own.
    pub request_timeout: Duration,
    /// How long a client may take for a TLS handshake and the head of a request.
    pub header_timeout: Duration,
    /// How long a client may take for a body, in addition to the time of its bytes at `body_rate`.
    pub body_timeout: Duration,
    /// Slowest accepted transfer of a body, in bytes a second.
    pub body_rate: u64,
    /// How long a client may read nothing of a response that is ready.
    pub write_timeout: Duration,
    /// How long a connection stays open without a request.
    pub idle_timeout: Duration,
    /// Largest head of a request, in bytes.
    pub max_header_bytes: usize,
    /// Origins whose pages may call the API from a browser, or `*` alone.
    pub cors_origins: Vec<String>,
    /// Where people reach the API, if not at `listen`: behind a proxy, for example. Links to answer a run
    /// begin with it.
    pub public_url: Option<String>,
    /// Names of this node that requests may have as their `Host`, beside IP addresses and
    /// `localhost`; used where there are no tokens.
    pub hosts: Vec<String>,
}

/// A certificate chain and its key, in PEM.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFiles {
    /// The chain, the node's own certificate first.
    pub cert: PathBuf,
    /// The private key.
    pub key: PathBuf,
}

/// The store for runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreConfig {
    /// The database that nodes share; without it the store is embedded.
    pub postgres: Option<PostgresConfig>,
    /// Free bytes of the disk below which new runs are refused.
    pub disk_reserve: u64,
    /// How long ended runs are kept.
    pub retention: Retention,
    /// Bytes of journal after which the snapshots are exported again.
    pub export_bytes: u64,
    /// Whether the store starts although its journal is damaged, without the records behind the damage.
    pub accept_corruption: bool,
    /// Bytes of the replicated log that are kept for nodes that are behind.
    pub log_bytes: u64,
    /// Bytes a second at which a node copies the replicated store from another one.
    pub copy_rate: u64,
}

/// The database of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PostgresConfig {
    /// Its URL, with user and password.
    pub url: Hidden,
    /// The schema with Crane's tables.
    pub schema: String,
    /// Certificates to trust instead of the system's.
    pub ca: Option<PathBuf>,
    /// Whether to accept a server that may lose committed data.
    pub allow_unsafe: bool,
    /// Whether the SQL views get the steps and results of ended runs.
    pub sql_views: bool,
}

impl PostgresConfig {
    /// The database at `url`, with the defaults.
    pub fn at(url: Hidden) -> Self {
        Self {
            url,
            schema: DEFAULT_SCHEMA.to_owned(),
            ca: None,
            allow_unsafe: false,
            sql_views: true,
        }
    }
}

/// The schema of a database unless another is named.
const DEFAULT_SCHEMA: &str = "crane";

/// The node's cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterConfig {
    /// The cluster's name; messages of nodes with another one are ignored.
    pub id: String,
    /// Where gossip (UDP) and the gateway (TCP) listen.
    pub listen: Option<SocketAddr>,
    /// Host and port at which other nodes reach both; by default `listen`.
    pub advertise: Option<String>,
    /// Host and port of some nodes to contact first.
    pub seeds: Vec<String>,
    /// Secrets that nodes of the cluster share; this node sends the first one and accepts all.
    pub secrets: Vec<Hidden>,
    /// How long a lease lasts without renewal.
    pub lease: Duration,
    /// URL at which other nodes reach the API of this node.
    pub api_advertise: Option<String>,
    /// Certificates with which nodes identify each other.
    pub tls: Option<ClusterTls>,
    /// The node's location, such as a rack or a data center.
    pub zone: String,
}

/// Certificates of a node for its cluster, in PEM.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterTls {
    /// The chain, the node's own certificate first.
    pub cert: PathBuf,
    /// The private key.
    pub key: PathBuf,
    /// The authority that has signed the certificates of all nodes.
    pub ca: PathBuf,
}

/// The log that `crane serve` writes to standard error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogConfig {
    /// Levels by module, such as `info,crane_actors=debug`.
    pub filter: String,
    /// Lines for people, or JSON.
    pub format: Format,
}

/// What the configuration is for; it decides how much is checked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Purpose {
    /// For a server: checks access control, and reads the certificates.
    Serve,
    /// To show the configuration of a server: checks access control. The user may have no permission
    /// to read the certificates.
    Show,
    /// For a node in this process that accepts no connections.
    #[default]
    Work,
}

/// The sources of a configuration in addition to the environment.
#[derive(Clone, Debug, Default)]
pub struct Sources {
    /// The file; without one, [`DEFAULT_FILE`] if it is there.
    pub file: Option<PathBuf>,
    /// Flags of the command line: the setting, its origin, its value.
    pub flags: Vec<(&'static str, Origin, String)>,
    /// What the configuration is for.
    pub purpose: Purpose,
}

/// A configuration and its origins.
#[derive(Clone, Debug)]
pub struct Loaded {
    /// The settings.
    pub config: Config,
    /// The name, value and origin of each setting.
    pub settings: Vec<Setting>,
    /// The file that was read.
    pub file: Option<PathBuf>,
    /// A sentence for each setting that is allowed but not advisable.
    pub warnings: Vec<String>,
}

impl Loaded {
    /// The warnings that begin with the name of this setting.
    #[doc(hidden)]
    pub fn warnings_about<'a>(&'a self, setting: &'a str) -> impl Iterator<Item = &'a String> {
        let is_about = move |warning: &&String| warning.split(": ").next() == Some(setting);
        self.warnings.iter().filter(is_about)
    }

    /// The settings in the form of a configuration file, each with its origin.
    pub fn text(&self) -> String {
        show::text(&self.settings)
    }

    /// The settings as JSON: by section and key, an object of `value` and `origin`.
    pub fn json(&self) -> serde_json::Value {
        show::json(&self.settings)
    }
}

impl ApiConfig {
    /// The URL of the API at `place`, host and port.
    pub fn url(&self, place: impl std::fmt::Display) -> String {
        let scheme = match self.tls {
            Some(_) => "https",
            None => "http",
        };
        format!("{scheme}://{place}")
    }
}

impl Config {
    /// Whether a node that serves has a copy of a replicated store: it is in a cluster without a database.
    pub fn is_replicated(&self) -> bool {
        self.store.postgres.is_none() && self.cluster.listen.is_some()
    }
}

/// The name of this machine.
#[doc(hidden)]
pub fn host_name() -> Option<String> {
    let system = rustix::system::uname();
    let name = system.nodename().to_str().ok()?;
    Some(name.to_owned())
}

impl Default for Config {
    /// All settings at their defaults.
    fn default() -> Self {
        sections::read(&mut Reader::new(Layers::default()), &Variables::new()).0
    }
}

#[cfg(test)]
mod tests;
