//! The primitive actions of faults and scripted tests, such as killing a node or cutting a link. Each action logs
//! itself in the simulation's history. If it may lose work, it also records an *excuse*, so that the checks accept the
//! loss. A `Condition` is a fault that lasts, and `hold` keeps one in force for a given time.

use std::collections::BTreeSet;

use crane_core::RunId;
use crane_server::life::Phase;

use crate::checks::{Situation, excuses};
use crate::cluster::nodes;
use crate::world::conditions::Condition;
use crate::world::history::fault;
use crate::world::scheduler::Process;
use crate::world::{DATABASE, Global, Machine, Millis, panics, setup};

/// The runs whose actors already panicked. Each run is hit only once, since a node gives up a run that keeps panicking.
static PANICKED: Global<BTreeSet<RunId>> = Global::new();

fn name(machine: Machine) -> String {
    format!("{}{machine}", if machine < DATABASE { 'n' } else { 'w' })
}

pub(crate) fn hold(condition: Condition, time: Millis) {
    fault(format_args!("{condition:?} for {time} ms"));
    if let Condition::Cut(..) | Condition::Resets(_) = condition {
        excuses::grant_lost_messages(time);
    }
    condition.hold(time);
}

pub(crate) fn kill(node: Machine) {
    kill_process(&nodes::process(node));
}

pub(crate) fn kill_process(process: &Process) {
    fault(format_args!("{} is killed", name(process.machine)));
    excuses::grant(process.machine, 0);
    process.kill();
}

pub(crate) fn pause(process: &Process, time: Millis) {
    fault(format_args!(
        "{} is paused for {time} ms",
        name(process.machine)
    ));
    excuse_absence(process.machine, time);
    Condition::Paused.hold(time);
    process.pause(time);
}

fn excuse_absence(machine: Machine, time: Millis) {
    if time > setup().lease / 4 {
        excuses::grant(machine, time);
    }
}

/// Begins a node's orderly shutdown, as SIGTERM does.
pub(crate) fn drain(node: Machine) {
    if let Some(server) = nodes::server(node) {
        fault(format_args!("n{node} is drained"));
        server.life.advance(Phase::Leaving);
    }
}

/// Cuts a node off from other machines, in both directions.
pub(crate) fn cut(node: Machine, others: impl IntoIterator<Item = Machine>, time: Millis) {
    let others = Vec::from_iter(others.into_iter().filter(|other| *other != node));
    fault(format_args!(
        "n{node} is cut off from the machines {others:?} for {time} ms"
    ));
    // Nodes route around a lasting cut, so only its beginning excuses lost messages.
    excuses::grant_lost_messages(time.min(12_000));
    others.iter().for_each(|other| sever(node, *other, time));
}

pub(crate) fn cut_database(nodes: impl IntoIterator<Item = Machine>, time: Millis) {
    let nodes = Vec::from_iter(nodes);
    fault(format_args!(
        "the database is cut off from the nodes {nodes:?} for {time} ms"
    ));
    for node in nodes {
        excuse_absence(node, time);
        sever(node, DATABASE, time);
    }
}

fn sever(one: Machine, other: Machine, time: Millis) {
    Condition::Cut(one, other).hold(time);
    Condition::Cut(other, one).hold(time);
}

pub(crate) fn set_clock(node: Machine, ahead: i64) {
    fault(format_args!("the clock of n{node} is {ahead} ms ahead"));
    nodes::set_skew(node, ahead);
}

/// Makes a supervised task panic after it has been polled `after` times.
pub(crate) fn panic_task(node: Machine, task: &'static str, after: u64) {
    panics::arm(node, task, after, |node, task| {
        fault(format_args!("{task:?} panics"));
        Situation::TaskPanicked.count();
        // After a panic, the ownership task gives up its shards, and a node without a gateway may be considered dead.
        if ["ownership", "the gateway"].contains(&task) {
            excuses::grant(node, setup().lease);
        }
    });
}

/// Makes the actor of a run panic, or the shard actor above it.
pub(crate) fn panic_actor(node: Machine, run: RunId, is_shard: bool) {
    let Some(server) = nodes::server(node).filter(|_| PANICKED.with(|runs| runs.insert(run)))
    else {
        return;
    };
    fault(format_args!(
        "the {} actor of {run} panics",
        if is_shard { "shard" } else { "run" }
    ));
    Situation::ActorPanicked.count();
    excuses::grant(node, 0);
    match is_shard {
        true => server.node.runtime().panic_shard(run),
        false => server.node.runtime().panic_run(run),
    }
}
