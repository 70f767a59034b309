//! Scripts for network partitions, in which some nodes cannot reach each other.

use serde_json::json;

use crate::checks::journal;
use crate::faults::acts;
use crate::scenario::begin;
use crate::workloads::proxy;
use crate::workloads::steps::{completed, submit};
use crate::world::setup::{FOR_EVER, START, Setup};
use crate::world::{OUTSIDE, ensure, sleep, sleep_until};

/// Workers reach only node 1, which reaches node 2 only through node 3. For a run on node 2, the nodes must therefore
/// relay the worker's claim of the task, its reports of the workflow's calls, and its requests to models.
pub(super) async fn workers_get_tasks_across_a_cut_link() {
    begin(Setup {
        entry: Some(1),
        ..Setup::of(3)
    })
    .await;
    sleep_until(START).await;
    acts::cut(2, [OUTSIDE, 1], FOR_EVER);
    acts::cut(3, [OUTSIDE], FOR_EVER);
    proxy::PROGRAM.deploy(1).await;
    sleep(10_000).await;
    for number in 0.. {
        let run = submit(&format!("far{number}"), &json!({ "workflow": "research" })).await;
        if journal::look(run, |journal| journal.owner()) == 2 {
            completed(run).await;
            return ensure!(
                journal::look(run, |journal| journal.owner()) == 2,
                run,
                "has moved, so nothing was relayed"
            );
        }
    }
}
