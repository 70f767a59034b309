//! Groups, loops and other plans: what comes into a run, in which order it runs, and what it gives.

use super::*;
use crate::run::RetryOptions;
use crate::run::view::{LoopProgress, step_view};

/// A tool that returns its input, or fails if that has `fail`.
pub(super) fn echo(start: &StartStep) -> Outcome {
    let input = start.input.to_value();
    match input.get("fail").and_then(Value::as_bool) {
        Some(true) => failed(ErrorKind::Permanent),
        _ => ok(&input),
    }
}

/// A run of this plan from its start to its end.
#[track_caller]
pub(super) fn run(plan: &Value) -> Bench {
    let mut bench = Bench::empty();
    let turn = bench.start(plan);
    bench.finish_with(&turn, echo);
    bench
}

/// The result of a run that has completed.
#[track_caller]
pub(super) fn result(bench: &Bench) -> Value {
    assert_eq!(
        bench.run.status(),
        RunStatus::Completed,
        "{}",
        bench.error()
    );
    assert_eq!(bench.read_back(), bench.run);
    bench
        .store
        .read(bench.run.result.as_ref().unwrap())
        .to_value()
}

pub(super) fn call(id: &str, input: Value) -> Value {
    json!({"id": id, "tool": "echo", "input": input})
}

#[test]
fn a_group_is_one_step_and_has_the_output_of_its_last() {
    let bench = run(&json!({"steps": [
        call("a", json!({"n": 1})),
        {"id": "group", "steps": [
            call("b", json!({"of": "${steps.a.output.n}"})),
            call("c", json!({"n": "${steps.b.output.of + 1}"})),
        ]},
        call("d", json!({"group": "${steps.group.output}"})),
    ]}));
    assert_eq!(result(&bench), json!({"group": {"n": 2}}));
    // A reference from inside to an outer step makes the whole group wait for it.
    let plan = bench.run.plan.as_ref().unwrap();
    assert_eq!(plan.root.steps[1].depends_on, [StepIndex(0)]);
    let step = bench.index("group.c");
    assert_eq!(bench.run.address(step).unwrap().as_str(), "group.c");
}

#[test]
fn the_output_of_a_loop_has_the_order_of_the_items() {
    let bench = run(&json!({"input": {"list": ["x", {"y": 2}, null]}, "steps": [
        {"id": "each", "for_each": "${input.list}", "tool": "echo",
            "input": {"item": "${item}", "index": "${index}"}},
    ]}));
    assert_eq!(
        result(&bench),
        json!([{"item": "x", "index": 0}, {"item": {"y": 2}, "index": 1}, {"item": null, "index": 2}])
    );
    let item = bench.index("each.1");
    assert_eq!(bench.run.address(item).unwrap().as_str(), "each.1");
    let view = step_view(&bench.run, StepIndex(0)).unwrap();
    let view = serde_json::to_value(view).unwrap();
    assert_eq!(view["kind"], "tool");
    assert_eq!(view["parts"]["total"], 3);
    assert_eq!(view["parts"]["completed"], 3);
}

#[test]
fn loops_in_loops_see_the_nearest_item_and_have_addresses() {
    let bench = run(&json!({"steps": [
        {"id": "page", "for_each": [[1, 2], [3]], "steps": [
            {"id": "link", "for_each": "${item}", "steps": [
                call("fetch", json!({"n": "${item}"})),
                call("last", json!({"n": "${steps.fetch.output.n * 10}"})),
            ]},
        ]},
    ]}));
    assert_eq!(result(&bench), json!([[{"n": 10}, {"n": 20}], [{"n": 30}]]));
    let step = bench.index("page.0.link.1.fetch");
    assert_eq!(
        bench.run.address(step).unwrap().as_str(),
        "page.0.link.1.fetch"
    );
    for wrong in [
        "page.2.link.0.fetch",
        "page.0",
        "page.x.link",
        "page..link",
        "",
        "page.0.link.1.x",
    ] {
        assert_eq!(bench.run.find(wrong), None, "{wrong}");
    }
}

