//! Outages of the node, and of the way to it, while a worker lives.

use std::sync::atomic::{AtomicI64, Ordering};

use tokio::time::{sleep, timeout};

use super::workflows::pay;
use super::*;

const SECOND: Duration = Duration::from_secs(1);

fn payment() -> Value {
    json!({ "idempotent": false, "timeout": "2s", "lease": "6s" })
}

impl Shop {
    /// The node after it was away for a minute.
    async fn after_outage(self) -> Self {
        let before = self.clock.clone();
        let clock = Clock::new(move || before.now().after(60 * SECOND));
        Self { clock, ..self }.crash().await
    }

    async fn with_settable_clock() -> (Self, Arc<AtomicI64>) {
        let (start, offset) = (
            Instant::now(),
            Arc::new(AtomicI64::new(1_750_000_000_000_000)),
        );
        let read = offset.clone();
        let clock =
            Clock::new(move || Timestamp(read.load(Ordering::Relaxed)).after(start.elapsed()));
        (
            Self::on(MemoryStore::new(), Config::default(), clock).await,
            offset,
        )
    }

    async fn cut_poll(&self, task: &Value) {
        // The first poll may get news.
        self.question(json!({ "holding": [task], "wait": "100ms" }))
            .await;
        let poll = self.question(json!({ "holding": [task] }));
        timeout(SECOND * 9 / 10, poll).await.unwrap_err();
    }
}

#[tokio::test(start_paused = true)]
async fn a_function_keeps_its_lease_over_a_cut_only_while_it_pays() {
    for (has_paid, crashes, seconds) in [
        (false, false, 15.1),
        (false, true, 15.1),
        (true, false, 4.0),
    ] {
        let mut shop = Shop::of_workflow(json!({})).await;
        let (run, task) = shop.begin().await;
        shop.entry(&task, pay()).await;
        if has_paid {
            shop.entry(
                &task,
                json!({ "n": 2, "results": [{ "id": "a", "attempt": 1 }] }),
            )
            .await;
        }
        if crashes {
            shop = shop.crash().await;
        }
        sleep(SECOND).await;
        let begun = Instant::now();
        shop.cut_poll(&task).await;
        shop.until(&run, "step_attempt_lost").await;
        assert!(
            (begun.elapsed().as_secs_f64() - seconds).abs() < 0.5,
            "{:?}",
            begun.elapsed()
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_task_gets_one_more_lease_after_an_outage_of_its_node() {
    for (session, seconds, counts) in [
        ("s", 5, true),
        ("timed-s", 5, true),
        ("s", 7, false),
        ("timed-s", 7, false),
    ] {
        let shop = Shop::open(payment()).await;
        shop.start(json!({})).await;
        let task = shop.take(session).await;
        let shop = shop.after_outage().await;
        sleep(seconds * SECOND).await;
        assert_eq!(
            shop.complete(&task).await,
            counts,
            "{session} after {seconds} s"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn an_omitted_task_is_given_again_after_its_timeout_only_to_a_timed_worker() {
    for (session, again) in [("timed-s", 1), ("s", 0)] {
        let shop = Shop::open(payment()).await;
        shop.start(json!({})).await;
        shop.take(session).await;
        let shop = shop.after_outage().await;
        let answer =
            later(shop.question(json!({ "session": session, "holding": [], "wait": "2s" }))).await;
        assert_eq!(count(&answer), again, "{answer}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_delayed_result_counts_only_if_its_worker_has_timed_it() {
    for (session, counts) in [("timed-s", true), ("s", false)] {
        let shop = Shop::open(payment()).await;
        shop.start(json!({})).await;
        let task = shop.take(session).await;
        sleep(5 * SECOND).await;
        assert_eq!(shop.complete(&task).await, counts, "{session}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_timeout_is_recorded_when_it_is_reported_or_a_lease_later() {
    for (reports, seconds) in [(true, 2.0), (false, 8.0)] {
        let shop = Shop::open(merged(payment(), json!({ "max_parallel": 1 }))).await;
        let run = shop.start(json!({})).await;
        let (task, begun) = (shop.take("timed-s").await["task"].take(), Instant::now());
        let poll = json!({ "session": "timed-s", "holding": [task] });
        while shop.question(poll.clone()).await["stop"][0]["reason"] != "timeout" {
            assert!(begun.elapsed() < 20 * SECOND);
            // A repeat of the report is harmless.
            for _ in 0..2 * usize::from(reports) {
                let path = format!("/work/{}/timeout", task.as_str().unwrap());
                assert_eq!(shop.post(&path, &json!({})).await.status, 204);
            }
        }
        took(begun, seconds);
        assert_eq!(
            shop.run(&run).await["error"],
            "a: no result within the timeout of 2s; if the step needs longer, raise its `timeout`"
        );
        shop.start(json!({})).await;
        assert_eq!(
            count(&shop.question(poll).await),
            0,
            "the call goes on, and keeps its place"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_cut_before_a_pause_of_the_node_still_shortens_the_lease() {
    let (shop, offset) = Shop::with_settable_clock().await;
    shop.declare(json!({ "idempotent": true, "lease": "20s" }))
        .await;
    let run = shop.start(json!({})).await;
    let task = shop.take("s").await;
    shop.cut_poll(&task["task"]).await;
    sleep(SECOND).await;
    offset.fetch_add(5_000_000, Ordering::Relaxed);
    let begun = Instant::now();
    shop.until(&run, "step_attempt_lost").await;
    took(begun, 3.0);
}

#[tokio::test(start_paused = true)]
async fn a_lease_runs_on_when_the_clock_is_set() {
    for hours in [2, -2] {
        let (shop, offset) = Shop::with_settable_clock().await;
        shop.declare(json!({ "idempotent": false, "lease": "6s" }))
            .await;
        let run = shop.start(json!({})).await;
        shop.take("s").await;
        sleep(SECOND).await;
        offset.fetch_add(hours * 3_600_000_000, Ordering::Relaxed);
        let begun = Instant::now();
        shop.until(&run, "run_failed").await;
        took(begun, 6.0);
    }
}

#[tokio::test(start_paused = true)]
async fn closed_connections_poison_no_call_of_a_living_worker() {
    let shop = Shop::open(json!({})).await;
    shop.start(json!({})).await;
    for attempt in 1..=3 {
        let task = shop.take("s").await;
        assert_eq!(task["attempt"], attempt);
        shop.cut_poll(&task["task"]).await;
        sleep(5 * SECOND).await;
        assert_eq!(shop.complete(&task).await, attempt == 3);
    }
}
