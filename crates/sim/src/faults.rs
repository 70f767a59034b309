//! The faults that the simulation injects. A fault that may legitimately lose work records an *excuse*, which the
//! checks look up. All other faults may only cause delays.

pub(crate) mod acts;
pub(crate) mod retention;
pub(crate) mod rewind;

use crane_server::life::Phase;
use crane_store::memory::shared::Reply;
use strum::{Display, EnumString, VariantArray};

use crate::checks::{excuses, journal, ledger};
use crate::cluster::database::{self, Fate};
use crate::cluster::nodes;
use crate::workers;
use crate::world::conditions::Condition;
use crate::world::scheduler::Process;
use crate::world::{
    Machine, Millis, OUTSIDE, below, history, now, one_in, panics, pick, setup, sleep,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Display, EnumString, VariantArray)]
#[strum(serialize_all = "snake_case")]
pub(crate) enum Fault {
    Kill,
    /// Kills a node right after a worker took one of its tasks.
    KillOwner,
    /// A node's machine goes silent, so that connections to it hang instead of being refused.
    Vanish,
    Pause,
    /// Many pauses, each far shorter than a lease.
    Stalls,
    Drain,
    /// A drain while all other nodes are up.
    RollingRestart,
    /// Kills or pauses a node, or cuts it off from the database, while one of its writes is in flight.
    Ambush,
    /// A run actor or a shard actor panics while a write is on its way.
    ActorPanic,
    TaskPanic,
    /// Gossip, the gateway or ownership panics.
    ClusterPanic,
    CutPair,
    /// A node reaches no other node.
    Isolate,
    Resets,
    SlowNetwork,
    CutDatabase,
    DatabaseDown,
    SlowStore,
    LostAnswers,
    FailedReads,
    FullDisk,
    LostResponses,
    ProxyDown,
    ClockSkew,
    ClockJump,
    WorkerKill,
    WorkerPause,
    /// Workers are replaced, one by one, with another code version.
    Rollout,
    Retention,
    /// The database loses its last few seconds, and the rewind is marked as an operator would mark it.
    Rewind,
}

impl Fault {
    /// Injects this fault at a random node, for a random duration.
    pub(crate) fn inject(self) {
        let (node, time) = (setup().any_node(), 1 + below(pick(&[1_000, 5_000, 12_000])));
        match self {
            Self::Kill => acts::kill(node),
            Self::KillOwner => kill_owner(),
            Self::Vanish => vanish(node, time),
            Self::Pause => acts::pause(&nodes::process(node), time),
            Self::Stalls => stall(node),
            Self::Drain => acts::drain(node),
            Self::RollingRestart if setup().all_nodes().all(is_up) => acts::drain(node),
            Self::RollingRestart => {}
            Self::Ambush => ambush(time),
            Self::ActorPanic => ambush_actor(),
            Self::TaskPanic => acts::panic_task(node, pick(&panics::tasks()), below(6)),
            Self::ClusterPanic => acts::panic_task(
                node,
                pick(&["gossip", "the gateway", "ownership"]),
                below(6),
            ),
            Self::CutPair if one_in(3) => {
                acts::hold(Condition::Cut(node, setup().other_node(node)), time)
            }
            Self::CutPair => acts::cut(node, [setup().other_node(node)], time),
            Self::Isolate => acts::cut(node, setup().all_nodes(), time),
            Self::Resets => acts::hold(Condition::Resets(node), time / 10),
            Self::SlowNetwork => {
                setup()
                    .all_nodes()
                    .for_each(|node| excuses::grant(node, time));
                acts::hold(Condition::SlowNetwork, time);
            }
            Self::CutDatabase => acts::cut_database([node], time),
            Self::DatabaseDown => acts::cut_database(setup().all_nodes(), time),
            Self::SlowStore => acts::hold(Condition::SlowStore, time),
            Self::LostAnswers => acts::hold(Condition::LostAnswers, time),
            Self::FailedReads => acts::hold(Condition::FailedReads(node), time),
            Self::FullDisk => acts::hold(Condition::FullDisk, time / 3),
            Self::LostResponses => acts::hold(Condition::LostResponses, time),
            Self::ProxyDown => acts::hold(Condition::ProxyDown, time / 2),
            Self::ClockSkew => acts::set_clock(node, below(3_000) as i64 - 1_500),
            Self::ClockJump => acts::set_clock(
                node,
                pick(&[-86_400_000, -90_000, -20_000, 0, 20_000, 90_000, 86_400_000]),
            ),
            Self::WorkerKill | Self::WorkerPause if workers::living().is_empty() => {}
            Self::WorkerKill => acts::kill_process(&pick(&workers::living()).process),
            Self::WorkerPause => acts::pause(&pick(&workers::living()).process, 2 * time),
            Self::Rollout => roll_out(below(3), time),
            Self::Retention => retention::sweep(),
            Self::Rewind => rewind::begin(time),
        }
    }
}

fn is_up(node: Machine) -> bool {
    nodes::server(node).is_some_and(|server| {
        let (cluster, peers) = (server.cluster(), usize::from(setup().nodes - 1));
        server.life.phase() == Phase::Serving
            && cluster.has_joined()
            && cluster.peers().connected().len() == peers
    })
}

fn kill_owner() {
    Process::outside().spawn(async {
        while now() < setup().end {
            let since = now();
            sleep(200).await;
            if let Some(call) =
                ledger::select(|call| call.from >= since && call.is_in_worker()).first()
            {
                let owner = journal::look(call.run, |journal| journal.owner());
                // While the owner is down, the nodes that take over its shards must keep the task.
                Condition::Down(owner).hold(pick(&[0, 18_000]));
                return acts::kill(owner);
            }
        }
    });
}

fn vanish(node: Machine, time: Millis) {
    acts::cut(node, setup().all_nodes().chain([OUTSIDE]), time);
    Condition::Down(node).hold(time);
    acts::kill(node);
}

fn stall(node: Machine) {
    history::fault(format_args!("n{node} stalls again and again"));
    Condition::Paused.hold(4_000);
    Process::outside().spawn(async move {
        for _ in 0..12 {
            nodes::process(node).pause(below(200));
            sleep(300 + below(30)).await;
        }
    });
}

fn ambush(time: Millis) {
    let (mut spared, wants_new_run) = (0..below(8), one_in(2));
    database::set_trap(move |node, statement| {
        let is_wanted = match wants_new_run {
            true => database::appends(statement).any(|append| append.expected.0 == 0),
            false => !database::writes(statement).is_empty() && spared.next().is_none(),
        };
        is_wanted.then(|| {
            match below(4) {
                0 => acts::pause(&nodes::process(node), time),
                1 => acts::cut_database([node], time),
                _ => acts::kill(node),
            }
            Fate {
                before: below(pick(&[2, 50, 2_500])),
                after: 0,
                reply: pick(&[Reply::Answered, Reply::Lost]),
            }
        })
    });
}

fn ambush_actor() {
    let moment = below(3);
    database::set_trap(move |node, statement| {
        let append = database::appends(statement).find(|append| match moment {
            0 => append.expected.0 == 0,
            1 => append.summary.status.is_ended(),
            _ => true,
        })?;
        acts::panic_actor(node, append.run, one_in(2));
        Some(Fate {
            before: below(pick(&[2, 700])),
            ..Fate::PROMPT
        })
    });
}

fn roll_out(version: u64, time: Millis) {
    history::fault(format_args!(
        "version {version} is rolled out within {time} ms"
    ));
    workers::release(version);
    for worker in workers::living() {
        Process::outside().spawn(async move {
            sleep(below(time)).await;
            worker.stop();
        });
    }
}
