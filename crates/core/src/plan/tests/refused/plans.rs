//! Plans that steps carry out, and steps that do so.

use super::*;

/// A plan with these others.
fn with_plans(plans: Value) -> Value {
    json!({"plans": plans, "steps": [{"id": "a", "tool": "echo"}]})
}

#[test]
fn plans_inside_of_a_plan_are_checked() {
    let steps = json!([{"id": "s", "tool": "echo"}]);
    let given = |expression: &str| json!({"steps": [{"id": "s", "tool": "echo", "input": {"v": expression}}]});
    for (plan, path, message) in [
        (
            json!(5),
            "",
            "must be a plan: an object with \"steps\", not a number",
        ),
        (json!({}), ".steps", "is missing: add at least one step"),
        (
            json!({"steps": []}),
            ".steps",
            "is empty: add at least one step",
        ),
        (
            json!({"steps": steps, "plans": {}}),
            ".plans",
            "unknown field \"plans\"",
        ),
        (
            json!({"steps": steps, "input": []}),
            ".input",
            "must be an object, not an array",
        ),
        (
            json!({"steps": steps, "output": "${steps.zz.output}"}),
            ".output",
            "unknown step \"zz\"",
        ),
        // It sees its own steps and input, and nothing of the plan around it.
        (
            given("${steps.a.output}"),
            ".steps[0].input.v",
            "unknown step \"a\"",
        ),
        (
            given("${item}"),
            ".steps[0].input.v",
            "is known only inside a for_each",
        ),
    ] {
        let path = format!("plans.x{path}");
        refused(with_plans(json!({ "x": plan })), &path, message);
    }
    refused(
        with_plans(json!([])),
        "plans",
        "must be an object of plans by name, not an array",
    );
    refused(
        with_plans(json!({"a b": {"steps": steps}})),
        "plans[\"a b\"]",
        "invalid name \"a b\"",
    );
}

#[test]
fn a_step_names_a_plan_that_is_there_and_its_input() {
    let notify = json!({"notify": {
        "input": {"to": ""},
        "steps": [{"id": "s", "tool": "echo", "input": {"v": "${input.to}"}}],
    }});
    for (fields, path, message) in [
        (
            json!({"plan": 5}),
            "plan",
            "must be the name of a plan, not a number",
        ),
        (
            json!({"plan": "notfy"}),
            "plan",
            "unknown plan \"notfy\"; did you mean \"notify\"? (the file has notify, and no stored plan has this name)",
        ),
        (
            json!({"plan": "notify", "input": "x"}),
            "input",
            "must be an object, not a string",
        ),
        (
            json!({"plan": "notify", "input": {"too": 1}}),
            "input.too",
            "unknown input \"too\"; did you mean \"to\"?",
        ),
        (
            json!({"plan": "notify", "retry": {"max_attempts": 2}}),
            "retry",
            "write it at the steps inside",
        ),
    ] {
        let mut plan = beside(fields);
        plan["plans"] = notify.clone();
        refused(plan, &format!("steps[1].{path}"), message);
    }
    refused(
        beside(json!({"plan": "notify"})),
        "steps[1].plan",
        "unknown plan \"notify\" (the file has none, and no stored plan has this name)",
    );
}

#[test]
fn plans_do_not_carry_each_other_out() {
    let calls = |name: &str| json!({"steps": [{"id": "s", "plan": name}]});
    let deep =
        json!({"steps": [{"id": "g", "steps": [{"id": "s", "for_each": [1], "plan": "x"}]}]});
    for (plans, cycle) in [
        (json!({"x": calls("x")}), "x -> x"),
        (json!({"x": calls("y"), "y": calls("x")}), "x -> y -> x"),
        (json!({"x": calls("y"), "y": deep}), "x -> y -> x"),
    ] {
        let message = format!("plans carry each other out in a cycle: {cycle};");
        refused(with_plans(plans), "plans.x", &message);
    }
}
