//! The routes of threads, and threads in declarations, tasks and runs.

use super::super::cluster::Pair;
use super::super::documents::{document, fits};
use super::*;
use crane_server::token::{Caller, TokenHash};

const THREAD: &str = "/threads/t?key=k";

fn settings() -> Value {
    json!({ "thread": { "key": "${input.chat}" } })
}

fn message(text: &str) -> Value {
    json!({ "workflow": "t", "input": { "chat": "k", "text": text } })
}

async fn put(bench: &Bench, path: &str, body: &Value) -> Answer {
    let mut request = post(path, body);
    *request.method_mut() = axum::http::Method::PUT;
    bench.call(request).await
}

impl Shop {
    /// Ends the function of the next turn with `end`, and returns what its task had of the thread.
    async fn next_turn(&self, end: Value) -> Value {
        let mut task = self.take_function("s").await;
        self.entry(&task["task"], json!({ "end": end })).await;
        let run = task["run_id"].as_str().unwrap();
        self.get(&format!("/runs/{run}?wait=30s")).await;
        task["workflow"]["thread"].take()
    }

    /// The response to a read, which must fit the document.
    async fn read(&self, route: &str, path: &str) -> Value {
        let answer = self.get(path).await;
        assert_eq!(answer.status, 200, "{answer:?}");
        fits(&document(self).await, "get", route, &answer);
        answer.json()
    }
}

#[tokio::test(start_paused = true)]
async fn a_thread_shows_its_state_and_its_turns() {
    let shop = Shop::of_workflow(settings()).await;
    let tool = shop.read("/tools/{name}", "/tools/t").await;
    assert_eq!(tool["thread"], settings()["thread"]);
    // The Rust client of 40949179 refuses an unknown member there.
    assert_eq!(tool["workflow"].get("thread"), None);
    let empty = shop.read("/threads/{name}", THREAD).await;
    assert_eq!(
        [&empty["turns"], &empty["state"]],
        [&json!(0), &Value::Null]
    );

    let mut runs = Vec::new();
    for text in ["a", "b", "c"] {
        runs.push(shop.submit(&message(text)).await);
    }
    let later = merged(message("d"), json!({ "delay": "1d" }));
    let later = shop.submit(&later).await;
    let given = shop.next_turn(json!({ "output": 1, "state": ["a"] })).await;
    assert_eq!(given, json!({ "name": "t", "key": "k", "interrupted": [] }));
    let task = shop.take_function("s").await;
    assert_eq!(task["workflow"]["thread"]["state"], json!(["a"]));

    let thread = shop.read("/threads/{name}", THREAD).await;
    assert_eq!(thread["state"], json!(["a"]));
    assert_eq!(thread["running"]["run_id"], runs[1]);
    assert_eq!(each(&thread["waiting"], "run_id"), json!([runs[2]]));
    assert_eq!(each(&thread["delayed"], "run_id"), json!([later]));
    serde_json::from_value::<crane_api_types::Thread>(thread).unwrap();

    let route = "/threads/{name}/turns";
    let last = shop.read(route, "/threads/t/turns?key=k&limit=2").await;
    assert_eq!(each(&last["turns"], "run_id"), json!(runs[1..]));
    let path = format!("/threads/t/turns?key=k&before={}", last["before"]);
    let first = shop.read(route, &path).await;
    assert_eq!(each(&first["turns"], "result"), json!([1]));
    assert_eq!(first["before"], Value::Null);

    let listed = shop.read("/threads", "/threads?name=t").await;
    assert_eq!(each(&listed["threads"], "running"), json!([runs[1]]));
    let other = shop.read("/threads", "/threads?name=u").await;
    assert_eq!(other, json!({ "threads": [], "next": null }));
}

