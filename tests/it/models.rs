//! `[models]` and `crane models`, on a data directory and at a server.

mod checks;

use crane_models::Wire;
use crane_models::testing::{FakeProvider, ProviderFault, Scripted};
use serde_json::json;

use crate::program::Home;
use crate::program::process::eventually;
use crate::program::serving::Serving;

fn configured() -> (Home, FakeProvider) {
    let provider = FakeProvider::start(|asked| match asked.prompt() {
        "fail" => Scripted::fault(ProviderFault::Status(
            503,
            format!("not for {}", asked.key().expect("a key")),
        )),
        _ => Scripted::text("Hello!").tokens(1_000, 100),
    });
    let home = Home::new();
    home.file("key", "sk-the-key\n");
    let rest = "key = 'secret://KEY'\nprice = { input = 0.5, output = 2 }\n\
                [secrets.KEY]\nfile = 'key'\n[budgets.labels.customer]\nrequired = true\n";
    home.file("crane.toml", provider.toml("fast", Wire::Anthropic) + rest);
    (home, provider)
}

#[test]
fn lists_tries_and_resets_models_here_and_at_a_server() {
    let (home, _provider) = configured();
    let serving = Serving::start(&home);
    for place in [
        format!("--server http://{}", serving.address),
        "--data here".to_owned(),
    ] {
        let model = &home.json(&format!("models -o json {place}"))[0];
        assert_eq!(
            model["price"],
            json!({"input": 0.5, "cached": 0.5, "output": 2.0})
        );
        assert!(
            home.crane(&format!("models {place}"))
                .stdout
                .contains("fast (default)")
        );
        let tried = home.crane(&format!("models try fast {place}"));
        assert_eq!((tried.code, tried.stdout.as_str()), (Some(0), "Hello!\n"));
        assert!(
            tried.stderr.contains("1000 tokens in, 100 out, $0.0007"),
            "{tried:?}"
        );
        for (words, message) in [
            ("fast --prompt fail", "not for ***"),
            ("slow", "the models are fast"),
        ] {
            let failed = home.crane(&format!("models try {words} {place}"));
            assert!(
                failed.code == Some(1) && failed.stderr.contains(message),
                "{failed:?}"
            );
        }
        assert_eq!(
            home.json(&format!("models reset fast -o json {place}"))["breaker"]["state"],
            "closed"
        );
    }
    assert!(!home.path("here").exists());
    let metrics = serving.ask("GET", "/metrics", "", b"").text();
    for line in [
        r#"crane_model_calls_total{model="fast",outcome="success"} 1"#,
        r#"crane_model_calls_total{model="fast",outcome="overloaded"} 1"#,
        r#"crane_model_tokens_total{model="fast",kind="input"} 1000"#,
        r#"crane_model_cost_usd_total{model="fast"} 0.0007"#,
        r#"crane_model_first_token_seconds_count{model="fast"} 1"#,
        "# TYPE crane_model_cost_usd_total counter",
    ] {
        assert!(metrics.lines().any(|shown| shown == line), "{line}");
    }
}

#[test]
fn refuses_a_run_without_a_required_label() {
    let (home, _provider) = configured();
    let serving = Serving::start(&home);
    let mut run = json!({"plan": {"steps": [{"id": "a", "tool": "echo"}]}});
    let refused = serving.post("/runs", &run);
    assert_eq!(refused.status, 422);
    assert!(refused.text().contains("labels.customer"));
    run["labels"] = json!({"customer": "acme"});
    serving.submit(&run);
}

