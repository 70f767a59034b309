//! Loops, groups and other plans, case by case. The tests are in [`super::growth`], [`super::retries`],
//! [`super::hostile`] and here.
//!
//! | case | test |
//! |---|---|
//! | `for_each` over an empty list, or over no list | `an_empty_list_completes_at_once_and_no_list_fails_the_step` |
//! | `max_parallel` | `at_most_max_parallel_items_are_in_progress`, `one_item_at_a_time_keeps_the_order` |
//! | an item fails, within `tolerate` | `tolerated_items_are_null_and_are_listed` |
//! | one more than that | `one_failure_too_many_gives_up_what_waits` |
//! | the output | `the_output_of_a_loop_has_the_order_of_the_items`, `the_output_of_a_loop_is_not_stored_again` |
//! | a retry of the run | `a_retry_of_a_loop_does_only_what_is_left`, `a_retry_repeats_one_call_of_a_loop_in_a_loop` |
//! | loops in loops | `loops_in_loops_see_the_nearest_item_and_have_addresses`, `eight_loops_fit_into_each_other` |
//! | more steps than a run may have | `too_many_steps_are_refused_before_the_first_call`, `a_list_of_a_million_items_is_refused_at_once` |
//! | a crash | `a_crash_in_a_loop_loses_its_attempts_and_nothing_else` |
//! | cancelled | `cancelling_ends_steps_at_every_depth`, `cancelled_items_start_over_with_a_retry` |
//! | `until` on a tool | `each_call_of_a_poll_has_its_own_key`, `a_poll_keeps_the_key_of_its_unanswered_call` |
//! | `until` on steps | `turns_follow_each_other_until_the_condition_holds` |
//! | too many turns | `turns_follow_each_other_until_the_condition_holds`, `loops_without_end_meet_their_bounds` |
//! | a condition of another type | `turns_follow_each_other_until_the_condition_holds`, `a_poll_needs_a_condition_of_true_or_false` |
//! | a retry in the middle | `a_retry_continues_in_the_turn_that_failed` |
//! | a plan is carried out in the run | `a_named_plan_sees_its_own_input_and_names`, `a_plan_can_carry_out_another_one` |

use super::growth::{call, echo, result, run};
use super::*;

/// Runs the plan and returns the addresses of its calls, in their order.
fn called(bench: &mut Bench, turn: &Turn, tool: impl Fn(&StartStep) -> Outcome) -> Vec<String> {
    let mut called = Vec::new();
    bench.finish_with(turn, |start| {
        called.push(start.address.to_string());
        tool(start)
    });
    called
}

#[test]
fn one_item_at_a_time_keeps_the_order() {
    let mut bench = Bench::empty();
    let turn = bench.start(&json!({"steps": [
        {"id": "each", "for_each": ["a", "b", "c"], "max_parallel": 1, "tool": "echo"},
    ]}));
    assert_eq!(
        called(&mut bench, &turn, echo),
        ["each.0", "each.1", "each.2"]
    );
}

#[test]
fn one_failure_too_many_gives_up_what_waits() {
    let mut bench = Bench::started(&json!({"steps": [
        {"id": "page", "for_each": [0, 1, 2, 3], "max_parallel": 3, "steps": [
            call("fetch", json!({"n": "${item}"})),
            {"id": "ask", "wait": {"ask": "well?"}},
            call("next", json!({"x": "${steps.fetch.output}"})),
        ]},
    ]}));
    bench.fail("page.1.fetch", ErrorKind::Permanent);
    bench.assert_steps(&[
        ("page", StepStatus::Running),
        ("page.0.ask", StepStatus::Cancelled),
        ("page.1.ask", StepStatus::Cancelled),
        ("page.2.fetch", StepStatus::Running),
    ]);
    assert_eq!(starts(&bench.complete("page.0.fetch")).count(), 0);
    bench.complete("page.2.fetch");
    assert_eq!(bench.error(), "page.1.fetch: no luck");
    bench.assert_steps(&[("page.0.next", StepStatus::Pending)]);
    assert_eq!(bench.run.find("page.3.fetch"), None);
}

