//! Prompts become plans by a model, with the rules as the other way.

#![allow(
    clippy::unwrap_used,
    reason = "helpers of a test may panic like the test"
)]

use crane_core::model::StopReason;
use crane_models::Wire;
use crane_models::testing::{FakeProvider, Hold, ProviderFault, Scripted};
use serde_json::{Value, json};

use crate::program::process::eventually;
use crate::program::serving::Serving;
use crate::program::{Home, Server};

const PLAN: &str = r#"{"steps":[{"id":"a","tool":"calculator","input":{"expression":"6 * 7"}}]}"#;
const YAML: &str =
    "steps:\n  - id: a\n    tool: calculator\n    input: {\"expression\": \"6 * 7\"}\n";
const INVALID: &str = r#"{"steps":[{"id":"a","tool":"abacus","input":{}}]}"#;

/// `settings` continue the section `[planner]`.
fn home(provider: &FakeProvider, settings: &str) -> Home {
    let home = Home::new();
    let models = [("first", Wire::OpenAi), ("second", Wire::Anthropic)];
    let models = models
        .map(|(name, wire)| provider.toml(name, wire) + "price = { input = 1, output = 1 }\n")
        .concat();
    home.file(
        "crane.toml",
        format!("{models}[planner]\nmodel = ['first', 'second']\n{settings}"),
    );
    home
}

fn serve(provider: &FakeProvider, settings: &str) -> (Home, Serving) {
    let home = home(provider, settings);
    let node = Serving::start(&home);
    (home, node)
}

fn run(node: &Serving, prompt: &str) -> Value {
    node.post("/runs?wait=60s", &json!({ "prompt": prompt }))
        .json()
}

fn figures(node: &Serving, names: &str) -> Value {
    let all = node.get("/metrics").json();
    names
        .split(' ')
        .map(|name| all["planner"][name].clone())
        .collect()
}

fn scrape(node: &Serving) -> String {
    node.ask("GET", "/metrics", "", b"").text()
}

