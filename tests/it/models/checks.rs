//! `crane models try NAME --all`, against the strict fake providers.

#![allow(
    clippy::unwrap_used,
    reason = "helpers of a test may panic like the test"
)]

mod rules;

use std::fmt::Display;

use crane_core::model::StopReason;
use crane_models::Wire;
use crane_models::testing::{Asked, FakeProvider, Hold, ProviderFault, Scripted};
use serde_json::{Value, json};

use crate::program::Home;
use crate::program::serving::{Serving, request};

const KEY: &str = "key = 'secret://KEY'\n";
const SECRETS: &str = "\n[secrets.KEY]\nfile = 'key'\n";

/// The check that a request belongs to.
fn check_of(asked: &Asked) -> &'static str {
    let instructions = asked.request.instructions.as_deref().unwrap_or_default();
    match asked.prompt() {
        _ if instructions.contains("pelican") => "changed_instructions",
        prompt if prompt.contains("greeting") => "text",
        prompt if prompt.contains("Count") => "stream",
        prompt if prompt.contains("urgent") => "schema",
        prompt if prompt.contains("get_order") => "parallel_tools",
        _ => "shortened_history",
    }
}

/// A model that reasons, and does all that it is asked.
fn obey(asked: &Asked) -> Scripted {
    let answer = match check_of(asked) {
        "stream" => Scripted::pieces(["1, ", "2, ", "3"]),
        "schema" => Scripted::text(json!({"team": "billing", "urgent": true})),
        "parallel_tools" if asked.turn() == 0 => Scripted::call("get_order", json!({"order": 97}))
            .and_call("get_order", json!({"order": 101})),
        "changed_instructions" => Scripted::text("Goodbye. Pelican."),
        _ => Scripted::text("Hello!"),
    };
    answer.reasoning("hm").tokens(100, 10)
}

/// A provider that answers the requests of one check by `script`, and obeys otherwise.
fn except(
    check: &'static str,
    script: impl Fn(&Asked) -> Scripted + Send + 'static,
) -> FakeProvider {
    FakeProvider::start(move |asked| match check_of(asked) == check {
        true => script(asked),
        false => obey(asked),
    })
}

/// The section of an entry whose name is not that of its model.
fn entry(provider: &FakeProvider, name: &str, wire: Wire, model: &str) -> String {
    let (wire, url) = (wire.as_str(), provider.url());
    format!("\n[models.{name}]\nwire = {wire:?}\nurl = {url:?}\nmodel = {model:?}\n")
}

fn home_with(entries: &str) -> Home {
    let home = Home::new();
    home.file("key", "sk-the-key\n");
    home.file("crane.toml", format!("{entries}{SECRETS}"));
    home
}

/// The reports of these models, whose checks run side by side.
fn checked(node: &Serving, names: impl IntoIterator<Item = impl Display>) -> Vec<Value> {
    let begin = |name| {
        let mut connection = node.connect();
        let path = format!("/api/v1/models/{name}/checks");
        connection.send(&request("POST", &path, "", b""));
        connection
    };
    let connections = Vec::from_iter(names.into_iter().map(begin));
    let reports = connections.into_iter().map(|mut connection| {
        let answer = connection.answer().unwrap();
        assert_eq!(answer.status, 200, "{}", answer.text());
        answer.json()
    });
    reports.collect()
}

/// The names of so many entries: `m0`, `m1` and so on.
fn numbered(count: usize) -> impl Iterator<Item = String> {
    (0..count).map(|place| format!("m{place}"))
}

fn checks(report: &Value) -> &[Value] {
    report["checks"].as_array().unwrap()
}

/// The checks that did not pass, as `name outcome`.
fn shortfalls(report: &Value) -> Vec<String> {
    let others = checks(report).iter().filter(|it| it["outcome"] != "passed");
    let shown = others.map(|it| format!("{} {}", it["name"], it["outcome"]).replace('"', ""));
    shown.collect()
}

/// The check with this name.
fn row<'r>(report: &'r Value, name: &str) -> &'r Value {
    checks(report).iter().find(|it| it["name"] == name).unwrap()
}

