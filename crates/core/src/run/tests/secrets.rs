//! Which text of a step's input refers to a secret: what the plan's author wrote, and nothing else.

use super::*;
use crate::limits::Limits;
use crate::tool::{ToolCatalog, ToolSpec};

/// The references of the only step that a turn starts, with the text in front of each.
#[track_caller]
fn references(turn: &Turn) -> Vec<String> {
    let start = starts(turn).next().unwrap();
    let text = start.input.as_str();
    let around = start.secrets.iter().map(|secret| {
        assert_eq!(
            &text[secret.0.clone()],
            format!("secret://{}", secret.name(&start.input))
        );
        text[secret.0.start - 4..secret.0.end].to_owned()
    });
    around.collect()
}

fn step(input: &Value) -> Value {
    json!({"steps": [{"id": "a", "tool": "echo", "input": input}]})
}

#[test]
fn finds_the_secrets_that_a_plan_refers_to() {
    let input = json!({
        "a": "secret://KEY",
        "b": ["é ${run.id} Bearer secret://KEY-2, ${run.id}", {"c": "$${ secret://x"}],
    });
    let mut bench = Bench::empty();
    let found = references(&bench.start(&step(&input)));
    let wanted = [
        "a\":\"secret://KEY",
        "rer secret://KEY-2",
        "\"${ secret://x",
    ];
    assert_eq!(found, wanted);
}

#[test]
fn values_never_refer_to_a_secret() {
    let mut plan = step(&json!({
        "input": "${input.x}",
        "around": "Bearer ${input.x}",
        "object": "${input}",
        "made": "${'secret:' ~ '//KEY'}",
        "half": "secret:/${'/KEY'}",
        "whole": "${'secret://KEY'}",
        "other": "${steps.b.output.x}",
        "own": "own secret://KEY",
    }));
    plan["input"] = json!({"x": "secret://KEY"});
    let b = json!({"id": "b", "tool": "echo", "input": {"x": "${input.x}"}});
    plan["steps"].as_array_mut().unwrap().push(b);
    let mut bench = Bench::empty();
    let mut submission = submit_plan(&load(&plan));
    if let Input::Submit(submission) = &mut submission {
        submission.accepted.input = Json::from_value(&plan["input"]);
    }
    bench.turn([submission, Input::Start]);
    let output = ok(&json!({"x": "secret://KEY"}));
    let report = bench.report("b", output);
    let turn = bench.turn([report]);
    assert_eq!(references(&turn), ["own secret://KEY"]);
    let input = starts(&turn).next().unwrap().input.to_value();
    for (name, text) in input.as_object().unwrap() {
        assert!(text.to_string().contains("secret://KEY"), "{name}");
    }
}

#[test]
fn every_attempt_refers_to_the_same_secrets() {
    let mut bench = Bench::empty();
    let input = json!({"x": "${run.id} secret://KEY"});
    let first = references(&bench.start(&step(&input)));
    assert_eq!(first.len(), 1);
    assert_eq!(references(&bench.crash()), first);
    bench.fail("a", ErrorKind::Transient);
    bench.wait(Duration::from_secs(10));
    assert_eq!(references(&bench.turn([Input::TimerFired])), first);
}

#[test]
fn the_plan_of_a_planner_refers_to_no_secret() {
    let mut bench = Bench::empty();
    let plan = load(&step(&json!({"x": "a secret://KEY"})));
    let turn = bench.turn([submit_prompt("x"), Input::Planned(Ok(plan)), Input::Start]);
    assert_eq!(references(&turn), [""; 0]);
}

/// A catalog that has every tool.
struct Anything(ToolSpec);

impl ToolCatalog for Anything {
    fn spec(&self, _: &str) -> Option<&ToolSpec> {
        Some(&self.0)
    }

    fn names(&self) -> Vec<&str> {
        vec!["echo"]
    }

    fn check_input(&self, _: &str, _: &Value) -> Vec<(String, String)> {
        Vec::new()
    }

    fn check_data(&self, _: &Value, _: &Value) -> Vec<(String, String)> {
        Vec::new()
    }

    fn check_schema(&self, _: &Value) -> Result<(), String> {
        Ok(())
    }
}

#[test]
fn a_plan_lists_what_is_wrong_with_its_secrets() {
    let catalog = Anything(ToolSpec::new("echo", "", json!({})));
    let mut plan = step(&json!({"a": "secret://A secret://B", "b": "secret://A${run.id}"}));
    plan["input"] = json!({"key": "secret://A", "n": 1});
    let plan = Plan::check(&plan, &catalog, &Limits::default()).unwrap();
    let findings = plan.check_secrets(|name, tool| match name {
        "A" => Ok(()),
        name => Err(format!("{name} is not for {tool}")),
    });
    assert_eq!(
        findings[0].to_string(),
        "input.key: a secret works only in the input of a step; write \"secret://A\" there"
    );
    let findings = &findings[1..];
    let messages: Vec<_> = findings.iter().map(|finding| &*finding.message).collect();
    assert_eq!(messages.len(), 2);
    assert!(
        messages[0].contains("cannot continue the name"),
        "{messages:?}"
    );
    assert_eq!(messages[1], "B is not for echo");
    assert_eq!(findings[0].path, "steps[0].input");
}
