//! `crane serve`: a node that accepts runs over HTTP, from its start to its exit code.
//!
//! ```text
//!   configuration ──> address bound ──> store opened, runs restored ──> listens, READY
//!        │ 2               │ 1                  │ 1
//!   SIGTERM, SIGINT, POST /admin/drain ──> draining: admits nothing, running steps may finish
//!        │ again: at once, 130       │         └──> flushed ──> closing: connections end ──> 0
//!   the store fails ──> 70           └ in a cluster: leaving first, others take over
//! ```
//!
//! The node does not fork, writes no pid file and does not change its user: a service manager or a
//! container runtime does that. It also works as process 1: it handles its signals, and reaps the
//! workers that it starts, though not their orphans.

use std::io::IsTerminal;
use std::net::SocketAddr;
use std::time::Duration;

use clap::Args;
use crane_actors::activity::{AuditKind, AuditNote};
use crane_store::postgres;
use crane_store::replicated::REMOVED;
use crane_store::replicated::Replication;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::task::JoinSet;

use super::config::warn;
use super::endpoint::{self, LocalEndpoint};
use super::failure::Failure;
use super::interrupt::Interrupt;
use super::place::Service;
use super::supervised::{SupervisedWorkers, WorkOptions};
use crate::config::{Config, Loaded, Purpose};
use crate::life::{Life, Phase};
use crate::node::{Node, OpenError, Stop};
use crate::server::tls::Tls;
use crate::server::{self, Server, systemd};
use crate::{metrics, output, telemetry};

/// Start a node, with its web console and HTTP API
#[derive(Debug, Args)]
#[command(
    after_help = "To see the console, open the node's address in a browser: http://127.0.0.1:8080 by default.\n\n\
    Press Ctrl-C or send SIGTERM to stop the node: it waits for running steps first. \
    Repeat to stop it at once.\n\n\
    For a cluster, give each node its own name and address, and all of them the same seeds \
    (see docs/cluster.md):\n  \
    export CRANE__NODE__NAME=node1\n  \
    export CRANE__CLUSTER__LISTEN=127.0.0.1:7941\n  \
    export CRANE__CLUSTER__SEEDS=127.0.0.1:7941,127.0.0.1:7942,127.0.0.1:7943\n  \
    crane serve --data node1 --listen 127.0.0.1:8081\n\n\
    Exit codes: 0 stopped, 1 cannot start or cannot be reached by its cluster, 2 invalid \
    configuration or removed from its cluster, 65 the store is damaged, 70 the store failed, \
    130 stopped at once"
)]
pub(super) struct Arguments {
    #[command(flatten)]
    service: Service,

    #[command(flatten)]
    work: WorkOptions,
}

/// Serves until a signal, a drain or a failure stops the node.
pub(super) async fn run(arguments: Arguments, log: Option<String>) -> Result<u8, Failure> {
    let loaded = arguments.service.load(log.as_deref(), Purpose::Serve);
    if loaded.as_ref().is_err_and(|refused| refused.is_json_log) {
        output::log_notes();
    }
    let loaded = loaded?;
    let config = &loaded.config;
    telemetry::start(&config.log.filter, config.log.format)
        .map_err(|error| Failure::usage(error.to_string()))?;
    if config.log.format.is_json() {
        output::log_notes();
    }
    let tls = config.api.tls.clone().map(Tls::new).transpose();
    let tls = tls.map_err(|error| Failure::usage(error.to_string()))?;
    let mut interrupt = Interrupt::listen()?;
    let hangups = hangups(tls.is_some());
    let bound = server::bind(config.api.listen)
        .map_err(|error| cannot_listen(config.api.listen, &error))?;
    let address = bound.address()?;
    warn(&loaded);
    // Install the metrics before the node opens, since the node looks up its metric handles then.
    metrics::install().map_err(|error| Failure::failed(error.to_string()))?;
    let node = tokio::select! {
        node = Box::pin(Node::serve(config, url(config, address))) => node.map_err(cannot_open)?,
        never = systemd::extend_start(), if config.is_replicated() => match never {},
        // No run was accepted yet, and recovery may be interrupted at any point.
        () = interrupt.next() => return Ok(0),
    };
    // Restored steps may already be waiting for the public URL.
    node.runtime().set_public_url(&public_url(config, address));
    let workers = match SupervisedWorkers::start(&node, config, &arguments.work) {
        Ok(workers) => workers,
        Err(failure) => {
            node.close(Duration::ZERO).await?;
            return Err(failure);
        }
    };
    let life = Life::default();
    let node = node.join(life.clone()).await?;
    let listener = bound
        .listen()
        .map_err(|error| cannot_listen(address, &error))?;
    let mut access = config.api.clone();
    let _endpoint =
        LocalEndpoint::of_server(&node, config, address, &mut access.tokens, life.clone());
    greet(&loaded, &node, address)?;
    let (url, version) = (config.api.url(address), env!("CARGO_PKG_VERSION"));
    let unfinished = node.runtime().unfinished_at_start();
    tracing::info!(%url, version, unfinished, "serving");
    record_start(&node, &config.node.name);
    let router = workers.hold_plans(endpoint::routes(&node, config, &access, &life));
    let server = Server::new(router, &access, tls.clone(), life.clone());
    let mut serving = JoinSet::new();
    serving.spawn(server.run(listener));
    let stopped = tokio::select! {
        stopped = attend(&node, &workers, config, &life, &mut interrupt, &mut serving) => stopped,
        // These never end.
        () = reload(tls, hangups) => Ok(0),
        () = watch(&node) => Ok(0),
    };
    let code = stopped.as_ref().map_or_else(Failure::code, |code| *code);
    tracing::info!(code, "stopped");
    stopped
}

