//! Workflows: the tasks of their functions, entries, news, groups and tokens.

use super::*;
use crane_server::token::{Caller, TokenHash};

impl Shop {
    /// A node on which `t` is a workflow.
    pub(super) async fn of_workflow(settings: Value) -> Self {
        Self::open(json!({ "workflow": settings })).await
    }

    /// A node on which `t` is a workflow, and which has the secret `s3cret`.
    pub(super) async fn with_secret() -> Self {
        let mut config = Config::default();
        let source = crane_actors::secrets::Source::Value(Ok("s3cret".to_owned()));
        let secret = crane_actors::secrets::Secret {
            source,
            tools: Vec::new(),
        };
        config.secrets.insert("KEY".to_owned(), secret);
        config.secret_hooks = [("KEY".to_owned(), vec!["t".to_owned()])].into();
        Self::configured(config, json!({ "workflow": {} })).await
    }

    /// Starts a run of `t`, and returns it with the task of its function, which the session `s` holds.
    pub(super) async fn begin(&self) -> (String, Value) {
        let run = self.submit(&json!({ "workflow": "t" })).await;
        (run, self.take_function("s").await["task"].take())
    }

    pub(super) async fn take_function(&self, session: &str) -> Value {
        let question = json!({ "session": session, "slots": 0, "workflow_slots": 1 });
        let mut answer = self.question(question).await;
        assert_eq!(count(&answer), 1, "{answer}");
        answer["tasks"][0].take()
    }

    async fn entry_of(&self, session: &str, task: &Value, entry: Value) -> Value {
        let entry = merged(json!({ "task": task }), entry);
        let request = json!({ "session": session, "entries": [entry] });
        let answer = self.post("/work/calls", &request).await;
        assert_eq!(answer.status, 200, "{answer:?}");
        answer.json()["entries"][0].take()
    }

    pub(super) async fn entry(&self, task: &Value, entry: Value) -> Value {
        self.entry_of("s", task, entry).await
    }
}

pub(super) fn pay() -> Value {
    json!({ "n": 1, "calls": [{ "id": "a", "step": "pay", "options": { "idempotent": false } }] })
}

#[tokio::test(start_paused = true)]
async fn a_function_continues_over_a_crash_of_its_node() {
    let shop = Shop::of_workflow(json!({})).await;
    let (run, task) = shop.begin().await;
    let started = shop.entry(&task, pay()).await;
    assert_eq!(started["start"][0]["key"], format!("{run}/t.pay.1/1"));
    let shop = shop.crash().await;
    let result = json!({ "id": "a", "attempt": 1, "output": 7 });
    let last =
        json!({ "n": 2, "after": started["after"], "results": [result], "end": { "output": [7] } });
    for _ in 0..2 {
        let ended = shop.entry(&task, last.clone()).await;
        assert_eq!([&ended["status"], &ended["reason"]], ["over", "ended"]);
    }
    assert_eq!(shop.run(&run).await["result"], json!([7]));
}

/// With several threads, entries and their acknowledgements do not pass through the run's mailbox.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn no_call_starts_before_it_is_durable_while_its_actor_is_bypassed() {
    let shop = Shop::of_workflow(json!({})).await;
    let (run, task) = shop.begin().await;
    let hold = shop.store.hold_writes();
    assert_eq!(shop.entry(&task, pay()).await["status"], "later");
    drop(hold);
    let started = shop.entry(&task, pay()).await;
    assert_eq!(started["start"][0]["key"], format!("{run}/t.pay.1/1"));

    shop.store.fail_next_write("disk on fire");
    let next = json!({
        "n": 2,
        "after": started["after"],
        "results": [{ "id": "a", "attempt": 1, "output": 7 }],
        "calls": [{ "id": "b", "step": "ship" }],
    });
    let refused = shop.entry(&task, next).await;
    assert_eq!(
        [&refused["status"], &refused["start"]],
        [&json!("later"), &Value::Null]
    );
}

