//! What is left of a thread after its `keep`, and after erasing.

use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use crane_core::{RunId, limits};
use serde_json::{Value, json};

use super::rig::{Rig, thread};
use super::{column, delayed, inbox};
use crate::jobs::erasure::Subject;
use crate::mail::submit::{Derived, Request, SubmitError};
use crate::runtime::ThreadRefusal;
use crate::tests::world::World;
use crate::triggers::threads::{erasing, upkeep};

pub(super) const DAY: Duration = Duration::from_secs(24 * 3600);

pub(super) fn file(number: usize) -> Value {
    json!({ "$file": { "id": format!("{number:032x}") } })
}

/// Returns the report of the job.
pub(super) async fn erase(rig: &Rig, subject: Subject) -> Value {
    let request = Request {
        derived: Some(Box::new(Derived::Erase(subject))),
        ..Request::default()
    };
    let job = rig.node.ended(rig.submit(request).await.unwrap()).await;
    assert_eq!(job.error, None);
    json!(job.result)
}

async fn exists(rig: &Rig, run: RunId) -> bool {
    rig.runtime.summary(run).await.unwrap().is_some()
}

#[tokio::test]
async fn a_thread_expires_after_its_last_turn_but_not_while_one_is_delayed() {
    let rig = Rig::with(json!({ "keep": "10m" }), World::new()).await;
    let services = rig.services();
    upkeep::remove_expired(&services).await.unwrap();
    upkeep::sweep(&services).await.unwrap();
    assert_eq!(rig.faults.writes.load(SeqCst), 0);
    rig.turn(file(1)).await;
    let later = rig.submit(delayed(rig.message("never"))).await.unwrap();
    rig.node.world.pass(Duration::from_secs(1800));
    upkeep::remove_expired(&services).await.unwrap();
    assert_eq!(rig.state().await, json!([file(1)]));
    rig.runtime.cancel(later).await.unwrap();
    rig.settled().await;
    assert!(rig.runtime.thread(&thread()).await.unwrap().is_none());

    // A message that comes before the janitor begins a new thread.
    rig.turn("new").await;
    upkeep::remove_expired(&services).await.unwrap();
    assert_eq!(rig.state().await, json!(["new"]));
    assert_eq!(rig.turns().await.len(), 1);
    assert!(rig.keys("file/").await.is_empty());
    rig.node.world.pass(DAY);
    upkeep::remove_expired(&services).await.unwrap();
    assert_eq!(rig.keys("of/").await.len(), 4, "the head and three ids");
    assert!(rig.keys("named/").await.is_empty());
    rig.node.store.retire_ended();
    rig.node.world.pass(2 * DAY);
    upkeep::remove_expired(&services).await.unwrap();
    assert_eq!(rig.keys("").await, [""; 0]);
}

#[tokio::test]
async fn erasing_a_thread_that_has_expired_reaches_its_runs() {
    let rig = Rig::with(json!({ "keep": "10m" }), World::new()).await;
    let mut runs = Vec::new();
    for text in ["a", "b"] {
        runs.push(rig.turn(text).await);
        rig.settled().await;
        rig.node.world.pass(DAY);
        upkeep::remove_expired(&rig.services()).await.unwrap();
    }
    let writes = rig.faults.writes.load(SeqCst);
    upkeep::remove_expired(&rig.services()).await.unwrap();
    assert_eq!(rig.faults.writes.load(SeqCst), writes);
    let report = erase(&rig, Subject::Thread(thread().line())).await;
    assert_eq!(report["runs"], json!(runs.len()));
    assert_eq!(rig.keys("").await, [""; 0]);
}

#[tokio::test]
async fn a_thread_keeps_the_files_of_its_state_however_many_they_are() {
    let rig = Rig::start().await;
    let many = Vec::from_iter((0..2 * limits::WRITE_ROWS).map(file));
    for state in [&many[..], &many[..1]] {
        rig.send("a").await;
        rig.next().await.end(json!({ "state": state })).await;
        assert_eq!(rig.state().await, json!(state));
        assert_eq!(rig.keys("file/").await.len(), state.len());
    }
}

#[tokio::test]
async fn erasing_a_thread_removes_its_rows_and_its_runs_in_every_stage() {
    let rig = Rig::start().await;
    let mut runs = vec![rig.turn(file(1)).await, rig.send("failed").await];
    rig.next().await.fail().await;
    runs.extend([rig.send("running").await, rig.send("joined").await]);
    rig.next().await.call(inbox()).await;
    runs.push(rig.send("waiting").await);
    for _ in 0..2 {
        runs.push(rig.submit(delayed(rig.message("later"))).await.unwrap());
    }
    rig.runtime.cancel(runs[6]).await.unwrap();
    let report = erase(&rig, Subject::Thread(thread().line())).await;
    assert_eq!(report["runs"], json!(runs.len()));
    assert!(!report["note"].to_string().contains("state"));
    assert_eq!(rig.keys("").await, [""; 0]);
    for run in runs {
        assert!(!exists(&rig, run).await);
    }
    rig.turn("new").await;
    assert_eq!(rig.state().await, json!(["new"]));
}

