//! The model proxy, asked at the owner of the run and at the other node.

mod headers;
mod timeouts;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use crane_actors::secrets::{Secret, Source};
use crane_models::Wire;
use crane_models::testing::{FakeProvider, Hold, ProviderFault, Scripted};

use super::*;

const SECRET: &str = "sk-ripe-plum";
/// Keys of functions, each with its SHA-256.
const KEYS: [(&str, &str); 3] = [
    (
        "one",
        "7692c3ad3540bb803c020b3aee66cd8887123234ea0c6e7143c0add73ff431ed",
    ),
    (
        "two",
        "3fc4ccfe745870e2c0d99f71f30ff0656c8dedd41cc1d7d3d376b0dbe685e2f3",
    ),
    (
        "three",
        "8b5b9db0c13db24256c829aa364aa90c6d2eba318b9232a4ab9313b954d3555f",
    ),
];
const CHAT: &str = "openai/v1/chat/completions";

/// A workflow at `b` whose function has opened the proxy.
struct Agent {
    pair: Pair,
    provider: FakeProvider,
    run: String,
    task: String,
    /// How many keys it has used.
    keys: usize,
}

fn config(provider: &FakeProvider, settings: &str) -> Config {
    let toml = provider.toml("m", Wire::OpenAi) + "price = { input = 1, output = 2 }\n" + settings;
    let mut config = loaded(&toml);
    let (source, tools) = (Source::Value(Ok(SECRET.to_owned())), Vec::new());
    config
        .secrets
        .insert("KEY".to_owned(), Secret { source, tools });
    config.models.models.get_mut("m").unwrap().0.key = Some("KEY".to_owned());
    config.limits.payload_bytes = 1 << 20;
    config
}

fn chat(prompt: &str) -> Value {
    json!({ "model": "m", "stream": true, "max_tokens": 100, "messages": [{ "role": "user", "content": prompt }] })
}

/// The text that a client makes of a stream.
fn text_of(stream: &str) -> String {
    let data = stream
        .lines()
        .filter_map(|line| line.strip_prefix("data: "));
    let events = data.filter_map(|data| serde_json::from_str::<Value>(data).ok());
    let texts = events
        .filter_map(|event| Some(event["choices"][0]["delta"]["content"].as_str()?.to_owned()));
    texts.collect()
}

/// Reads a stream until it has this text.
async fn read_until(body: &mut Body, text: &str) -> String {
    let mut read = String::new();
    while !text_of(&read).contains(text) {
        let frame = body.frame().await.unwrap().unwrap().into_data().unwrap();
        read.push_str(str::from_utf8(&frame).unwrap());
    }
    read
}

impl Agent {
    async fn start(budget: Value, script: impl FnMut(&str) -> Scripted + Send + 'static) -> Self {
        Self::with_settings("", budget, script).await
    }

    /// Starts the agent, with `settings` added to the configuration of its model.
    async fn with_settings(
        settings: &str,
        budget: Value,
        mut script: impl FnMut(&str) -> Scripted + Send + 'static,
    ) -> Self {
        let provider = FakeProvider::start(move |asked| script(asked.prompt()));
        let pair = Pair::configured(&config(&provider, settings), |_| false).await;
        let mut declaration = post("/tools/w", &json!({ "workflow": { "budget": budget } }));
        *declaration.method_mut() = "PUT".parse().unwrap();
        assert_eq!(pair.a.call(declaration).await.status, 200);
        let run = pair.a.submit(&json!({ "workflow": "w" })).await;
        let question =
            json!({ "session": "s", "tools": ["w"], "workflow_slots": 1, "wait": "20s" });
        let taken = pair.a.post("/work", &question).await.json();
        let task = taken["tasks"][0]["task"].as_str().unwrap().to_owned();
        let mut agent = Self {
            pair,
            provider,
            run,
            task,
            keys: 0,
        };
        agent.open().await;
        agent
    }

