//! A panic in each long-lived task: the task is started again, and does the work that it had before it.

use std::sync::atomic::AtomicBool;
use std::time::Duration;

use crane_core::ids::SHARD_COUNT;
use crane_core::run::Extent;
use crane_core::{NodeName, RunStatus, ShardId};
use crane_store::files::{NewFile, Survey, TABLES, Upload};
use crane_store::{RowQuery, tables};
use tokio::sync::Notify;

use super::threads::rig::{Port, Rig, until};
use super::*;
use crate::mail::runs::Runs;
use crate::observe::activity::{AuditKind, AuditNote};
use crate::support::alarms::Alarms;
use crate::support::lease::{Lease, Leased};
use crate::support::supervised::faults::assert_recovers;
use crate::triggers::concurrency::scope;
use crate::triggers::notify::subscription::Draft;

/// Lets the node reach its own runs, for as long as the result lives.
pub(super) fn connect(node: &Node) -> (Arc<Runtime>, Arc<dyn Runs>) {
    let runtime = Arc::new(node.runtime.clone());
    let port: Arc<dyn Runs> = Arc::new(Port(Arc::downgrade(&runtime)));
    runtime.connect(&port);
    (runtime, port)
}

async fn has_rows(node: &Node, table: &str) -> bool {
    let rows = node.store.rows(RowQuery::shared(table)).await;
    !rows.unwrap().is_empty()
}

async fn is_waiting(node: &Node) -> bool {
    node.store.counts().await.unwrap().get(&RunStatus::Waiting) == Some(&1)
}

fn with_key(tool: &str) -> Value {
    let mut plan = one(tool);
    plan["concurrency"] = json!({ "key": "k" });
    plan
}

