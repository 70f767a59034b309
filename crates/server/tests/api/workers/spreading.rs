//! Which worker gets a function, and what a function holds that stays in its worker.

use super::*;

impl Shop {
    async fn start_workflows(&self, count: usize) {
        for _ in 0..count {
            self.submit(&json!({ "workflow": "t" })).await;
        }
    }

    /// Polls as a session that holds these functions, and adds those that it gets. Returns how many they are.
    async fn poll(&self, session: &str, held: &mut Vec<Value>, wait: &str) -> usize {
        let question =
            json!({ "session": session, "workflow_slots": 1000, "holding": held, "wait": wait });
        let answer = self.question(question).await;
        let tasks = answer["tasks"].as_array().unwrap();
        held.extend(tasks.iter().map(|task| task["task"].clone()));
        tasks.len()
    }

    /// What two sessions get of one new run. The first has been asking for longer.
    async fn compete(&self, first: &mut Vec<Value>, second: &mut Vec<Value>) -> (usize, usize) {
        let (first, second, ()) = tokio::join!(
            self.poll("s", first, "3s"),
            later(self.poll("b", second, "2s")),
            later(later(self.start_workflows(1)))
        );
        (first, second)
    }
}

#[tokio::test(start_paused = true)]
async fn a_worker_that_is_alone_gets_all_new_functions_at_once() {
    let (shop, mut held) = (Shop::of_workflow(json!({})).await, Vec::new());
    shop.poll("s", &mut held, "1ms").await;
    shop.start_workflows(60).await;
    assert_eq!(shop.poll("s", &mut held, "1ms").await, 60);
}

#[tokio::test(start_paused = true)]
async fn the_first_worker_leaves_a_backlog_to_others_for_a_moment() {
    let (shop, mut held) = (Shop::of_workflow(json!({})).await, Vec::new());
    shop.start_workflows(60).await;
    later(async {}).await;
    let begun = Instant::now();
    assert_eq!(shop.poll("s", &mut held, "5s").await, 16);
    assert_eq!(shop.poll("s", &mut held, "5s").await, 44);
    took(begun, 0.3);
}

#[tokio::test(start_paused = true)]
async fn workers_that_poll_in_turn_share_a_backlog() {
    let (shop, mut held) = (Shop::of_workflow(json!({})).await, [vec![], vec![], vec![]]);
    for round in 0..5 {
        for (session, held) in ["a", "b", "c"].into_iter().zip(&mut held) {
            shop.poll(session, held, "1ms").await;
        }
        if round == 0 {
            shop.start_workflows(60).await;
        }
    }
    assert_eq!(held.map(|held| held.len()), [26, 18, 16]);
}

#[tokio::test(start_paused = true)]
async fn a_function_goes_to_the_worker_with_the_fewest_at_work() {
    let (shop, mut first, mut second) = (Shop::of_workflow(json!({})).await, vec![], vec![]);
    shop.start_workflows(3).await;
    assert_eq!(shop.poll("s", &mut first, "1s").await, 3);
    assert_eq!(shop.compete(&mut first, &mut second).await, (0, 1));
    // They send no entries, so they soon count no more, unlike one that has just begun.
    for _ in 0..4 {
        tokio::join!(
            shop.poll("s", &mut first, "5s"),
            shop.poll("b", &mut second, "5s")
        );
    }
    shop.start_workflows(1).await;
    assert_eq!(shop.poll("b", &mut second, "1s").await, 1);
    let (to_second, to_first, ()) = tokio::join!(
        shop.poll("b", &mut second, "3s"),
        later(shop.poll("s", &mut first, "2s")),
        later(later(shop.start_workflows(1)))
    );
    assert_eq!((to_first, to_second), (1, 0));
}

#[tokio::test(start_paused = true)]
async fn a_function_may_stay_unless_it_holds_a_limited_place() {
    for (limit, cap, may_stay) in [
        (None, "other", true),
        (Some(5), "other", false),
        (None, "t", false),
    ] {
        let shop = Shop::open(json!({ "workflow": {}, "max_parallel": limit })).await;
        let cap = json!({ "on": [cap], "parallel": 5 });
        assert!(shop.ask("PUT", "/caps/c", &cap).await.status.is_success());
        shop.start_workflows(1).await;
        let task = shop.take_function("s").await;
        let accepts = task["accepts"].as_array().unwrap();
        assert_eq!(accepts.contains(&json!("stay")), may_stay, "{cap}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_function_that_stays_leaves_its_slot_in_a_full_node() {
    let mut config = Config::default();
    config.limits.active_runs = 1;
    let shop = Shop::configured(config, json!({ "workflow": {} })).await;
    let (run, task) = shop.begin().await;
    let after = shop.entry(&task, workflows::pay()).await["after"].take();
    let wait = json!({
        "n": 2,
        "after": after,
        "results": [{ "id": "a", "attempt": 1, "output": 7 }],
        "calls": [{ "id": "w", "wait": { "signal": "go" } }],
    });
    let after = shop.entry(&task, wait).await["after"].take();
    shop.start_workflows(1).await;
    let mut held = vec![task.clone()];
    assert_eq!(shop.poll("s", &mut held, "3s").await, 1);
    shop.post(&format!("/runs/{run}/signals/go"), &json!(5))
        .await;
    // The other run gives the slot back in turn.
    tokio::time::sleep(Duration::from_secs(3)).await;
    let fetched = shop.entry(&task, json!({ "n": 3, "after": after })).await;
    assert_eq!(fetched["record"][0]["output"], 5, "{fetched}");
}