/// Adds the start of the node to the audit log.
fn record_start(node: &Node, name: &str) {
    let detail = concat!("the node started with version ", env!("CARGO_PKG_VERSION"));
    let note = AuditNote::new(AuditKind::Restart, "start", &format!("node {name}"), detail);
    node.runtime().activity().audit.record(note);
}

/// The failure for a node that cannot be opened. A directory that another process has open cannot be served.
fn cannot_open(error: OpenError) -> Failure {
    match error {
        OpenError::Store(crane_store::Error::InUse { path, holder }) => Failure::failed(format!(
            "{path} is in use by {holder}. Stop that process, or choose another directory with --data."
        )),
        OpenError::Store(crane_store::Error::Unsuitable(reason)) if *reason == *REMOVED => {
            store_stopped(&reason)
        }
        damaged if damaged.is_damage() => Failure::Damaged(damaged.to_string()),
        other => other.into(),
    }
}

/// A removed node exits as with an invalid configuration, so that a service manager does not restart it.
fn store_stopped(reason: &str) -> Failure {
    match reason {
        REMOVED => Failure::usage(reason),
        _ => Failure::Broken(reason.to_owned()),
    }
}

fn cannot_listen(address: SocketAddr, error: &std::io::Error) -> Failure {
    Failure::failed(format!(
        "cannot listen on {address}: {error}; choose another address with --listen"
    ))
}

/// Prints where everything is, and reports to the service manager that the node is ready.
fn greet(loaded: &Loaded, node: &Node, address: SocketAddr) -> Result<(), Failure> {
    let config = &loaded.config;
    let url = config.api.url(address);
    let tokens = &config.api.tokens;
    let mut ways = Vec::from_iter(tokens.issuer_names().map(|name| format!("issuer {name}")));
    match tokens.len() {
        0 => {}
        count => ways.push(output::counted(count, "token")),
    }
    let access = match ways.is_empty() {
        true => "anyone who can reach this address (no tokens are set)".to_owned(),
        false => ways.join(", "),
    };
    let file = match &loaded.file {
        Some(path) => path.display().to_string(),
        None => "defaults".to_owned(),
    };
    output::print(&format!(
        "crane {} serves {url}\n{}\nconfig: {file}\naccess: {access}\n\
         console: {url}/\nAPI documentation: {url}/docs\nmetrics: {url}/metrics",
        env!("CARGO_PKG_VERSION"),
        places(config, node),
    ))?;
    systemd::ready(&format!("serves {url}"));
    Ok(())
}

/// Where runs are stored, and the node's place in its cluster.
fn places(config: &Config, node: &Node) -> String {
    let data = match &config.store.postgres {
        Some(postgres) => match postgres::place(postgres.url.reveal()) {
            Ok(place) => format!("store: {place}"),
            Err(error) => format!("store: {error}"),
        },
        None => {
            let restored = match node.runtime().unfinished_at_start() {
                1 => "1 unfinished run restored".to_owned(),
                count => format!("{count} unfinished runs restored"),
            };
            let about = node
                .replicated()
                .map_or(restored, |store| copies(&store.status()));
            format!("data: {} ({about})", config.node.data.display())
        }
    };
    match node.cluster() {
        Some(_) if config.cluster.listen.is_none() => {
            format!(
                "{data}\ncluster: none (cluster.listen is not set); this node stands by while \
                 another node uses the database"
            )
        }
        Some(cluster) => format!(
            "{data}\ncluster: {}, node {} at {}",
            config.cluster.id,
            cluster.me(),
            cluster.address()
        ),
        None => data,
    }
}

/// How many nodes have a copy of the store, and whether one of them may fail.
fn copies(replication: &Replication) -> String {
    match replication.members.len() {
        1 => "replicated, on this node only so far".to_owned(),
        2 => "replicated on 2 nodes; both are needed, so add a third".to_owned(),
        count => format!("replicated on {count} nodes"),
    }
}

