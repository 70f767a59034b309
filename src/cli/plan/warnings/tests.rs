//! Which plans get a warning, and where.

use crane_core::Json;
use serde_json::json;

use super::*;

/// Asserts the places of the warnings about these steps; the tool `pay` is at most once.
#[track_caller]
fn check(steps: &Value, expected: &[&str]) {
    check_plan(&json!({ "steps": steps }), expected);
}

#[track_caller]
fn check_plan(source: &Value, expected: &[&str]) {
    let plan = Plan::load(&Json::from_value(source)).unwrap();
    let warnings = of(&plan, source, &[ToolName::new("pay")]);
    let paths: Vec<&str> = warnings.iter().map(|warning| &*warning.path).collect();
    assert_eq!(paths, expected, "{warnings:?}");
}

#[test]
fn warns_when_a_step_runs_beside_an_unused_approval() {
    let ask = json!({"id": "ok", "wait": {"approval": "Pay?"}});
    check(&json!([ask, {"id": "a", "tool": "pay"}]), &["steps[0]"]);
    check(
        &json!([ask, {"id": "a", "tool": "pay", "depends_on": ["ok"]}]),
        &[],
    );
    check(
        &json!([ask, {"id": "too", "wait": {"approval": "Pay?"}}]),
        &[],
    );
    let last = json!({"id": "ok", "wait": {"approval": "Fine?"}, "depends_on": ["a"]});
    check(&json!([{"id": "a", "tool": "pay"}, last]), &[]);
}

#[test]
fn warns_when_an_at_most_once_call_has_retries() {
    let mut step = json!({"id": "a", "tool": "pay", "retry": {"max_attempts": 3}});
    check(&json!([step]), &["steps[0]"]);
    step["for_each"] = json!([1]);
    check(&json!([step]), &["steps[0]"]);
    step["delivery"] = json!("at_least_once");
    check(&json!([step]), &[]);
    check(&json!([{"id": "a", "tool": "pay"}]), &[]);
    let inner = json!({"id": "b", "tool": "mail", "retry": {"max_attempts": 2}});
    let each = json!({"id": "a", "for_each": [1], "delivery": "at_most_once", "steps": [inner]});
    check(&json!([each]), &["steps[0].steps[0]"]);
}

#[test]
fn warns_when_a_retry_after_an_undo_would_fail() {
    let book = json!({"id": "book", "tool": "book", "undo": {"tool": "drop"}});
    let mail = json!({"id": "mail", "tool": "mail", "depends_on": ["pay"]});
    let mut pay = json!({"id": "pay", "tool": "pay", "input": {"for": "${steps.book.output}"}});
    check(&json!([book, pay, mail]), &["steps[1]"]);
    pay["undo"] = json!({"tool": "refund"});
    check(&json!([book, pay, mail]), &[]);
    let same = json!({"id": "pay", "tool": "pay", "depends_on": ["book"]});
    check(&json!([book, same, mail]), &[]);
}

#[test]
fn warns_when_a_plan_of_an_agent_pays_without_approval() {
    let agent = |entry: Value| {
        let input = json!({"prompt": "Help", "tools": [entry]});
        json!({"id": "a", "tool": "agent", "input": input})
    };
    let pay = json!({"id": "pay", "tool": "pay"});
    let ask = json!({"id": "ok", "wait": {"approval": "Pay?"}});
    let plans = json!({
        "pays": {"steps": [pay]},
        "nests": {"steps": [{"id": "each", "for_each": [1], "plan": "pays"}]},
        "asks": {"steps": [ask, {"id": "pay", "tool": "pay", "depends_on": ["ok"]}]},
        "posts": {"steps": [{"id": "post", "tool": "http", "delivery": "at_most_once"}]},
        "loops": {"steps": [{"id": "each", "for_each": [1], "delivery": "at_most_once",
            "steps": [{"id": "post", "tool": "http"}]}]},
        "reads": {"steps": [{"id": "read", "tool": "echo"}]},
        "delegates": {"steps": [agent(json!({"plan": "pays"}))]},
    });
    let with = |entry: Value| json!({"plans": plans, "steps": [agent(entry)]});
    let entry = ["steps[0].input.tools[0]"];
    check_plan(&with(json!({"plan": "pays"})), &entry);
    check_plan(&with(json!({"plan": "nests"})), &entry);
    check_plan(&with(json!({"plan": "posts"})), &entry);
    check_plan(&with(json!({"plan": "loops"})), &entry);
    check_plan(&with(json!({"plan": "asks"})), &[]);
    check_plan(&with(json!({"plan": "reads"})), &[]);
    let inner = ["plans.delegates.steps[0].input.tools[0]"];
    check_plan(&with(json!({"plan": "delegates"})), &inner);
    let approving = |rule: &str| with(json!({"plan": "pays", "approve": rule}));
    check_plan(&approving("destructive"), &entry);
    check_plan(&approving("always"), &[]);
    check_plan(&approving("never"), &[]);
}

