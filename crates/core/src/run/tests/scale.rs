//! Large plans cost in proportion to their size.

use super::waits::answer;
use super::*;
use crate::stopwatch::Stopwatch;

fn chain(steps: usize) -> Value {
    let steps: Vec<Value> = (0..steps)
        .map(|n| {
            let after: Vec<String> = n
                .checked_sub(1)
                .map(|n| format!("s{n}"))
                .into_iter()
                .collect();
            json!({"id": format!("s{n}"), "tool": "echo", "input": {}, "depends_on": after})
        })
        .collect();
    json!({ "steps": steps })
}

fn fan(steps: usize) -> Value {
    let mut plan = json!({"steps": [{"id": "first", "tool": "echo", "input": {}}]});
    let list = plan["steps"].as_array_mut().unwrap();
    for n in 0..steps - 1 {
        list.push(json!({"id": format!("s{n}"), "tool": "echo", "input": {},
            "depends_on": ["first"]}));
    }
    plan
}

/// A loop over so many items, of which so many are in progress.
fn each(steps: usize, parallel: usize) -> Value {
    let items: Vec<usize> = (0..steps).collect();
    json!({"steps": [{"id": "each", "for_each": items, "max_parallel": parallel, "tolerate": "all", "steps": [
        {"id": "a", "tool": "echo", "input": {}},
        {"id": "b", "tool": "echo", "input": {}, "depends_on": ["a"]},
    ]}]})
}

/// A run without limits that matter, and the inputs of its first turn.
fn begin(plan: &Value) -> (Run, Vec<Input>) {
    let run = Run::empty(RunId::from_time(1, [1; 10]));
    (run, vec![submit_plan(&load(plan)), Input::Start])
}

/// A turn, in which every input is accepted, and those that continue with what follows.
#[track_caller]
fn whole_turn(run: &mut Run, inputs: Vec<Input>) -> Vec<StartStep> {
    let limits = Limits {
        steps: usize::MAX,
        run_bytes: usize::MAX,
        ..Limits::default()
    };
    let mut started = Vec::new();
    let mut inputs = Some(inputs);
    while let Some(next) = inputs.take() {
        let (turn, answers) = run.turn(next, Timestamp(1), &limits);
        assert!(answers.iter().all(Result::is_ok));
        started.extend(starts(&turn).cloned());
        inputs = turn.is_full().then(|| vec![Input::TimerFired]);
    }
    started
}

/// Runs the plan to its end, with this outcome of each call; how long the turns took.
fn time_to_run(plan: &Value, outcome: &Outcome) -> Duration {
    let (mut run, mut inputs) = begin(plan);
    let begin = Stopwatch::start();
    let mut turns = 0;
    while !inputs.is_empty() {
        inputs = whole_turn(&mut run, inputs)
            .iter()
            .map(|start| Input::StepReported {
                step: start.step,
                attempt: start.attempt,
                outcome: outcome.clone(),
                duration_us: 1,
            })
            .collect();
        turns += 1;
    }
    assert_eq!(run.status(), RunStatus::Completed);
    assert!(turns > 1);
    begin.elapsed()
}

/// Asks one person for each item, who answer one after the other; how long that took.
fn time_to_answer(items: usize) -> Duration {
    let list: Vec<usize> = (0..items).collect();
    let (mut run, inputs) = begin(&json!({"steps": [
        {"id": "each", "for_each": list, "max_parallel": items, "wait": {"ask": "well?"}},
    ]}));
    let begin = Stopwatch::start();
    whole_turn(&mut run, inputs);
    for item in 0..items {
        whole_turn(
            &mut run,
            vec![answer(&format!("each.{item}"), json!("yes"))],
        );
    }
    assert_eq!(run.status(), RunStatus::Completed);
    begin.elapsed()
}

/// Sixteen times the steps must not take anywhere near 256 times as long.
#[track_caller]
fn assert_linear(time: impl Fn(usize) -> Duration) {
    let fastest = |steps: usize| (0..3).map(|_| time(steps)).min().unwrap();
    let small = fastest(625).max(Duration::from_micros(100));
    let large = fastest(10_000);
    assert!(
        large < small * 80,
        "{small:?} for 625 steps, {large:?} for 10,000"
    );
}

fn done() -> Outcome {
    Outcome::Completed(Json::null())
}

#[test]
#[ignore = "slow"]
fn a_chain_of_ten_thousand_steps_is_linear() {
    assert_linear(|steps| time_to_run(&chain(steps), &done()));
}

#[test]
#[ignore = "slow"]
fn a_fan_of_ten_thousand_steps_is_linear() {
    assert_linear(|steps| time_to_run(&fan(steps), &done()));
}

#[test]
fn a_cancelled_fan_reports_each_step_once() {
    let mut bench = Bench::started(&fan(200));
    bench.complete("first");
    bench.turn([Input::Cancel]);
    let reports: Vec<Input> = bench
        .out
        .iter()
        .map(|(step, attempt)| Input::StepReported {
            step: *step,
            attempt: *attempt,
            outcome: Outcome::Aborted,
            duration_us: 0,
        })
        .collect();
    assert_eq!(reports.len(), 199);
    let turn = bench.turn(reports);
    assert_eq!(turn.records.len(), 200);
    assert_eq!(bench.run.status(), RunStatus::Cancelled);
}

mod long {
    use super::*;

    #[test]
    #[ignore = "long: a large case"]
    fn a_loop_over_ten_thousand_items_is_linear() {
        assert_linear(|items| time_to_run(&each(items, 10), &done()));
    }

    #[test]
    #[ignore = "long: a large case"]
    fn ten_thousand_items_that_fail_at_once_are_linear() {
        let broken = failed(ErrorKind::Permanent);
        assert_linear(|items| time_to_run(&each(items, items), &broken));
    }

    #[test]
    #[ignore = "long: a large case"]
    fn ten_thousand_questions_of_one_run_are_linear() {
        assert_linear(time_to_answer);
    }
}
