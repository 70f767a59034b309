//! Tasks, leases and stops of sessions that most nodes hear of only once a second.

use super::*;

/// Calls between ten nodes for each of some tasks that come one after another.
async fn calls_for_a_task(session: Value) -> usize {
    const TASKS: usize = 20;
    let fleet = Fleet::start(10, json!({})).await;
    fleet.introduce(0, "s").await;
    let before = fleet.calls();
    for number in 0..TASKS {
        let name = number.to_string();
        let (task, _) = tokio::join!(
            fleet.take(0, json!({ "session": session })),
            fleet.task_at(number % 10, &name)
        );
        let result = json!({ "session": session, "results": [{ "task": task, "output": 1 }] });
        assert_eq!(fleet.work(0, &result).await["refused"], json!([]));
    }
    (fleet.calls() - before) / TASKS
}

#[tokio::test(start_paused = true)]
async fn a_task_costs_fewer_calls_than_there_are_nodes() {
    let relayed = calls_for_a_task(json!("s")).await;
    assert!(relayed < 9, "{relayed}");
    // The control: requests without a session go to all nodes.
    let broadcast = calls_for_a_task(Value::Null).await;
    assert!(broadcast > 18, "{broadcast}");
}

#[tokio::test(start_paused = true)]
async fn heartbeats_at_any_node_keep_a_task_and_silence_loses_it() {
    let fleet = Fleet::start(3, json!({ "lease": "3s", "timeout": "1h" })).await;
    fleet.introduce(0, "s").await;
    let run = fleet.task_at(1, "x").await;
    let task = fleet.take(0, json!({})).await;
    for _ in 0..6 {
        let answer = fleet.poll(0, json!({ "holding": [task] })).await;
        assert_eq!(answer["heartbeat_ms"], 1_000);
        assert_eq!(answer["tasks"], json!([]));
    }
    for node in [0, 2] {
        for _ in 0..6 {
            let heartbeat = json!({ "session": "s", "holding": [task] });
            assert_eq!(fleet.work(node, &heartbeat).await["stop"], json!([]));
            sleep(SECOND).await;
        }
    }
    assert!(!fleet.has_event(&run, "step_attempt_lost").await);
    let next = fleet
        .poll(2, json!({ "session": "next", "wait": "5s" }))
        .await;
    assert_eq!(next["tasks"][0]["attempt"], 2, "{next}");
}

#[tokio::test(start_paused = true)]
async fn the_next_poll_gets_the_tasks_of_a_lost_answer() {
    let fleet = Fleet::start(3, json!({ "idempotent": false })).await;
    fleet.introduce(0, "s").await;
    fleet.task_at(1, "x").await;
    let task = fleet.take(0, json!({})).await;
    for node in [0, 0, 2, 0] {
        // Polls are numbered by the clock, which stands still otherwise.
        sleep(SECOND / 100).await;
        assert_eq!(fleet.take(node, json!({ "wait": "0s" })).await, task);
    }
    let named = fleet.poll(0, json!({ "holding": [task] })).await;
    assert_eq!(named["tasks"], json!([]));
}

#[tokio::test(start_paused = true)]
async fn a_stop_ends_the_open_poll_and_is_repeated_while_the_task_is_named() {
    let fleet = Fleet::start(3, json!({})).await;
    fleet.introduce(0, "s").await;
    let run = fleet.task_at(1, "x").await;
    let task = fleet.take(0, json!({})).await;
    let cancel = async {
        sleep(SECOND + SECOND / 10).await;
        let path = format!("/runs/{run}");
        fleet.nodes[1].call(change("DELETE", &path)).await;
        Instant::now()
    };
    let (answer, cancelled) = tokio::join!(fleet.poll(0, json!({ "holding": [task] })), cancel);
    assert!(cancelled.elapsed() < SECOND / 2);
    let stop = json!([{ "task": task, "reason": "run_cancelled" }]);
    assert_eq!(answer["stop"], stop);
    let again = json!({ "holding": [task], "wait": "0s" });
    assert_eq!(fleet.poll(0, again).await["stop"], stop);
    let heartbeat = json!({ "session": "s", "holding": [task] });
    assert_eq!(fleet.work(2, &heartbeat).await["stop"], stop);
    let dropped = fleet.poll(0, json!({ "wait": "0s" })).await;
    assert_eq!(dropped["stop"], json!([]));
}

#[tokio::test(start_paused = true)]
async fn a_task_stays_with_its_worker_when_the_next_owner_hears_of_the_poll_late() {
    for (owner, knows_the_move) in [(1, true), (1, false), (0, true)] {
        let fleet = Fleet::start(3, json!({})).await;
        fleet.introduce(0, "s").await;
        let run = fleet.task_at(owner, "x").await;
        let task = fleet.take(0, json!({})).await;
        fleet.hand_over(&run, owner, 2).await;
        if knows_the_move {
            fleet.network.settle();
        }
        let other = json!({ "session": "other", "wait": "3s" });
        assert_eq!(fleet.poll(2, other.clone()).await["tasks"], json!([]));
        let full = json!({ "holding": [task], "slots": 0, "wait": "0s" });
        fleet.poll(0, full).await;
        assert_eq!(fleet.poll(2, other.clone()).await["tasks"], json!([]));
        // The control: a poll that omits the task gives it back.
        fleet.poll(0, json!({ "slots": 0, "wait": "0s" })).await;
        assert_eq!(fleet.take(2, other).await, task);
    }
}