#[tokio::test]
async fn a_thread_refuses_messages_and_admits_none_only_while_its_job_lasts() {
    let rig = Rig::start().await;
    let job = rig.node.submit(crate::tests::one("block")).await;
    rig.send("a").await;
    rig.send("b").await;
    let closed = erasing::close(&rig.services(), thread().line(), job).await;
    assert_eq!(closed.unwrap().unwrap_err().len(), 2);
    let refused = rig.submit(rig.message("never")).await;
    assert!(matches!(
        refused,
        Err(SubmitError::Thread(ThreadRefusal::Erasing { .. }))
    ));
    rig.next().await.append().await;
    assert!(rig.view().await.running.is_none());
    rig.runtime.cancel(job).await.unwrap();
    rig.next().await.append().await;
    assert_eq!(rig.state().await, json!(["a", "b"]));
}

#[tokio::test]
async fn erasing_a_run_removes_its_turn_and_leaves_the_state() {
    let rig = Rig::start().await;
    let (first, failed) = (rig.turn("a").await, rig.send(file(1)).await);
    rig.next().await.fail().await;
    for run in [first, failed] {
        let report = erase(&rig, Subject::Run(run)).await;
        assert!(report["note"].to_string().contains("state of its thread"));
    }
    assert!(rig.keys("file/").await.is_empty());
    rig.turn("b").await;
    assert_eq!(rig.state().await, json!(["a", "b"]));
    assert_eq!(column(&rig.turns().await, "number"), json!([3]));
}

#[tokio::test]
async fn erasing_a_tenant_removes_its_threads_after_retention_too_and_no_others() {
    let mut world = World::new();
    world.tenant_label = Some("customer".into());
    let rig = Rig::with(json!({}), world).await;
    rig.turn("stays").await;
    rig.settled().await;
    let others = rig.keys("").await;
    let labels = [("customer".to_owned(), "acme".to_owned())].into();
    let request = Request {
        labels,
        ..rig.message("goes")
    };
    rig.submit(request).await.unwrap();
    rig.next().await.append().await;
    rig.settled().await;
    for (tenant, count) in [(None, 2), (Some("acme"), 1), (Some(""), 1), (Some("x"), 0)] {
        let page = rig.runtime.threads(None, tenant, None, 9).await.unwrap();
        assert_eq!(page.threads.len(), count, "{tenant:?}");
    }
    rig.node.store.retire_ended();
    erase(&rig, Subject::Tenant("acme".to_owned())).await;
    assert_eq!(rig.keys("").await, others);
    assert_eq!(rig.state().await, json!(["stays"]));
}

#[tokio::test]
async fn erasing_a_turn_with_a_joined_message_reads_the_turns_once() {
    for is_retired in [false, true] {
        let rig = Rig::start().await;
        let (turn, _) = (rig.send("a").await, rig.send("joins").await);
        let mut function = rig.next().await;
        function.call(inbox()).await;
        function.append().await;
        for text in 0..3 {
            rig.turn(text).await;
        }
        rig.settled().await;
        if is_retired {
            rig.node.store.retire_ended();
        }
        rig.faults.scanned_turns.store(0, SeqCst);
        erase(&rig, Subject::Turn(thread().line(), turn)).await;
        assert_eq!(rig.faults.scanned_turns.load(SeqCst), 5);
        assert_eq!(column(&rig.turns().await, "number"), json!([3, 4, 5]));
    }
}

#[tokio::test]
async fn a_turn_is_removed_once_whether_it_was_settled_before_its_scan_or_after() {
    let (rig, line) = (Rig::start().await, thread().line());
    let (services, mut scans) = (rig.services(), Vec::new());
    for run in [rig.turn("before").await, rig.send("after").await] {
        scans.push((run, erasing::scan(&services, line, run).await.unwrap()));
    }
    rig.next().await.append().await;
    rig.turn("stays").await;
    for (run, scan) in scans {
        for is_kept in [true, false] {
            let removed = erasing::forget(&services, line, run, Some(&scan)).await;
            assert_eq!(removed.unwrap().is_some(), is_kept);
        }
    }
    assert_eq!(column(&rig.turns().await, "number"), json!([3]));
    assert_eq!(rig.view().await.turns, 1);
}
