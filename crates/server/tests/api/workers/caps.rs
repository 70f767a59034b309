//! Tasks and the steps of workflows under caps, and calls that go on after their timeouts.

use super::*;

impl Shop {
    async fn cap(&self, cap: Value) {
        let answer = self.ask("PUT", "/caps/narrow", &cap).await;
        assert!(answer.status.is_success(), "{answer:?}");
    }

    /// The answer to an entry of the session `s`.
    async fn say(&self, task: &Value, mut entry: Value) -> Value {
        entry["task"] = task["task"].clone();
        let request = json!({ "session": "s", "entries": [entry] });
        self.post("/work/calls", &request).await.json()["entries"][0].take()
    }
}

#[tokio::test(start_paused = true)]
async fn a_task_waits_for_its_cap_and_names_it() {
    let shop = Shop::open(json!({})).await;
    shop.cap(json!({ "on": ["t"], "parallel": 1 })).await;
    shop.start(json!({})).await;
    let first = shop.take("a").await;
    let id = shop.start(json!({})).await;
    let none = shop.question(json!({ "wait": "6s" })).await;
    assert_eq!(count(&none), 0);
    let waiting = shop.run(&id).await["waiting_for"].take();
    assert_eq!(waiting["kind"], "all_busy", "{waiting}");
    assert!(waiting["text"].as_str().unwrap().contains("narrow"));
    let (second, _) = tokio::join!(shop.take("s"), later(shop.complete(&first)));
    assert_eq!(second["run_id"], id);
}