/// The URL at which other nodes reach the API: `cluster.api_advertise`, else the API's port on the
/// host of `cluster.advertise`, else the address where it listens.
fn url(config: &Config, address: SocketAddr) -> String {
    let cluster = &config.cluster;
    if let Some(url) = &cluster.api_advertise {
        return url.clone();
    }
    let host = cluster
        .advertise
        .as_deref()
        .and_then(|a| a.rsplit_once(':'));
    match host {
        Some((host, _)) if address.ip().is_unspecified() => {
            config.api.url(format_args!("{host}:{}", address.port()))
        }
        _ => config.api.url(address),
    }
}

/// The URL at which people reach the API: `api.public_url`, else the address where it listens.
fn public_url(config: &Config, address: SocketAddr) -> String {
    match &config.api.public_url {
        Some(url) => url.clone(),
        // A wildcard address such as 0.0.0.0 cannot be opened in a browser.
        None if address.ip().is_unspecified() => url(config, address),
        None => config.api.url(address),
    }
}

/// Waits until the node has to stop, and closes everything in order.
async fn attend(
    node: &Node,
    workers: &SupervisedWorkers,
    config: &Config,
    life: &Life,
    interrupt: &mut Interrupt,
    serving: &mut JoinSet<()>,
) -> Result<u8, Failure> {
    let grace = config.node.drain_timeout;
    let stop_workers = Box::pin(async {
        announce_stop(node, grace);
        workers.stop(grace).await;
    });
    let connections = Box::pin(async {
        serving.join_next().await;
    });
    let interrupted_again = async {
        tokio::select! {
            () = interrupt.next() => life.advance(Phase::Leaving),
            () = life.reached(Phase::Leaving) => {}
        }
        interrupt.next().await;
    };
    let stopped = tokio::select! {
        stopped = node.attend(life, grace, stop_workers, connections) => stopped,
        // Everything acknowledged is durable, also without an orderly close.
        () = interrupted_again => return Err(Failure::Interrupted),
    };
    match stopped {
        Ok(()) => Ok(0),
        Err(Stop::Failed(reason)) => Err(store_stopped(&reason)),
        Err(Stop::CutOff(reason)) => Err(Failure::failed(reason)),
        Err(Stop::Deaf) => Err(Failure::failed("the listener stopped unexpectedly")),
        Err(Stop::Closing(error)) => Err(error.into()),
        Err(other) => Err(Failure::failed(format!("the node has stopped: {other:?}"))),
    }
}

/// Tells the terminal and the service manager that the node stops.
fn announce_stop(node: &Node, grace: Duration) {
    let (status, leaving) = match node.cluster() {
        Some(_) => ("other nodes take over", "leaving the cluster, "),
        None => ("waiting for running steps", ""),
    };
    systemd::stopping(status);
    let wait = output::duration(grace);
    output::note(&format!(
        "{leaving}waiting up to {wait} for running steps; press Ctrl-C again to stop now"
    ));
}

/// Receives SIGHUP, with which a service manager asks for a reload. A node without certificates in a
/// terminal has nothing to reload: there the signal keeps its usual meaning, the terminal was closed
/// and the node ends.
fn hangups(has_tls: bool) -> Option<Signal> {
    if !has_tls && std::io::stdin().is_terminal() {
        return None;
    }
    match signal(SignalKind::hangup()) {
        Ok(hangups) => Some(hangups),
        Err(error) => {
            tracing::warn!(%error, "cannot receive SIGHUP, certificates will not be reloaded");
            None
        }
    }
}

/// Reloads the certificates at each SIGHUP.
async fn reload(tls: Option<Tls>, hangups: Option<Signal>) {
    if let Some(mut hangups) = hangups {
        while hangups.recv().await.is_some() {
            match tls.as_ref().map(Tls::reload) {
                Some(Ok(())) => output::note("certificates reloaded"),
                Some(Err(error)) => {
                    tracing::error!(%error, "cannot reload the certificates, the old ones stay in use");
                }
                None => output::note("SIGHUP: nothing to reload, api.tls_cert is not set"),
            }
        }
    }
    std::future::pending().await
}

/// Sends the watchdog signal of the service manager as long as the node is healthy.
async fn watch(node: &Node) {
    systemd::watch(async || {
        let probed = node.runtime().probe().await;
        // A restart would not bring back a lost majority, and meanwhile this node still serves reads from its copy.
        let lacks_majority = node
            .replicated()
            .is_some_and(|store| store.status().leader.is_none());
        probed.shards.is_fine() && (probed.journal.is_fine() || lacks_majority)
    })
    .await;
}