#[test]
fn an_empty_list_completes_at_once_and_no_list_fails_the_step() {
    let of = |list: Value| {
        json!({"steps": [
            {"id": "each", "for_each": "${input.list}", "tool": "echo"},
            call("after", json!({"got": "${steps.each.output}"})),
        ], "input": {"list": list}})
    };
    assert_eq!(result(&run(&of(json!([])))), json!({"got": []}));
    for (list, kind) in [
        (json!(null), "null"),
        (json!({"a": 1}), "an object"),
        (json!("ab"), "a string"),
    ] {
        let bench = run(&of(list));
        assert_eq!(
            bench.error(),
            format!("each: for_each needs a list, not {kind}")
        );
    }
}

#[test]
fn at_most_max_parallel_items_are_in_progress() {
    let mut bench = Bench::empty();
    let turn = bench.start(&json!({"steps": [
        {"id": "each", "for_each": [1, 2, 3, 4, 5], "max_parallel": 2, "tool": "echo",
            "input": {"n": "${item}"}},
    ]}));
    assert_eq!(starts(&turn).count(), 2);
    let turn = bench.complete("each.1");
    let next: Vec<_> = starts(&turn)
        .map(|start| start.address.to_string())
        .collect();
    assert_eq!(next, ["each.2"]);
    assert_eq!(bench.run.facts.calls.running, 2);
}

#[test]
fn a_loop_knows_how_far_it_is_without_a_look_at_its_items() {
    let mut bench = Bench::started(&json!({"steps": [
        {"id": "each", "for_each": [1, 2, 3, 4], "max_parallel": 2, "tolerate": 1, "tool": "echo",
            "input": {"n": "${item}"}},
    ]}));
    bench.complete("each.1");
    bench.fail("each.0", ErrorKind::Permanent);
    let each = StepIndex(0);
    let progress = LoopProgress::of(&bench.run, each).unwrap();
    let counts = (progress.completed(), progress.failed, progress.running);
    assert_eq!((progress.total, counts), (Some(4), (1, 1, 2)));
    bench.complete("each.2");
    bench.complete("each.3");
    let progress = LoopProgress::of(&bench.run, each).unwrap();
    assert_eq!((progress.completed(), progress.running), (3, 0));
    assert_eq!(bench.run.status(), RunStatus::Completed);
}

#[test]
fn a_retry_of_a_loop_does_only_what_is_left() {
    let plan = json!({"steps": [
        {"id": "page", "for_each": [0, 1, 2, 3], "max_parallel": 2, "steps": [
            call("fetch", json!({"n": "${item}", "fail": "${item == 1}"})),
            call("sum", json!({"n": "${steps.fetch.output.n}"})),
        ]},
        call("after", json!({"x": "${steps.page.output}"})),
    ]});
    let mut calls = Vec::new();
    let mut bench = Bench::empty();
    let turn = bench.start(&plan);
    bench.finish_with(&turn, |start| {
        calls.push(start.address.to_string());
        echo(start)
    });
    assert_eq!(bench.error(), "page.1.fetch: no luck");
    assert!(!calls.contains(&"after".to_owned()) && !calls.contains(&"page.3.fetch".to_owned()));
    let done = calls.iter().filter(|call| call.ends_with("sum")).count();
    // Now the service is well.
    let turn = bench.turn([Input::Retry(Box::default())]);
    let mut again = Vec::new();
    bench.finish_with(&turn, |start| {
        again.push(start.address.to_string());
        ok(&json!({"n": start.address.as_str()}))
    });
    assert_eq!(bench.run.status(), RunStatus::Completed);
    assert_eq!(
        again.iter().filter(|call| call.ends_with("sum")).count(),
        4 - done
    );
    assert!(
        again.contains(&"page.1.fetch".to_owned()) && !again.contains(&"page.0.fetch".to_owned())
    );
    assert_eq!(bench.read_back(), bench.run);
}

