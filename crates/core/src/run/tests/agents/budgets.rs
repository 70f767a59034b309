//! What happens at the limits of a budget.

use super::super::growth::result;
use super::*;
use crate::budget::Budget;
use crate::event::FailureReason;
use crate::run::Rest;

fn under(budget: Value, mut plan: Value) -> Value {
    plan["budget"] = budget;
    plan
}

fn questions(count: usize) -> Value {
    json!({"steps": [{
        "id": "q", "for_each": vec![0; count], "tolerate": "all", "on_error": "continue",
        "tool": "llm", "input": {"prompt": "?"},
    }]})
}

#[test]
fn ends_the_run_whatever_its_steps_tolerate() {
    let mut bench = Bench::started(&under(json!({"model_calls": 1}), questions(2)));
    bench.reply("q.0", "yes", &[]);
    assert_eq!(bench.run.failure, Some(FailureReason::Budget));
    assert_eq!(
        bench.error(),
        "q.1: budget exhausted: the run has spent 1 of 1 (model_calls)"
    );
    assert!(bench.try_turn([retry(json!({"budget": {"usd": 1}}))]).1[0].is_err());
    assert_eq!(
        addresses(&bench.turn([retry(json!({"budget": {"model_calls": 1}}))])),
        ["q.1"]
    );
}

#[test]
fn waits_for_reservations_and_then_shortens_answers() {
    let mut bench = Bench::empty();
    assert_eq!(
        addresses(&bench.start(&under(json!({"tokens": 1_100}), questions(3)))),
        ["q.0"]
    );
    assert_eq!(
        asked(&bench.reply("q.0", "yes", &[])).request.max_output,
        1_000
    );
    assert_eq!(
        asked(&bench.reply("q.1", "yes", &[])).estimate.total(),
        1_000
    );
}

#[test]
fn limits_a_step_by_its_own_budget() {
    let mut bench = Bench::started(&with(
        agent(json!({})),
        &[("a", json!({"budget": {"tool_calls": 1}}))],
    ));
    assert_eq!(addresses(&bench.reply("a.1", "", &[FIND, FIND])), ["a.1.1"]);
    bench.complete("a.1.1");
    assert_eq!(
        bench.error(),
        "a.1.2: budget exhausted: step a has spent 1 of 1 (tool_calls)"
    );
    assert_eq!(
        addresses(&bench.turn([retry(json!({"budget": {"tool_calls": 1}}))])),
        ["a.1.2"]
    );
}

#[test]
fn finishes_with_an_answer_without_tools() {
    for mut budget in [
        json!({"model_calls": 2}),
        json!({"tool_calls": 1}),
        json!({"tokens": 1_500}),
        json!({"time": "1s"}),
    ] {
        budget["on_exhausted"] = json!("finish");
        let mut bench = Bench::started(&under(budget, agent(json!({}))));
        bench.reply("a.1", "", &[FIND]);
        bench.wait(Duration::from_secs(2));
        assert!(
            asked(&bench.end_call("a.1.1", ok(&json!("x".repeat(9_000)))))
                .request
                .forbids_calls
        );
        bench.reply("a.2", "so far", &[FIND]);
        assert_eq!(result(&bench), json!({"text": "so far"}));
    }
}

#[test]
fn asks_one_question_for_all_calls_that_do_not_fit() {
    let mut bench = Bench::started(&under(
        json!({"model_calls": 1, "on_exhausted": "ask"}),
        questions(4),
    ));
    let question = |bench: &Bench| {
        assert_eq!(
            (bench.run.rest(), bench.run.open_waits().count()),
            (Rest::UntilTold, 1)
        );
        bench.run.name_of(bench.run.open_waits().next().unwrap().0)
    };
    bench.reply("q.0", "yes", &[]);
    let turn = bench.turn([decision(&question(&bench), json!({"approved": true}))]);
    bench.reply(addresses(&turn)[0], "yes", &[]);
    let turn = bench.turn([retry(json!({"budget": {"model_calls": 1}}))]);
    bench.reply(addresses(&turn)[0], "yes", &[]);
    bench.turn([decision(&question(&bench), json!({"approved": false}))]);
    assert_eq!(bench.run.failure, Some(FailureReason::Budget));
}

#[test]
fn stops_the_clock_while_only_people_are_awaited() {
    let mut bench = Bench::started(&under(json!({"time": "10s"}), agent(json!({}))));
    bench.wait(Duration::from_secs(4));
    bench.reply("a.1", "", &[REFUND]);
    bench.wait(Duration::from_secs(3_600));
    let turn = bench.turn([decision("a.1.1", json!({"approved": true}))]);
    assert_eq!(timer(&turn), Some(bench.now.after(Duration::from_secs(6))));
    assert!(matches!(bench.ring().effects[0], Effect::AbortStep { .. }));
    assert_eq!(
        bench.error(),
        "budget exhausted: the run has spent 10s of 10s (time)"
    );
}

#[test]
fn keeps_to_the_default_and_the_maximum_of_the_node() {
    let [default_budget, max_budget] = [json!({"tokens": 0}), json!({"tokens": 9, "usd": 2})]
        .map(|limits| Budget::read(&limits).unwrap());
    let mut bench = Bench::limited(Limits {
        default_budget,
        max_budget,
        ..Limits::default()
    });
    bench.start(&under(json!({"time": "15m"}), questions(1)));
    assert_eq!(
        json!(bench.run.budget(None)),
        json!({"usd": 2.0, "tokens": 0, "time": "15m"})
    );
    assert!(bench.try_turn([retry(json!({"budget": {"tokens": 10}}))]).1[0].is_err());
    assert!(
        Plan::check(
            &under(json!({"usd": 3}), questions(1)),
            &**SHOP,
            &bench.limits
        )
        .is_err()
    );
}

#[test]
fn keeps_a_last_answer_for_each_agent_of_a_budget() {
    for mut budget in [json!({"model_calls": 8}), json!({"tokens": 9_000})] {
        budget["on_exhausted"] = json!("finish");
        let mut plan = with(
            agent(json!({"tools": ["*", {"plan": "inner"}]})),
            &[("a", json!({"for_each": [1, 2, 3]}))],
        );
        plan["plans"] = json!({"inner": agent(json!({}))});
        let mut bench = Bench::empty();
        let turn = bench.start(&under(budget, plan));
        bench.finish_with(&turn, |start| {
            let Some(call) = &start.model else {
                return ok(&json!(1));
            };
            let usage = Some(TokenUsage {
                output: 20,
                ..call.estimate
            });
            Outcome::Answered(
                Completion {
                    usage,
                    ..completion("so far", &[FIND, ("inner", "{}")])
                }
                .into(),
            )
        });
        assert_eq!(
            (bench.run.status(), bench.error()),
            (RunStatus::Completed, "")
        );
    }
}

#[test]
fn ends_at_the_maximum_time_with_any_choice() {
    let max_budget = Budget::read(&json!({"time": "1s"})).unwrap();
    let mut bench = Bench::limited(Limits {
        max_budget,
        ..Limits::default()
    });
    bench.start(&under(
        json!({"time": "1s", "on_exhausted": "finish"}),
        questions(1),
    ));
    bench.ring();
    assert_eq!(bench.run.failure, Some(FailureReason::Budget));
}
