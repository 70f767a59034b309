//! The cases of schedules. Clock changes are tested in the core.

use super::*;

/// A plan that ticks every ten seconds, and returns the second of its tick.
fn plan(rule: &str, value: &str) -> Value {
    json!({ "schedule": { "every": "10s", rule: value }, "steps": [{ "id": "a", "tool": "echo" }], "output": "${run.scheduled_at[17:19]}" })
}

async fn schedule(node: &Timed) -> Value {
    node.get("/schedules").await.json()[0].take()
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn starts_one_run_for_a_tick_when_two_tickers_run() {
    for overlap in ["skip", "allow", "cancel"] {
        let mut node = Timed::new().await;
        node.put_plan("p", &plan("overlap", overlap)).await;
        node.tick();
        assert_eq!(node.after(35, "result").await, "10 20 30");
        let schedule = schedule(&node).await;
        assert_eq!(
            [&schedule["started_total"], &schedule["skipped_total"]],
            [3, 0]
        );
    }
}

#[tokio::test(start_paused = true)]
async fn shows_ticks_in_the_zone_of_the_schedule() {
    let node = Timed::new().await;
    let stored = node
        .put_plan("p", &plan("timezone", "Europe/Berlin"))
        .await
        .json();
    let ticks = [1, 2, 3, 4, 5].map(|n| format!("2026-07-01T02:00:{n}0+02:00"));
    assert_eq!(stored["schedule"]["next_ticks"], json!(ticks));
    assert_eq!(
        node.get("/plans/p").await.json()["schedule"],
        stored["schedule"]
    );
    assert_eq!(node.after(15, "scheduled_at").await, ticks[0]);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn obeys_overlap_for_ticks_and_for_run_now() {
    for (overlap, statuses, skipped, now) in [
        ("skip", "waiting", 2, 409),
        ("queue", "waiting pending", 1, 409),
        ("allow", "waiting waiting waiting", 0, 201),
        ("cancel", "cancelled cancelled waiting", 0, 201),
    ] {
        let node = Timed::new().await;
        let mut plan = plan("overlap", overlap);
        plan["steps"] = waits();
        node.put_plan("p", &plan).await;
        assert_eq!(node.after(35, "status").await, statuses);
        assert_eq!(
            each(&schedule(&node).await["skipped"], "reason"),
            json!(vec!["overlap"; skipped])
        );
        assert_eq!(node.order("/plans/p/run").await.status, now);
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn catches_up_when_no_node_was_up() {
    for (rule, results, skipped) in [
        ("last", "30 40", 2),
        ("all", "10 20 30 40", 0),
        ("none", "40", 3),
    ] {
        let mut node = Timed::new().await;
        node.tickers.shutdown().await;
        node.put_plan("p", &plan("catch_up", rule)).await;
        assert_eq!(node.after(33, "result").await, "");
        node.tick();
        let found = node.after(12, "result").await;
        // Paused time gives them the same age.
        let mut found = Vec::from_iter(found.split(' '));
        found.sort_unstable();
        assert_eq!(found.join(" "), results);
        let times = Vec::from_iter(
            (1..=skipped)
                .rev()
                .map(|n| format!("2026-07-01T00:00:{n}0Z")),
        );
        assert_eq!(each(&schedule(&node).await["skipped"], "at"), json!(times));
    }
}

#[tokio::test(start_paused = true)]
async fn misses_nothing_while_it_is_paused() {
    let node = Timed::new().await;
    node.put_plan("p", &plan("catch_up", "last")).await;
    assert_eq!(node.order("/plans/p/pause").await.json()["paused"], true);
    node.put_plan("p", &plan("catch_up", "all")).await;
    assert_eq!(node.after(25, "result").await, "");
    node.order("/plans/p/resume").await;
    assert_eq!(node.after(10, "result").await, "30");
    assert_eq!(schedule(&node).await["skipped_total"], 0);
}

#[tokio::test(start_paused = true)]
async fn uses_a_changed_plan_from_the_next_tick() {
    let node = Timed::new().await;
    let mut plan = plan("overlap", "allow");
    plan["steps"] = json!([{ "id": "a", "wait": "8s" }]);
    node.put_plan("p", &plan).await;
    assert_eq!(node.after(15, "result").await, "-");
    plan["output"] = json!("new");
    node.put_plan("p", &plan).await;
    assert_eq!(node.after(10, "result").await, "10 -");
    plan["schedule"].take();
    node.put_plan("p", &plan).await;
    assert_eq!(node.after(20, "result").await, "10 new");
}

#[tokio::test(start_paused = true)]
async fn runs_once_when_submitted_and_refuses_what_never_comes() {
    let node = Timed::new().await;
    let mut plan = plan("jitter", "1s");
    node.submit(&json!({ "plan": plan })).await;
    assert_eq!(node.after(15, "result").await, "00");
    plan["schedule"] = json!({ "cron": "0 0 31 4 *" });
    assert_eq!(
        node.put_plan("p", &plan).await.invalid(),
        ["plan.schedule.cron"]
    );
}

#[tokio::test(start_paused = true)]
async fn applies_the_concurrency_key_to_ticks() {
    for (overflow, reason, results) in [
        ("queue", "overlap", "first 10 30"),
        ("refuse", "refused", "first 30"),
    ] {
        let node = Timed::new().await;
        let mut plan = plan("overlap", "skip");
        plan["concurrency"] = json!({ "key": "k", "overflow": overflow });
        node.put_plan("p", &plan).await;
        let holder = json!({ "concurrency": { "key": "k" }, "steps": [{ "id": "a", "wait": "24s" }], "output": "first" });
        node.submit(&json!({ "plan": holder })).await;
        assert_eq!(node.after(35, "result").await, results);
        assert_eq!(schedule(&node).await["skipped"][0]["reason"], reason);
    }
}

#[tokio::test(start_paused = true)]
async fn gives_a_queued_run_by_hand_the_time_of_its_start() {
    let node = Timed::new().await;
    let mut plan = plan("overlap", "allow");
    plan["concurrency"] = json!({ "key": "k" });
    plan["steps"] = json!([{ "id": "a", "wait": "7s" }]);
    node.submit(&json!({ "plan": plan })).await;
    node.after(1, "result").await;
    node.submit(&json!({ "plan": plan })).await;
    plan["schedule"].take();
    node.after(1, "result").await;
    node.submit(&json!({ "plan": plan })).await;
    assert!(node.after(1, "scheduled_at").await.ends_with("Z - -"));
    assert_eq!(node.after(30, "result").await, "00 07 14");
}

#[tokio::test(start_paused = true)]
async fn skips_overlapping_ticks_after_a_stall() {
    let node = Timed::new().await;
    let mut plan = plan("overlap", "skip");
    plan["steps"] = waits();
    node.put_plan("p", &plan).await;
    assert_eq!(node.after(1, "status").await, "");
    // No task runs meanwhile.
    tokio::time::advance(Duration::from_secs(32)).await;
    assert_eq!(node.after(2, "status").await, "waiting");
    assert_eq!(
        each(&schedule(&node).await["skipped"], "reason"),
        json!(["overlap", "overlap"])
    );
}

#[tokio::test(start_paused = true)]
async fn keeps_a_tick_that_waits_for_its_jitter_over_an_edit() {
    let node = Timed::new().await;
    let mut plan = plan("jitter", "9s");
    node.put_plan("p", &plan).await;
    // Just behind the first tick.
    tokio::time::sleep(Duration::from_millis(9_510)).await;
    assert_eq!(node.after(0, "result").await, "");
    plan["schedule"]["overlap"] = json!("allow");
    node.put_plan("p", &plan).await;
    assert_eq!(node.after(9, "result").await, "10");
}