#[test]
fn accepts_a_plan_in_any_form_without_a_repair() {
    let provider = FakeProvider::start(|asked| Scripted::text(asked.prompt()));
    let (_home, node) = serve(&provider, "");
    let numbered = json!([
        { "step_number": 1, "tool_name": "echo", "tool_input": { "n": 6 }, "reasoning": "first" },
        { "tool_name": "calculator", "tool_input": { "expression": "${steps.step_1.output.n} * 7" }, "depends_on": [1] },
    ]);
    let answers = [
        PLAN.to_owned(),
        YAML.to_owned(),
        numbered.to_string(),
        format!("Sure {{really}}: {PLAN} Anything else?"),
        format!("Here it is:\n```json\n{PLAN}\n```\nDone."),
        format!("```yaml\n{YAML}```"),
        format!("The plan:\n{YAML}"),
        format!("<think>{INVALID}</think>{PLAN}"),
        format!("{{\"plan\": {PLAN}}}"),
    ];
    for answer in &answers {
        let run = run(&node, answer);
        assert_eq!(run["result"], 42.0, "{run}");
    }
    let requests = provider.requests();
    assert_eq!(requests.len(), answers.len());
    let instructions = &requests[0].request.instructions;
    assert!(
        instructions
            .as_ref()
            .unwrap()
            .contains(r#"{"name":"todo_store""#)
    );
    assert!(
        requests
            .iter()
            .all(|asked| asked.request.instructions == *instructions)
    );
}

#[test]
fn uses_the_input_of_the_run_and_the_defaults_of_the_plan() {
    let plan =
        "input: { a: 6, b: 0 }\n".to_owned() + &YAML.replace("6 * 7", "${input.a} * ${input.b}");
    let provider = FakeProvider::start(move |_| Scripted::text(&plan));
    let home = home(&provider, "");
    assert_eq!(
        home.json("run --prompt multiply --input b=7 --input note=private"),
        42.0
    );
    assert_eq!(
        provider.requests()[0].prompt(),
        "multiply\n\nValues for expressions: input.b is a number, input.note is a string."
    );
}

#[test]
fn sends_findings_back_twice_at_most() {
    let provider = FakeProvider::start(|asked| match asked.number {
        1 => Scripted::text(YAML).stop(StopReason::Length),
        2 => Scripted::text(PLAN),
        _ => Scripted::text(INVALID),
    });
    let (_home, node) = serve(&provider, "");
    assert_eq!(run(&node, "the answer")["result"], 42.0);
    assert!(provider.requests()[1].prompt().contains("abacus"));
    let failed = run(&node, "another answer");
    let error = failed["error"].as_str().unwrap();
    assert!(
        error.starts_with("Could not parse prompt: ") && error.contains("abacus"),
        "{error}"
    );
    assert_eq!(provider.count(), 6);
    assert_eq!(run(&node, "calculate 1 + 1")["result"], 2.0);
    assert_eq!(
        figures(&node, "llm_plans pattern_plans fallback_rate"),
        json!([1, 1, 0.5])
    );
}

#[test]
fn asks_the_next_model_and_then_the_rules() {
    let provider = FakeProvider::start(|asked| match asked.number {
        1 | 6 => Scripted::text(PLAN),
        5 => Scripted::fault(ProviderFault::Overloaded),
        _ => Scripted::fault(ProviderFault::Status(400, "no".to_owned())),
    });
    let (_home, node) = serve(&provider, "");
    for (prompt, result) in [
        ("the answer", 42.0),
        ("calculate 1 + 1", 2.0),
        ("once more", 42.0),
    ] {
        assert_eq!(run(&node, prompt)["result"], result, "{prompt}");
    }
    let models: Vec<_> = provider
        .requests()
        .iter()
        .map(|asked| asked.model.clone())
        .collect();
    assert_eq!(
        models.join(" "),
        "first second first second first second second"
    );
    node.post("/runs?plan=only", &json!({ "prompt": "and again" }))
        .refused(503, "unavailable");
}

#[test]
fn asks_no_model_when_the_rules_or_the_cache_have_a_plan() {
    let provider = FakeProvider::start(|_| Scripted::text(PLAN).tokens(100, 20));
    let (_home, node) = serve(&provider, "prefer = 'rules'");
    let names = "total_plans_generated llm_plans pattern_plans cached_plans cache_hit_rate avg_tokens_per_plan";
    assert_eq!(figures(&node, names), json!([0, 0, 0, 0, 0.0, 0.0]));
    assert!(
        node.post("/runs", &json!({ "prompt": "calculate 1" }))
            .json()["plan"]
            .is_object()
    );
    for _ in 0..3 {
        assert_eq!(run(&node, &"é".repeat(100_000))["result"], 42.0);
    }
    assert_eq!(
        run(&node, &"é".repeat(100_001))["error_type"],
        "validation_error"
    );
    assert_eq!(
        (provider.count(), figures(&node, names)),
        (1, json!([4, 1, 1, 2, 0.5, 120.0]))
    );
    assert!(scrape(&node).contains("crane_planner_plans_total{source=\"cache\"} 2"));
    assert_eq!(run(&node, "solve my ticket")["result"], 42.0);
}

#[test]
fn returns_only_the_plan_when_asked() {
    let provider = FakeProvider::start(|asked| match asked.prompt() {
        "fly" => Scripted::text(r#"{"impossible": "no wings"}"#),
        _ => Scripted::text(PLAN),
    });
    let (home, node) = serve(&provider, "");
    let answer = node.post("/runs?plan=only", &json!({ "prompt": "answer" }));
    assert_eq!(
        (answer.status, &answer.json()["steps"][0]["tool_name"]),
        (200, &json!("calculator"))
    );
    for place in [String::new(), format!("--server http://{}", node.address)] {
        assert_eq!(
            home.json(&format!("run --prompt answer --plan-only {place}")),
            answer.json()
        );
    }
    let fly = json!({ "prompt": "fly" });
    assert!(
        node.post("/runs?plan=only", &fly)
            .refused(422, "validation_error")
            .to_string()
            .contains("no wings")
    );
    node.post("/runs?plan=yes", &fly)
        .refused(400, "bad_request");
    assert_eq!(node.get("/runs").json(), json!([]));
    assert_eq!(
        node.post("/runs?wait=60s", &json!({ "plan": answer.json() }))
            .json()["result"],
        42.0
    );
}

#[test]
fn stops_planning_on_cancel_and_resumes_after_a_crash() {
    let provider = FakeProvider::start(|asked| match asked.number {
        0 | 1 => Scripted::text(PLAN).held(&Hold::default()),
        _ => Scripted::text(PLAN),
    });
    let (home, node) = serve(&provider, "");
    let id = node.submit(&json!({ "prompt": "the answer" }));
    provider.wait_for(1);
    node.delete(&format!("/runs/{id}"));
    eventually("the request is dropped", || {
        scrape(&node).contains("model=\"first\",outcome=\"cancelled\"} 1")
    });
    assert_eq!(
        node.post(&format!("/runs/{id}/retry"), &json!({})).status,
        202
    );
    provider.wait_for(2);
    node.kill();
    let node = Serving::start(&home);
    assert!(
        node.follow(&id, "")
            .frames()
            .concat()
            .contains("event: run_completed")
    );
    assert_eq!(provider.count(), 3);
}

#[test]
fn gives_neither_secrets_nor_links_to_a_plan_of_a_model() {
    let web = Server::start();
    let plan = json!({ "steps": [
        { "id": "a", "tool": "http", "input": { "method": "POST", "url": web.url, "json": ["secret://KEY", "${signals.ok.url}"] } },
        { "id": "ok", "wait": { "approval": "Pay?" } },
    ] });
    let answer = Scripted::text(&plan);
    let provider = FakeProvider::start(move |_| answer.clone());
    let home = home(&provider, "[secrets.KEY]\nenv = 'KEY'\ntools = ['http']");
    let node = Serving::with(&home, &[("KEY", "open-sesame")]);
    node.submit(&json!({ "prompt": "pay" }));
    let planned = web.request();
    assert_eq!(planned.json(), json!(["secret://KEY", "answer://ok"]));
    node.submit(&json!({ "plan": plan }));
    assert!(web.request().body.starts_with("[\"open-sesame\",\"http://"));
}

#[test]
fn asks_no_model_when_the_budget_of_a_label_is_too_small() {
    let provider = FakeProvider::start(|_| Scripted::text(PLAN));
    let home = home(&provider, "[budgets.labels.customer]\nusd_per_day = 0.0001");
    let ended = home.crane("run --prompt answer --label customer=ada");
    assert!(
        ended.code == Some(1) && ended.stderr.contains("budget"),
        "{ended:?}"
    );
    assert_eq!(provider.count(), 0);
}

#[test]
fn refuses_settings_without_a_model() {
    let home = Home::new();
    for (setting, error) in [
        ("model = ['nobody']", "unknown model"),
        ("prefer = 'model'", "has no effect"),
    ] {
        home.file("crane.toml", format!("[planner]\n{setting}"));
        let ended = home.crane("config check");
        assert!(ended.stderr.contains(error), "{ended:?}");
    }
}

#[test]
fn the_budget_of_the_run_pays_for_its_planning() {
    let provider = FakeProvider::start(|asked| {
        Scripted::text(if asked.number == 0 { INVALID } else { PLAN }).tokens(90, 10)
    });
    let (_home, node) = serve(&provider, "[budgets.default]\nmodel_calls = 1");
    let failed = run(&node, "the answer");
    assert_eq!(
        json!([
            failed["reason"],
            failed["spent"]["tokens"],
            provider.count()
        ]),
        json!(["budget_exhausted", 100, 1])
    );
    let path = format!("/runs/{}", failed["run_id"].as_str().unwrap());
    node.post(
        &format!("{path}/retry"),
        &json!({"budget": {"model_calls": 1}}),
    );
    eventually("it has a result", || {
        node.get(&path).json()["result"] == 42.0
    });
    assert_eq!(node.get(&path).json()["spent"]["usd"], 0.0002);
}

#[test]
fn the_example_saves_draws_and_runs_a_plan() {
    let provider =
        FakeProvider::start(|_| Scripted::text(format!("Given {{\"a\":1}}, the plan is {PLAN}")));
    let home = home(&provider, "");
    let mut script = assert_cmd::Command::new(crate::program::repository("examples/prompt.sh"));
    script
        .current_dir(home.path(""))
        .env_clear()
        .env("CRANE", env!("CARGO_BIN_EXE_crane"));
    let ended = crate::program::end(script);
    assert!(ended.stdout.ends_with("42.0\n"), "{ended:?}");
}
