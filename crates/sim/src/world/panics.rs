//! Injects panics into a node's supervised tasks. Any other panic fails the seed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::scheduler::{self, Process};
use super::{Global, Machine, fail, now, setup};

/// The message of an injected panic. The actors use the same message when they are asked to panic.
const ASKED: &str = "asked to panic";

/// Called with the node and the task, right before the panic.
type Witness = fn(Machine, &'static str);
type Task = (Machine, &'static str);

static TASKS: Global<BTreeSet<&str>> = Global::new();
/// For each task that is due to panic: how many more fail points it may pass, and the function to call first.
static ARMED: Global<BTreeMap<Task, (u64, Witness)>> = Global::new();

struct Simulated;

impl crane_system::testing::Machine for Simulated {
    fn boot_time(&self) -> Duration {
        scheduler::uptime()
    }

    fn fail_point(&self, task: &'static str) {
        TASKS.with(|tasks| tasks.insert(task));
        let node = Process::current().machine;
        let due = ARMED.with(|armed| match armed.get_mut(&(node, task))? {
            (0, _) => armed.remove(&(node, task)),
            (left, _) => {
                *left -= 1;
                None
            }
        });
        if let Some((_, witness)) = due.filter(|_| now() < setup().end) {
            witness(node, task);
            panic!("{ASKED}");
        }
    }
}

pub(crate) fn install() {
    crane_system::testing::replace(&Simulated);
    std::panic::set_hook(Box::new(|panic| {
        // A killed process runs no destructors, so what happens in them does not count.
        if panic.payload_as_str() != Some(ASKED) && !Process::current().is_dead() {
            fail!("", "something has {panic}");
        }
    }));
}

/// The names of all supervised tasks that have run so far.
pub(crate) fn tasks() -> Vec<&'static str> {
    TASKS.with(|tasks| tasks.iter().copied().collect())
}

/// Makes a task of a node panic after it has passed `after` fail points.
pub(crate) fn arm(node: Machine, task: &'static str, after: u64, witness: Witness) {
    ARMED.with(|armed| armed.insert((node, task), (after, witness)));
}
