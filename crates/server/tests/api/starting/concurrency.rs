//! The cases of concurrency keys.

use crane_store::{RowQuery, RowWrite, Table, Write, commit};

use super::*;

fn message(customer: &str, limit: usize, overflow: &str) -> Value {
    let concurrency = json!({ "key": "${input.customer}", "limit": limit, "overflow": overflow });
    json!({ "plan": { "concurrency": concurrency, "steps": waits() }, "input": { "customer": customer } })
}

impl Timed {
    async fn several<const N: usize>(&self, limit: usize, overflow: &str) -> [String; N] {
        let mut runs = Vec::new();
        for _ in 0..N {
            runs.push(self.submit(&message("ada", limit, overflow)).await);
            self.statuses().await;
        }
        runs.try_into().unwrap()
    }

    async fn statuses(&self) -> String {
        self.after(1, "status").await
    }

    async fn finish(&self, run: &str) {
        assert_eq!(
            self.order(&format!("/runs/{run}/signals/go")).await.status,
            202
        );
    }

    async fn cancel(&self, run: &str) {
        self.api
            .node
            .runtime()
            .cancel(run.parse().unwrap())
            .await
            .unwrap();
        self.statuses().await;
    }

    /// All rows of lines, as writes that restore them.
    async fn lines(&self) -> Vec<RowWrite> {
        let mut writes = Vec::new();
        for table in (0..16).map(|number| format!("crane.lines.{number}")) {
            for row in self
                .api
                .node
                .store()
                .rows(RowQuery::shared(&*table))
                .await
                .unwrap()
            {
                writes.push(RowWrite::new(
                    Table::shared(&*table),
                    [(row.key, Some(row.value))].into(),
                ));
            }
        }
        writes
    }

    async fn restore(&self, lines: Vec<RowWrite>) {
        for write in lines {
            commit(self.api.node.store(), Write::Rows(write))
                .await
                .unwrap();
        }
    }
}

#[tokio::test(start_paused = true)]
async fn admits_in_order_up_to_the_limit() {
    let node = Timed::new().await;
    let [a, b, c, d, e] = node.several(2, "queue").await;
    let other = node.submit(&message("bob", 2, "queue")).await;
    // Long enough that the next check by the timer comes too late.
    assert_eq!(
        node.after(17, "status").await,
        "waiting waiting pending pending pending waiting"
    );
    let why = node.get(&format!("/runs/{c}")).await.json()["waiting_for"].take();
    assert_eq!([&why["kind"], &why["text"]], ["concurrency", "ada"]);
    node.finish(&e).await;
    node.finish(&b).await;
    assert_eq!(
        node.statuses().await,
        "waiting completed waiting pending pending waiting"
    );
    node.cancel(&d).await;
    for run in [a, c, other] {
        node.finish(&run).await;
    }
    assert_eq!(
        node.statuses().await,
        "completed completed completed cancelled completed completed"
    );
    assert_eq!(node.lines().await, []);
}

#[tokio::test(start_paused = true)]
async fn changes_queued_runs_before_the_holder_in_bulk() {
    for action in ["cancel", "pause"] {
        let node = Timed::new().await;
        let [a, b, holder] = node.several(1, "queue").await;
        node.cancel(&b).await;
        node.cancel(&a).await;
        for run in [&a, &b] {
            node.order(&format!("/runs/{run}/retry")).await;
        }
        assert_eq!(node.statuses().await, "pending pending waiting");
        let filter = json!({ "status": ["pending", "waiting"] });
        let order = json!({ "action": action, "filter": filter, "expect": 3 });
        let bulk = node.post("/runs/bulk?wait=60s", &order).await.json();
        assert_eq!(bulk["result"]["succeeded"], 3, "{bulk}");
        let changed = each(&bulk["result"]["results"], "run_id");
        assert_eq!(changed, json!([b, a, holder]));
    }
}

#[tokio::test(start_paused = true)]
async fn queues_a_retry_behind_the_others() {
    let node = Timed::new().await;
    let [a, b, c] = node.several(1, "queue").await;
    for run in [&a, &c, &a] {
        node.cancel(run).await;
        assert_eq!(
            node.order(&format!("/runs/{run}/retry")).await.json()["status"],
            "pending"
        );
    }
    node.finish(&b).await;
    assert_eq!(node.statuses().await, "pending completed waiting");
    node.finish(&c).await;
    assert_eq!(node.statuses().await, "waiting completed completed");
}

#[tokio::test(start_paused = true)]
async fn refuses_without_using_up_the_idempotency_key() {
    let node = Timed::new().await;
    let keyed = async || {
        let mut request = post("/runs", &message("ada", 1, "refuse"));
        request
            .headers_mut()
            .insert("idempotency-key", "k".parse().unwrap());
        node.call(request).await
    };
    let [a] = node.several(1, "refuse").await;
    assert_eq!(
        keyed().await.refused(409, "conflict"),
        json!({ "key": "ada", "limit": 1, "holder": a })
    );
    node.cancel(&a).await;
    assert_eq!([keyed().await.status, keyed().await.status], [201, 200]);
    node.order(&format!("/runs/{a}/retry"))
        .await
        .refused(409, "conflict");
    assert_eq!(node.statuses().await, "cancelled waiting");
}

