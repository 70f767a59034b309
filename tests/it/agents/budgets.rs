//! Budgets through the API and the configuration; `core` tests their rules.

use super::*;

#[test]
fn the_default_holds_until_a_retry_adds_to_it() {
    let settings = "[budgets]\ndefault = { model_calls = 2 }\nmax = { usd = 0.5 }\n";
    let agency = Agency::with(settings, |asked| {
        if asked.turn() < 2 {
            sum()
        } else {
            Scripted::text("done")
        }
        .tokens(100, 50)
    });
    let mut plan = agent(Wire::OpenAi, &json!({}));
    let id = agency.submit(&plan);
    let run = agency.once(&id, "failed");
    let wanted = json!(["budget_exhausted", {"usd": 0.5, "model_calls": 2}, 0.0004]);
    assert_eq!(
        json!([run["reason"], run["budget"], run["spent"]["usd"]]),
        wanted
    );
    let more = [
        json!({"usd": 1}),
        json!({"calls": 1}),
        json!({"model_calls": 1}),
    ];
    assert_eq!(
        more.map(|budget| agency.post(&id, "/retry", &json!({ "budget": budget }))),
        [422, 422, 202]
    );
    agency.once(&id, "completed");
    assert_eq!(agency.provider.count(), 3);
    assert!(
        agency
            .node
            .ask("GET", "/metrics", "", b"")
            .text()
            .contains(r#"budget_exhausted_total{kind="model_calls"} 1"#)
    );
    plan["budget"] = json!({"usd": 0.6});
    agency
        .node
        .post("/runs", &json!({ "plan": plan }))
        .refused(422, "validation_error");
}

#[test]
fn a_person_raises_a_budget_or_ends_the_run() {
    let agency = Agency::start(|_| sum());
    let mut plan = agent(Wire::OpenAi, &json!({}));
    plan["budget"] = json!({"model_calls": 1, "on_exhausted": "ask"});
    let id = agency.submit(&plan);
    agency.once(&id, "waiting");
    let agency = agency.crash();
    let more = json!({"model_calls": 2});
    let answers = [
        ("/steps/a.2/approve", json!({ "input": more })),
        ("/retry", json!({ "budget": more })),
        ("/steps/a.6/reject", json!({})),
    ];
    for (path, body) in answers {
        assert_eq!(agency.once(&id, "waiting")["waiting_for"]["kind"], "budget");
        assert!(agency.post(&id, path, &body) < 300, "{path}");
    }
    assert_eq!(agency.once(&id, "failed")["reason"], "budget_exhausted");
    assert_eq!(agency.provider.count(), 5);
}

#[test]
fn a_call_is_given_up_when_the_time_is_over() {
    let never = Hold::default();
    let agency = Agency::start(move |_| sum().held(&never));
    let mut plan = agent(Wire::OpenAi, &json!({}));
    plan["steps"][0]["budget"] = json!({"time": "100ms"});
    assert_eq!(
        agency.once(&agency.submit(&plan), "failed")["reason"],
        "budget_exhausted"
    );
}