    /// Runs the function from the top, with the next key.
    async fn open(&mut self) {
        self.keys += 1;
        let proxy = json!({ "key_sha256": KEYS[self.keys - 1].1, "started_ms": 0, "now_ms": 0 });
        let entry = json!({ "task": self.task, "n": self.keys, "proxy": proxy });
        let entries = json!({ "session": "s", "entries": [entry] });
        let answer = self.pair.a.post("/work/calls", &entries).await.json();
        assert_eq!(answer["entries"][0]["status"], "ok", "{answer}");
    }

    fn request(&self, route: &str, body: &Value) -> Request<Body> {
        let token = format!(
            "{}.{}",
            KEYS[self.keys - 1].0,
            URL_SAFE_NO_PAD.encode(&self.task)
        );
        let mut request = post(&format!("/proxy/{token}/-/{route}"), body);
        let headers = request.headers_mut();
        headers.insert("authorization", "Bearer placeholder".parse().unwrap());
        headers.insert("accept-encoding", "gzip".parse().unwrap());
        request
    }

    async fn ask(&self, prompt: &str) -> Answer {
        self.pair.a.call(self.request(CHAT, &chat(prompt))).await
    }

    async fn get(&self, path: &str) -> Value {
        self.pair
            .a
            .get(&format!("/runs/{}{path}", self.run))
            .await
            .json()
    }
}

#[tokio::test]
async fn a_call_outlives_its_client_and_is_joined_and_replayed_at_any_node() {
    let hold = Hold::default();
    let held = hold.clone();
    let script = move |_: &str| {
        Scripted::pieces(["Hello", " world"])
            .held_after(1, &held)
            .tokens(10, 5)
    };
    let mut agent = Agent::start(Value::Null, script).await;
    let first = agent.pair.b.send(agent.request(CHAT, &chat("hi"))).await;
    read_until(&mut first.into_body(), "Hello").await;

    agent.open().await;
    let (head, mut joined) = agent
        .pair
        .a
        .send(agent.request(CHAT, &chat("hi")))
        .await
        .into_parts();
    let mut stream = read_until(&mut joined, "Hello").await;
    hold.release();
    stream.push_str(str::from_utf8(&joined.collect().await.unwrap().to_bytes()).unwrap());
    assert_eq!(text_of(&stream), "Hello world");
    assert!(stream.trim_end().ends_with("[DONE]"), "{stream}");

    agent.open().await;
    let replayed = agent.ask("hi").await;
    assert_eq!(replayed.text, stream);
    assert_eq!(
        head.headers["x-crane-step"],
        replayed.header("x-crane-step")
    );
    assert_eq!(
        replayed.header("content-type"),
        head.headers["content-type"]
    );
    assert_eq!(agent.provider.count(), 1);
    assert_eq!(agent.provider.requests()[0].key(), Some(SECRET));
    assert_eq!(agent.get("").await["spent"]["tokens"], 15);
    let messages = format!("/steps/{}/messages", replayed.header("x-crane-step"));
    assert_eq!(
        each(&agent.get(&messages).await, "text"),
        json!(["hi", "Hello world"])
    );
}

#[tokio::test]
async fn the_end_of_an_answer_waits_for_the_disk() {
    let hold = Hold::default();
    let held = hold.clone();
    let script = move |_: &str| Scripted::pieces(["Hello", " world"]).held_after(1, &held);
    let agent = Agent::start(Value::Null, script).await;
    let asked = agent.pair.b.send(agent.request(CHAT, &chat("hi"))).await;
    let mut body = asked.into_body();
    read_until(&mut body, "Hello").await;
    let disk = agent.pair.store.hold_writes();
    hold.release();
    let mut early = read_until(&mut body, " world").await;
    // The provider has sent the rest with that text, so it would arrive at once.
    let moment = std::time::Duration::from_millis(100);
    while let Ok(Some(frame)) = tokio::time::timeout(moment, body.frame()).await {
        early.push_str(str::from_utf8(&frame.unwrap().into_data().unwrap()).unwrap());
    }
    drop(disk);
    assert!(!early.contains("[DONE]"), "{early}");
    let rest = body.collect().await.unwrap().to_bytes();
    assert!(str::from_utf8(&rest).unwrap().contains("[DONE]"));
}