#[test]
fn tolerated_items_are_null_and_are_listed() {
    let plan = |tolerate: Value| {
        json!({"steps": [
            {"id": "each", "for_each": [0, 1, 2, 3], "tolerate": tolerate, "tool": "echo",
                "input": {"n": "${item}", "fail": "${item % 2 == 1}"}},
            call("after", json!({"got": "${steps.each.output | reject('none') | map(attribute='n')}",
                "lost": "${steps.each.error.items | map(attribute='index')}"})),
        ]})
    };
    for tolerate in [json!(2), json!("50%"), json!("all")] {
        assert_eq!(
            result(&run(&plan(tolerate))),
            json!({"got": [0, 2], "lost": [1, 3]})
        );
    }
    for tolerate in [json!(1), json!("49%"), json!(0)] {
        assert!(run(&plan(tolerate)).error().starts_with("each."));
    }
}

#[test]
fn turns_follow_each_other_until_the_condition_holds() {
    let plan = |done: &str, most: u32| {
        json!({"steps": [{"id": "chat", "until": done, "max_turns": most, "steps": [
            call("think", json!({"n": "${last.n | default(0) + 1}", "turn": "${turn}"})),
        ]}]})
    };
    let bench = run(&plan("output.n >= 3", 10));
    assert_eq!(result(&bench), json!({"n": 3, "turn": 3}));
    assert_eq!(bench.index("chat.2.think"), StepIndex(2));
    let bench = run(&plan("steps.think.output.n >= 3", 2));
    assert_eq!(bench.error(), "chat: not done after 2 turns");
    let bench = run(&plan("output.n", 2));
    assert!(bench.error().contains("until"), "{}", bench.error());
}

#[test]
fn each_call_of_a_poll_has_its_own_key() {
    let mut bench = Bench::empty();
    let turn = bench.start(&json!({"steps": [
        {"id": "ready", "tool": "echo", "until": "output.n == 3", "every": "30s", "max_turns": 5},
    ]}));
    let mut looks = Vec::new();
    let begun = bench.now;
    bench.finish_with(&turn, |start| {
        looks.push(start.turn);
        match looks.len() {
            2 => failed(ErrorKind::Transient),
            count => ok(&json!({ "n": count - usize::from(count > 2) })),
        }
    });
    assert_eq!(looks, [Some(1), Some(2), Some(2), Some(3)]);
    assert_eq!(result(&bench), json!({"n": 3}));
    assert!(bench.now.since(begun) >= Duration::from_secs(60));
    let stuck = run(&json!({"steps": [
        {"id": "ready", "tool": "echo", "until": "output.done | default(false)", "max_turns": 3},
    ]}));
    assert_eq!(stuck.error(), "ready: not done after 3 turns");
}

#[test]
fn a_named_plan_sees_its_own_input_and_names() {
    let bench = run(&json!({
        "input": {"to": "outside"},
        "plans": {"notify": {
            "input": {"to": "", "text": "hello"},
            "steps": [call("send", json!({"to": "${input.to}", "text": "${input.text}"}))],
            "output": {"sent": "${steps.send.output.to}"},
        }},
        "steps": [
            {"id": "guests", "for_each": ["ben", "carla"], "plan": "notify", "input": {"to": "${item}"}},
            {"id": "host", "plan": "notify", "depends_on": ["guests"], "input": {"to": "${input.to}",
                "text": "${steps.guests.output | length} are out"}},
        ],
        "output": ["${steps.guests.output}", "${steps.host.output}"],
    }));
    assert_eq!(
        result(&bench),
        json!([[{"sent": "ben"}, {"sent": "carla"}], {"sent": "outside"}])
    );
    let send = bench.run.step(bench.index("host.send")).unwrap();
    assert_eq!(send.input.as_ref().unwrap().to_value()["text"], "2 are out");
    assert!(bench.run.find("guests.1.send").is_some());
}

#[test]
fn the_timeout_of_a_group_ends_what_runs_in_it() {
    let mut bench = Bench::empty();
    bench.start(&json!({"steps": [
        {"id": "group", "timeout": "10s", "on_error": "continue", "steps": [
            call("slow", json!({})),
            {"id": "inner", "steps": [call("slower", json!({}))]},
            call("never", json!({"x": "${steps.slow.output}"})),
        ]},
        call("after", json!({"error": "${steps.group.error.kind}"})),
    ]}));
    bench.wait(Duration::from_secs(10));
    let turn = bench.turn([Input::TimerFired]);
    let aborted = turn
        .effects
        .iter()
        .filter(|effect| matches!(effect, Effect::AbortStep { .. }));
    assert_eq!(aborted.count(), 2);
    bench.assert_steps(&[
        ("group", StepStatus::Failed),
        ("group.slow", StepStatus::Cancelled),
        ("group.inner", StepStatus::Cancelled),
        ("group.never", StepStatus::Pending),
        ("after", StepStatus::Running),
    ]);
    bench.finish_with(&turn, echo);
    assert_eq!(result(&bench), json!({"error": "timeout"}));
}

