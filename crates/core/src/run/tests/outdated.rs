//! Runs of plans that an earlier version has accepted, and that this one refuses.

use super::*;

/// Starts a run of a plan that only loads with the mark of a migration.
fn started(plan: &Value) -> Bench {
    let text = Json::from_value(plan);
    assert!(Plan::load(&text).is_err());
    Bench::started(&Plan::mark_if_outdated(&text).unwrap().to_value())
}

#[test]
fn only_the_step_with_the_refused_field_fails() {
    let input = json!({"v": "${steps.a.output ? 1}"});
    let mut bench = started(&json!({"steps": [
        {"id": "a", "tool": "echo"},
        {"id": "skipped", "tool": "echo", "when": false, "input": {"v": "${'a' ? b}"}},
        {"id": "b", "tool": "echo", "input": input},
    ]}));
    let step = &bench.run.plan.as_ref().unwrap().root.steps[2];
    assert_eq!(step.written_input, input);
    assert_eq!(step.depends_on, [StepIndex(0)]);
    bench.complete("a");
    bench.assert_steps(&[
        ("a", StepStatus::Completed),
        ("skipped", StepStatus::Skipped),
        ("b", StepStatus::Failed),
    ]);
    let error = bench.error();
    assert!(error.contains("refuses steps[2].input.v: "), "{error}");
    assert!(error.ends_with("start a new run"), "{error}");
}

#[test]
fn a_refused_condition_or_output_is_not_ignored() {
    let step = json!({"id": "a", "tool": "echo", "when": "true ? 1"});
    let bench = started(&json!({ "steps": [step] }));
    assert!(bench.error().contains("refuses steps[0].when: "));

    let step = json!({"id": "a", "tool": "echo"});
    let mut bench = started(&json!({"steps": [step], "output": "${'a' ? b}"}));
    bench.complete("a");
    assert!(bench.error().contains("refuses output: "));
}

#[test]
fn a_valid_plan_gets_no_mark() {
    let plan = Json::from_value(&echoes(&[("a", &[])]));
    assert_eq!(Plan::mark_if_outdated(&plan), None);
}