#[test]
fn passes_with_todays_models_and_says_what_crane_adapted() {
    let stale = json!(["the history without its stale reasoning"]);
    let chat = json!(["Responses for requests with tools"]);
    let models = [
        ("claude", Wire::Anthropic, "claude-sonnet-5-6"),
        ("gpt", Wire::OpenAiResponses, "gpt-6.2-sol"),
        ("chat", Wire::OpenAi, "gpt-6.2-sol"),
        ("gemini", Wire::Gemini, "gemini-3.8-flash"),
    ];
    let provider = FakeProvider::start(obey);
    let entries = models.map(|(name, wire, model)| entry(&provider, name, wire, model));
    let home = home_with(&entries.concat());
    let node = Serving::start(&home);
    // The second time, the node has learned all that it adapts.
    let names = models.map(|(name, ..)| name);
    let reports = [checked(&node, names), checked(&node, names)].concat();
    for (name, report) in names.into_iter().cycle().zip(reports) {
        assert_eq!(report["success"], true, "{name}: {report:#}");
        assert_eq!(report["usage"]["input"], 700);
        let adapted = |check| row(&report, check)["adapted"].clone();
        let expected = match name {
            "claude" => [json!([]), stale.clone(), stale.clone()],
            "chat" => [chat.clone(), chat.clone(), chat.clone()],
            _ => [json!([]), json!([]), json!([])],
        };
        let later = [
            "parallel_tools",
            "changed_instructions",
            "shortened_history",
        ];
        assert_eq!(later.map(adapted), expected, "{name}");
        assert_eq!(row(&report, "shortened_history")["detail"], "accepted");
    }
    assert_eq!(provider.refusals(), [""; 0]);
    let mut requests = provider.requests().into_iter();
    let last = requests.rfind(|it| check_of(it) == "shortened_history");
    let last = last.unwrap();
    let stubs = Vec::from_iter(last.results().into_iter().map(|result| &result.text));
    assert!(
        stubs.len() == 2
            && stubs
                .iter()
                .all(|text| text.contains("left out to save room"))
    );
    assert_eq!(node.get("/runs").header("x-total-count"), "0");
}

#[test]
fn announces_the_cost_before_the_first_answer_and_prints_a_table() {
    let hold = Hold::default();
    let held = hold.clone();
    let provider = FakeProvider::start(move |asked| obey(asked).held(&held));
    let priced = provider.toml("fast", Wire::Anthropic) + "price = { input = 2, output = 10 }\n";
    let cheap = provider.toml("tiny", Wire::OpenAi) + "price = { input = 0.01, output = 0.02 }\n";
    let home =
        home_with(&(priced + &cheap + &provider.toml("free", Wire::Gemini) + "max_output = 500\n"));
    let mut running = home.start("models try fast --all");
    running.wait_for("checking fast with 7 requests, for about $0.02 and at most $0.23");
    hold.release();
    let ended = running.end();
    assert_eq!(ended.code, Some(0), "{ended:?}");
    assert_eq!(ended.stdout.matches(" passed ").count(), 7, "{ended:?}");
    let adapted = "Crane adapted: the history without its stale reasoning";
    assert_eq!(ended.stdout.matches(adapted).count(), 2, "{ended:?}");
    let summary = "7 of 7 checks passed, 700 tokens in, 70 out, $0.0021";
    assert!(ended.stderr.contains(summary), "{ended:?}");
    assert!(!home.path("crane-data").exists());

    let node = Serving::start(&home);
    let at_node = |words: &str| home.crane(&format!("models try {words} --server {}", node.url()));
    let ended = at_node("free --all -o json");
    let announced = "for about 5000 tokens and at most 15500 tokens";
    assert!(ended.stderr.contains(announced), "{ended:?}");
    let report: Value = serde_json::from_str(&ended.stdout).unwrap();
    assert!(ended.code == Some(0) && report["success"] == true && report["cost_usd"].is_null());

    let ended = at_node("tiny --all");
    let announced = "for about $0.00006 and at most $0.00053";
    assert!(ended.stderr.contains(announced), "{ended:?}");

    let before = provider.count();
    let unknown = at_node("slow --all");
    assert!(unknown.code == Some(1) && unknown.stderr.contains("the models are fast, free"));
    assert_eq!(at_node("fast --all --prompt hello").code, Some(2));
    assert_eq!(provider.count(), before);
}