#[test]
fn too_many_steps_are_refused_before_the_first_call() {
    let limits = Limits {
        steps: 100,
        ..Limits::default()
    };
    let mut bench = Bench::limited(limits);
    let turn = bench.start(&json!({"steps": [
        {"id": "each", "for_each": "${range(60)}", "steps": [call("a", json!({})), call("b", json!({}))]},
    ]}));
    assert_eq!(starts(&turn).count(), 0);
    assert!(
        bench.error().contains("raise limits.steps"),
        "{}",
        bench.error()
    );
}

#[test]
fn cancelling_ends_steps_at_every_depth() {
    let mut bench = Bench::empty();
    bench.start(&json!({"steps": [
        {"id": "each", "for_each": [1, 2], "steps": [
            {"id": "ask", "wait": {"ask": "well?"}},
            {"id": "deep", "steps": [call("call", json!({}))]},
        ]},
    ]}));
    bench.turn([Input::Cancel]);
    assert_eq!(bench.run.phase, Phase::Cancelling);
    let calls: Vec<_> = bench.out.iter().copied().collect();
    for (step, attempt) in calls {
        bench.turn([Input::StepReported {
            step,
            attempt,
            outcome: Outcome::Aborted,
            duration_us: 0,
        }]);
    }
    assert_eq!(bench.run.phase, Phase::Cancelled);
    bench.assert_steps(&[
        ("each", StepStatus::Cancelled),
        ("each.1.ask", StepStatus::Cancelled),
    ]);
}

#[test]
fn a_step_of_unknown_outcome_in_a_loop_is_named_by_its_address() {
    let mut bench = Bench::empty();
    let turn = bench.start(&json!({"steps": [
        {"id": "pay", "for_each": [1, 2], "tool": "echo", "delivery": "at_most_once"},
    ]}));
    bench.finish_with(&turn, |start| match start.address.as_str() {
        "pay.1" => failed(ErrorKind::Timeout),
        _ => ok(&json!(1)),
    });
    let (_, answers) = bench.try_turn([Input::Retry(Box::default())]);
    let message = answers[0].clone().unwrap_err().to_string();
    assert!(message.contains("unknown: pay.1."), "{message}");
    let options = RetryOptions {
        assume: [("pay.1".to_owned(), Json::from_trusted("2"))].into(),
        ..RetryOptions::default()
    };
    let turn = bench.turn([Input::Retry(Box::new(options))]);
    assert_eq!(starts(&turn).count(), 0);
    assert_eq!(result(&bench), json!([1, 2]));
}

#[test]
fn a_retry_asks_again_for_an_approval_that_was_given_up() {
    let plan = json!({"steps": [
        {"id": "approval", "steps": [
            call("ask", json!({})),
            {"id": "answer", "depends_on": ["ask"], "wait": {"approval": "Pay?"}},
        ]},
        call("refund", json!({"x": "${steps.approval.output}"})),
    ]});
    let mut bench = Bench::started(&plan);
    bench.complete("approval.ask");
    let view = serde_json::to_value(step_view(&bench.run, StepIndex(0)).unwrap()).unwrap();
    assert_eq!(view["status"], "waiting");
    assert_eq!(view["waiting_for"]["kind"], "approval");
    bench.turn([Input::Cancel]);
    assert_eq!(bench.run.phase, Phase::Cancelled);
    let turn = bench.turn([Input::Retry(Box::default())]);
    assert_eq!(starts(&turn).count(), 0, "nobody has approved");
    assert_eq!(bench.run.status(), RunStatus::Waiting);
    bench.assert_steps(&[
        ("approval.ask", StepStatus::Completed),
        ("approval.answer", StepStatus::Waiting),
    ]);
}
