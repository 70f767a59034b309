//! Starts each simulated node as `crane serve` does, and restarts it whenever it exits, as a service manager does.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crane_actors::clock::Clock;
use crane_server::api::{self, Api, Parts};
use crane_server::cluster::Cluster;
use crane_server::config::Config;
use crane_server::life::{Life, Phase};
use crane_server::node::{Equipment, Node, OpenError};
use tokio::sync::watch;

use super::{database, model, tools};
use crate::checks::excuses::{self, Culprit};
use crate::world::conditions::{self, Condition};
use crate::world::scheduler::Process;
use crate::world::setup::Setup;
use crate::world::{
    Global, Machine, Millis, ensure, history, network, note, now, pick, setup, sleep, timeout,
};

/// How long a server that is shutting down waits for its open connections.
const CLOSING: Millis = 5_000;

static PROCESSES: Global<BTreeMap<Machine, Arc<Process>>> = Global::new();
static SERVERS: Global<BTreeMap<Machine, Arc<Server>>> = Global::new();
static SKEWS: Global<BTreeMap<Machine, i64>> = Global::new();

/// A node that has started.
pub(crate) struct Server {
    pub(crate) process: Arc<Process>,
    pub(crate) node: Node,
    pub(crate) life: Life,
    pub(super) routes: axum::Router,
    /// Each open connection holds a receiver of this channel, so that shutdown can wait for them all.
    pub(super) connections: watch::Sender<()>,
}

impl Server {
    pub(crate) fn cluster(&self) -> &Cluster {
        self.node.cluster().expect("it has a shared store")
    }
}

/// The latest process of a node, which may be starting or dead.
pub(crate) fn process(node: Machine) -> Arc<Process> {
    PROCESSES.with(|processes| processes[&node].clone())
}

/// The node, if it listens.
pub(crate) fn server(node: Machine) -> Option<Arc<Server>> {
    let server = SERVERS.with(|servers| servers.get(&node).cloned())?;
    (!server.process.is_dead() && server.life.phase() < Phase::Closing).then_some(server)
}

/// Sets the clock error of a node's machine. It persists when the node restarts.
pub(crate) fn set_skew(node: Machine, millis: i64) {
    SKEWS.with(|skews| skews.insert(node, millis));
    process(node).set_skew(millis);
}

pub(crate) fn start_all() {
    crane_cluster::network::replace(&network::Simulated);
    for node in setup().all_nodes() {
        Process::outside().spawn(keep_running(node));
    }
}

async fn keep_running(node: Machine) {
    loop {
        let process = Process::start(node);
        process.set_skew(SKEWS.with(|skews| skews.get(&node).copied().unwrap_or(0)));
        PROCESSES.with(|processes| processes.insert(node, process.clone()));
        let served = process.spawn(async move {
            // If a node never starts, the final health check reports it.
            if let Err(error) = serve(node).await {
                note!("does not start: {error}");
            }
        });
        let _ = served.await;
        process.kill();
        sleep(pick(&[100, 1_500, 6_000])).await;
        while Condition::Down(node).holds() {
            sleep(500).await;
        }
        history::fault(format_args!("n{node} starts again"));
    }
}

fn configure(node: Machine) -> Config {
    let (mut config, setup) = (Config::default(), setup());
    config.node.name = format!("n{node}");
    config.node.drain_timeout = Duration::from_millis(setup.drain_timeout);
    config.cluster.listen = Some(network::address(node));
    config.cluster.advertise = Some(network::name(node));
    config.cluster.seeds = setup.all_nodes().map(network::name).collect();
    config.cluster.lease = Duration::from_millis(setup.lease);
    config.limits.active_runs = setup.active_runs;
    config.limits.inline_bytes = setup.inline_bytes;
    config.limits.lost_attempts = setup.lost_attempts;
    config
}

async fn serve(machine: Machine) -> Result<(), OpenError> {
    let (config, life) = (configure(machine), Life::default());
    let (name, grace) = (config.node.name.clone(), config.node.drain_timeout);
    let (url, (clock, store_clock)) = (format!("http://{name}"), Clock::shared());
    let mut equipment = Equipment::start(&config).await;
    tools::add_to(&mut equipment.tools);
    model::add_to(&mut equipment.models);
    let store = database::connect(&name, store_clock);
    let node = Node::serve_on(store, clock, equipment, &config, url.clone()).await?;
    node.runtime().set_public_url(&url);
    let node = node.join(life.clone()).await?;
    let parts = Parts {
        node: node.clone(),
        name: name.clone(),
        limits: config.limits,
        config: config.api,
        life: life.clone(),
    };
    let server = Arc::new(Server {
        process: Process::current(),
        node: node.clone(),
        life: life.clone(),
        routes: api::router(Api::new(parts)),
        connections: watch::Sender::new(()),
    });
    SERVERS.with(|servers| servers.insert(machine, server.clone()));
    let connections = Box::pin(async {
        life.reached(Phase::Closing).await;
        timeout(CLOSING, server.connections.closed()).await;
    });
    Process::current().spawn(excuse_overdue_drain(server.clone()));
    if let Err(stop) = node
        .attend(&life, grace, Box::pin(async {}), connections)
        .await
    {
        ensure!(
            Culprit::Only(machine).is_excused(now() - CLOSING, now()),
            name,
            "has stopped without a fault: {stop:?}"
        );
        history::fault(format_args!("{name} gives up: {stop:?}"));
        excuses::grant(machine, 0);
    }
    Ok(())
}

/// Excuses the work that a node loses when its drain timeout expires and it aborts the remaining steps. That is
/// acceptable only with a short timeout or after a fault.
async fn excuse_overdue_drain(server: Arc<Server>) {
    server.life.reached(Phase::Leaving).await;
    let begun = now();
    sleep(setup().drain_timeout).await;
    while setup().drain_timeout < Setup::default().drain_timeout || conditions::last_end() > begun {
        excuses::grant(server.process.machine, 0);
        sleep(1_000).await;
    }
}
