//! Requests, runs, steps and tasks while the node's memory for large values is full.

use crane_actors::memory::{Hold, Memory};

use super::*;

const MIB: usize = 1 << 20;
/// Longer than the time limits of requests and of the steps here.
const LONG: Duration = Duration::from_secs(100);

impl Shop {
    fn memory(&self) -> &Memory {
        self.api.node.runtime().memory()
    }

    /// Takes all room, once the runs have given theirs back.
    async fn fill_memory(&self) -> Hold {
        let hold = self.memory().hold();
        hold.cover(self.config.limits.memory_bytes).await;
        hold
    }

    /// Holds that the work waits while the memory is full, and that a small run does not. Returns its result.
    async fn held_up<T>(&self, full: Hold, work: impl Future<Output = T>) -> T {
        let mut work = std::pin::pin!(work);
        assert!(tokio::time::timeout(LONG, &mut work).await.is_err());
        assert_eq!(self.memory().in_use().waiters, 1);
        assert_eq!(
            self.ended(&one("echo", &json!({ "t": "x".repeat(100_000) })))
                .await["status"],
            "completed"
        );
        drop(full);
        work.await
    }

    /// Starts a run that needs its large input when it gets the signal `go`, and lets it fall asleep.
    async fn asleep(&self, tool: &str) -> String {
        let steps = json!([
            { "id": "go", "wait": { "signal": "go" } },
            { "id": "a", "tool": tool, "depends_on": ["go"], "timeout": "5s", "input": { "t": "${input.t}" } },
        ]);
        let id = self
            .submit(&json!({ "input": { "t": "x".repeat(MIB) }, "plan": { "steps": steps } }))
            .await;
        self.until(&id, "step_waiting").await;
        id
    }

    async fn go(&self, id: &str) {
        let answer = self
            .post(&format!("/runs/{id}/signals/go"), &json!({}))
            .await;
        assert!(answer.status.is_success(), "{answer:?}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn a_large_request_waits_beyond_its_time_limit() {
    let shop = Shop::open(json!({})).await;
    let (full, message) = (
        shop.fill_memory().await,
        one("echo", &json!({ "t": "x".repeat(MIB) })),
    );
    let id = shop.held_up(full, shop.submit(&message)).await;
    shop.until(&id, "run_completed").await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn a_run_waits_for_its_values_and_can_be_cancelled_meanwhile() {
    let shop = Shop::open(json!({})).await;
    let (id, cancelled) = (shop.asleep("echo").await, shop.asleep("echo").await);
    let full = shop.fill_memory().await;
    shop.go(&cancelled).await;
    let cancel = Request::delete(format!("{BASE}/runs/{cancelled}"));
    shop.call(cancel.body(Body::empty()).unwrap()).await;
    shop.until(&cancelled, "run_cancelled").await;
    shop.go(&id).await;
    let events = shop.held_up(full, shop.until(&id, "run_completed")).await;
    assert!(!events.contains(&"step_attempt_failed"), "{events:?}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn waiting_does_not_use_up_the_timeout_of_a_task() {
    let shop = Shop::open(json!({ "lease": "10m" })).await;
    let id = shop.asleep("t").await;
    shop.go(&id).await;
    let task = shop.take("s").await;
    let path = format!("/work/{}", task["task"].as_str().unwrap());
    let input = shop.held_up(shop.fill_memory().await, async {
        // This request has a time limit of its own, after which a worker asks again.
        loop {
            let answer = shop.get(&format!("{path}/input")).await;
            if answer.status != 503 {
                break answer.json();
            }
        }
    });
    let input = input.await;
    assert_eq!(input["t"].as_str().map(str::len), Some(MIB));
    let (full, path) = (shop.fill_memory().await, format!("{path}/output"));
    let answer = shop.held_up(full, shop.ask("PUT", &path, &input)).await;
    assert_eq!(answer.json()["refused"], json!([]));
    let events = shop.until(&id, "run_completed").await;
    assert!(!events.contains(&"step_attempt_failed"), "{events:?}");
    assert!(shop.get(&format!("/runs/{id}/result")).await.json() == input);
}

#[tokio::test(start_paused = true)]
async fn a_busy_run_gives_its_memory_to_those_who_wait() {
    let shop = Shop::open(json!({})).await;
    let steps = json!([
        { "id": "a", "tool": "sleep", "input": { "milliseconds": 20_000 } },
        { "id": "b", "tool": "echo", "depends_on": ["a"], "input": { "n": "${input.t | length}" } },
    ]);
    let id = shop
        .submit(&json!({ "input": { "t": "x".repeat(MIB) }, "plan": { "steps": steps } }))
        .await;
    assert!(shop.memory().in_use().bytes > MIB);
    drop(
        tokio::time::timeout(Duration::from_secs(5), shop.fill_memory())
            .await
            .unwrap(),
    );
    assert_eq!(shop.memory().in_use().bytes, 0);
    shop.until(&id, "run_completed").await;
    assert_eq!(shop.run(&id).await["result"]["n"], MIB);
}

#[tokio::test(start_paused = true)]
async fn a_response_counts_until_it_is_sent() {
    let shop = Shop::open(json!({})).await;
    let id = shop.asleep("echo").await;
    drop(shop.fill_memory().await);
    let request = get(&format!("/runs/{id}/input"))
        .body(Body::empty())
        .unwrap();
    let part = shop.send(request).await.into_body().frame().await;
    assert!(shop.memory().in_use().bytes > MIB);
    drop(part);
    assert_eq!(shop.memory().in_use().bytes, 0);
}
