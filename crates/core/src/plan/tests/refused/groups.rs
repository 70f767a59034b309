//! Groups that are malformed, and what may be named across their borders.

use super::*;

/// A plan whose second step `b` is a group of these steps.
fn group(steps: Value) -> Value {
    beside(json!({ "steps": steps }))
}

#[test]
fn a_step_does_one_thing() {
    let steps = json!([{"id": "x", "tool": "echo"}]);
    for (fields, path, message) in [
        (
            json!({}),
            "tool",
            "is missing: a step has one of tool, wait, steps, plan and workflow",
        ),
        (
            json!({"tool": "echo", "steps": steps}),
            "steps",
            "cannot be combined with \"tool\": a step does one thing, so make two steps of it",
        ),
        (
            json!({"tool_name": "echo", "wait": "3d"}),
            "wait",
            "cannot be combined with \"tool_name\"",
        ),
        (
            json!({"wait": "3d", "plan": "x"}),
            "plan",
            "cannot be combined with \"wait\"",
        ),
        (
            json!({"steps": steps, "plan": "x"}),
            "plan",
            "cannot be combined with \"steps\"",
        ),
    ] {
        refused(beside(fields), &format!("steps[1].{path}"), message);
    }
}

#[test]
fn the_steps_of_a_group_are_checked() {
    let good = json!({"id": "x", "tool": "echo"});
    for (steps, path, message) in [
        (json!([]), "", "is empty: add at least one step"),
        (json!({}), "", "must be an array of steps, not an object"),
        (json!("x"), "", "must be an array of steps, not a string"),
        (json!([1]), "[0]", "must be an object, not a number"),
        (json!([{"tool": "echo"}]), "[0].id", "is missing"),
        (
            json!([good, good]),
            "[1].id",
            "duplicate id \"x\": steps[1].steps[0] has it already; rename one of the two",
        ),
        (
            json!([{"id": "x", "tool": "echo", "tmeout": "1s"}]),
            "[0].tmeout",
            "did you mean \"timeout\"?",
        ),
        (
            json!([{"id": "x", "tool": "ecko"}]),
            "[0].tool",
            "unknown tool \"ecko\"; did you mean \"echo\"?",
        ),
    ] {
        refused(group(steps), &format!("steps[1].steps{path}"), message);
    }
}

#[test]
fn fields_of_calls_belong_to_the_steps_inside() {
    for (field, value, message) in [
        (
            "retry",
            json!({"max_attempts": 2}),
            "write it at the steps inside",
        ),
        (
            "delivery",
            json!("at_most_once"),
            "write it at the steps inside",
        ),
        ("pure", json!(true), "write it at the steps inside"),
        ("start_within", json!("1m"), "write it at the steps inside"),
        (
            "input",
            json!({"a": 1}),
            "is for steps with a tool or a plan",
        ),
        ("timeout", json!("0s"), "must be longer than 0"),
    ] {
        let mut plan = group(json!([{"id": "x", "tool": "echo"}]));
        plan["steps"][1][field] = value;
        refused(plan, &format!("steps[1].{field}"), message);
    }
}

#[test]
fn steps_inside_and_outside_of_a_group_do_not_mix() {
    refused(
        group(json!([{"id": "x", "tool": "echo", "depends_on": ["a"]}])),
        "steps[1].steps[0].depends_on[0]",
        "unknown step \"a\"; it is outside of this group: let the group depend on it",
    );
    let outside = |fields: Value| {
        let mut plan = group(json!([{"id": "deep", "steps": [{"id": "x", "tool": "echo"}]}]));
        let mut step = json!({"id": "c", "tool": "echo"});
        for (key, value) in fields.as_object().unwrap() {
            step[key] = value.clone();
        }
        plan["steps"].as_array_mut().unwrap().push(step);
        plan
    };
    let message = "unknown step \"x\"; it is inside of \"b\", and only that is known here";
    refused(
        outside(json!({"depends_on": ["x"]})),
        "steps[2].depends_on[0]",
        message,
    );
    refused(
        outside(json!({"input": {"v": "${steps.x.output}"}})),
        "steps[2].input.v",
        message,
    );
}

#[test]
fn a_group_cannot_wait_for_itself() {
    let call = |id: &str, reference: &str| json!({"id": id, "tool": "echo", "input": {"v": format!("${{{reference}}}")}});
    refused(
        group(json!([call("x", "steps.b.output")])),
        "steps[1].steps[0].input.v",
        "step \"b\" refers to itself",
    );
    refused(
        group(json!([{"id": "g", "steps": [call("x", "steps.b.status")]}])),
        "steps[1].steps[0].steps[0].input.v",
        "step \"b\" refers to itself",
    );
    refused(
        group(json!([call("x", "steps[input.which].output")])),
        "steps[1].steps[0].input.v",
        "name in depends_on every step that it may be",
    );
    let mut plan = group(json!([call("x", "steps.a.output")]));
    plan["steps"][0]["depends_on"] = json!(["b"]);
    refused(plan, "steps[0].depends_on", "in a cycle: a -> b -> a");
}

#[test]
fn groups_have_bounds() {
    let nested = |depth: usize| {
        let inner = json!({"id": "x", "tool": "echo"});
        (0..depth).fold(inner, |inner, _| json!({"id": "g", "steps": [inner]}))
    };
    assert!(check(&json!({"steps": [nested(8)]})).is_ok());
    refused(
        json!({"steps": [nested(9)]}),
        "plan",
        "groups, loops and plans are nested 9 deep: the limit is 8",
    );
    let limits = Limits {
        steps: 3,
        ..Limits::default()
    };
    let steps = ["x", "y"].map(|id| json!({"id": id, "tool": "echo"}));
    let found = Plan::check(&group(json!(steps)), &Catalog::new(), &limits).unwrap_err();
    let found: Vec<String> = found.iter().map(ToString::to_string).collect();
    let expected =
        "steps[1].steps: with this list the plan has 4 steps: the limit is 3; split the plan";
    assert_eq!(found, [expected]);
}
