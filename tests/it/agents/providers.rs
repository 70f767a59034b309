//! Providers that refuse the form of a request, find slips of their models, or charge for their cache.

use super::*;

fn llm(model: &str) -> Value {
    json!({"steps": [{"id": "a", "tool": "llm", "input": {"model": model, "prompt": "Go.", "max_output": 100}}]})
}

fn refusal(message: &str) -> Scripted {
    Scripted::fault(ProviderFault::Status(400, message.to_owned()))
}

#[test]
fn a_resent_request_is_one_attempt_and_is_paid_once() {
    // Room for two answers and one reservation, which is at most $0.0003.
    let settings = "[budgets.labels.customer]\nusd_per_day = 0.00035\n";
    let agency = Agency::with(settings, |asked| {
        match asked.body.contains("stream_options") {
            true => refusal("Unknown field stream_options"),
            false => Scripted::text("done").tokens(10, 5),
        }
    });
    let mut plan = llm("openai");
    plan["budget"] = json!({"model_calls": 1});
    plan["steps"][0]["retry"] = json!({"max_attempts": 1});
    for requests in [2, 3] {
        let id = agency
            .node
            .submit(&json!({"plan": plan, "labels": {"customer": "acme"}}));
        let spent = agency.once(&id, "completed")["spent"].take();
        assert_eq!(
            json!([spent["model_calls"], spent["usd"]]),
            json!([1, 0.00002])
        );
        assert_eq!(agency.provider.count(), requests);
    }
}

#[test]
fn a_model_reads_of_its_slip_twice_before_the_next_is_asked() {
    let agency = Agency::start(|asked| match asked.wire {
        Wire::OpenAi => refusal("tool_use_failed: expression is missing"),
        _ => Scripted::text("done"),
    });
    let id = agency.submit(&agent(
        Wire::OpenAi,
        &json!({"model": ["openai", "anthropic"]}),
    ));
    agency.once(&id, "completed");
    let asked = agency.provider.requests();
    let models = Vec::from_iter(asked.iter().map(|asked| &*asked.model));
    assert_eq!(models, ["openai", "openai", "openai", "anthropic"]);
    assert!(asked[1].prompt().contains("expression is missing"));
    agency.once(&agency.submit(&agent(Wire::OpenAi, &json!({}))), "failed");
    assert_eq!(agency.provider.count(), 7);
    for model in agency.node.get("/models").json().as_array().unwrap() {
        assert_eq!(model["breaker"]["failures_in_a_row"], 0);
    }
}

#[test]
fn images_in_messages_and_results_reach_no_model_as_text() {
    let data = "Q3JhbmUh".repeat(50);
    let shot = json!({"text": "a shop", "content": [{"type": "image", "mimeType": "image/png", "data": data}]});
    let part = json!({"type": "image_url", "image_url": {"url": format!("data:image/jpeg;base64,{data}")}});
    let agency = Agency::start(|asked| match asked.turn() {
        0 => Scripted::call("shot", "{}"),
        _ => Scripted::text("done"),
    });
    let messages =
        json!([{"role": "user", "content": [{"type": "text", "text": "Compare."}, part]}]);
    let mut plan = agent(
        Wire::Gemini,
        &json!({"messages": messages, "tools": [{"plan": "shot"}]}),
    );
    plan["plans"] = json!({"shot": {"steps": [{"id": "take", "tool": "echo", "input": shot}]}});
    agency.once(&agency.submit(&plan), "completed");
    let body = &agency.provider.requests()[1].body;
    let images = ["image/png", "image/jpeg"]
        .map(|kind| json!({"inlineData": {"mimeType": kind, "data": data}}).to_string());
    for kept in ["Compare.", "a shop", &images[0], &images[1]] {
        assert!(body.contains(kept), "{kept}: {body}");
    }
    assert_eq!(body.matches(&data).count(), images.len());
    // Inside of other data it is not a part.
    plan["steps"][0]["input"]["prompt"] = json!({"question": "Compare.", "with": part});
    agency.once(&agency.submit(&plan), "completed");
    let body = &agency.provider.requests()[2].body;
    assert!(body.contains("300 bytes of image/jpeg") && body.matches(&data).count() == 1);
    agency.home.file("plan.json", plan.to_string());
    let checked = agency.home.crane("plan check plan.json");
    assert!(
        checked.code == Some(0) && checked.stderr.contains("a model gets only text"),
        "{checked:?}"
    );
}

#[test]
fn plan_check_warns_of_more_tools_than_openai_takes() {
    let (home, provider) = (Home::new(), FakeProvider::start(|_| Scripted::text("")));
    home.file(
        "crane.toml",
        Wire::ALL
            .map(|wire| provider.toml(wire.as_str(), wire))
            .concat(),
    );
    for (wire, count, warns) in [
        (Wire::OpenAi, 129, true),
        (Wire::OpenAi, 128, false),
        (Wire::Anthropic, 129, false),
    ] {
        let names = (0..count).map(|number| format!("p{number}"));
        let tools: Value = names.clone().map(|name| json!({"plan": name})).collect();
        let mut plan = agent(wire, &json!({"tools": tools}));
        plan["plans"] = names
            .map(|name| (name, json!({"steps": [{"id": "a", "tool": "echo"}]})))
            .collect();
        home.file("plan.json", plan.to_string());
        let checked = home.crane("plan check plan.json");
        assert_eq!(
            (checked.code, checked.stderr.contains("at most 128")),
            (Some(0), warns),
            "{checked:?}"
        );
    }
}

#[test]
fn writes_to_the_cache_are_charged_and_reserved_at_their_price() {
    let provider = FakeProvider::start(|_| Scripted::text("done").tokens(30, 5).cache_write(20));
    let price = "price = { input = 1, output = 2, cache_write = 100 }\n";
    let settings = provider.toml("writes", Wire::Anthropic)
        + price
        + "[budgets.labels.customer]\nusd_per_day = 0.006\n";
    let agency = Agency::with(&settings, |_| Scripted::text(""));
    let submit = |plan: &Value| {
        agency
            .node
            .submit(&json!({"plan": plan, "labels": {"customer": "acme"}}))
    };
    let mut plan = llm("writes");
    assert_eq!(
        agency.once(&submit(&plan), "completed")["spent"]["usd"],
        0.00202
    );
    // The estimate is 50 tokens of input, so a call needs $0.0052, and would need $0.00025 without that price.
    assert_eq!(
        agency.once(&submit(&plan), "failed")["reason"],
        "budget_exhausted"
    );
    plan["budget"] = json!({"usd": 0.003});
    agency.once(&agency.submit(&plan), "failed");
    assert_eq!(provider.count(), 1);
}

#[test]
fn a_model_has_its_own_timeout_and_silence() {
    let provider = FakeProvider::start(|_| Scripted::text("late").held(&Hold::default()));
    let model = |setting: &str| provider.toml(setting, Wire::OpenAi) + setting + " = '100ms'\n";
    let home = Home::new();
    home.file("crane.toml", model("timeout") + &model("silence"));
    for (name, message) in [
        ("timeout", "no complete answer within 100ms"),
        ("silence", "sent nothing for 100ms"),
    ] {
        let ended = home.crane(&format!("models try {name}"));
        assert!(ended.stderr.contains(message), "{ended:?}");
    }
}