#[tokio::test(start_paused = true)]
async fn only_the_session_that_holds_a_function_gets_its_calls_started() {
    let shop = Shop::of_workflow(json!({})).await;
    let (_, task) = shop.begin().await;
    assert_eq!(shop.entry(&task, pay()).await["start"][0]["id"], "a");
    // Two questions that omit it: it is not given out again in this attempt.
    let omitting = json!({ "workflow_slots": 1, "wait": "10ms" });
    assert_eq!(count(&shop.question(omitting.clone()).await), 0);
    let other = shop.entry_of("other", &task, pay()).await;
    assert_eq!([&other["status"], &other["reason"]], ["over", "stale"]);
    assert_eq!(other["start"], Value::Null);
    let next = shop.take_function("s").await;
    assert_eq!(
        (&next["attempt"], &next["workflow"]["recorded"]),
        (&json!(2), &json!(true))
    );
    let record = shop.entry(&next["task"], json!({})).await;
    assert_eq!(record["record"][0]["error"]["kind"], "outcome_unknown");
}

#[tokio::test(start_paused = true)]
async fn news_wakes_a_question_once_and_is_repeated_until_it_is_fetched() {
    let shop = Shop::of_workflow(json!({})).await;
    let (run, task) = shop.begin().await;
    let wait = json!({ "n": 1, "calls": [{ "id": "w", "wait": { "signal": "go" } }] });
    let after = shop.entry(&task, wait).await["after"].take();
    let question =
        || shop.question(json!({ "workflow_slots": 0, "holding": [task], "wait": "2s" }));
    let (path, data, begun) = (format!("/runs/{run}/signals/go"), json!(5), Instant::now());
    let (woken, _) = tokio::join!(question(), later(shop.post(&path, &data)));
    assert_eq!(woken["news"], json!([task]));
    took(begun, 1.0);
    assert_eq!(question().await["news"], json!([task]));
    took(begun, 3.0);
    let fetched = shop.entry(&task, json!({ "n": 2, "after": after })).await;
    assert_eq!(fetched["record"][0]["output"], 5);
    assert_eq!(question().await["news"], Value::Null);
}