#[test]
fn explains_mistakes_in_models_without_repeating_a_key() {
    let home = Home::new();
    for (text, message) in [
        ("[models.a]", "missing wire"),
        ("[models.a]\nwire = 'gpt'", "use openai, openai-responses"),
        ("[models.a]\nkey = 'sk-123'", "must refer to a secret"),
        ("[models.a]\nkey = 'secret://K'", "add [secrets.K]"),
        ("[models.a]\nurl = 'http://a/v1?key=sk-123'", "credentials"),
        ("[models.a]\nprice = { input = 1 }", "missing output"),
        ("[models.a]\nprice = { input = -0.5 }", "got -0.5"),
        ("[models.a]\nprice = { cache_write = 1 }", "missing input"),
        ("[models.a]\nsilence = '0s'", "models.a.silence"),
        ("[models.a]\ncontex = 1", "did you mean"),
        ("[models.\"gpt-4.1\"]\nwire = 'openai'", "without dots"),
        ("[models.default]\nwire = 'openai'", "cannot be named"),
        ("[models]\ndefault = ['b']", "unknown model \"b\""),
    ] {
        home.file("crane.toml", text);
        let ended = home.crane("models");
        assert_eq!(ended.code, Some(2), "{ended:?}");
        assert!(
            ended.stderr.contains(message) && !ended.stderr.contains("sk-123"),
            "{ended:?}"
        );
    }
}

#[test]
fn names_the_model_and_the_next_call_in_a_wait_for_a_rate() {
    let provider = FakeProvider::start(|_| Scripted::text("Hello!"));
    let home = Home::new();
    let config = provider.toml("fast", Wire::Anthropic) + "requests_per_minute = 1\n";
    home.file("crane.toml", config);
    let node = Serving::start(&home);
    let crane = |line: &str| home.crane(&format!("{line} --server http://{}", node.address));
    let steps = ["a", "b", "c"].map(|id| json!({"id": id, "tool": "llm", "input": {"prompt": id}}));
    let id = node.submit(&json!({"plan": {"steps": steps}}));
    eventually("the wait for the rate", || {
        let run = node.get(&format!("/runs/{id}")).json();
        let ended = crane("runs show last");
        let (wait, shown) = (&run["waiting_for"], &ended.stdout);
        wait["model"] == "fast"
            && wait["next_call_at"].is_string()
            && shown.contains("rate: limit or pause of model fast; the model's next call at 2")
            && ended.stderr.contains("fast has a configured rate limit")
            && crane("runs list").stdout.contains("rate: model fast")
    });
}

#[test]
#[ignore = "slow"]
fn shows_a_pause_and_wakes_its_steps_at_a_reset() {
    let mut faults = vec![ProviderFault::Limited(500)];
    let provider = FakeProvider::start(move |_| match faults.pop() {
        Some(fault) => Scripted::fault(fault),
        None => Scripted::text("Hello!"),
    });
    let home = Home::new();
    home.file("crane.toml", provider.toml("fast", Wire::Anthropic));
    let node = Serving::start(&home);
    let crane = |line: &str| home.crane(&format!("{line} --server http://{}", node.address));
    // The first run gets the 429, and the second one is refused by the pause.
    let ids = ["a", "b"].map(|prompt| {
        let step = json!({"id": "a", "tool": "llm", "input": {"prompt": prompt}});
        let id = node.submit(&json!({"plan": {"steps": [step]}}));
        eventually("the sleep of the step", || {
            let shown = crane(&format!("runs show {id}")).stdout;
            shown.contains("continues at 2")
        });
        id
    });
    let paused_until = || node.get("/models").json()[0]["paused_until"].clone();
    assert!(paused_until().is_string());
    assert!(crane("models").stdout.contains("PAUSED UNTIL"));
    let top = crane("top").stdout;
    for part in ["model fast (until 2", "a 429)", "crane models reset fast"] {
        assert!(top.contains(part), "{part}: {top}");
    }
    for line in ["models", "models try fast", "runs show last"] {
        let ended = crane(line);
        let hint = "spread over time; to end the pause: crane models reset fast";
        assert!(ended.stderr.contains(hint), "{line}: {ended:?}");
    }

    let reset = || crane("models reset fast").stdout;
    assert_eq!(
        reset(),
        "ended the pause of fast; steps that slept through it continue\n"
    );
    assert_eq!(reset(), "fast had no open breaker and no pause\n");
    assert!(paused_until().is_null());
    for id in ids {
        eventually("the end of the run", || {
            node.get(&format!("/runs/{id}")).json()["status"] == "completed"
        });
    }
}
