//! The settings of a seed's cluster, and the times at which load and faults begin and end.

use std::sync::OnceLock;

use super::{Machine, Millis, below};

/// When load and faults begin. Until then the cluster forms, and declarations spread.
pub(crate) const START: Millis = 8_000;
/// Longer than any seed.
pub(crate) const FOR_EVER: Millis = 1_000_000;

static SETUP: OnceLock<Setup> = OnceLock::new();

#[derive(Clone, Debug)]
pub(crate) struct Setup {
    pub(crate) nodes: Machine,
    /// If set, clients and workers know the address of this node only.
    pub(crate) entry: Option<Machine>,
    /// When load and faults end.
    pub(crate) end: Millis,
    /// How long runs and the cluster may take to settle after `end`. It is too short for the hourly sweeps to help.
    pub(crate) patience: Millis,
    /// The longest time between two faults.
    pub(crate) fault_gap: Millis,
    /// The factor by which each workload multiplies its usual load.
    pub(crate) load: u64,
    /// The longest delay to or from the database when there is no fault.
    pub(crate) store_delay: Millis,
    pub(crate) lease: Millis,
    pub(crate) task_lease: Millis,
    pub(crate) drain_timeout: Millis,
    pub(crate) active_runs: usize,
    pub(crate) inline_bytes: usize,
    /// By default, it is so high that no task is poisoned, however many faults interrupt it.
    pub(crate) lost_attempts: u32,
    /// Whether all faults are orderly, so that no request may fail.
    pub(crate) is_orderly: bool,
}

impl Default for Setup {
    /// Three nodes with Crane's default settings.
    fn default() -> Self {
        Self {
            nodes: 3,
            entry: None,
            end: START + 24_000,
            patience: 180_000,
            fault_gap: 4_000,
            load: 1,
            store_delay: 2,
            lease: 3_000,
            task_lease: 15_000,
            drain_timeout: 20_000,
            active_runs: 10_000,
            inline_bytes: 16 << 10,
            lost_attempts: 50,
            is_orderly: false,
        }
    }
}

impl Setup {
    pub(crate) fn of(nodes: Machine) -> Self {
        Self {
            nodes,
            ..Self::default()
        }
    }

    pub(crate) fn install(self) {
        SETUP.set(self).expect("a seed has one setup");
    }

    pub(crate) fn all_nodes(&self) -> impl Iterator<Item = Machine> + use<> {
        1..=self.nodes
    }

    pub(crate) fn any_node(&self) -> Machine {
        self.entry
            .unwrap_or_else(|| 1 + below(self.nodes.into()) as Machine)
    }

    /// A node other than `one`, if there is another.
    pub(crate) fn other_node(&self, one: Machine) -> Machine {
        1 + (one + below(u64::from(self.nodes - 1)) as Machine) % self.nodes
    }

    /// When all work must have ended.
    pub(crate) fn deadline(&self) -> Millis {
        self.end + self.patience
    }
}

pub(crate) fn setup() -> &'static Setup {
    SETUP.get().expect("the setup is installed first")
}
