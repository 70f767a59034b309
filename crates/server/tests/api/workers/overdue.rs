//! The order of delayed runs that are due together.

use super::super::cluster::Pair;
use super::*;

fn lines() -> [Value; 2] {
    ["thread", "concurrency"].map(|kind| json!({ kind: { "key": "k" } }))
}

/// Submits runs for these seconds after `first`, and returns them in the order in which they have to run.
async fn submit_for(bench: &Bench, first: Timestamp, seconds: &[u64]) -> Vec<String> {
    let mut runs = Vec::new();
    for second in seconds {
        let at = first.after(Duration::from_secs(*second)).to_string();
        runs.push((
            second,
            bench.submit(&json!({ "workflow": "t", "at": at })).await,
        ));
        // The paused clock has to tell the submissions apart.
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    runs.sort_by_key(|(second, _)| *second);
    runs.into_iter().map(|(_, run)| run).collect()
}

async fn assert_order(bench: &Bench, runs: &[String]) {
    let question = json!({ "session": "s", "tools": ["t"], "workflow_slots": 1, "wait": "20s" });
    for (position, run) in runs.iter().enumerate() {
        let task = bench.post("/work", &question).await.json()["tasks"][0].take();
        assert_eq!(task["run_id"], *run, "at {position}");
        let entries = json!({ "session": "s", "entries": [{ "task": task["task"], "end": {} }] });
        bench.post("/work/calls", &entries).await;
    }
}

#[tokio::test(start_paused = true)]
async fn overdue_runs_keep_their_order_over_a_restart_and_ended_ones_block_nothing() {
    for settings in lines() {
        let shop = Shop::of_workflow(settings).await;
        let first = shop.clock.now().after(Duration::from_secs(3600));
        // More than a page of them.
        let mut runs = submit_for(&shop, first, &[3, 1, 2].repeat(36)).await;
        let (cancelled, erased) = (runs.remove(0), runs.remove(0));
        // A retry is submitted anew.
        let retried = runs.remove(0);
        for (run, action) in [
            (&cancelled, ""),
            (&erased, ""),
            (&erased, "/erase"),
            (&retried, ""),
            (&retried, "/retry"),
        ] {
            let method = if action.is_empty() { "DELETE" } else { "POST" };
            let answer = shop
                .ask(method, &format!("/runs/{run}{action}"), &json!({}))
                .await;
            assert!(answer.status.is_success(), "{answer:?}");
        }
        runs.insert(33, retried);
        let far = submit_for(&shop, first, &[86_400]).await;
        let before = shop.clock.clone();
        let clock = Clock::new(move || before.now().after(Duration::from_secs(7200)));
        let shop = Shop { clock, ..shop }.crash().await;
        assert_order(&shop, &runs).await;
        let next = shop.submit(&json!({ "workflow": "t" })).await;
        assert_order(&shop, &[next]).await;
        assert_eq!(shop.run(&far[0]).await["status"], "waiting");
    }
}

#[tokio::test]
async fn runs_for_one_time_keep_their_order_across_nodes() {
    let checks = lines().map(|settings| async move {
        let pair = Pair::with(|shard| shard.0 % 2 == 0).await;
        let mut declaration = post("/tools/t", &json!({ "workflow": settings }));
        *declaration.method_mut() = axum::http::Method::PUT;
        pair.a.call(declaration).await;
        let (first, mut runs) = (Clock::system().now(), Vec::new());
        for bench in [&pair.a, &pair.b].repeat(4) {
            runs.append(&mut submit_for(bench, first, &[3]).await);
        }
        assert_order(&pair.a, &runs).await;
    });
    futures_util::future::join_all(checks).await;
}