#[tokio::test(start_paused = true)]
async fn an_alarm_rings_after_a_panic_of_its_task_or_of_another_alarm() {
    let (alarms, rung) = (
        Alarms::new(Duration::from_millis(50)),
        Arc::new(Notify::new()),
    );
    let set = || {
        let rung = rung.clone();
        alarms.set(move || rung.notify_one())
    };
    let _alarm = set();
    assert_recovers("alarms", rung.notified()).await;
    let _both = (alarms.set(|| panic!("as it should")), set());
    let rung = tokio::time::timeout(Duration::from_secs(60), rung.notified());
    rung.await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_step_that_waits_for_the_lease_starts() {
    let is_back = AtomicBool::new(false);
    let lease = Arc::new(Lease::new(Leased {
        left: Arc::new(move || Duration::from_secs(is_back.swap(true, Ordering::SeqCst).into())),
        fenced: Arc::new(|_| {}),
        wrote: Arc::new(|_| {}),
    }));
    assert_recovers("lease watcher", lease.wait()).await;
}

#[tokio::test]
async fn a_run_that_is_queued_for_its_key_starts() {
    let node = Node::start().await;
    node.submit(with_key("block")).await;
    node.world.wait_begun().await;
    let work = async {
        let queued = node.submit(with_key("echo")).await;
        node.world.open.add_permits(1);
        assert_eq!(node.ended(queued).await.status(), RunStatus::Completed);
    };
    assert_recovers("key keeper", work).await;
}

#[tokio::test]
async fn an_ended_run_that_the_keeper_had_taken_up_frees_its_key() {
    let node = Node::start().await;
    node.submit(with_key("block")).await;
    node.world.wait_begun().await;
    node.world.open.add_permits(1);
    let work = async {
        for number in 0..scope::TABLES {
            let table = format!("{}{number}", tables::LINES);
            until(async || !has_rows(&node, &table).await).await;
        }
    };
    assert_recovers("key keeper", work).await;
}

#[tokio::test]
async fn a_turn_that_the_keeper_had_taken_up_is_settled_and_the_next_one_starts() {
    let rig = Rig::start().await;
    rig.send("a").await;
    let first = rig.next().await;
    let work = async {
        first.append().await;
        rig.settled().await;
    };
    assert_recovers("thread keeper", work).await;
    rig.send("b").await;
    let second = rig.next().await;
    let work = async {
        rig.send("c").await;
        second.append().await;
        rig.next().await.append().await;
    };
    assert_recovers("thread keeper", work).await;
    assert_eq!(rig.state().await, json!(["a", "b", "c"]));
}

#[tokio::test]
async fn a_task_without_a_worker_is_recorded_as_waiting() {
    let rig = Rig::start().await;
    let work = async {
        rig.send("a").await;
        until(async || is_waiting(&rig.node).await).await;
    };
    assert_recovers("task sweeper", work).await;
}

#[tokio::test]
async fn a_held_run_is_offered_a_new_version() {
    let rig = Rig::start().await;
    rig.send("a").await;
    let entry = json!({
        "missed": { "id": "old", "reason": "it is gone" },
        "calls": [{ "id": "new", "tool": "block", "input": {} }],
    });
    rig.next_of(Some("1")).await.enter(entry).await;
    until(async || !rig.node.store.waits().await.unwrap().is_empty()).await;
    let work = async {
        rig.next_of(Some("2")).await;
    };
    assert_recovers("held runs", work).await;
}

#[tokio::test]
async fn a_waiting_run_is_woken_for_a_rewind() {
    let rig = Rig::start().await;
    rig.send("a").await;
    until(async || is_waiting(&rig.node).await).await;
    let (runtime, store) = (&rig.node.runtime, rig.node.store.as_ref());
    let work = async {
        let marked =
            crane_store::rewinds::mark(store, crane_core::Timestamp(0), Extent::Certain, "a test");
        marked.await.unwrap();
        let (listed, _) = runtime.rewound_runs(None, 1).await.unwrap();
        let rows = || store.rows(RowQuery::shared(tables::REWINDS));
        until(async || rows().await.unwrap().len() > usize::from(SHARD_COUNT)).await;
        assert!(
            runtime
                .load(listed[0])
                .await
                .unwrap()
                .unwrap()
                .is_held_by_rewind()
        );
    };
    assert_recovers("rewound runs", work).await;
}

#[tokio::test]
async fn the_runs_of_a_shard_that_was_taken_over_continue() {
    let (old, _other) = Rig::pair().await;
    old.send("a").await;
    let work = async {
        old.peer(ShardId(1)).await.next().await.append().await;
    };
    assert_recovers("shard reader", Box::pin(work)).await;
}

#[tokio::test]
async fn a_notification_that_was_left_behind_is_delivered() {
    let node = Node::start().await;
    node.runtime.put_plan("told", &one("block")).await.unwrap();
    let draft = Draft {
        plan: Some("told".to_owned()),
        events: vec!["run.completed".to_owned()],
        ..Draft::default()
    };
    node.runtime.put_subscription("all", draft).await.unwrap();
    node.ended(node.submit(one("echo")).await).await;
    // Its delivery cannot be created while the runs are not connected.
    let services = node.runtime.task_service().0.services;
    until(async || services.notifier.handed().is_empty()).await;
    let _connected = connect(&node);
    assert_recovers("notification sweeper", node.world.wait_begun()).await;
}

#[tokio::test]
async fn an_upload_from_before_the_start_is_removed() {
    let store = Arc::new(MemoryStore::new());
    let begun = START.before(Duration::from_secs(1));
    Upload::begin(store.clone(), NewFile::default(), begun)
        .await
        .unwrap();
    let work = async {
        let _node = Node::on(store.clone(), Arc::new(World::new()), Limits::default()).await;
        for table in 0..TABLES {
            until(async || Survey::of(store.as_ref(), table).await.unwrap().is_empty()).await;
        }
    };
    assert_recovers("file sweeper", work).await;
}

#[tokio::test]
async fn a_schedule_starts_its_run() {
    for task in ["schedules", "ticker"] {
        let (node, mut plan) = (Node::start().await, one("block"));
        let _connected = connect(&node);
        plan["schedule"] = json!({ "every": "1s" });
        node.runtime.put_plan("often", &plan).await.unwrap();
        let work = async {
            tokio::select! {
                () = node.runtime.keep_schedules() => unreachable!(),
                () = node.world.wait_begun() => {}
            }
        };
        assert_recovers(task, work).await;
    }
}

#[tokio::test]
async fn an_audit_entry_is_stored() {
    let node = Node::start().await;
    let audit = &node.runtime.activity().audit;
    audit.open(NodeName::new("a"));
    audit.record(AuditNote::new(AuditKind::Order, "cancel", "a run", ""));
    let is_stored = async || has_rows(&node, tables::AUDIT).await;
    assert_recovers("audit writer", until(is_stored)).await;
}