#[tokio::test(start_paused = true)]
async fn a_waiting_message_names_the_turn_ahead_and_its_reason() {
    let shop = Shop::of_workflow(settings()).await;
    let first = shop.submit(&message("a")).await;
    let second = shop.submit(&message("b")).await;
    let task = shop.take_function("s").await["task"].take();
    let ask = json!({ "calls": [{ "id": "a", "wait": { "approval": "Pay?" } }], "suspend": true });
    shop.entry(&task, ask).await;
    let mut views = vec![
        shop.read("/runs", "/runs?view=summary&status=pending")
            .await[0]
            .take(),
    ];
    for view in ["", "?view=summary", "?view=steps"] {
        views.push(
            shop.read("/runs/{id}", &format!("/runs/{second}{view}"))
                .await,
        );
    }
    for run in views {
        assert_eq!(run["thread"], json!({ "name": "t", "key": "k" }), "{run}");
        let (wait, reason) = (&run["waiting_for"], &run["waiting_for"]["turn_waits_for"]);
        assert_eq!([&wait["kind"], &wait["turn"]], ["concurrency", &first]);
        assert_eq!([&reason["kind"], &reason["text"]], ["approval", "Pay?"]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_joined_message_is_not_cancelled_and_names_its_turn() {
    let shop = Shop::of_workflow(settings()).await;
    let first = shop.submit(&message("a")).await;
    let second = shop.submit(&message("b")).await;
    let task = shop.take_function("s").await["task"].take();
    let inbox = json!({ "calls": [{ "id": "a", "wait": { "inbox": {} } }] });
    shop.entry(&task, inbox).await;
    shop.until(&second, "run_joined").await;
    let path = format!("/runs/{second}");
    assert_eq!(shop.read("/runs/{id}", &path).await["joined"], first);
    let refused = shop.ask("DELETE", &path, &json!({})).await;
    assert_eq!(refused.refused(409, "conflict")["turn"], first);
}

#[tokio::test(start_paused = true)]
async fn stops_the_turn_that_is_meant_or_all() {
    let shop = Shop::of_workflow(settings()).await;
    let document = document(&shop).await;
    let stop = async |which: Value| {
        let answer = shop.post("/threads/t/stop?key=k", &which).await;
        fits(&document, "post", "/threads/{name}/stop", &answer);
        let stopped = answer.json()["stopped"].take();
        for run in stopped.as_array().unwrap() {
            shop.until(run.as_str().unwrap(), "run_cancelled").await;
        }
        stopped
    };
    assert_eq!(stop(json!({})).await, json!([]));
    let first = shop.submit(&message("a")).await;
    let second = shop.submit(&message("b")).await;
    shop.submit(&merged(message("c"), json!({ "delay": "1d" })))
        .await;
    assert_eq!(stop(json!({ "turn": second })).await, json!([]));
    assert_eq!(stop(json!({ "turn": first })).await, json!([first]));
    let all = stop(json!({ "all": true })).await;
    assert_eq!(all.as_array().unwrap().len(), 2, "{all}");

    shop.submit(&message("d")).await;
    let question = json!({ "session": "s", "tools": ["t"], "workflow_slots": 1, "wait": "20s" });
    let work = shop.post("/work", &question).await;
    fits(&document, "post", "/work", &work);
    let interrupted = &work.json()["tasks"][0]["workflow"]["thread"]["interrupted"];
    assert_eq!(each(interrupted, "run_id"), json!([first, second]));
    for wrong in [json!({ "turn": "x" }), json!({ "every": true }), json!([])] {
        shop.post("/threads/t/stop?key=k", &wrong).await.invalid();
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_state_waits_for_its_turn_whatever_the_overflow() {
    for overflow in ["refuse", "cancel_running"] {
        let thread = json!({ "key": "${input.chat}", "overflow": overflow });
        let shop = Shop::of_workflow(json!({ "thread": thread })).await;
        let first = shop.submit(&message("a")).await;
        let set = put(&shop, "/threads/t/state?key=k", &json!({ "state": 2 })).await;
        fits(&document(&shop).await, "put", "/threads/{name}/state", &set);
        assert_eq!(set.json()["status"], "pending", "{set:?}");
        shop.next_turn(json!({ "state": 1 })).await;
        assert_eq!(shop.run(&first).await["status"], "completed");
        let set = set.json()["run_id"].take();
        shop.until(set.as_str().unwrap(), "run_completed").await;
        assert_eq!(shop.get(THREAD).await.json()["state"], 2);
    }
}

#[tokio::test(start_paused = true)]
async fn a_refused_message_and_a_late_retry_name_the_turn_in_their_way() {
    let thread = json!({ "key": "${input.chat}", "overflow": "refuse" });
    let shop = Shop::of_workflow(json!({ "thread": thread })).await;
    let failed = shop.submit(&message("a")).await;
    let refused = shop.post("/runs", &message("b")).await;
    assert_eq!(refused.refused(409, "conflict")["holder"], failed);
    let error = json!({ "kind": "permanent", "message": "no" });
    shop.next_turn(json!({ "error": error })).await;
    shop.submit(&message("c")).await;
    shop.next_turn(json!({})).await;
    let late = shop
        .post(&format!("/runs/{failed}/retry"), &json!({}))
        .await;
    late.refused(409, "conflict");
}

#[tokio::test]
async fn a_state_reaches_another_node_whole_and_is_erased_from_there() {
    let pair = Pair::with(|_| false).await;
    let (key, bench) = ("key=a%2Fb+%C3%BC%26..%3F", &pair.a);
    let large = "x".repeat(Config::default().limits.request_bytes + 1);
    for state in [json!({ "$payload": 1 }), Value::Null, json!([large])] {
        let path = format!("/threads/t/state?{key}&wait=30s");
        let set = put(bench, &path, &json!({ "state": state })).await;
        assert_eq!(set.json()["status"], "completed", "{set:?}");
        let thread = bench.get(&format!("/threads/t?{key}")).await.json();
        assert!(thread["key"] == "a/b ü&..?" && thread["state"] == state);
    }
    let erased = bench
        .post(&format!("/threads/t/erase?{key}"), &json!({}))
        .await;
    assert_eq!(erased.json()["result"]["runs"], 3, "{erased:?}");
    assert_eq!(bench.get("/threads").await.json()["threads"], json!([]));
}

#[tokio::test(start_paused = true)]
async fn the_audit_log_has_changes_of_threads_without_their_keys() {
    let shop = Shop::with_secret().await;
    let state = json!({ "state": "a s3cret" });
    put(&shop, "/threads/t/state?key=anna&wait=30s", &state).await;
    let thread = shop.get("/threads/t?key=anna").await.json();
    assert!(
        thread["state"]
            .as_str()
            .is_some_and(|text| !text.contains("s3cret")),
        "{thread}"
    );
    let audit = shop.get("/audit").await;
    assert_eq!(each(&audit.json(), "action"), json!(["set_thread_state"]));
    shop.post("/threads/t/erase?key=anna", &json!({})).await;
    let after = shop.get("/audit").await;
    assert_eq!(after.json()[0]["action"], "erase");
    assert!(!audit.text.contains("anna") && !after.text.contains("anna"));
}

#[tokio::test]
async fn pages_of_threads_follow_each_other() {
    let bench = Bench::new().await;
    for key in ["a", "b%2Fc", "%C3%BC"] {
        let path = format!("/threads/t/state?key={key}&wait=30s");
        put(&bench, &path, &json!({ "state": 1 })).await;
    }
    let first = bench.get("/threads?limit=2").await.json();
    let next = first["next"].as_str().unwrap();
    let next = percent_encoding::utf8_percent_encode(next, percent_encoding::NON_ALPHANUMERIC);
    let last = bench.get(&format!("/threads?after={next}")).await.json();
    let pages = [&first, &last].map(|page| page["threads"].as_array().unwrap());
    let keys = pages.into_iter().flatten().map(|one| one["key"].as_str());
    let mut keys = Vec::from_iter(keys.flatten());
    keys.sort_unstable();
    assert_eq!((keys, &last["next"]), (vec!["a", "b/c", "ü"], &Value::Null));
}

#[tokio::test]
#[ignore = "slow"]
async fn bad_input_is_refused_by_its_name_and_leaves_nothing() {
    let (bench, long) = (Bench::new().await, "k".repeat(10_000));
    let (state, routes) = (
        json!({ "state": 1 }),
        ["", "/turns", "/stop", "/erase", "/state"],
    );
    let ask = async |name: &str, route: &str, query: &str| {
        let path = format!("/threads/{name}{route}?{query}");
        match route {
            "/state" => put(&bench, &path, &state).await,
            "/stop" | "/erase" => bench.post(&path, &json!({})).await,
            _ => bench.get(&path).await,
        }
    };
    let too_long = format!("key={long}");
    for route in routes {
        for query in [
            "",
            "key=",
            "key=a%00",
            "key=%1B[2J",
            "key=%ff",
            "key=a&key=b",
            &too_long,
        ] {
            let refused = ask("t", route, query).await;
            assert_eq!(refused.refused(400, "bad_request")["parameter"], "key");
            assert!(refused.text.len() < 500, "{refused:?}");
        }
        let refused = ask("t", route, "key=k&tenant=acme").await;
        assert_eq!(refused.refused(400, "bad_request")["parameter"], "tenant");
        for name in ["a%2Fb", "a%00", "%ff", &long] {
            ask(name, route, "key=k").await.refused(404, "not_found");
        }
    }
    for (path, parameter) in [
        ("?limit=0".to_owned(), "limit"),
        ("?name=a%2Fb".to_owned(), "name"),
        ("?after=%00".to_owned(), "after"),
        (format!("?after={long}"), "after"),
        ("/t/turns?key=k&before=-1".to_owned(), "before"),
        ("/t/turns?key=k&limit=101".to_owned(), "limit"),
    ] {
        let refused = bench.get(&format!("/threads{path}")).await;
        assert_eq!(refused.refused(400, "bad_request")["parameter"], parameter);
    }
    let huge = "x".repeat(crane_core::limits::THREAD_STATE_BYTES);
    for (body, path) in [
        (json!({}), "state"),
        (json!({ "state": 1, "sate": 1 }), "sate"),
        (json!([1]), ""),
        (json!({ "state": huge }), "state"),
    ] {
        let refused = put(&bench, "/threads/t/state?key=k", &body).await;
        assert_eq!(refused.invalid(), [path]);
    }
    assert_eq!(bench.get("/runs").await.json(), json!([]));
    assert_eq!(bench.get("/threads").await.json()["threads"], json!([]));
}

#[tokio::test]
async fn a_token_with_tools_shares_only_the_threads_that_it_names() {
    let mut config = Config::default();
    let names = |names: &[&str]| {
        Some(
            names
                .iter()
                .copied()
                .map(crane_core::ToolName::new)
                .collect(),
        )
    };
    let caller = Caller {
        role: crane_api_types::Role::Work,
        tools: names(&["t", "cart"]),
        calls: names(&["support"]),
        ..Caller::admin()
    };
    config.api.tokens.add(TokenHash::of(b"key"), caller);
    let bench = Bench::with(config).await;
    for (name, status) in [(None, 200), (Some("cart"), 200), (Some("support"), 403)] {
        let thread = json!({ "key": "k", "name": name });
        let mut request = post("/tools/t", &json!({ "workflow": { "thread": thread } }));
        *request.method_mut() = axum::http::Method::PUT;
        let token = "Bearer key".parse().unwrap();
        request.headers_mut().insert("authorization", token);
        assert_eq!(bench.call(request).await.status, status, "{name:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn hooks_schedules_and_mcp_reach_a_thread() {
    let shop = Shop::with_secret().await;
    let (hook, schedule) = (
        json!({ "verify": "github", "secrets": ["KEY"] }),
        json!({ "every": "1h" }),
    );
    let settings = json!({ "thread": { "key": "k" }, "hook": hook, "schedule": schedule });
    shop.declare(json!({ "workflow": settings })).await;
    let sample = shop
        .post("/plans/t/try-hook", &json!({ "body": "{}" }))
        .await;
    assert_eq!(sample.status, 202, "{sample:?}");
    shop.next_turn(json!({ "state": "hook" })).await;

    let arguments = json!({ "workflow": "t", "wait_seconds": 0 });
    let params = json!({ "name": "submit_run", "arguments": arguments });
    let call = json!({ "jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params });
    let request = Request::post("/mcp")
        .header("host", "localhost")
        .header("content-type", "application/json")
        .header("accept", "application/json, text/event-stream");
    let called = shop
        .call(request.body(call.to_string().into()).unwrap())
        .await;
    assert!(called.text.contains("run_id"), "{called:?}");
    assert_eq!(
        shop.next_turn(json!({ "state": "mcp" })).await["state"],
        "hook"
    );

    shop.declare(json!({ "workflow": merged(settings, json!({ "schedule": { "every": "5s" } })) }))
        .await;
    let (runtime, mut ticker) = (shop.api.node.runtime().clone(), JoinSet::new());
    ticker.spawn(async move { runtime.keep_schedules().await });
    assert_eq!(shop.next_turn(json!({})).await["state"], "mcp");
}