#[test]
fn warns_when_a_url_contains_a_password() {
    let step = |url: &str| json!([{"id": "a", "tool": "http", "input": {"url": url}}]);
    let url = ["steps[0].input.url"];
    check(&step("https://ada:s3cret@bank.example"), &url);
    check(&step("https://ada:${input.word}@bank.example/a"), &url);
    check(&step("https://ada:secret://WORD@bank.example/"), &url);
    check(&step("https://bank.example/ada@home"), &[]);
    check(&step("https://secret://HOST/ada@home"), &[]);
}

#[test]
fn warns_when_braces_look_like_an_expression() {
    let step = |text: &str| json!([{"id": "a", "tool": "echo", "input": {"v": text}}]);
    check(&step("Dear {{ input.name }}"), &["steps[0].input.v"]);
    check(&step("Dear {{ name }}, {{ input }}"), &[]);
}

#[test]
fn warns_when_a_status_or_kind_is_never_the_string() {
    let warnings = |text: &str| Vec::from_iter(impossible_comparisons(text)).join("\n");
    for (text, advice) in [
        ("steps.a.status == 'unknown'", "with 'outcome_unknown'"),
        ("steps.a.status!=\"rejected\"", "with 'rejected'"),
        ("'done' == steps.a.status", "one of pending, running"),
        ("steps.a.error.kind | default('') == 'x'", "invalid_input"),
    ] {
        assert!(warnings(text).contains(advice), "{text}");
    }
    for text in [
        "'unknown' if steps.a.status == 'failed' else steps.a.status",
        "steps.a.error.kind | default('') == 'outcome_unknown'",
        "steps.a.error.kind | default('none') != 'none'",
        "steps.a.output.status == 'paid' or input.steps.a.status == 'paid'",
        "steps.a.status | upper == 'FAILED' or steps.a.status == 'FAILED' | lower",
    ] {
        assert_eq!(warnings(text), "", "{text}");
    }
    let mail = json!({"id": "b", "tool": "mail", "when": "steps.a.status == 'unknown'"});
    check(
        &json!([{"id": "a", "tool": "pay"}, mail]),
        &["steps[1].when"],
    );
    let step = |text: &str| json!([{"id": "a", "tool": "pay"}, {"id": "b", "tool": "mail", "input": {"v": text}}]);
    check(&step("${steps.a.status == 'paid'}"), &["steps[1].input.v"]);
    check(&step("Explain steps.a.status == 'paid'"), &[]);
}

#[test]
fn warns_when_an_undo_needs_the_output() {
    let step = |undo: Value| json!([{"id": "a", "tool": "book", "undo": undo}]);
    let undo = |text: &str| json!({"tool": "drop", "input": {"id": text}});
    check(&step(undo("${output.id}")), &["steps[0].undo"]);
    check(&step(undo("${steps.a.output.id}")), &["steps[0].undo"]);
    check(&step(undo("${output.id | default(0)}")), &[]);
    check(&step(undo("output ${key}")), &[]);
    let mut guarded = undo("${output.id}");
    guarded["when"] = json!("output is defined");
    check(&step(guarded), &[]);
}