#[test]
fn shows_the_providers_words_without_secrets_and_control_characters() {
    let provider = FakeProvider::start(|asked| {
        let words = format!("no \x1b[2J\u{202e}entry\nfor {}", asked.key().unwrap());
        Scripted::fault(ProviderFault::Status(401, words))
    });
    let home = home_with(&(provider.toml("fast", Wire::OpenAi) + KEY));
    let text = home.crane("models try fast --all");
    for part in [
        "text: the request was not accepted",
        "entry for ***",
        "change: models.fast.key: ",
    ] {
        assert!(text.stdout.contains(part), "{part}: {text:?}");
    }
    assert_eq!(text.stdout.matches(" skipped ").count(), 6, "{text:?}");
    let json = home.crane("models try fast --all -o json");
    assert_eq!(
        (text.code, json.code, provider.count()),
        (Some(1), Some(1), 2)
    );
    let report: Value = serde_json::from_str(&json.stdout).unwrap();
    let said = row(&report, "text")["said"].as_str().unwrap();
    for shown in [&text.stdout, &text.stderr, said] {
        assert!(!shown.contains(['\x1b', '\u{202e}']) && !shown.contains("sk-the-key"));
    }
}

/// What a model does in one check, how that check ends, and the setting in its advice.
type Case = (
    &'static str,
    fn(&Asked) -> Scripted,
    &'static str,
    &'static str,
);

const CASES: &[Case] = &[
    (
        "text",
        |_| Scripted::text("No.").stop(StopReason::Refusal),
        "missed",
        "model",
    ),
    (
        "text",
        |_| Scripted::text("").tokens(9, 9).stop(StopReason::Length),
        "missed",
        "max_output",
    ),
    (
        "stream",
        |asked| obey(asked).with_fault(ProviderFault::NotStreamed),
        "missed",
        "url",
    ),
    (
        "stream",
        |asked| obey(asked).with_fault(ProviderFault::Cut),
        "failed",
        "wire",
    ),
    ("schema", |_| Scripted::text("Billing."), "missed", "model"),
    (
        "schema",
        |_| Scripted::text(json!({"team": "sales", "urgent": true})),
        "missed",
        "model",
    ),
    (
        "schema",
        |_| Scripted::fault(ProviderFault::ContextFull),
        "refused",
        "context",
    ),
    (
        "schema",
        |_| Scripted::fault(ProviderFault::Limited(0)),
        "failed",
        "requests_per_minute",
    ),
    (
        "parallel_tools",
        |_| Scripted::text("I cannot."),
        "missed",
        "model",
    ),
    (
        "parallel_tools",
        |asked| one_call(asked, json!({"order": 97})),
        "missed",
        "body",
    ),
    (
        "parallel_tools",
        |asked| one_call(asked, json!({"id": 97})),
        "missed",
        "model",
    ),
    (
        "changed_instructions",
        |_| Scripted::text("Goodbye."),
        "missed",
        "model",
    ),
    (
        "changed_instructions",
        |_| refusal("We do not like it."),
        "refused",
        "body",
    ),
    (
        "shortened_history",
        |_| refusal("Unknown parameter: 'seed'."),
        "refused",
        "body.seed",
    ),
    (
        "shortened_history",
        |_| refusal("Bad value of X-Team."),
        "refused",
        "headers.x-team",
    ),
    (
        "shortened_history",
        |_| Scripted::fault(ProviderFault::OutOfMoney),
        "refused",
        "key",
    ),
];

fn one_call(asked: &Asked, arguments: Value) -> Scripted {
    match asked.turn() {
        0 => Scripted::call("get_order", arguments),
        _ => Scripted::text("It is on its way."),
    }
}

fn refusal(words: &str) -> Scripted {
    Scripted::fault(ProviderFault::Status(400, words.to_owned()))
}