#[tokio::test(start_paused = true)]
async fn a_function_goes_only_to_a_worker_with_slots_for_it_and_of_its_group() {
    let shop = Shop::of_workflow(json!({})).await;
    shop.submit(&json!({ "workflow": "t", "worker_group": "red" }))
        .await;
    for (fields, tasks) in [
        (json!({ "group": "red" }), 0),
        (json!({ "workflow_slots": 1 }), 0),
        (json!({ "workflow_slots": 1, "group": "blue" }), 0),
        (json!({ "workflow_slots": 1, "group": "red" }), 1),
    ] {
        let answer = shop
            .question(merged(json!({ "wait": "10ms" }), fields.clone()))
            .await;
        assert_eq!(count(&answer), tasks, "{fields}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_tasks_of_a_dismissed_session_are_lost_at_once() {
    let shop = Shop::of_workflow(json!({})).await;
    shop.submit(&json!({ "workflow": "t" })).await;
    let task = shop.take_function("s.2").await["task"].take();
    shop.entry_of("s.2", &task, pay()).await;
    let (shop, begun) = (shop.crash().await, Instant::now());
    assert_eq!(
        shop.ask("DELETE", "/workers/s", &json!({})).await.status,
        204
    );
    let late = json!({ "session": "s.2", "workflow_slots": 1, "wait": "1s" });
    assert_eq!(count(&shop.question(late).await), 0);
    assert_eq!(shop.take_function("next").await["attempt"], 2);
    assert!(begun.elapsed() < crane_core::limits::SHORTEST_LEASE);
}

#[tokio::test(start_paused = true)]
async fn an_output_that_is_not_stored_as_sent_makes_the_function_replay() {
    let shop = Shop::with_secret().await;
    let (_, task) = shop.begin().await;
    shop.entry(&task, pay()).await;
    let padding = "x".repeat(100_000);
    let result = json!({ "id": "a", "attempt": 1, "output": ["s3cret", padding], "ahead": true });
    let answer = shop
        .entry(&task, json!({ "n": 2, "results": [result], "end": {} }))
        .await;
    assert_eq!(answer["status"], "replay");
    let record = shop.entry(&task, json!({ "n": 3 })).await;
    assert_eq!(record["record"][0]["output"], json!(["***", padding]));
}

#[tokio::test(start_paused = true)]
async fn a_workflow_keeps_its_schedule_as_long_as_it_declares_one() {
    let shop = Shop::of_workflow(json!({ "schedule": { "every": "1h" } })).await;
    assert_eq!(shop.get("/schedules").await.json()[0]["name"], "t");
    let started = shop.post("/plans/t/run", &json!({})).await.json();
    assert_eq!(started["labels"]["schedule"], "t");
    let plan = json!({ "steps": [{ "id": "a", "wait": "1s" }] });
    assert_eq!(shop.ask("PUT", "/plans/t", &plan).await.status, 422);
    let wrong = json!({ "workflow": { "schedule": { "every": "soon" } } });
    let refused = shop.ask("PUT", "/tools/t", &wrong).await.json();
    assert_eq!(
        refused["details"]["errors"][0]["path"],
        "workflow.schedule.every"
    );
    shop.declare(json!({ "workflow": {} })).await;
    assert_eq!(shop.get("/schedules").await.json(), json!([]));
}

#[tokio::test]
async fn a_token_with_tools_calls_only_what_its_lists_name() {
    let names = |names: &[&str]| {
        Some(
            names
                .iter()
                .copied()
                .map(crane_core::ToolName::new)
                .collect(),
        )
    };
    let mut config = Config::default();
    let caller = Caller {
        tools: names(&["t"]),
        calls: names(&["calculator", "agent"]),
        ..Caller::admin()
    };
    config.api.tokens.add(TokenHash::of(b"key"), caller);
    let bench = Bench::with(config).await;
    let send = async |method: &str, path: &str, body: Value| {
        let mut request = post(path, &body);
        *request.method_mut() = method.parse().unwrap();
        let token = "Bearer key".parse().unwrap();
        request.headers_mut().insert("authorization", token);
        bench.call(request).await.json()
    };
    send("PUT", "/tools/t", json!({ "workflow": {} })).await;
    send("POST", "/runs", json!({ "workflow": "t" })).await;
    let question = json!({ "session": "s", "tools": ["t"], "workflow_slots": 1, "wait": "20s" });
    let task = send("POST", "/work", question).await["tasks"][0]["task"].take();
    let calls = json!([
        { "id": "allowed", "tool": "calculator", "input": { "expression": "1 + 1" } },
        { "id": "tool", "tool": "echo" },
        { "id": "plan", "plan": "other" },
        { "id": "undo", "step": "pay", "options": { "undo": { "tool": "other" } } },
        { "id": "agent", "tool": "agent", "input": { "prompt": "p", "tools": [{ "name": "*" }] } },
    ]);
    let entries = json!({ "session": "s", "entries": [{ "task": task, "calls": calls }] });
    let answer = send("POST", "/work/calls", entries).await;
    let record = answer["entries"][0]["record"].as_array().unwrap().iter();
    let is_refused = |item: &&Value| {
        item["error"]["message"]
            .to_string()
            .contains("this token may not call")
    };
    let mut refused = Vec::from_iter(
        record
            .filter(is_refused)
            .filter_map(|item| item["id"].as_str()),
    );
    refused.sort_unstable();
    assert_eq!(refused, ["agent", "plan", "tool", "undo"], "{answer}");
}

#[tokio::test(start_paused = true)]
async fn calls_that_share_a_deadline_do_not_use_up_the_forms() {
    let shop = Shop::of_workflow(json!({})).await;
    let (run, task) = shop.begin().await;
    let call = |n: usize| json!({ "id": n.to_string(), "step": "pay", "options": { "timeout": format!("{}s", 3600 - n) } });
    for n in 0..3 {
        let calls = Vec::from_iter((350 * n..350 * (n + 1)).map(call));
        let answer = shop.entry(&task, json!({ "n": n, "calls": calls })).await;
        assert_eq!(answer["status"], "ok");
    }
    assert_eq!(
        shop.get(&format!("/runs/{run}/steps/t.pay.1050"))
            .await
            .status,
        200
    );
}