#[tokio::test(start_paused = true)]
async fn an_overdue_call_keeps_its_place_until_its_worker_lets_go() {
    for (is_capped, end) in [
        (false, "omits"),
        (true, "omits"),
        (false, "reports"),
        (true, "dies"),
    ] {
        let limit = (!is_capped).then_some(1);
        let shop =
            Shop::open(json!({ "timeout": "2s", "lease": "4s", "max_parallel": limit })).await;
        if is_capped {
            shop.cap(json!({ "on": ["t"], "parallel": 1 })).await;
        }
        let once = json!({ "retry": { "max_attempts": 1 } });
        shop.start(once.clone()).await;
        let task = shop.take("s").await;
        shop.start(once).await;
        let holding = json!({ "holding": [task["task"]], "slots": 5 });
        let mut answer = Value::Null;
        for _ in 0..8 {
            answer = shop.question(holding.clone()).await;
            assert_eq!(count(&answer), 0, "{answer}");
        }
        assert_eq!(answer["stop"][0]["reason"], "timeout");
        match end {
            "omits" => drop(shop.work(json!({ "session": "s", "holding": [] })).await),
            "reports" => assert!(!shop.complete(&task).await),
            _ => {}
        }
        let wait = if end == "dies" { "5s" } else { "1s" };
        let next = shop.question(json!({ "session": "b", "wait": wait })).await;
        assert_eq!(count(&next), 1, "{end}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_steps_of_a_workflow_start_as_their_cap_allows() {
    for crashes in [false, true] {
        let mut shop = Shop::open(json!({ "workflow": {} })).await;
        shop.cap(json!({ "on": ["pay"], "parallel": 1 })).await;
        let id = shop.submit(&json!({ "workflow": "t" })).await;
        let task = shop.question(json!({ "workflow_slots": 1 })).await["tasks"][0].take();
        let call = |id: &str, step: &str| json!({ "id": id, "step": step });
        let calls = [call("a", "pay"), call("b", "pay"), call("c", "mail")];
        let first = shop.say(&task, json!({ "n": 1, "calls": calls })).await;
        let started = |answer: &Value| {
            let starts = answer["start"].as_array().into_iter().flatten();
            Value::from_iter(starts.map(|start| start["id"].clone()))
        };
        assert_eq!(started(&first), json!(["a", "c"]), "{first}");
        assert_eq!(first["ready"].get(0), None);
        assert!(shop.run(&id).await.to_string().contains("narrow"));
        if crashes {
            shop = shop.crash().await;
        }
        let mut entry = json!({ "n": 2, "after": first["after"], "calls": [call("b", "pay")] });
        let again = shop.say(&task, entry.clone()).await;
        assert_eq!(started(&again), json!([]), "{again}");
        let idle = json!({ "n": 3, "after": again["after"], "suspend": true });
        assert_eq!(shop.say(&task, idle).await["status"], "ok");

        let result = json!({ "id": "a", "attempt": 1, "output": 1 });
        let done = json!({ "n": 4, "after": again["after"], "results": [result] });
        let (mut answer, mut n) = (shop.say(&task, done).await, 5);
        while started(&answer) != json!(["b"]) {
            assert!(n < 30, "{answer}");
            (entry["n"], entry["after"]) = (n.into(), answer["after"].clone());
            if answer["ready"] == json!(["b"]) {
                answer = shop.say(&task, entry.clone()).await;
            } else if shop.question(json!({ "holding": [task["task"]] })).await["news"]
                == json!([task["task"]])
            {
                let fetch = json!({ "n": n, "after": answer["after"] });
                answer = shop.say(&task, fetch).await;
            }
            n += 1;
        }
    }
}

/// The ids in a list of an answer.
fn ids(list: &Value) -> Vec<&str> {
    let items = list.as_array().into_iter().flatten();
    Vec::from_iter(items.filter_map(|item| item.get("id").unwrap_or(item).as_str()))
}

fn inside(parent: &str, id: &str, step: &str) -> Value {
    json!({ "id": id, "step": step, "parent": parent })
}

fn ends(n: u32, id: &str) -> Value {
    json!({ "n": n, "results": [{ "id": id, "attempt": 1 }] })
}

#[tokio::test(start_paused = true)]
async fn a_step_lends_its_place_to_one_of_its_calls_at_a_time() {
    for crashes in [false, true] {
        let mut shop = Shop::of_workflow(json!({})).await;
        shop.cap(json!({ "on": ["crm_*"], "parallel": 1 })).await;
        let (_, task) = shop.begin().await;
        let [sync, other] = [("sync", "crm_sync"), ("other", "crm_get")]
            .map(|(id, step)| json!({ "id": id, "step": step }));
        let first = shop
            .entry(&task, json!({ "n": 1, "calls": [sync, other] }))
            .await;
        assert_eq!(ids(&first["start"]), ["sync"]);
        shop.entry(
            &task,
            json!({ "n": 2, "calls": [inside("sync", "free", "plain")] }),
        )
        .await;
        let [a, b] = ["a", "b"].map(|id| inside("free", id, "crm_get"));
        let nested = shop.entry(&task, json!({ "n": 3, "calls": [a, b] })).await;
        assert_eq!(ids(&nested["start"]), ["a"], "{nested}");
        if crashes {
            shop = shop.crash().await;
        }
        let deeper = [other.clone(), b.clone(), inside("a", "deep", "crm_get")];
        let deeper = shop.entry(&task, json!({ "n": 4, "calls": deeper })).await;
        assert_eq!(ids(&deeper["start"]), ["deep"], "{deeper}");
        assert_eq!(shop.get("/caps/narrow").await.json()["running"], 1);
        assert_eq!(
            ids(&shop.entry(&task, ends(5, "deep")).await["ready"]),
            [""; 0]
        );
        assert_eq!(ids(&shop.entry(&task, ends(6, "a")).await["ready"]), ["b"]);
        let next = shop
            .entry(&task, json!({ "n": 7, "calls": [other, b] }))
            .await;
        assert_eq!(ids(&next["start"]), ["b"]);

        // The place stays taken until its borrower has ended as well.
        shop.entry(&task, ends(8, "sync")).await;
        shop.question(json!({ "holding": [task], "wait": "1s" }))
            .await;
        let early = shop.entry(&task, json!({ "n": 9, "calls": [other] })).await;
        assert_eq!(ids(&early["start"]), [""; 0], "{early}");
        shop.entry(&task, ends(10, "b")).await;
        shop.question(json!({ "holding": [task], "wait": "1s" }))
            .await;
        let last = shop
            .entry(&task, json!({ "n": 11, "calls": [other] }))
            .await;
        assert_eq!(ids(&last["start"]), ["other"], "{last}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_call_in_a_lent_place_waits_for_the_rate() {
    let shop = Shop::of_workflow(json!({})).await;
    shop.cap(json!({ "on": ["crm_*"], "parallel": 1, "rate": "1/3s" }))
        .await;
    let (_, task) = shop.begin().await;
    let sync = json!({ "id": "sync", "step": "crm_sync" });
    shop.entry(&task, json!({ "n": 1, "calls": [sync] })).await;
    let get = |n: u32| json!({ "n": n, "calls": [inside("sync", "get", "crm_get")] });
    assert_eq!(ids(&shop.entry(&task, get(2)).await["start"]), [""; 0]);
    let woken = shop.question(json!({ "holding": [task] })).await;
    assert_eq!(woken["news"], json!([task]));
    assert_eq!(ids(&shop.entry(&task, get(3)).await["start"]), ["get"]);
}

#[tokio::test(start_paused = true)]
async fn a_step_lends_its_place_to_tools_past_the_calls_that_wait() {
    for (tool, crashes) in [("crm_get", false), ("crm_get", true), ("echo", false)] {
        let mut shop = Shop::of_workflow(json!({})).await;
        let declared = shop.ask("PUT", "/tools/crm_get", &json!({})).await;
        assert!(declared.status.is_success(), "{declared:?}");
        shop.cap(json!({ "on": ["crm_*", "echo"], "parallel": 1 }))
            .await;
        let (run, task) = shop.begin().await;
        let sync = json!({ "id": "sync", "step": "crm_sync" });
        shop.entry(&task, json!({ "n": 1, "calls": [sync] })).await;
        let stranger = json!({ "plan": { "steps": [{ "id": "s", "tool": tool }] } });
        let stranger = shop.submit(&stranger).await;
        let poll = json!({ "session": "w", "tools": ["crm_get"], "slots": 5, "wait": "1s" });
        assert_eq!(count(&shop.question(poll.clone()).await), 0);
        let calls = ["a", "b"].map(|id| json!({ "id": id, "parent": "sync", "tool": tool }));
        shop.entry(&task, json!({ "n": 2, "calls": calls })).await;
        if crashes {
            shop = shop.crash().await;
        }
        for _ in (0..2).filter(|_| tool == "crm_get") {
            let answer = shop.question(poll.clone()).await;
            assert_eq!(
                (count(&answer), &answer["tasks"][0]["run_id"]),
                (1, &json!(run))
            );
            assert_eq!(shop.get("/caps/narrow").await.json()["running"], 1);
            assert!(shop.complete(&answer["tasks"][0]).await);
        }
        shop.question(poll).await;
        let events = shop
            .api
            .node
            .runtime()
            .load_with_events(run.parse().unwrap())
            .await;
        let (_, records) = events.unwrap().unwrap();
        let done = records
            .iter()
            .filter(|it| it.event.name() == "step_completed");
        assert_eq!(done.count(), 2, "{tool}: {}", shop.run(&run).await);
        assert_ne!(shop.run(&stranger).await["status"], "completed");
    }
}

#[tokio::test(start_paused = true)]
async fn a_function_lends_its_place_to_its_steps_and_workflows() {
    let shop = Shop::of_workflow(json!({})).await;
    shop.cap(json!({ "on": ["t", "pay"], "parallel": 1 })).await;
    let (run, task) = shop.begin().await;
    shop.submit(&json!({ "workflow": "t" })).await;
    let [a, b] = ["a", "b"].map(|id| json!({ "id": id, "step": "pay" }));
    let first = shop.entry(&task, json!({ "n": 1, "calls": [a, b] })).await;
    assert_eq!(ids(&first["start"]), ["a"], "{first}");
    assert_eq!(ids(&shop.entry(&task, ends(2, "a")).await["ready"]), ["b"]);
    shop.entry(&task, json!({ "n": 3, "calls": [b] })).await;
    shop.entry(&task, ends(4, "b")).await;
    let nested = json!({ "n": 5, "calls": [{ "id": "c", "workflow": "t" }] });
    shop.entry(&task, nested).await;
    assert_eq!(shop.take_function("other").await["run_id"], run);
    assert_eq!(shop.get("/caps/narrow").await.json()["running"], 1);
}

#[tokio::test(start_paused = true)]
async fn crossed_caps_warn_and_ordinary_waiting_does_not() {
    for (inner, warns) in [
        (json!({ "step": "crm_read" }), true),
        (json!({ "tool": "crm_tool" }), true),
        (json!({ "tool": "echo" }), true),
        (json!({ "step": "bank_read" }), false),
        (json!({ "step": "other" }), false),
    ] {
        let shop = Shop::open(json!({ "workflow": {}, "lease": "60s" })).await;
        shop.ask("PUT", "/tools/crm_tool", &json!({})).await;
        shop.cap(json!({ "on": ["crm_*", "echo"], "parallel": 1 }))
            .await;
        shop.ask(
            "PUT",
            "/caps/bank",
            &json!({ "on": ["bank_*"], "parallel": 1 }),
        )
        .await;
        let first = shop.begin().await;
        let second = shop.submit(&json!({ "workflow": "t" })).await;
        let mut taken = shop
            .question(json!({ "workflow_slots": 1, "holding": [first.1] }))
            .await;
        let runs = [first, (second, taken["tasks"][0]["task"].take())];
        for ((_, task), step) in runs.iter().zip(["crm_update", "bank_update"]) {
            let answer = shop
                .entry(
                    task,
                    json!({ "n": 1, "calls": [{ "id": "a", "step": step }] }),
                )
                .await;
            assert_eq!(ids(&answer["start"]), ["a"]);
        }
        for ((_, task), call) in runs
            .iter()
            .zip([json!({ "step": "bank_read" }), inner.clone()])
        {
            let call = merged(call, json!({ "id": "b", "parent": "a" }));
            shop.entry(task, json!({ "n": 2, "calls": [call] })).await;
        }
        tokio::time::sleep(5 * crane_core::limits::CAP_CIRCLE_CHECK).await;
        for (run, _) in &runs {
            let warning = shop.run(run).await["warnings"][0].clone();
            assert_eq!(!warning.is_null(), warns, "{inner}");
            if warns {
                assert_eq!(
                    [&warning["kind"], &warning["count"]],
                    [&json!("crossed_caps"), &json!(1)]
                );
                assert!(
                    warning["message"]
                        .as_str()
                        .unwrap()
                        .contains(r#""narrow" -> "bank""#)
                );
            }
        }
    }
}