#[test]
fn tells_a_model_that_misses_its_task_from_a_refusal_and_an_outage() {
    let providers = Vec::from_iter(CASES.iter().map(|case| except(case.0, case.1)));
    let additions = "body = { seed = 1 }\nheaders = { x-team = 'a' }\n";
    let entries = (providers.iter().enumerate())
        .map(|(place, provider)| provider.toml(&format!("m{place}"), Wire::OpenAi) + additions);
    let home = home_with(&entries.collect::<String>());
    let node = Serving::start(&home);
    let reports = checked(&node, numbered(CASES.len()));
    for (place, report) in reports.into_iter().enumerate() {
        let (check, _, outcome, setting) = &CASES[place];
        assert_eq!(
            shortfalls(&report),
            [format!("{check} {outcome}")],
            "{place}: {report:#}"
        );
        assert_eq!(
            row(&report, check)["advice"]["setting"],
            *setting,
            "{place}"
        );
        assert_eq!(report["success"], false);
        assert_eq!(providers[place].refusals(), [""; 0], "{place}");
    }
}

#[test]
fn goes_on_without_tools_judges_the_usage_and_keeps_to_its_budget() {
    let no_tools = FakeProvider::start(|asked| match asked.request.tools.is_empty() {
        true => obey(asked),
        false => refusal("tiny does not support tools"),
    });
    let uncounted = except("schema", |asked| {
        obey(asked).with_fault(ProviderFault::NoUsage)
    });
    let unlimited = except("schema", |asked| obey(asked).tokens(100, 4_097));
    let wordy = FakeProvider::start(|asked| obey(asked).tokens(100, 4_096));
    let thoughtful = FakeProvider::start(|asked| obey(asked).tokens(500, 2_500));
    let skipped = ["changed_instructions", "shortened_history"];
    let cases = [
        (
            &no_tools,
            vec![
                "parallel_tools refused".to_owned(),
                "shortened_history skipped".to_owned(),
            ],
        ),
        (&uncounted, vec!["usage missed".to_owned()]),
        (&unlimited, vec!["usage missed".to_owned()]),
        (&thoughtful, Vec::new()),
        (
            &wordy,
            skipped.map(|check| format!("{check} skipped")).to_vec(),
        ),
    ];
    let price = "price = { input = 2, output = 10 }\n";
    let entries = (cases.iter().enumerate())
        .map(|(place, (provider, _))| provider.toml(&format!("m{place}"), Wire::OpenAi) + price);
    let home = home_with(&entries.collect::<String>());
    let node = Serving::start(&home);
    let reports = checked(&node, numbered(cases.len()));
    for (place, report) in reports.iter().enumerate() {
        let expected = &cases[place].1;
        assert_eq!(shortfalls(report), *expected, "{place}: {report:#}");
    }
    assert_eq!(wordy.count(), 5);
    let stopped = reports.last().unwrap();
    assert_eq!(row(stopped, skipped[0])["advice"]["setting"], "body");
    assert!(stopped["cost_usd"].as_f64().unwrap() <= 0.23);
}

#[test]
fn names_the_setting_if_the_provider_is_not_reached() {
    let provider = FakeProvider::start(obey);
    let unset = provider.toml("unset", Wire::OpenAi) + "key = 'secret://GONE'\n";
    let any = entry(&provider, "any", Wire::OpenAi, "*");
    let home = home_with(&format!("{unset}{any}[secrets.GONE]\nfile = 'gone'\n"));
    for (name, setting) in [("unset", "key"), ("any", "model")] {
        let ended = home.crane(&format!("models try {name} --all"));
        let change = format!("change: models.{name}.{setting}: ");
        assert!(
            ended.code == Some(1) && ended.stdout.contains(&change),
            "{ended:?}"
        );
    }
    assert_eq!(provider.count(), 0);
}

#[test]
fn a_slow_model_outlasts_the_timeout_of_requests_to_the_node() {
    let slow = std::time::Duration::from_millis(1_200);
    let provider = except("text", move |asked| obey(asked).delayed(slow));
    let home = home_with(&provider.toml("slow", Wire::OpenAi));
    let node = Serving::with(&home, &[("CRANE__API__REQUEST_TIMEOUT", "1s")]);
    assert_eq!(checked(&node, ["slow"])[0]["success"], true);
}
