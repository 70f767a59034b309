//! What an approver sees: whole arguments, and the values that a worker's validation has made. The tool `payout` declares
//! an approval by finance for an id above 500.

use super::super::approvers::yes_of_finance;
use super::super::notices::told;
use super::approvals::{agent_calling, payout, planned};
use super::random::Dice;
use super::*;
use crate::limits::{LISTED_ARGUMENTS_BYTES, QUESTION_BYTES};
use crate::run::ValidatedInput;
use crate::tool::{ApprovalRule, CallToApprove};

const PAYOUT: &str = "order.payout.1";

fn validated(step: StepIndex, attempt: Attempt, input: Json) -> Command {
    Command::JudgeValidated(Box::new(ValidatedInput {
        step,
        attempt,
        input,
    }))
}

impl Flow {
    /// The worker of the running attempt sends this input. Returns whether its body may run.
    #[track_caller]
    fn validate(&mut self, step: &str, input: Value) -> bool {
        let step = self.bench.index(step);
        let attempt = self.bench.run.last_attempt(step);
        let command = validated(step, attempt, Json::from_value(&input));
        assert_eq!(self.try_commands(vec![command]), [Ok(())]);
        self.bench.run.check_current(step, attempt).is_ok()
    }

    /// The call as a reader gets it who has only the journal and the payloads.
    #[track_caller]
    fn whole_call(&mut self, step: &str) -> CallToApprove {
        let (mut run, step) = (self.bench.replayed(), self.bench.index(step));
        loop {
            match run
                .whole_call(step)
                .map_err(|it| self.bench.store.load(&it))
            {
                Ok(call) => return call.unwrap(),
                Err(Input::Loaded(payloads)) => run.lend(payloads),
                Err(other) => panic!("{other:?}"),
            }
        }
    }

    #[track_caller]
    fn whole_arguments(&mut self, step: &str) -> Value {
        let call = self.whole_call(step);
        assert_eq!(call.cut, [""; 0]);
        call.arguments.into()
    }
}

