//! The check of a result that a person assumes.

use super::*;
use crate::run::view::outcome_question_view;

fn receipt() -> Value {
    json!({"title": "Receipt", "type": "object", "required": ["id"]})
}

fn assume(output: &Value) -> Input {
    answer(PAY, json!({"outcome": "assume", "output": output}))
}

/// A run whose function has named the type of its payment, which is in doubt.
fn typed_in(plan: &Value, how: &str) -> Flow {
    let mut flow = Flow::of(plan, Limits::default());
    flow.rules = DROPPING_RULES;
    let types = json!([{"target": "pay", "schema": receipt()}]);
    flow.say(json!({"result_types": types, "calls": [undoable(pay(how))]}));
    flow.say(json!({"result_types": types}));
    assert!(flow.last.records.is_empty());
    flow.say(json!({"results": [raised("p", "transient")]}));
    flow
}

fn typed() -> Flow {
    typed_in(&order(json!({})), "ask")
}

impl Flow {
    /// The function gets the assumed result, and reports this problem with it.
    fn checks(&mut self, output: &Value, problem: Option<&str>) {
        let assumed = &self.item(":assumed.p")["value"];
        assert_eq!(&assumed["output"], output);
        self.say(json!({"checked": [{"id": "p", "seq": assumed["seq"], "problem": problem}]}));
    }

    fn outcome_question(&self) -> Value {
        let view = outcome_question_view(&self.bench.run, self.bench.index(PAY));
        json!(view)["outcome"].clone()
    }

    fn has_assumed(&self) -> bool {
        self.status(PAY) == StepStatus::Completed
            && self.bench.run.settlement(self.bench.index(PAY)) == Some(Settled::Assumed)
    }
}

#[test]
fn a_result_that_does_not_fit_opens_the_question_again() {
    let (mut flow, wrong, right) = (typed(), json!("receipt-1"), json!({"id": 1}));
    assert_eq!(flow.outcome_question()["result_schema"], receipt());
    flow.say(json!({"suspend": true}));
    flow.turn([assume(&wrong), assume(&wrong)]);
    assert_eq!(flow.started(), ["order:code"]);
    assert!(!flow.is_asked() && flow.is_refused(assume(&right)));
    flow.crash();
    assert!(flow.item("p")["seq"].is_null());
    flow.checks(&wrong, Some("not an object"));
    let refusal = r#""receipt-1" does not fit the call's type: not an object"#;
    assert_eq!(flow.outcome_question()["refused_result"], refusal);

    flow.turn([assume(&right)]);
    flow.say(json!({"checked": [{"id": "p", "seq": 1, "problem": "about another result"}]}));
    flow.checks(&right, None);
    assert!(flow.has_assumed());
    assert_eq!(flow.last.records[0].by.as_deref(), Some("anna"));
    assert_eq!(flow.item("p")["output"], right);
    flow.say(json!({"end": {}}));
    assert_eq!(flow.bench.run.status(), RunStatus::Completed);
}

#[test]
fn look_ups_pause_for_the_check() {
    let mut flow = typed_in(&order(json!({})), "look_up").until_asked();
    flow.turn([assume(&json!(1))]);
    assert_eq!(starts(flow.pass(3_600)).count(), 0);
    flow.checks(&json!(1), Some("no"));
    flow.finds(json!({"found": 7}));
    assert_eq!(flow.item("p")["output"], 7);
}

#[test]
fn a_result_that_no_function_will_check_is_taken_as_it_is() {
    let ends: [fn(&mut Flow); 7] = [
        |flow| _ = flow.turn([Input::Cancel]),
        |flow| _ = flow.pass(3_600),
        |flow| _ = flow.report("other", failed(ErrorKind::Permanent)),
        |flow| _ = flow.say(json!({"end": {}})),
        Flow::raise,
        |flow| {
            flow.rules = 0;
            flow.say(json!({}));
        },
        |flow| {
            // The first suspension comes before the function has got the result.
            flow.say(json!({"suspend": true}));
            assert_eq!(flow.started(), ["order:code"]);
            flow.item("p");
            assert!(flow.is_in_doubt());
            flow.say(json!({"suspend": true}));
        },
    ];
    for end in ends {
        let mut flow = typed_in(&with_sibling(), "ask");
        flow.turn([assume(&json!(1))]);
        assert!(flow.is_in_doubt());
        end(&mut flow);
        assert!(flow.has_assumed(), "{}", flow.story());
    }
}

#[test]
fn a_result_completes_its_call_at_once_without_a_type_or_a_function() {
    let mut ended = typed();
    ended.raise();
    for mut flow in [in_doubt("ask"), ended] {
        flow.turn([assume(&json!(1))]);
        assert!(flow.has_assumed());
    }
}

#[test]
fn the_node_checks_the_result_of_a_dropped_call_since_an_equal_call_may_join_it() {
    let mut flow = typed();
    flow.say(json!({"drop": ["p"]}));
    assert!(flow.is_refused(assume(&json!("receipt-1"))));
    flow.turn([assume(&json!({"id": 1}))]);
    assert!(flow.has_assumed());
}

#[test]
fn the_node_checks_the_result_of_a_call_that_has_ended_in_doubt() {
    let mut flow = typed();
    flow.turn([Input::Cancel]);
    flow.say(json!({}));
    let (run, limits) = (&flow.bench.run, &flow.bench.limits);
    for (output, fits) in [(json!("receipt-1"), false), (json!({"id": 1}), true)] {
        let Input::Signal(signal) = assume(&output) else {
            unreachable!()
        };
        let answered = run.answer_ended_call(flow.bench.index(PAY), &signal, Timestamp(9), limits);
        assert_eq!(answered.is_ok(), fits, "{answered:?}");
    }
}

#[test]
fn a_retry_refuses_to_assume_a_result_that_misses_the_schema() {
    let mut flow = typed();
    flow.turn([Input::Cancel]);
    flow.say(json!({}));
    let refusal = flow.try_turn([retry(json!({"assume": {PAY: "receipt-1"}}))]);
    let refusal = refusal[0].as_ref().unwrap_err().to_string();
    assert!(
        refusal.contains("id is required") && refusal.contains("Receipt"),
        "{refusal}"
    );
    flow.turn([retry(json!({"assume": {PAY: {"id": 1}}}))]);
}