#[tokio::test(start_paused = true)]
async fn a_worker_does_not_get_a_task_that_it_holds_from_the_next_owner() {
    for is_named in [true, false] {
        let fleet = Fleet::start(3, json!({})).await;
        let shard = fleet
            .task_at(1, "x")
            .await
            .parse::<RunId>()
            .unwrap()
            .shard();
        // The journal shows that the task waits, and not that it is taken.
        sleep(2 * SECOND).await;
        let task = fleet.take(0, json!({})).await;
        let (from, to) = (fleet.nodes[1].api.node.runtime(), &fleet.nodes[2].api);
        let fence = from.owned().into_iter().find(|fence| fence.shard == shard);
        from.stop_shard(fence.unwrap());
        let fence = fleet.store.acquire(vec![shard]).await.unwrap()[0];
        to.node.runtime().open_shard(fence, Vec::new());
        // The frontend has not heard of the move, so it does not name the task to the new owner.
        let holding = Vec::from_iter(is_named.then_some(&task));
        let answer = fleet
            .poll(0, json!({ "holding": holding, "wait": "3s" }))
            .await;
        let tasks = answer["tasks"].as_array().unwrap();
        assert_eq!(tasks.len(), usize::from(!is_named), "{answer}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_hint_passes_from_busy_workers_to_a_free_one() {
    let fleet = Fleet::start(3, json!({})).await;
    for number in 0..30 {
        fleet.introduce(number % 2, &format!("busy-{number}")).await;
    }
    let submit = async {
        sleep(2 * SECOND + SECOND / 10).await;
        fleet.task_at(2, "x").await;
        Instant::now()
    };
    let (_, submitted) = tokio::join!(fleet.take(1, json!({})), submit);
    // Before the sweeper tells everybody.
    assert!(submitted.elapsed() < crane_core::limits::TASK_SWEEP);
}

#[tokio::test(start_paused = true)]
async fn slots_that_are_sent_to_another_node_reach_the_open_poll() {
    let fleet = Fleet::start(3, json!({})).await;
    fleet.task_at(1, "x").await;
    let free = async {
        sleep(2 * SECOND).await;
        fleet.work(2, &json!({ "session": "s", "slots": 1 })).await;
        Instant::now()
    };
    let (_, freed) = tokio::join!(fleet.take(0, json!({ "slots": 0 })), free);
    assert!(freed.elapsed() < SECOND / 2);
}

#[tokio::test(start_paused = true)]
async fn a_worker_moves_to_a_node_whose_clock_is_behind() {
    let start = Instant::now();
    let fleet = Fleet::with(3, json!({}), |node, options| {
        options.clock = clock(
            start,
            if node == 0 {
                30 * SECOND
            } else {
                Duration::ZERO
            },
        );
    })
    .await;
    for _ in 0..3 {
        fleet.introduce(0, "s").await;
        sleep(SECOND / 10).await;
    }
    fleet.task_at(2, "x").await;
    // This node has not heard of the last polls, so its first number is too low.
    let first = fleet.poll(1, json!({})).await;
    if first["tasks"] == json!([]) {
        fleet.take(1, json!({})).await;
    }
    assert!(start.elapsed() < 10 * SECOND);
}

#[tokio::test(start_paused = true)]
async fn a_node_that_was_unreachable_serves_the_session_again() {
    let fleet = Fleet::start(3, json!({})).await;
    fleet.introduce(0, "s").await;
    let outage = async {
        fleet.network.down("n1");
        fleet.task_at(1, "x").await;
        sleep(2 * SECOND).await;
        fleet.network.up("n1");
        Instant::now()
    };
    let (first, back) = tokio::join!(fleet.poll(0, json!({})), outage);
    assert_eq!(first["tasks"], json!([]));
    fleet.take(0, json!({})).await;
    assert!(back.elapsed() < 2 * SECOND);
}

#[tokio::test(start_paused = true)]
async fn a_cut_poll_shortens_the_lease_at_a_node_that_has_not_heard_of_it() {
    let fleet = Fleet::start(3, json!({ "lease": "1h", "timeout": "1h" })).await;
    fleet.introduce(0, "s").await;
    fleet.task_at(1, "x").await;
    let task = fleet.take(0, json!({})).await;
    let poll = fleet.poll(0, json!({ "holding": [task] }));
    tokio::time::timeout(SECOND / 100, poll).await.unwrap_err();
    let next = fleet
        .poll(2, json!({ "session": "next", "wait": "5s" }))
        .await;
    assert_eq!(next["tasks"][0]["attempt"], 2, "{next}");
}
