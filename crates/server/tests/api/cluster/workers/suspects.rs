//! One worker runs the suspects of several nodes, which have to hear of each other's.

use super::*;

/// How many of two lost tasks, each of another node, the next worker has after three seconds.
async fn running_together(has_reports: bool) -> usize {
    let fleet = Fleet::start(2, json!({ "lease": "3s", "timeout": "10h" })).await;
    let mut reports = JoinSet::new();
    for node in fleet.nodes.iter().filter(|_| has_reports) {
        let frontend = node.api.node.router().frontend().clone();
        reports.spawn(async move { frontend.report_suspects().await });
    }
    let mut held = Vec::new();
    for node in 0..2 {
        fleet.task_at(node, &format!("task{node}")).await;
        let poll = json!({ "session": "dead", "holding": held });
        held.push(fleet.take(0, poll).await);
    }
    sleep(6 * SECOND).await;
    held.clear();
    let begun = Instant::now();
    while begun.elapsed() < 3 * SECOND {
        let poll = json!({ "slots": 9, "holding": held, "wait": "500ms" });
        let answer = fleet.poll(0, poll).await;
        let tasks = answer["tasks"].as_array().unwrap();
        held.extend(tasks.iter().map(|task| task["task"].clone()));
    }
    held.len()
}

#[tokio::test(start_paused = true)]
async fn a_worker_gets_one_suspect_of_all_nodes() {
    assert_eq!(running_together(true).await, 1);
    assert_eq!(running_together(false).await, 2);
}
