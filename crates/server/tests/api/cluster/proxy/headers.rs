//! The headers of a client: those that are forwarded or dropped, and the order of equal requests.

use super::*;

const FORWARDING: &str = r#"forward_headers = ["Authorization", "openai-project"]"#;
const OWN: [(&str, &str); 2] = [
    ("authorization", "Bearer sk-own-quince"),
    ("openai-project", "proj_medlar"),
];

impl Agent {
    fn request_with(&self, prompt: &str, headers: &[(&'static str, &str)]) -> Request<Body> {
        let mut request = self.request(CHAT, &chat(prompt));
        request.headers_mut().remove("authorization");
        for (name, value) in headers {
            request.headers_mut().insert(*name, value.parse().unwrap());
        }
        request
    }

    /// Asks at the node that does not own the run.
    async fn ask_with(&self, prompt: &str, headers: &[(&'static str, &str)]) -> Answer {
        self.pair.a.call(self.request_with(prompt, headers)).await
    }

    /// The messages of its warnings, once all that the run has got is decided.
    async fn warnings(&self) -> String {
        let entry = json!({ "task": self.task, "n": self.keys });
        let entries = json!({ "session": "s", "entries": [entry] });
        self.pair.a.post("/work/calls", &entries).await;
        self.get("").await["warnings"].to_string()
    }
}

#[tokio::test]
async fn forwarded_headers_reach_the_provider_and_nobody_else() {
    let script = |prompt: &str| match prompt {
        "error" => Scripted::fault(ProviderFault::Status(
            400,
            "sk-own-quince is not of proj_medlar".into(),
        )),
        _ => Scripted::pieces(["It is sk-", "own", "-quince."]),
    };
    let mut agent = Agent::with_settings(FORWARDING, Value::Null, script).await;
    let answer = agent.ask_with("I have sk-own-quince", &OWN).await;
    assert_eq!(text_of(&answer.text), "It is ***.", "{answer:?}");
    let refused = agent.ask_with("error", &OWN).await;
    assert!(refused.text.contains("*** is not of ***"), "{refused:?}");
    let sent = &agent.provider.requests()[0];
    assert_eq!(sent.key(), Some("sk-own-quince"));
    assert_eq!(sent.headers["openai-project"], "proj_medlar");
    let events = events(&agent.run, "application/json", None);
    let events = agent.pair.a.call(events).await.text;
    assert!(
        events.contains("***") && !events.contains("quince") && !events.contains("medlar"),
        "{events}"
    );
    assert_eq!(agent.warnings().await, "null");

    agent.open().await;
    let rotated = [("authorization", "Bearer sk-next")];
    agent.ask_with("I have sk-own-quince", &rotated).await;
    assert_eq!(agent.provider.count(), 2, "a key is no part of the match");
    let placeholder = [("authorization", "Bearer crane-adds-the-key")];
    agent.ask_with("other", &placeholder).await;
    assert_eq!(agent.provider.requests()[2].key(), Some(SECRET));
    let older_sdk = [("authorization", "Bearer token"), ("x-crane-request", "r")];
    agent.ask_with("older", &older_sdk).await;
    assert_eq!(agent.provider.requests()[3].key(), Some(SECRET));
    let listed = agent.pair.a.get("/proxy").await.json();
    let names = json!(["authorization", "openai-project"]);
    assert_eq!(
        each(&listed["providers"], "forward_headers"),
        json!([names, names])
    );
}

#[tokio::test]
async fn only_the_key_of_the_entry_closes_the_gate_for_all() {
    let faults = [ProviderFault::Limited(3_600), ProviderFault::OutOfMoney];
    for (fault, is_own) in faults
        .into_iter()
        .flat_map(|fault| [(fault.clone(), true), (fault, false)])
    {
        let script = move |_: &str| Scripted::fault(fault.clone());
        let agent = Agent::with_settings(FORWARDING, Value::Null, script).await;
        let headers = if is_own { &OWN[..] } else { &[] };
        assert_eq!(agent.ask_with("hi", headers).await.status, 429);
        let gate = agent.pair.b.api.node.runtime().models().remove(0).gate;
        let is_noted = gate.paused_until.is_some() || gate.last_error.is_some();
        assert_eq!(is_noted, !is_own, "{gate:?}");
    }
}

#[tokio::test]
async fn a_dropped_project_and_keys_that_differ_give_warnings() {
    let settings = r#"headers = { openai-organization = "org_same" }"#;
    let agent = Agent::with_settings(settings, Value::Null, |_| Scripted::text("Hello")).await;
    // `one` is in `KEYS` with its hash.
    let harmless = [
        ("api-key", "one"),
        ("x-crane-key", &KEYS[0].1[..16]),
        ("authorization", "Bearer crane-adds-the-key"),
        ("openai-organization", "org_same"),
    ];
    for header in harmless {
        assert_eq!(agent.ask_with("hi", &[header]).await.status, 200);
    }
    assert_eq!(agent.warnings().await, "null");
    agent.ask_with("hi", &OWN).await;
    let warnings = agent.warnings().await;
    for part in [
        "dropped_header",
        "header openai-project",
        "different keys",
        "w.model.5",
    ] {
        assert!(warnings.contains(part), "{warnings}");
    }
    let sent = &agent.provider.requests()[4];
    assert_eq!(
        (sent.key(), sent.headers.get("openai-project")),
        (Some(SECRET), None)
    );
    let listed = agent.pair.a.get("/proxy").await.text;
    assert!(!listed.contains("forward_headers"));
}

#[tokio::test]
async fn a_request_is_matched_after_the_one_that_it_names_and_before_its_answer() {
    let hold = Hold::default();
    let script = move |_: &str| Scripted::pieces(["Hello", " world"]).held_after(1, &hold);
    let mut agent = Agent::start(Value::Null, script).await;
    for _ in 0..2 {
        let send = async |headers: &[(&'static str, &str)]| {
            let response = agent.pair.a.send(agent.request_with("vote", headers)).await;
            response.headers()["x-crane-step"]
                .to_str()
                .unwrap()
                .to_owned()
        };
        let steps = tokio::join!(
            send(&[("x-crane-request", "c"), ("x-crane-after", "b")]),
            send(&[("x-crane-request", "b"), ("x-crane-after", "a")]),
            send(&[("x-crane-request", "a")]),
        );
        assert_eq!(
            <[String; 3]>::from(steps),
            ["w.model.3", "w.model.2", "w.model.1"]
        );
        agent.open().await;
    }
    let long = "x".repeat(97);
    let refused = agent.ask_with("vote", &[("x-crane-after", &long)]).await;
    assert_eq!(refused.status, 400);
}

#[test]
fn a_request_from_a_node_of_the_last_release_is_understood() {
    let sender = json!({ "task": "t", "key_sha256": "k", "parent": null });
    serde_json::from_value::<crane_actors::proxy::ProxySender>(sender).unwrap();
}
