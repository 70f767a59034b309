//! Opens, checks and configures connections to PostgreSQL.
//!
//! Each new connection checks the server that it reached, and whether a pooler is in between, since both can change in
//! a failover. Only then does it set the timeouts and planner settings for its purpose, and select Crane's schema.
//!
//! The hosts are tried in turn, the last good one first, and each step has a time limit. A server can vanish without
//! closing its connections, so all of them are closed (*cut*) when it stops responding, or another server takes its
//! place.

mod announced;
mod driver;
pub(super) mod pooler;
mod source;

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use crane_system::boot_time;
use tokio::runtime::Handle;
use tokio::sync::{Mutex, oneshot, watch};
use tokio_postgres::config::SslMode;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::ToSql;
use tokio_postgres::{Client, Config, Row, RowStream, Statement};

use super::commits::Confirmed;
use super::problem::Problem;
use super::{LEASE_TTL, Options, durability, lock, rewound, server, url};
use crate::Error;
use pooler::Cleared;
use source::Source;

/// What a connection is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// Appends of events, and writes of rows.
    Write,
    /// Renewals of this node's lease.
    Renew,
    /// Reading, taking over shards, retention.
    Read,
    /// Making ended runs readable for SQL.
    Describe,
}

/// The parameters of a statement.
pub(crate) type Params<'a> = &'a [&'a (dyn ToSql + Sync)];

/// The server that a connection reached, and its address.
#[derive(Clone, Default, PartialEq, Eq)]
struct Reached {
    /// The host, with its port.
    host: String,
    address: Vec<IpAddr>,
    /// When the server has started, which tells two servers behind one address apart.
    started: String,
}

/// Makes connections.
pub(crate) struct Connector {
    options: Options,
    source: std::sync::Mutex<Arc<Source>>,
    last_good: std::sync::Mutex<Option<Reached>>,
    /// The last check for a pooler. Its lock allows only one check at a time, since a check's extra connections take
    /// slots in the pool.
    cleared: Mutex<Option<Cleared>>,
    /// The unsafe settings of the server, as of the last warning.
    warned_of: std::sync::Mutex<Option<String>>,
    /// Connections that were made before this time since boot are closed.
    cut: watch::Sender<Duration>,
    /// The store's own threads drive all connections.
    engine: Handle,
    /// `application_name`, unique to this store.
    pub(crate) application: Arc<str>,
    /// A description of the database as of startup, for messages.
    pub(crate) place: Arc<str>,
    /// The acknowledged commits that the server must still have.
    pub(crate) confirmed: std::sync::Mutex<Confirmed>,
}

impl Connector {
    /// Reads the options; connects to nothing.
    pub(crate) fn new(options: &Options, engine: Handle) -> Result<Self, Error> {
        check(options)?;
        let application = application(&options.node);
        let source = Source::new(&options.url, options, &application)?;
        Ok(Self {
            options: options.clone(),
            place: Arc::clone(&source.place),
            source: std::sync::Mutex::new(Arc::new(source)),
            last_good: Default::default(),
            cleared: Default::default(),
            warned_of: Default::default(),
            cut: watch::Sender::new(Duration::ZERO),
            engine,
            application: application.into(),
            confirmed: Default::default(),
        })
    }

    /// Opens a connection for an open store. It checks that the server still has all commits that it acknowledged to
    /// this store, or that their loss is recorded there as a *rewind*.
    pub(crate) async fn connect_checked(&self, purpose: Purpose) -> Result<Conn, Problem> {
        let conn = self.connect(purpose).await?;
        self.warn_if_unsafe(&conn);
        let checked = Box::pin(rewound::check(&conn, &self.confirmed));
        within(self.patience(), checked).await?;
        Ok(conn)
    }

    /// Logs the unsafe settings that `allow_unsafe` accepted, whenever they change.
    fn warn_if_unsafe(&self, conn: &Conn) {
        let before = std::mem::replace(&mut *lock(&self.warned_of), conn.unsafe_settings.clone());
        if conn.unsafe_settings != before
            && let Some(accepted) = &conn.unsafe_settings
        {
            tracing::warn!(place = %self.place, %accepted,
                "store.allow_unsafe has accepted a server that may lose acknowledged runs and repeat at-most-once steps");
        }
    }

    /// Opens a connection without writing anything to the database.
    pub(crate) async fn connect(&self, purpose: Purpose) -> Result<Conn, Problem> {
        Box::pin(self.open(Some(purpose))).await
    }

    /// A connection without settings, outside Crane's schema, also to a server that may lose commits.
    pub(crate) async fn connect_bare(&self) -> Result<Conn, Problem> {
        Box::pin(self.open(None)).await
    }

    /// Ends the connections that were made before a time since boot.
    pub(crate) fn cut(&self, before: Duration) {
        self.cut.send_modify(|known| *known = before.max(*known));
    }

    /// How long a server may take for a trivial request before it counts as gone.
    pub(crate) fn patience(&self) -> Duration {
        self.options.ttl.max(LEASE_TTL)
    }

    /// Opens a connection. After a failure it rereads the files of the URL and the password, which may have new
    /// credentials.
    async fn open(&self, purpose: Option<Purpose>) -> Result<Conn, Problem> {
        let source = Arc::clone(&lock(&self.source));
        let problem = match self.try_hosts(&source, purpose).await {
            Ok(conn) => return Ok(conn),
            Err(problem) => problem,
        };
        let problem = match source.reread(&self.options, &self.application) {
            Ok(None) => problem,
            Ok(Some(changed)) => match self.try_hosts(&changed, purpose).await {
                Ok(conn) => {
                    tracing::info!(place = %changed.place, "connected with the changed connection string");
                    *lock(&self.source) = Arc::new(changed);
                    return Ok(conn);
                }
                Err(other) => problem.and("with the changed file", &other),
            },
            Err(error) => problem.and("with the changed file", &error.into()),
        };
        Err(match problem {
            // For a running node, a refused login is an outage: the new password may still be on its way.
            Problem::Refused { code, detail }
                if code.starts_with("28") && lock(&self.last_good).is_some() =>
            {
                Problem::Lost(detail)
            }
            problem => problem,
        })
    }

    async fn try_hosts(&self, source: &Source, purpose: Option<Purpose>) -> Result<Conn, Problem> {
        let begun = boot_time();
        let last = lock(&self.last_good).clone().unwrap_or_default();
        let mut hosts = Vec::from_iter(&source.hosts);
        hosts.sort_by_key(|host| url::hosts(host) != last.host);
        let mut problems = Vec::new();
        for host in hosts {
            let name = url::hosts(host);
            // The resolver has time limits of its own, after which it asks its next server.
            let addresses = source::addresses(host, &last.address).await;
            let addresses = addresses.map_err(|problem| problems.push((name.clone(), problem)));
            for config in addresses.unwrap_or_default() {
                match self.try_address(source, &config, purpose).await {
                    Ok((conn, started)) => {
                        let reached = Reached {
                            host: name,
                            address: config.get_hostaddrs().to_vec(),
                            started,
                        };
                        self.remember(&reached, !problems.is_empty(), begun);
                        return Ok(conn);
                    }
                    Err(problem) => problems.push((name.clone(), problem)),
                }
            }
        }
        // Put the errors of hosts that answered first, since they are the most informative.
        problems.sort_by_key(|(_, problem)| matches!(problem, Problem::Lost(_)));
        let all = problems
            .into_iter()
            .reduce(|(first, all), (host, problem)| {
                (first, all.and(&format!("at {host}"), &problem))
            });
        Err(all.map_or_else(
            || Problem::Lost("the host has no address".into()),
            |(_, all)| all,
        ))
    }

    /// Notes the last good host. If it replaces another one, the connections from before this search are cut.
    fn remember(&self, reached: &Reached, has_any_failed: bool, begun: Duration) {
        let Some(last) = lock(&self.last_good).replace(reached.clone()) else {
            return;
        };
        if last.started != reached.started || has_any_failed && last != *reached {
            tracing::info!(host = %reached.host, "the database has moved or restarted");
            self.cut(begun);
        }
    }

    /// A connection that is set up and checked, and when its server has started.
    async fn try_address(
        &self,
        source: &Source,
        config: &Config,
        purpose: Option<Purpose>,
    ) -> Result<(Conn, String), Problem> {
        let limit = config.get_connect_timeout().copied();
        // The very first login may have to wake a hosted server. With a single host it gets more time, since no other
        // host or lease is waiting.
        let has_time = source.hosts.len() == 1 && lock(&self.last_good).is_none();
        let limit = limit.unwrap_or(self.patience() * if has_time { 5 } else { 1 });
        let mut conn = self.log_in(source, config, limit).await?;
        let (logged_in, place) = (boot_time(), url::describe(config));
        let met = after_login(limit, server::check(&conn, &place)).await?;
        if announced::process(&conn.client).await != Some(met.process) {
            Box::pin(self.check_pooler(&conn, logged_in, source, config, limit)).await?;
        }
        if let Some(purpose) = purpose {
            conn.unsafe_settings = durability::check(&met.off, &self.options, &place)?;
            let set_up = async {
                conn.client.batch_execute(&self.settings(purpose)).await?;
                server::check_backlog(&conn, purpose, self.options.ttl).await
            };
            after_login(limit, set_up).await?;
        }
        Ok((conn, met.started))
    }

    async fn log_in(
        &self,
        source: &Source,
        config: &Config,
        limit: Duration,
    ) -> Result<Conn, Problem> {
        let first = match self.log_in_with(source, config.clone(), limit).await {
            Err(problem) if is_about_tls(&problem) => problem,
            outcome => return outcome,
        };
        let Some(mode) = source.fallback else {
            return Err(first);
        };
        let mut config = config.clone();
        config.ssl_mode(mode);
        let second = self.log_in_with(source, config, limit).await;
        second.map_err(|second| match mode {
            SslMode::Disable => second.and("with TLS", &first),
            _ => first.and("with TLS", &second),
        })
    }

    async fn log_in_with(
        &self,
        source: &Source,
        config: Config,
        limit: Duration,
    ) -> Result<Conn, Problem> {
        let (tls, cut) = (source.tls.clone(), self.cut.subscribe());
        // The socket belongs to the runtime in which it was made.
        let made = self.engine.spawn(within(limit, async move {
            let (client, connection) = config.connect(tls).await?;
            let (in_use, dropped) = oneshot::channel();
            drop(Handle::current().spawn(driver::drive(connection, boot_time(), cut, dropped)));
            Ok(Conn {
                client,
                statements: Mutex::default(),
                unsafe_settings: None,
                _in_use: in_use,
            })
        }));
        made.await
            .map_err(|_| Problem::Lost("the store is closing".into()))?
    }

    /// The schema, quoted.
    pub(crate) fn schema(&self) -> String {
        format!("\"{}\"", self.options.schema)
    }

    /// Longest time that a statement of this purpose may take; past it the connection is given up.
    pub(crate) fn longest(&self, purpose: Purpose) -> Duration {
        match purpose {
            Purpose::Write => (self.options.ttl * 3).max(Duration::from_secs(5)),
            Purpose::Renew => (self.options.ttl / 3).max(Duration::from_millis(100)),
            Purpose::Read | Purpose::Describe => Duration::from_secs(60),
        }
    }

    fn settings(&self, purpose: Purpose) -> String {
        let statement = self.longest(purpose).as_millis();
        let idle = (self.options.ttl / 2).as_millis().max(100);
        // A statement that is stuck on a lock fails early enough to react within the lease.
        let lock = (self.options.ttl / 2).as_millis().max(100);
        let mut settings = format!(
            "SET search_path TO {schema}; \
             SET client_min_messages = warning; \
             SET default_transaction_isolation = 'read committed'; \
             SET default_transaction_read_only = off; \
             SET jit = off; \
             SET statement_timeout = {statement}; \
             SET lock_timeout = {lock}; \
             SET idle_in_transaction_session_timeout = {idle};",
            schema = self.schema(),
        );
        if matches!(purpose, Purpose::Write | Purpose::Describe) {
            // Plan once, and always use indexes, since the tables may have been empty when the plan was made.
            settings.push_str(
                "SET plan_cache_mode = force_generic_plan; SET enable_seqscan = off; \
                 SET enable_hashjoin = off; SET enable_mergejoin = off; \
                 SET enable_bitmapscan = off; SET enable_memoize = off;",
            );
        }
        if matches!(purpose, Purpose::Read) {
            // This lets the statistics of several hundred groups be computed in memory.
            settings.push_str("SET work_mem = '32MB';");
        }
        settings
    }
}

/// The first statements of a connection, which may not take longer than `limit`.
async fn after_login<T>(
    limit: Duration,
    work: impl Future<Output = Result<T, Problem>>,
) -> Result<T, Problem> {
    tokio::time::timeout(limit, work).await.unwrap_or_else(|_| {
        let text = format!(
            "no answer within {limit:?} after the login; if there is a pooler, its pool may be too small"
        );
        Err(Problem::Lost(text.into()))
    })
}

/// Whether an attempt with TLS, or one without, may succeed where this one has failed.
fn is_about_tls(problem: &Problem) -> bool {
    match problem {
        // pg_hba.conf has no line for this kind of connection.
        Problem::Refused { code, .. } => {
            **code == *SqlState::INVALID_AUTHORIZATION_SPECIFICATION.code()
        }
        // tokio-postgres does not export the kinds of its errors.
        Problem::Lost(detail) => detail.starts_with("error performing TLS handshake"),
        Problem::Busy { .. } | Problem::Other(_) => false,
    }
}

/// An `application_name` that is unique to this store, since a takeover uses it to end the connections of a dead node.
fn application(node: &str) -> String {
    let boot = crane_system::boot_time().as_nanos() & 0xffff_ffff;
    let unique = format!("#{}.{boot:x}", std::process::id());
    // The server keeps 63 bytes.
    let mut name = format!("crane {node}");
    while name.len() + unique.len() > 63 {
        name.pop();
    }
    name.push_str(&unique);
    name
}

fn check(options: &Options) -> Result<(), Error> {
    let schema = &options.schema;
    let mut chars = schema.chars();
    let plain = |c: char| c.is_ascii_lowercase() || c == '_';
    let sound = chars.next().is_some_and(plain)
        && chars.all(|c| plain(c) || c.is_ascii_digit())
        && schema.len() <= 63
        && !schema.starts_with("pg_");
    if !sound {
        let text = format!("{schema:?} cannot be the schema: use a-z, 0-9 and _, at most 63");
        return Err(Error::Unsuitable(text.into()));
    }
    if options.ttl < super::SHORTEST_LEASE {
        let (ttl, least) = (options.ttl, super::SHORTEST_LEASE);
        let text = format!("a lease of {ttl:?} is too short: at least {least:?}");
        return Err(Error::Unsuitable(text.into()));
    }
    Ok(())
}

/// When PostgreSQL plans a statement.
#[derive(Clone, Copy)]
pub(super) enum Planning {
    /// It stays prepared. After five times, PostgreSQL may settle on one plan for all values.
    Kept,
    /// The statement is planned each time, for its values. A generic plan would assume that every range of times is
    /// small.
    Anew,
}

/// A connection that remembers the statements it has prepared.
pub(crate) struct Conn {
    pub(crate) client: Client,
    statements: Mutex<HashMap<Box<str>, Statement>>,
    /// The settings of its server that only `allow_unsafe` accepts.
    unsafe_settings: Option<String>,
    /// Dropping it closes the socket.
    _in_use: oneshot::Sender<()>,
}

impl Conn {
    /// Whether nothing can be sent any more.
    pub(crate) fn is_closed(&self) -> bool {
        self.client.is_closed()
    }

    /// The rows of a statement.
    pub(crate) async fn query(&self, sql: &str, params: Params<'_>) -> Result<Vec<Row>, Problem> {
        let statement = self.statement(sql).await?;
        Ok(self.client.query(&statement, params).await?)
    }

    /// Runs a statement and returns its rows. `planning` says whether its query plan is kept or made anew.
    pub(super) async fn query_planned(
        &self,
        sql: &str,
        params: Params<'_>,
        planning: Planning,
    ) -> Result<Vec<Row>, Problem> {
        match planning {
            Planning::Kept => self.query(sql, params).await,
            Planning::Anew => Ok(self.client.query(sql, params).await?),
        }
    }

    /// The rows of a statement, as they come.
    pub(crate) async fn stream(&self, sql: &str, params: Params<'_>) -> Result<RowStream, Problem> {
        let statement = self.statement(sql).await?;
        let params = params.iter().copied();
        Ok(self.client.query_raw(&statement, params).await?)
    }

    /// The number of rows that a statement has changed.
    pub(crate) async fn execute(&self, sql: &str, params: Params<'_>) -> Result<u64, Problem> {
        let statement = self.statement(sql).await?;
        Ok(self.client.execute(&statement, params).await?)
    }

    async fn statement(&self, sql: &str) -> Result<Statement, Problem> {
        let mut statements = self.statements.lock().await;
        if let Some(statement) = statements.get(sql) {
            return Ok(statement.clone());
        }
        let statement = self.client.prepare(sql).await?;
        statements.insert(sql.into(), statement.clone());
        Ok(statement)
    }
}

/// A statement that may not take longer than `longest`; when it does, its connection is given up.
pub(crate) async fn within<T>(
    longest: Duration,
    work: impl Future<Output = Result<T, Problem>>,
) -> Result<T, Problem> {
    match tokio::time::timeout(longest, work).await {
        Ok(result) => result,
        Err(_) => Err(Problem::Lost(
            format!("no answer within {longest:?}").into(),
        )),
    }
}
