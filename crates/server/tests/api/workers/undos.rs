//! Undos that wait for a body which its worker still holds, and the list of failed undos.

use crane_core::limits;

use super::*;

impl Shop {
    /// Cancels a run while the session `s` runs its step, whose undo echoes the output. Returns the run and the task.
    async fn cancel_held_step(&self) -> (String, Value) {
        let undo = json!({ "tool": "echo", "input": { "has_output": "${output is defined}" } });
        let run = self.start(json!({ "undo": undo })).await;
        let task = self.take("s").await["task"].take();
        self.cancel_and_begin_undoing(&run).await;
        (run, task)
    }

    async fn cancel_and_begin_undoing(&self, run: &str) {
        let path = format!("/runs/{run}");
        let cancelled = self.ask("DELETE", &path, &json!({})).await;
        assert!(cancelled.status.is_success(), "{cancelled:?}");
        self.until(run, "run_undoing").await;
    }

    /// Polls for this long as a worker that holds a task.
    async fn hold_for(&self, task: &Value, seconds: u64) {
        let until = Instant::now() + Duration::from_secs(seconds);
        while Instant::now() < until {
            let question = json!({ "holding": [task], "wait": "1s" });
            self.question(question).await;
        }
    }

    async fn return_late(&self, task: &Value) {
        let path = format!("/work/{}/late", task.as_str().unwrap());
        let answer = self.post(&path, &json!({ "output": 7 })).await;
        assert_eq!(answer.json()["kept"], true);
    }

    /// How many undos of a run have completed, have failed and are pending.
    async fn undos(&self, run: &str) -> [Value; 3] {
        let counts = self.run(run).await["undo"].take();
        ["completed", "failed", "pending"].map(|name| counts[name].clone())
    }

    async fn runs_with_failed_undos(&self) -> usize {
        let listed = self.get("/runs?failed_undos=true").await.json();
        listed.as_array().unwrap().len()
    }
}

#[tokio::test(start_paused = true)]
async fn an_undo_begins_when_the_worker_lets_go_of_the_body_also_after_a_crash() {
    let shop = Shop::open(json!({ "idempotent": true })).await;
    let (run, task) = shop.cancel_held_step().await;
    shop.hold_for(&task, 7).await;
    let shop = shop.crash().await;
    shop.hold_for(&task, 7).await;
    assert_eq!(shop.undos(&run).await, [0, 0, 1]);

    // The body ends during a poll. The node ends that early, and the next one shows it.
    let begun = Instant::now();
    shop.question(json!({ "holding": [task] })).await;
    shop.question(json!({ "holding": [], "wait": "0s" })).await;
    shop.until(&run, "run_cancelled").await;
    assert!(begun.elapsed() < 2 * limits::BODY_CHECK);
}

#[tokio::test(start_paused = true)]
async fn the_undo_of_a_local_step_waits_while_the_worker_holds_its_function() {
    let shop = Shop::of_workflow(json!({})).await;
    let (run, task) = shop.begin().await;
    let options = json!({ "idempotent": true, "undo": { "tool": "echo" } });
    let calls = json!([{ "id": "a", "step": "create", "options": options }]);
    shop.entry(&task, json!({ "n": 1, "calls": calls })).await;
    shop.cancel_and_begin_undoing(&run).await;
    shop.hold_for(&task, 3).await;
    assert_eq!(shop.undos(&run).await, [0, 0, 1]);
    shop.question(json!({ "holding": [], "wait": "0s" })).await;
    shop.until(&run, "run_cancelled").await;
    assert_eq!(shop.undos(&run).await, [1, 0, 0]);
}

#[tokio::test(start_paused = true)]
async fn an_undo_gets_the_late_output_that_it_has_waited_for() {
    let shop = Shop::open(json!({ "idempotent": true })).await;
    let (run, task) = shop.cancel_held_step().await;
    shop.hold_for(&task, 1).await;
    shop.return_late(&task).await;
    shop.until(&run, "run_cancelled").await;
    let undo = shop.get(&format!("/runs/{run}/steps/a:undo")).await.json();
    assert_eq!(undo["output"], json!({ "has_output": true }));
    assert_eq!(shop.undos(&run).await, [1, 0, 0]);
}

#[tokio::test(start_paused = true)]
async fn an_undo_that_began_after_a_lost_lease_fails_by_a_late_success() {
    let shop = Shop::open(json!({ "idempotent": true })).await;
    let (run, task) = shop.cancel_held_step().await;
    shop.until(&run, "run_cancelled").await;
    assert_eq!(shop.runs_with_failed_undos().await, 0);
    later(shop.return_late(&task)).await;
    assert_eq!(shop.undos(&run).await, [0, 1, 0]);
    assert_eq!(shop.runs_with_failed_undos().await, 1);

    let again = shop.post(&format!("/runs/{run}/undo"), &json!({})).await;
    assert!(again.status.is_success(), "{again:?}");
    later(async {}).await;
    assert_eq!(shop.undos(&run).await, [1, 0, 0]);
}

#[tokio::test(start_paused = true)]
async fn a_completed_run_is_listed_until_its_failed_clean_up_is_repeated() {
    let shop = Shop::of_workflow(json!({})).await;
    let declared = shop.ask("PUT", "/tools/unlock", &json!({})).await;
    assert_eq!(declared.status, 200, "{declared:?}");
    let unlock = async |mut result: Value| {
        let question = json!({ "session": "u", "tools": ["unlock"] });
        result["task"] = shop.question(question).await["tasks"][0]["task"].take();
        shop.work(json!({ "results": [result] })).await;
    };
    let (run, task) = shop.begin().await;
    let options = json!({ "clean_up": { "tool": "unlock" } });
    let calls = json!([{ "id": "a", "step": "lock", "options": options }]);
    shop.entry(&task, json!({ "n": 1, "calls": calls })).await;
    let results = json!([{ "id": "a", "attempt": 1 }]);
    let last = json!({ "n": 2, "results": results, "end": { "output": 7 } });
    shop.entry(&task, last).await;
    unlock(json!({ "error": { "kind": "permanent", "message": "stuck" } })).await;
    assert_eq!(shop.run(&run).await["result"], 7);
    assert_eq!(shop.runs_with_failed_undos().await, 1);

    let again = shop.post(&format!("/runs/{run}/undo"), &json!({})).await;
    assert!(again.status.is_success(), "{again:?}");
    unlock(json!({ "output": null })).await;
    assert_eq!(shop.run(&run).await["result"], 7);
    assert_eq!(shop.undos(&run).await, [1, 0, 0]);
    assert_eq!(shop.runs_with_failed_undos().await, 0);
}