#[tokio::test]
async fn nobody_gets_the_end_of_an_answer_that_was_not_stored() {
    let hold = Hold::default();
    let held = hold.clone();
    let script = move |_: &str| Scripted::pieces(["Hello", " world"]).held_after(1, &held);
    let agent = Agent::start(Value::Null, script).await;
    let mut body = agent
        .pair
        .a
        .send(agent.request(CHAT, &chat("hi")))
        .await
        .into_body();
    let mut stream = read_until(&mut body, "Hello").await;
    agent.pair.store.fail_next_write("the disk is broken");
    hold.release();
    while let Ok(frame) = body.frame().await.expect("the body breaks") {
        stream.push_str(str::from_utf8(&frame.into_data().unwrap()).unwrap());
    }
    assert!(
        !stream.contains("[DONE]") && !stream.contains("\"stop\""),
        "{stream}"
    );
}

#[tokio::test]
async fn a_call_that_a_moving_shard_has_cut_off_is_made_again_for_its_repeat() {
    let (hold, mut calls) = (Hold::default(), 0);
    let script = move |_: &str| {
        calls += 1;
        match calls {
            1 => Scripted::pieces(["Hello", " world"]).held_after(1, &hold),
            _ => Scripted::text("Again"),
        }
    };
    let agent = Agent::start(Value::Null, script).await;
    let request = || {
        let mut request = agent.request(CHAT, &chat("hi"));
        request
            .headers_mut()
            .insert("x-crane-request", "r".parse().unwrap());
        request
    };
    let mut body = agent.pair.a.send(request()).await.into_body();
    read_until(&mut body, "Hello").await;
    agent.pair.moves(&agent.run).await;
    assert!(body.collect().await.is_err());
    let repeated = agent.pair.b.call(request()).await;
    assert_eq!(text_of(&repeated.text), "Again", "{repeated:?}");
    assert_eq!(repeated.header("x-crane-attempt"), "2");
}

#[tokio::test]
async fn a_request_that_finds_its_run_not_loaded_is_not_taken_for_a_lost_call() {
    let agent = Agent::start(Value::Null, |_| Scripted::text("Hello")).await;
    agent.pair.moves(&agent.run).await;
    let answer = agent.ask("hi").await;
    assert_eq!(text_of(&answer.text), "Hello", "{answer:?}");
}

#[tokio::test]
async fn secrets_reach_neither_the_client_nor_the_record() {
    let script = |prompt: &str| match prompt {
        "error" => Scripted::fault(ProviderFault::Status(400, format!("wrong key {SECRET}"))),
        _ => Scripted::pieces(["It is sk-", "ripe", "-plum."]),
    };
    let mut agent = Agent::start(Value::Null, script).await;
    for _ in 0..2 {
        agent.open().await;
        let answer = agent.ask(SECRET).await;
        assert_eq!(text_of(&answer.text), "It is ***.");
        let refused = agent.ask("error").await;
        assert_eq!(
            (refused.status.as_u16(), refused.header("x-crane-refused")),
            (400, "")
        );
        assert!(refused.text.contains("wrong key ***"), "{refused:?}");
    }
    assert_eq!(agent.provider.count(), 2);
    let events = agent
        .pair
        .a
        .call(events(&agent.run, "application/json", None))
        .await;
    assert!(
        events.text.contains("***") && !events.text.contains("plum"),
        "{events:?}"
    );
}

