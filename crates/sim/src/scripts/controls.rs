//! Negative controls: scripts that must fail, to prove that the simulation detects violations. The patches in
//! `reversals` serve the same purpose.

use serde_json::json;

use crate::cluster::database::{self, Fate, STORE};
use crate::cluster::tools::NARROW;
use crate::faults::acts;
use crate::scenario::{begin, finish};
use crate::workloads::steps::{chain, completed, effect, submission, submit};
use crate::world::conditions::Condition;
use crate::world::setup::{FOR_EVER, START, Setup};
use crate::world::{setup, sleep, sleep_until};

/// The first write of a run arrives after its node was killed and its shard has moved.
async fn write_arrives_late(is_fenced: bool) {
    begin(Setup {
        nodes: 2,
        lease: 20_000,
        ..Setup::default()
    })
    .await;
    if !is_fenced {
        STORE.unfence();
    }
    sleep_until(START).await;
    database::set_trap(|node, statement| {
        database::appends(statement).next()?;
        Condition::Down(node).hold(FOR_EVER);
        acts::kill(node);
        Some(Fate {
            before: 15_000,
            ..Fate::PROMPT
        })
    });
    let _ = submission("late", &chain([effect("a")]))
        .patience(100)
        .at(setup().any_node())
        .await;
    sleep(16_000).await;
    finish().await;
}

pub(super) async fn a_store_without_fences_is_found() {
    write_arrives_late(false).await;
}

pub(super) async fn fences_refuse_a_former_owner() {
    write_arrives_late(true).await;
}

pub(super) async fn a_second_payment_is_found() {
    begin(Setup::of(1)).await;
    let run = submit("once", &chain([json!({ "id": "a", "tool": NARROW.name })])).await;
    completed(run).await;
    NARROW.call(run, "a", &format!("{run}/a/1"), 0).await;
}

pub(super) async fn a_thread_is_found() {
    std::thread::spawn(|| ());
}