#[tokio::test(start_paused = true)]
async fn keeps_the_limit_when_many_arrive_at_once() {
    for (overflow, accepted) in [("refuse", 2), ("queue", 12), ("cancel_running", 12)] {
        let (node, message) = (Timed::new().await, message("ada", 2, overflow));
        futures_util::future::join_all((0..12).map(|_| node.post("/runs", &message))).await;
        let statuses = node.after(5, "status").await;
        assert_eq!(
            (
                statuses.split(' ').count(),
                statuses.matches("waiting").count()
            ),
            (accepted, 2)
        );
        assert_eq!(statuses.contains("pending"), overflow == "queue");
    }
}

#[tokio::test(start_paused = true)]
async fn cancels_the_oldest_runs() {
    let node = Timed::new().await;
    node.several::<4>(2, "cancel_running").await;
    assert_eq!(node.statuses().await, "cancelled cancelled waiting waiting");
}

#[tokio::test(start_paused = true)]
async fn clears_what_a_crash_has_left_in_a_line() {
    let node = Timed::new().await;
    let [a, b] = node.several(1, "queue").await;
    let left = node.lines().await;
    node.cancel(&b).await;
    node.cancel(&a).await;
    // The runs have ended on one node, and were never created on the other.
    for node in [node, Timed::new().await] {
        node.restore(left.clone()).await;
        node.several::<1>(1, "queue").await;
        assert!(node.after(20, "status").await.ends_with("waiting"));
    }
}

#[tokio::test]
async fn refuses_an_occupied_key_at_every_node() {
    let (_network, a, b, _) = spread::pair().await;
    let message = message("ada", 1, "refuse");
    a.submit(&message).await;
    for node in [&a, &b].repeat(8) {
        node.post("/runs", &message).await.refused(409, "conflict");
    }
}

#[tokio::test]
async fn refuses_invalid_keys() {
    let node = Bench::new().await;
    for key in [
        "${input.other}",
        "${input}",
        "${run.id}",
        "${steps.a.output}",
        "${input.customer * 99}",
    ] {
        let mut message = message("ada", 1, "queue");
        message["plan"]["concurrency"]["key"] = json!(key);
        assert_eq!(
            node.post("/runs", &message).await.invalid(),
            ["plan.concurrency.key"],
            "{key}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn queues_a_fork_by_its_own_input() {
    let node = Timed::new().await;
    let [a] = node.several(1, "queue").await;
    for customer in ["ada", "bob"] {
        node.post(
            &format!("/runs/{a}/fork"),
            &json!({ "input": { "customer": customer } }),
        )
        .await;
        node.statuses().await;
    }
    assert_eq!(node.statuses().await, "waiting pending waiting");
    node.cancel(&a).await;
    assert_eq!(node.statuses().await, "cancelled waiting waiting");
}

#[tokio::test(start_paused = true)]
async fn keeps_the_place_while_paused_and_while_undoing() {
    let node = Timed::new().await;
    let mut first = message("ada", 1, "queue");
    let undo = json!({ "tool": "sleep", "input": { "milliseconds": 5_000 } });
    first["plan"]["steps"] = json!([{ "id": "b", "tool": "echo", "undo": undo }, waits()[0]]);
    let a = node.submit(&first).await;
    node.statuses().await;
    let [b, _] = node.several(1, "queue").await;
    for run in [&a, &b] {
        node.order(&format!("/runs/{run}/pause")).await;
    }
    node.finish(&b).await;
    assert_eq!(node.statuses().await, "waiting waiting pending");
    node.order(&format!("/runs/{b}/resume")).await;
    node.cancel(&a).await;
    assert_eq!(node.statuses().await, "running pending pending");
    assert_eq!(node.after(5, "status").await, "cancelled completed waiting");
}

#[tokio::test(start_paused = true)]
async fn queues_child_runs_unless_their_parent_holds_the_key() {
    let node = Timed::new().await;
    let child = json!({ "schedule": { "every": "1s" }, "concurrency": { "key": "k" }, "steps": [{ "id": "a", "wait": "3s" }] });
    let steps =
        json!([{ "id": "all", "plan": "child", "for_each": [1, 2, 3], "child_runs": true }]);
    let mut plan = json!({ "plans": { "child": child }, "steps": steps });
    node.submit(&json!({ "plan": plan })).await;
    // Only the parent is listed. Its children take three seconds each, one after the other.
    assert_eq!(node.after(8, "status").await, "waiting");
    assert_eq!(node.after(5, "status").await, "completed");
    plan["concurrency"] = json!({ "key": "k" });
    node.submit(&json!({ "plan": plan })).await;
    assert!(
        node.after(2, "error")
            .await
            .contains("a run above it, holds the key")
    );
}
