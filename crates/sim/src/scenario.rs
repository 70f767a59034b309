//! Runs the scenario of one seed: the cluster forms, workloads and faults run for a while, and then all runs must end
//! and the cluster must heal.

pub(crate) mod profiles;

use std::fmt::{self, Display};

use crate::checks::{journal, outcomes};
use crate::cluster::database::{self, STORE};
use crate::cluster::{health, nodes};
use crate::faults::{Fault, acts};
use crate::workloads::Workload;
use crate::world::conditions::{self, Condition};
use crate::world::scheduler::Process;
use crate::world::setup::{FOR_EVER, START, Setup};
use crate::world::{below, ensure, now, pick, setup, sleep, sleep_until};

/// The setup, faults and workloads that a seed chose at random.
pub(crate) struct Scenario {
    pub(crate) setup: Setup,
    pub(crate) faults: Vec<Fault>,
    pub(crate) workloads: Vec<Workload>,
    pub(crate) ending: Ending,
}

/// What stays broken when the faults end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ending {
    Healed,
    DeadNode,
    CutLink,
}

impl Scenario {
    pub(crate) async fn play(self) {
        begin(self.setup).await;
        let workloads = Vec::from_iter(
            self.workloads
                .iter()
                .map(|workload| Process::outside().spawn(workload.run())),
        );
        sleep_until(START).await;
        loop {
            sleep_until(setup().end.min(now() + below(setup().fault_gap))).await;
            if now() >= setup().end {
                break;
            }
            if !self.faults.is_empty() {
                pick(&self.faults).inject();
            }
        }
        let calm = conditions::last_end();
        self.ending.begin().await;
        for workload in workloads {
            workload.await.expect("a panic ends the seed");
        }
        sleep_until(calm).await;
        finish().await;
    }
}

/// Starts the cluster, and gives it a moment to form.
pub(crate) async fn begin(setup: Setup) {
    setup.install();
    nodes::start_all();
    sleep(1_500).await;
}

/// Requires that all runs end, also those that nobody waits for, and that the cluster heals.
pub(crate) async fn finish() {
    while let Some(run) = database::oldest_unfinished().await {
        ensure!(now() < setup().deadline(), run, "never ends");
        sleep(500).await;
    }
    health::until_healed().await;
    journal::all().into_iter().for_each(outcomes::check);
}

impl Ending {
    async fn begin(self) {
        let node = setup().any_node();
        match self {
            Self::Healed => {}
            Self::CutLink => acts::cut(node, [setup().other_node(node)], FOR_EVER),
            Self::DeadNode => {
                Condition::Down(node).hold(FOR_EVER);
                acts::kill(node);
                // A refused connection proves that the node is dead, so its shards must move well before a long lease
                // expires.
                if setup().lease >= 20_000 {
                    sleep(setup().lease / 2).await;
                    let (name, rows) = (format!("n{node}"), STORE.table().shards);
                    let owns = rows
                        .iter()
                        .flat_map(|row| &row.owner)
                        .any(|owner| owner.node.as_str() == name);
                    ensure!(
                        !owns,
                        name,
                        "keeps its shards although it is known to be dead"
                    );
                }
            }
        }
    }
}

impl Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fn list(items: &[impl Display]) -> String {
            Vec::from_iter(items.iter().map(ToString::to_string)).join(",")
        }
        writeln!(
            f,
            "faults: {}\nworkloads: {}",
            list(&self.faults),
            list(&self.workloads)
        )?;
        write!(f, "{:?}, {:?}", self.setup, self.ending)
    }
}