#[tokio::test]
async fn failures_of_the_provider_are_passed_on_and_not_recorded() {
    let script = |prompt: &str| match prompt {
        "overloaded" => Scripted::fault(ProviderFault::Overloaded),
        "gone" => Scripted::fault(ProviderFault::HangUp),
        _ => Scripted::text("Hello").with_fault(ProviderFault::Reset),
    };
    let mut agent = Agent::start(Value::Null, script).await;
    for (prompt, status) in [("overloaded", 503), ("gone", 502)] {
        let answer = agent.ask(prompt).await;
        assert_eq!(
            (answer.status.as_u16(), answer.header("x-crane-refused")),
            (status, "")
        );
        assert!(answer.json()["error"]["message"].is_string());
    }
    let broken = |header: &'static str| {
        let mut request = agent.request(CHAT, &chat("broken"));
        request.headers_mut().insert(header, "1".parse().unwrap());
        request
    };
    let direct = agent.pair.a.send(broken("user-agent")).await;
    assert!(direct.into_body().collect().await.is_err());
    let marked = agent.pair.a.send(broken("x-crane-mark-break")).await;
    assert!(
        marked
            .into_body()
            .collect()
            .await
            .unwrap()
            .to_bytes()
            .ends_with(b"\xff")
    );
    // The SDKs of earlier releases would repeat a broken request for ever.
    let broken = agent.pair.a.call(broken("x-crane-request")).await;
    assert!(
        broken.text.contains("\"error\"") && !broken.text.contains("[DONE]"),
        "{broken:?}"
    );
    agent.open().await;
    agent.ask("overloaded").await;
    assert_eq!(agent.provider.count(), 6);
}

#[tokio::test]
async fn refusals_have_the_form_of_the_provider_and_reach_none() {
    let agent = Agent::start(json!({ "model_calls": 1 }), |_| Scripted::text("Hello")).await;
    let forged = post(
        &format!("/proxy/one.{}/-/{CHAT}", URL_SAFE_NO_PAD.encode("task")),
        &chat("hi"),
    );
    let mut read = agent.request(CHAT, &chat("hi"));
    *read.method_mut() = "GET".parse().unwrap();
    assert_eq!(agent.ask("first").await.status, 200);
    for (request, status, kind, text) in [
        (
            agent.request("openai/v1/files", &chat("hi")),
            404,
            "invalid",
            "no route",
        ),
        (read, 405, "invalid", "only POST"),
        (forged, 402, "ended", "has ended"),
        (agent.request(CHAT, &json!([])), 400, "invalid", "object"),
        (
            agent.request(CHAT, &json!({ "model": "n", "messages": [] })),
            400,
            "invalid",
            "[models]",
        ),
        (
            agent.request("anthropic/v1/messages", &chat("hi")),
            400,
            "invalid",
            "anthropic",
        ),
        (
            agent.request(CHAT, &chat(&"x".repeat(1 << 20))),
            413,
            "invalid",
            "limits.payload_bytes",
        ),
        (
            agent.request(CHAT, &chat("second")),
            402,
            "budget",
            "budget",
        ),
        (
            agent.request(CHAT, &chat("third")),
            402,
            "ended",
            "has ended",
        ),
    ] {
        let answer = agent.pair.a.call(request).await;
        assert_eq!(
            (answer.status.as_u16(), answer.header("x-crane-refused")),
            (status, kind),
            "{answer:?}"
        );
        let error = answer.json();
        assert!(
            error["error"]["message"].as_str().unwrap().contains(text),
            "{error}"
        );
        assert!(!answer.text.contains(&URL_SAFE_NO_PAD.encode(&agent.task)));
    }
    assert_eq!(agent.provider.count(), 1);
    let short = agent.pair.a.post("/proxy/one.token/-", &chat("hi")).await;
    assert!(
        short.status == 404 && !short.text.contains("one.token"),
        "{short:?}"
    );
}

#[tokio::test]
async fn lists_the_providers_of_its_models() {
    let agent = Agent::start(Value::Null, |_| Scripted::text("Hello")).await;
    let listed = agent.pair.a.get("/proxy").await.json();
    let urls = json!([agent.provider.url(), "https://api.openai.com/v1"]);
    assert_eq!(each(&listed["providers"], "base_url"), urls);
    assert_eq!(
        each(&listed["providers"], "wire"),
        json!(["openai", "openai"])
    );
}
