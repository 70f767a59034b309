//! What a node remembers of lines and queued runs may be out of date, and must then change nothing.

use crane_core::{Json, Round, RunCommand, RunStatus};
use crane_store::{RowQuery, RowWrite, Table, Write, commit, tables};

use super::member::with_id;
use super::threads::delayed;
use super::threads::rig::until;
use super::*;
use crate::triggers::concurrency::local::RunRound;
use crate::triggers::concurrency::scope;

/// A node, and two runs without keys that stay open, in the order of their ids.
pub(crate) async fn open_runs() -> (Runtime, [RunRound; 2]) {
    let node = Node::start().await;
    let mut runs = [
        node.submit(one("block")).await,
        node.submit(one("block")).await,
    ];
    runs.sort_unstable();
    (node.runtime, runs.map(|run| (run, Round(1))))
}

pub(super) fn with_key(tool: &str, key: &str) -> Value {
    let mut plan = one(tool);
    plan["concurrency"] = json!({ "key": key });
    plan
}

/// The table, key and value of each row of all lines.
async fn rows(node: &Node) -> Vec<(String, String, Value)> {
    let mut all = Vec::new();
    for number in 0..scope::TABLES {
        let table = format!("{}{number}", tables::LINES);
        for row in node
            .store
            .rows(RowQuery::shared(table.as_str()))
            .await
            .unwrap()
        {
            all.push((table.clone(), row.key, row.value.to_value()));
        }
    }
    all
}

#[tokio::test]
async fn a_holder_that_another_node_has_added_keeps_its_place() {
    let node = Node::start().await;
    let first = node.submit(with_key("block", "k")).await;
    node.world.wait_begun().await;
    let next = node.submit(with_key("echo", "k")).await;
    let other = node.submit(one("block")).await;
    node.world.wait_begun().await;
    let (table, key, mut head) = rows(&node).await.remove(1);
    head["holders"] = json!([[first, 1], [other, 1]]);
    let write = RowWrite::new(
        Table::shared(table),
        [(key, Some(Json::from_value(&head)))].into(),
    );
    commit(node.store.as_ref(), Write::Rows(write))
        .await
        .unwrap();
    node.runtime
        .command(first, RunCommand::Cancel, None)
        .await
        .unwrap();
    until(async || rows(&node).await[1].2["holders"] == json!([[other, 1]])).await;
    assert_eq!(node.names(next).await, ["run_accepted"]);
    node.world.open.add_permits(2);
    assert_eq!(node.ended(next).await.status(), RunStatus::Completed);
}

#[tokio::test]
async fn a_repeated_request_leaves_the_lines_as_they_were() {
    let node = Node::start().await;
    let ended = node.submit(with_key("echo", "a")).await;
    node.ended(ended).await;
    let open = node.submit(with_key("block", "b")).await;
    node.world.wait_begun().await;
    until(async || rows(&node).await.len() == 1).await;
    let later = delayed(request(with_key("echo", "c")));
    let later = node.runtime.submit(later, false).await.unwrap().run.id;
    let before = rows(&node).await;
    for (id, key) in [(ended, "a"), (open, "b"), (open, "another"), (later, "c")] {
        let again = node
            .runtime
            .submit(with_id(id, with_key("echo", key)), false);
        assert!(!again.await.unwrap().created);
        assert_eq!(rows(&node).await, before, "{key}");
    }
}

#[tokio::test]
async fn a_stray_entry_neither_blocks_a_line_nor_gets_its_run_cancelled() {
    let node = Node::start().await;
    let _port = super::task_panics::connect(&node);
    let holder = node.submit(with_key("block", "k")).await;
    node.world.wait_begun().await;
    let other = node.submit(one("block")).await;
    node.world.wait_begun().await;
    let (table, key, mut head) = rows(&node).await.remove(0);
    head["waiting"] = json!(1);
    let line = key.trim_start_matches("head/").to_owned();
    let entry = json!({ "run": [other, 1], "since": crane_core::Timestamp(0) });
    let stray = [
        (key, head),
        (format!("entry/{line}/{:020}", 0), entry),
        (format!("ticket/{line}/{other}/1"), json!(0)),
    ];
    let stray = stray.map(|(key, value)| (key, Some(Json::from_value(&value))));
    let write = Write::Rows(RowWrite::new(Table::shared(table), stray.into()));
    commit(node.store.as_ref(), write).await.unwrap();
    let mut plan = with_key("echo", "k");
    plan["concurrency"]["overflow"] = json!("cancel_running");
    let newer = node.submit(plan).await;
    until(async || rows(&node).await.is_empty()).await;
    assert_eq!(node.ended(holder).await.status(), RunStatus::Cancelled);
    assert_eq!(node.ended(newer).await.status(), RunStatus::Completed);
    node.world.open.add_permits(2);
    assert_eq!(node.ended(other).await.status(), RunStatus::Completed);
}

#[tokio::test]
async fn a_line_that_is_longer_than_its_remembered_front_keeps_its_order() {
    let node = Node::start().await;
    node.submit(with_key("block", "k")).await;
    let mut queued = Vec::new();
    for _ in 0..3 * crane_core::limits::LINE_FRONT {
        queued.push(node.submit(with_key("effect", "k")).await);
    }
    for position in [20, 8, 7, 0] {
        let cancel = node
            .runtime
            .command(queued.remove(position), RunCommand::Cancel, None);
        cancel.await.unwrap();
    }
    queued.push(node.submit(with_key("effect", "k")).await);
    node.world.open.add_permits(1);
    until(async || rows(&node).await.is_empty()).await;
    let called = node.world.effects().into_iter().map(|(run, ..)| run);
    assert_eq!(Vec::from_iter(called), queued);
}

/// A head and its entries are read at different moments, so an equal head does not vouch for them.
#[tokio::test]
async fn the_stored_entries_prevail_over_the_remembered_ones() {
    let node = Node::start().await;
    node.submit(with_key("block", "k")).await;
    node.world.wait_begun().await;
    let second = node.submit(with_key("effect", "k")).await;
    let third = node.submit(with_key("effect", "k")).await;
    for _ in 0..100 {
        // Lets the keeper finish its reads.
        tokio::task::yield_now().await;
    }
    // Two entries, the head, and two tickets.
    let line = rows(&node).await;
    let swapped = [(0_usize, 1_usize), (1, 0), (3, 4), (4, 3)]
        .map(|(to, from)| (line[to].1.clone(), Some(Json::from_value(&line[from].2))));
    let write = RowWrite::new(Table::shared(line[0].0.clone()), swapped.into());
    commit(node.store.as_ref(), Write::Rows(write))
        .await
        .unwrap();
    node.world.open.add_permits(1);
    until(async || rows(&node).await.is_empty()).await;
    let called = node.world.effects().into_iter().map(|(run, ..)| run);
    assert_eq!(Vec::from_iter(called), [third, second]);
}
