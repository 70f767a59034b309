//! Tasks that were lost with their workers are kept apart, and only a loss that they suffer alone counts.

use super::*;

impl Shop {
    /// A node on which `t` has a short lease and a long timeout, with `count` runs that have just lost their worker.
    async fn with_suspects(count: usize, step: Value) -> (Self, Vec<String>) {
        let shop = Self::open(json!({ "lease": "3s", "timeout": "10h" })).await;
        let mut runs = Vec::new();
        for _ in 0..count {
            runs.push(shop.start(step.clone()).await);
        }
        let mut held = Vec::new();
        while held.len() < count {
            shop.take_more("dead", &mut held, "1s").await;
        }
        for run in &runs {
            shop.until(run, "step_attempt_lost").await;
        }
        (shop, runs)
    }

    /// One poll of a session with many free slots, which adds its new tasks to `held`.
    async fn take_more(&self, session: &str, held: &mut Vec<Value>, wait: &str) {
        let holding = Vec::from_iter(held.iter().map(|task| &task["task"]));
        let poll = json!({
            "session": session, "holding": holding, "wait": wait, "slots": 1_000, "workflow_slots": 1_000,
        });
        let answer = self.question(poll).await;
        held.extend(answer["tasks"].as_array().unwrap().iter().cloned());
    }

    /// Polls until the session holds `count` tasks.
    async fn take_until(&self, session: &str, held: &mut Vec<Value>, count: usize) {
        let begun = Instant::now();
        while held.len() < count {
            assert!(begun.elapsed().as_secs() < 70, "{} tasks", held.len());
            self.take_more(session, held, "1s").await;
        }
    }

    /// For each loss of a run, whether it has counted.
    async fn counted(&self, run: &str) -> Vec<bool> {
        let request = get(&format!("/runs/{run}/events")).header("accept", "application/json");
        let listed = self.call(request.body(Body::empty()).unwrap()).await.text;
        let flags = listed.split(r#""suspected":"#).skip(1);
        flags.map(|rest| rest.starts_with("true")).collect()
    }
}

#[tokio::test(start_paused = true)]
async fn each_worker_gets_one_suspect_and_all_healthy_tasks() {
    let (shop, runs) = Shop::with_suspects(3, json!({})).await;
    let (mut first, mut second) = (Vec::new(), Vec::new());
    shop.take_more("a", &mut first, "1s").await;
    shop.take_more("b", &mut second, "1s").await;
    assert_eq!((first.len(), second.len()), (1, 1));
    let is_taken = |run: &&String| [&first, &second].iter().any(|it| it[0]["run_id"] == **run);
    let last = runs.iter().find(|run| !is_taken(run)).unwrap();
    let shown = shop.run(last).await;
    let wait = &shown["execution_log"][0]["waiting_for"];
    assert_eq!(wait["kind"], "all_busy", "{shown}");
    assert!(
        wait["text"]
            .as_str()
            .unwrap()
            .contains("lost with its worker")
    );

    let healthy = [shop.start(json!({})).await, shop.start(json!({})).await];
    shop.take_until("a", &mut first, 3).await;
    assert!(
        first[1..]
            .iter()
            .all(|it| healthy.iter().any(|run| it["run_id"] == *run))
    );
    assert!(shop.complete(&first.remove(0)).await);
    shop.take_more("a", &mut first, "0s").await;
    assert_eq!(first[2]["run_id"], *last);
}

#[tokio::test(start_paused = true)]
async fn many_suspects_do_not_queue_behind_one_that_runs_for_hours() {
    let (shop, _) = Shop::with_suspects(100, json!({})).await;
    // The time without a worker does not count.
    tokio::time::sleep(Duration::from_secs(20)).await;
    let (mut held, begun) = (Vec::new(), Instant::now());
    shop.take_until("a", &mut held, 2).await;
    assert!(begun.elapsed().as_secs() >= 4 && held.len() < 5);
    shop.take_until("a", &mut held, 100).await;
    assert!(begun.elapsed().as_secs() <= 15);
}

#[tokio::test(start_paused = true)]
async fn a_suspect_is_not_kept_beyond_its_start_within() {
    let (shop, _) = Shop::with_suspects(3, json!({ "start_within": "4s" })).await;
    let mut held = Vec::new();
    shop.take_until("a", &mut held, 3).await;
    assert!(held.iter().all(|task| task["attempt"] == 2));
}

#[tokio::test(start_paused = true)]
async fn a_loss_beside_another_suspect_does_not_count_also_after_a_restart() {
    let (shop, runs) = Shop::with_suspects(2, json!({})).await;
    shop.take_until("a", &mut Vec::new(), 2).await;
    tokio::time::sleep(Duration::from_secs(5)).await;
    let shop = shop.crash().await;
    let mut held = Vec::new();
    shop.take_until("b", &mut held, 1).await;
    shop.take_more("b", &mut held, "1s").await;
    assert_eq!(held.len(), 1);
    tokio::time::sleep(Duration::from_secs(5)).await;
    for run in &runs {
        let alone = (held[0]["run_id"] == *run).then_some(true);
        let expected = Vec::from_iter([true, false].into_iter().chain(alone));
        assert_eq!(shop.counted(run).await, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_function_that_waits_or_gets_further_lets_the_next_suspect_in() {
    let shop = Shop::open(json!({ "workflow": {}, "lease": "3s" })).await;
    let inner = json!({ "n": 1, "calls": [{ "id": "w", "workflow": "t" }] });
    let (_, parent) = shop.begin().await;
    shop.entry(&parent, inner.clone()).await;
    let mut held = vec![json!({ "task": parent })];
    shop.take_until("s", &mut held, 2).await;
    let other = shop.submit(&json!({ "workflow": "t" })).await;
    shop.take_until("s", &mut held, 3).await;
    shop.until(&other, "step_attempt_lost").await;
    tokio::time::sleep(Duration::from_secs(1)).await;

    // The parent repeats its call and waits. Each of the others makes its first call.
    let (mut held, begun) = (Vec::new(), Instant::now());
    for count in 1..=2 {
        shop.take_more("s", &mut held, "200ms").await;
        shop.take_more("s", &mut held, "200ms").await;
        assert_eq!(held.len(), count);
        let task = &held[count - 1];
        let entry = match task["workflow"]["recorded"] == true {
            true => inner.clone(),
            false => workflows::pay(),
        };
        shop.entry(&task["task"], entry).await;
    }
    shop.take_until("s", &mut held, 3).await;
    assert!(begun.elapsed().as_secs() < 2);
}

#[tokio::test(start_paused = true)]
async fn a_suspect_does_not_queue_behind_one_that_waits_for_it() {
    let shop = Shop::open(json!({ "workflow": {}, "lease": "3s" })).await;
    let inner = json!({ "n": 1, "calls": [{ "id": "w", "workflow": "t" }] });
    let (run, parent) = shop.begin().await;
    shop.entry(&parent, inner.clone()).await;
    later(shop.take_function("other")).await;
    shop.until(&run, "step_attempt_lost").await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    // The inner function goes first, to a worker that dies again once the parent is running elsewhere.
    shop.take_function("third").await;
    let mut held = Vec::new();
    shop.take_until("s", &mut held, 1).await;
    shop.entry(&held[0]["task"], inner).await;
    let begun = Instant::now();
    shop.take_until("s", &mut held, 2).await;
    assert!(begun.elapsed().as_secs() < 4);
    assert_eq!(held[1]["attempt"], 3);
}