/// The callers of `payout` with this id, each with the address of the call.
fn callers(id: u32) -> [(Flow, &'static str); 4] {
    let undo = json!({"tool": "payout", "input": {"id": id}});
    let mut undoing = planned(json!([
        {"id": "a", "tool": "http", "undo": undo},
        {"id": "b", "tool": "http", "depends_on": ["a"]},
    ]));
    undoing.report("a", ok(&json!(1)));
    undoing.report("b", Outcome::Failed(ToolError::permanent("no luck")));
    [
        (planned(json!([payout(id)])), "a"),
        (Flow::sending(&payout(id)), PAYOUT),
        (agent_calling(json!({"name": "payout"}), id), "a.1.1"),
        (undoing, "a:undo"),
    ]
}

#[test]
fn a_condition_compares_the_numbers_in_texts_and_asks_where_it_cannot() {
    for (when, value, asks) in [
        ("input.x > 500", json!("6"), false),
        ("input.x > 500", json!("500.01"), true),
        ("input.x < -5", json!("-4.9"), false),
        ("input.x == 1000", json!("1E+3"), true),
        ("input.x == 0.1", json!("0.10"), true),
        ("input.x != 1000", json!("1000.00"), false),
        ("input.x > '500'", json!("1000"), true),
        ("input.x in [5, 1000]", json!("1000"), true),
        ("input.x not in [5, 1000]", json!("5"), false),
        ("500 < input.x < 900", json!("6"), false),
        ("input.x * 100 > 500", json!("4.5"), false),
        ("input.x | max > 500", json!(["1000", "6"]), true),
        ("input.x | sum > 500", json!(["100", "6"]), false),
        ("input.x | select('eq', 7) | list != []", json!(["7"]), true),
        ("input.x == {'a': [7]}", json!({"a": ["7"]}), true),
        (
            "input.x != '100000000000000000000001'",
            json!("100000000000000000000002"),
            true,
        ),
        ("input.x == 'prod'", json!("123"), false),
        ("input.x not in ['007', '+49']", json!("007"), false),
        ("input.x not in ['007', '+49']", json!("7"), true),
        ("input.x != '1.10'", json!("1.1"), true),
        ("input.x == '1.10'", json!("1.1"), true),
        ("input.x == 1000", json!("1,000"), true),
        ("input.x in [1000]", json!("many"), true),
        ("input.x == 1000", json!("NaN"), true),
        ("input.x | float > 500", json!("NaN"), true),
        ("input.x | int > 500", json!("NaN"), true),
        ("input.x > 500", json!("Infinity"), true),
    ] {
        let rule = ApprovalRule::read(&json!({ "when": when })).unwrap();
        let input = Json::from_value(&json!({ "x": value }));
        assert_eq!(rule.applies(&input), asks, "{when} for {value}");
    }
    let plain = planned(json!([{"id": "a", "tool": "http", "when": "'3' == 3"}]));
    assert_eq!(plain.status("a"), StepStatus::Skipped);
}

#[test]
fn a_long_argument_hides_no_other_in_any_form() {
    for bytes in [5_000, 21_000, QUESTION_BYTES + 1] {
        let input = json!({"text": "x".repeat(bytes), "id": 700});
        let of_function = |mut call: Value, approve| {
            call["input"] = input.clone();
            Flow::sending(&option(call, "approve", approve))
        };
        let mut of_agent = Flow::of(
            &super::super::agents::agent(json!({"tools": [{"name": "http", "approve": "always"}]})),
            Limits::default(),
        );
        let asked = super::super::agents::answered("", &[("http", &input.to_string())]);
        of_agent.report("a.1", asked);
        let mut of_plan = planned(json!([
            {"id": "a", "tool": "http"},
            {"id": "b", "tool": "payout", "input": {"text": "${steps.a.output.text}", "id": 700}},
        ]));
        of_plan.report("a", ok(&input));
        for (mut flow, step) in [
            (of_function(once("a", "pay"), json!(true)), "order.pay.1"),
            (of_function(once("a", "pay"), json!({})), "order.pay.1"),
            (of_function(payout(700), json!(false)), PAYOUT),
            (of_agent, "a.1.1"),
            (of_plan, "b"),
        ] {
            assert!(flow.whole_arguments(step) == input, "{step}, {bytes}");
            let wait = flow.shown_wait(step);
            assert_eq!(wait["call"]["cut"], json!(["text"]), "{step}, {bytes}");
            assert_eq!(wait["call"]["arguments"]["id"], 700);
            assert!(wait["text"].as_str().unwrap().contains("700"));
            assert!(wait.to_string().len() < 10_000, "{step}, {bytes}");
        }
    }
}

#[test]
fn a_notification_has_each_argument() {
    let plan =
        super::super::agents::agent(json!({"tools": [{"name": "http", "approve": "always"}]}));
    let mut bench = Bench::started(&plan);
    let input = json!({"id": 1, "mail": {"text": "\"".repeat(90_000), "to": "ada"}, "copy": "bob"});
    let asked = super::super::agents::answered("", &[("http", &input.to_string())]);
    let report = bench.report("a.1", asked);
    let text = told(&mut bench, [report])[0].data.text.clone().unwrap();
    assert!(text.ends_with(r#"… (90000 bytes in all)","to":"ada"},"copy":"bob"}?"#));
}

#[test]
fn a_list_bounds_many_arguments_too() {
    let each = |count: usize| (0..count).map(|n| (format!("a{n}"), json!("x".repeat(3_000))));
    for count in [20, 300] {
        let mut call = option(once("a", "pay"), "approve", json!(true));
        call["input"] = each(count).collect();
        let mut flow = Flow::sending(&call);
        let listed = &flow.shown_wait("order.pay.1")["call"];
        assert!(listed["arguments"].to_string().len() < LISTED_ARGUMENTS_BYTES + 2_000);
        assert_eq!(listed["cut"].as_array().unwrap().len(), count.min(101));
        assert!(flow.whole_arguments("order.pay.1") == call["input"]);
    }
}

#[test]
fn a_question_of_an_earlier_release_gets_its_arguments_from_the_payload() {
    let mut call = option(once("a", "pay"), "approve", json!(true));
    call["input"] = json!({"text": "x".repeat(21_000), "to": "ada"});
    let mut flow = Flow::sending(&call);
    for record in &mut flow.bench.records {
        if let Event::StepWaiting { text, .. } = &mut record.event {
            *text = Some(r#"Call pay with {"text":"xx… (21022 bytes in all)?"#.into());
        }
    }
    assert!(flow.whole_arguments("order.pay.1") == call["input"]);
}

#[test]
fn positional_arguments_have_the_names_that_the_sdk_has_recorded() {
    for text in ["hi".to_owned(), "x".repeat(21_000)] {
        let mut call = option(once("a", "pay"), "approve", json!(true));
        call["input"] = json!({"args": [text, "ada"]});
        let mut flow = Flow::new();
        let names = json!({"id": "parameters:a", "value": ["text", "to"]});
        flow.say(json!({"values": [names], "calls": [call]}));
        assert_eq!(
            flow.shown_wait("order.pay.1")["call"]["arguments"]["to"],
            "ada"
        );
        assert!(flow.whole_arguments("order.pay.1") == json!({"text": text, "to": "ada"}));
    }
}

#[test]
fn every_caller_asks_for_the_validated_values_and_sends_the_input_again() {
    for (mut flow, step) in callers(7) {
        let index = flow.bench.index(step);
        let reference = flow.bench.run.reference(index);
        assert!(flow.validate(step, json!({"id": 70})));
        assert!(flow.last.records.is_empty());
        assert!(!flow.validate(step, json!({"id": 700})));
        flow.crash();
        assert_eq!(flow.shown_wait(step)["text"], "Pay 700?");
        assert_eq!(flow.whole_arguments(step), json!({"id": 700}));
        let late = validated(index, Attempt(1), Json::from_trusted(r#"{"id":700}"#));
        let turn = flow.turn([yes_of_finance(step)]);
        assert_eq!(starts(turn).next().unwrap().input.as_str(), r#"{"id":7}"#);
        assert!(matches!(
            flow.try_commands(vec![late])[..],
            [Err(Rejected::Stale { .. })]
        ));
        assert!(flow.validate(step, json!({"id": "700.0", "unread": 1})));
        assert_eq!(flow.bench.run.step(index).unwrap().failed_attempts, 0);
        assert_eq!(flow.bench.run.reference(index), reference);
        flow.report(step, ok(&json!(1)));
    }
}

#[test]
fn a_yes_holds_only_for_the_values_that_were_shown() {
    for (mut flow, step) in callers(600) {
        flow.turn([yes_of_finance(step)]);
        assert!(flow.validate(step, json!({"id": "600"})));
        assert!(!flow.validate(step, json!({"id": 60_000})));
        assert!(
            flow.whole_call(step)
                .warning
                .unwrap()
                .contains("validation")
        );
        flow.turn([yes_of_finance(step)]);
        assert!(flow.validate(step, json!({"id": 60_000})), "{step}");
    }
}

#[test]
fn the_condition_of_an_agent_is_evaluated_again_too() {
    let mut flow = agent_calling(
        json!({"name": "http", "approve": {"when": "input.id > 5"}}),
        1,
    );
    let step = flow.bench.index("a.1.1");
    assert_eq!(flow.bench.run.condition_reads(step, None), [["id"]]);
    assert!(!flow.validate("a.1.1", json!({"id": 100})));
    assert_eq!(
        flow.shown_wait("a.1.1")["text"],
        r#"Call http with {"id":100}?"#
    );
    flow.turn([answer("a.1.1", json!({"approved": true}))]);
    assert!(flow.validate("a.1.1", json!({"id": 100})));
}

#[test]
fn a_large_validated_input_is_whole_without_being_stored_twice() {
    let mut call = payout(7);
    call["input"]["note"] = json!("x".repeat(QUESTION_BYTES));
    let (mut flow, mut validated) = (Flow::sending(&call), call["input"].clone());
    validated["id"] = json!(700);
    assert!(!flow.validate(PAYOUT, validated.clone()));
    assert!(flow.whole_arguments(PAYOUT) == validated);
    assert!(flow.bench.run.bytes() < 20_000);
}

/// Whatever happens to an at-most-once call, a body above the limit runs only with the values of the last yes, and a
/// call whose body has never begun has no unknown outcome.
#[test]
fn no_body_runs_with_values_that_nobody_has_seen() {
    let (mut bodies, mut questions) = (0, 0);
    for seed in 0..60 {
        let mut dice = Dice(seed);
        let mut call = payout([7, 600][dice.below(2)]);
        call["delivery"] = json!("at_most_once");
        let mut flow = planned(json!([call]));
        let (step, mut approved) = (flow.bench.index("a"), Value::Null);
        for _ in 0..12 {
            if flow.bench.run.status().is_ended() {
                assert!(!flow.bench.run.is_outcome_unknown(step), "seed {seed}");
                flow.turn([retry(json!({}))]);
            } else if flow.awaits_approval("a") {
                questions += 1;
                match dice.below(6) {
                    0 => _ = flow.crash(),
                    1 => _ = flow.turn([Input::SkipTimer]),
                    2 => _ = flow.turn([Input::Cancel]),
                    _ => {
                        approved = flow.whole_arguments("a");
                        flow.turn([yes_of_finance("a")]);
                    }
                }
            } else {
                let id = [70, 600, 700, 60_000][dice.below(4)];
                if flow.validate("a", json!({ "id": id })) {
                    assert!(id <= 500 || approved["id"] == id, "seed {seed}");
                    bodies += usize::from(id > 500);
                    flow.report("a", Outcome::Failed(ToolError::permanent("refused")));
                }
            }
        }
    }
    assert!(bodies > 3 && questions > 50, "{bodies}, {questions}");
}