#[test]
fn the_output_of_a_loop_is_not_stored_again() {
    let bench = run(&json!({"steps": [
        {"id": "each", "for_each": ["x".repeat(1_000)], "tool": "echo", "input": {"x": "${item}"}},
    ]}));
    let of_loop = |record: &&Record| record.step.is_some_and(|(step, _)| step == StepIndex(0));
    let ends = bench.records.iter().filter(of_loop);
    let stored = ends.filter_map(|record| match &record.event {
        Event::StepCompleted { output, .. } => Some(output.as_str()),
        _ => None,
    });
    assert_eq!(stored.collect::<Vec<_>>(), ["null"]);
    assert_eq!(result(&bench), json!([{"x": "x".repeat(1_000)}]));
}

#[test]
fn eight_loops_fit_into_each_other() {
    let mut step = call("last", json!({"n": "${item}"}));
    for _ in 0..8 {
        step = json!({"id": "l", "for_each": [1], "steps": [step]});
    }
    let bench = run(&json!({ "steps": [step] }));
    let address = format!("{}last", "l.0.".repeat(8));
    let last = bench.run.find(&address).unwrap();
    assert_eq!(bench.run.address(last).unwrap().as_str(), address);
    let expected = (0..8).fold(json!({"n": 1}), |inner, _| json!([inner]));
    assert_eq!(result(&bench), expected);
}

#[test]
fn a_crash_in_a_loop_loses_its_attempts_and_nothing_else() {
    let mut bench = Bench::started(&json!({"steps": [
        {"id": "each", "for_each": [0, 1, 2], "max_parallel": 2, "tool": "echo", "input": {"n": "${item}"}},
    ]}));
    bench.complete("each.0");
    let turn = bench.crash();
    let events = [
        "step_attempt_lost",
        "step_attempt_lost",
        "step_started",
        "step_started",
    ];
    assert_eq!(names(&turn), events);
    bench.finish_with(&turn, echo);
    assert_eq!(
        result(&bench),
        json!([{"by": "each.0"}, {"n": 1}, {"n": 2}])
    );
}

#[test]
fn a_poll_needs_a_condition_of_true_or_false() {
    let bench = run(&json!({"steps": [
        {"id": "ready", "tool": "echo", "until": "output.n", "input": {"n": 1}},
    ]}));
    let problem = "ready: until: `output.n` must give true or false, not a number";
    assert!(bench.error().starts_with(problem), "{}", bench.error());
}

#[test]
fn a_retry_continues_in_the_turn_that_failed() {
    let plan = json!({"steps": [{"id": "chat", "until": "turn == 3", "max_turns": 3, "steps": [
        call("think", json!({"turn": "${turn}"})),
        call("act", json!({"turn": "${steps.think.output.turn}"})),
    ]}]});
    let mut bench = Bench::empty();
    let turn = bench.start(&plan);
    called(&mut bench, &turn, |start| match start.address.as_str() {
        "chat.2.act" => failed(ErrorKind::Permanent),
        _ => echo(start),
    });
    assert_eq!(bench.error(), "chat.2.act: no luck");
    let turn = bench.turn([Input::Retry(Box::default())]);
    assert_eq!(
        called(&mut bench, &turn, echo),
        ["chat.2.act", "chat.3.think", "chat.3.act"]
    );
    assert_eq!(result(&bench), json!({"turn": 3}));
}

#[test]
fn a_plan_can_carry_out_another_one() {
    let bench = run(&json!({
        "plans": {
            "send": {"input": {"to": ""}, "steps": [call("mail", json!({"to": "${input.to}"}))]},
            "invite": {"input": {"who": ""}, "steps": [
                {"id": "guest", "plan": "send", "input": {"to": "${input.who}"}},
            ]},
        },
        "steps": [{"id": "host", "plan": "invite", "input": {"who": "anna"}}],
    }));
    assert!(bench.run.find("host.guest.mail").is_some());
    assert_eq!(result(&bench), json!({"to": "anna"}));
}
