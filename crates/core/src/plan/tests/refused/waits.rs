//! Waits that are malformed, or ask for what they cannot have.

use super::*;

#[test]
fn what_ends_a_wait_is_checked() {
    for (wait, path, message) in [
        (
            json!(5),
            "",
            "must be a duration such as \"3d\", or an object with until, signal, approval or ask, not a number",
        ),
        (json!(true), "", "not a boolean"),
        (json!([]), "", "not an array"),
        (json!(""), "", "invalid duration \"\""),
        (json!("3 days"), "", "invalid duration \"3 days\""),
        (json!("400d"), "", "the longest is 365d"),
        (json!("${days}d"), "", "unknown name \"days\""),
        (
            json!({}),
            "",
            "needs one of until, signal, approval and ask",
        ),
        (
            json!({"signal": "x", "ask": "y"}),
            ".ask",
            "cannot be combined with \"signal\"",
        ),
        (
            json!({"approval": "x", "until": "2027-01-31T09:00:00Z"}),
            ".approval",
            "cannot be combined with \"until\"",
        ),
        (json!({"signl": "x"}), ".signl", "did you mean \"signal\"?"),
        (
            json!({"signal": 5}),
            ".signal",
            "must be a string, not a number",
        ),
        (json!({"signal": null}), ".signal", "not null"),
        (
            json!({"signal": ""}),
            ".signal",
            "is empty: write the name of the signal",
        ),
        (json!({"signal": "a b"}), ".signal", "invalid name \"a b\""),
        (
            json!({"approval": " "}),
            ".approval",
            "is empty: write the question",
        ),
        (
            json!({"ask": ["a"]}),
            ".ask",
            "must be a string, not an array",
        ),
        (
            json!({"ask": "${item}?"}),
            ".ask",
            "\"item\" is known only inside a for_each",
        ),
    ] {
        let path = format!("steps[1].wait{path}");
        refused(beside(json!({ "wait": wait })), &path, message);
    }
}

#[test]
fn the_time_that_a_wait_ends_is_checked() {
    for (time, message) in [
        (json!(""), "is empty: write the time"),
        (json!("tomorrow"), "must be a time such as"),
        (json!("2027-01-31"), "must be a time such as"),
        (json!(1_800_000_000), "must be a string, not a number"),
    ] {
        let wait = json!({"wait": {"until": time}});
        refused(beside(wait), "steps[1].wait.until", message);
    }
}

#[test]
fn schemas_and_defaults_of_waits_are_checked() {
    for (wait, path, message) in [
        (
            json!({"signal": "x", "schema": "string"}),
            "schema",
            "is not a valid JSON Schema",
        ),
        (
            json!({"approval": "x", "schema": {}}),
            "schema",
            "is for the data of a signal or an answer: leave it out",
        ),
        (
            json!({"until": "2027-01-31T09:00:00Z", "default": 1}),
            "default",
            "is for a wait that somebody can end: leave it out",
        ),
        (
            json!({"signal": "x", "default": "${oops"}),
            "default",
            "without its \"}\"",
        ),
    ] {
        let path = format!("steps[1].wait.{path}");
        refused(beside(json!({ "wait": wait })), &path, message);
    }
}

#[test]
fn fields_that_mean_nothing_to_a_wait_are_refused() {
    let of_calls = "is for steps that call a tool: leave it out";
    for (field, value, message) in [
        ("retry", json!({"max_attempts": 2}), of_calls),
        ("delivery", json!("at_most_once"), of_calls),
        ("pure", json!(true), of_calls),
        ("start_within", json!("1m"), of_calls),
        (
            "input",
            json!({"a": 1}),
            "is for steps with a tool or a plan: leave it out",
        ),
        ("until", json!("true"), "cannot repeat a wait"),
        ("timeout", json!("0s"), "must be longer than 0"),
        ("timeout", json!(5), "must be a duration such as \"5s\""),
        ("timeout", json!("3 days"), "invalid duration"),
    ] {
        let mut fields = json!({"wait": {"ask": "well?"}});
        fields[field] = value;
        refused(beside(fields), &format!("steps[1].{field}"), message);
    }
    refused(
        beside(json!({"wait": "3d", "timeout": "1d"})),
        "steps[1].timeout",
        "has no effect on a wait for a time",
    );
}

#[test]
fn a_signal_has_another_name_than_a_question() {
    let plan = json!({"steps": [
        {"id": "pay", "wait": {"approval": "Pay?"}},
        {"id": "group", "steps": [{"id": "paid", "wait": {"signal": "pay"}}]},
    ]});
    refused(
        plan,
        "steps[1].steps[0].wait.signal",
        "\"pay\" is also the id of a step that asks a person",
    );
}

#[test]
fn only_signals_that_a_step_waits_for_have_a_link() {
    for (expression, message) in [
        (
            "signals.paid.url",
            "no step waits for the signal \"paid\": add a step with wait",
        ),
        ("signals.paid", "a signal has a url and nothing else"),
        ("signals", "a signal has a url and nothing else"),
    ] {
        let input = json!({"x": format!("${{{expression}}}")});
        refused(
            second(json!({ "input": input })),
            "steps[1].input.x",
            message,
        );
    }
    let slip = json!({"steps": [
        {"id": "w", "wait": {"signal": "paid"}},
        {"id": "b", "tool": "echo", "input": {"x": "${signals.payd.url}"}},
    ]});
    refused(
        slip,
        "steps[1].input.x",
        "did you mean \"paid\"? (known are paid)",
    );
}

#[test]
fn a_secret_in_a_question_or_a_list_is_found() {
    let plan = check(&json!({"steps": [
        {"id": "a", "wait": {"approval": "Use secret://KEY?"}},
        {"id": "b", "wait": {"ask": "Which?", "default": "secret://KEY"}, "timeout": "1h"},
        {"id": "c", "for_each": ["secret://KEY"], "tool": "echo"},
        {"id": "d", "for_each": [1], "steps": [{"id": "e", "wait": {"ask": "secret://KEY"}}]},
        {"id": "f", "tool": "echo", "input": {"key": "secret://KEY"}},
    ]}))
    .unwrap();
    let found = plan.check_secrets(|_, _| Ok(()));
    let paths: Vec<&str> = found.iter().map(|finding| finding.path.as_str()).collect();
    assert_eq!(
        paths,
        [
            "steps[0].wait",
            "steps[1].wait.default",
            "steps[2].for_each",
            "steps[3].steps[0].wait"
        ]
    );
    let message = "a secret works only in the input of a tool; write \"secret://KEY\" there";
    assert!(found.iter().all(|finding| finding.message == message));
}
