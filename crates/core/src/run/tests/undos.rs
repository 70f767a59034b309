//! Undos, case by case. `random.rs` checks their order in random runs.

use std::collections::BTreeSet;

use super::growth::{call, echo, result, run};
use super::*;
use crate::run::{EffectState, RetryOptions};

/// Whether each undo was that of the step with the last effect, alone, and whether a failure counts those that stand.
pub(super) fn check_order(run: &Run, records: &[Record]) -> Result<(), String> {
    // Effects that stand, and those of them that the run has not tried to undo yet.
    let (mut standing, mut untried, mut current) = (Vec::new(), Vec::new(), None);
    // Failed children have tried their own undos, so only a request repeats these.
    let mut failed_children = BTreeSet::new();
    let mut copy = Run::empty(run.id);
    for record in records {
        let step = record.step.unwrap_or_default().0;
        let is_kept = copy
            .facts
            .undos
            .earlier
            .get(&step)
            .is_some_and(|earlier| earlier.attempt == copy.last_attempt(step));
        copy.apply_with(record, |_| run.plan.clone())
            .map_err(|error| error.to_string())?;
        let is_completed = matches!(record.event, Event::StepCompleted { .. });
        match &record.event {
            Event::RunReopened { undo: true, .. } => untried.clone_from(&standing),
            // The undo of its step in the parent has taken back all that it did.
            Event::RunReopened {
                restart: Some(restart),
                ..
            } if restart.is_undone => standing.clear(),
            Event::RunUndoing { .. } => {
                untried.clone_from(&standing);
                untried.retain(|step| !failed_children.contains(step));
            }
            Event::ChildEnded(end) if current.take_if(|undone| *undone == step).is_some() => {
                standing.retain(|other| *other != step || end.not_undone > 0)
            }
            Event::ChildEnded(end) => {
                let definition = copy.definition(step).unwrap();
                let has_undos =
                    end.not_undone > 0 && (definition.slices().is_some() || !end.is_done);
                standing.retain(|other| *other != step);
                if has_undos || end.is_done && definition.undo.is_some() {
                    standing.push(step);
                    untried.retain(|other| *other != step);
                    untried.extend(end.is_done.then_some(step));
                }
                failed_children.remove(&step);
                failed_children.extend((!end.is_done).then_some(step));
            }
            Event::StepUndoing
                if untried.pop() != Some(step) || current.replace(step).is_some() =>
            {
                return Err(format!("event {} is out of order", record.seq));
            }
            Event::StepCompleted { .. }
            | Event::StepFailed { .. }
            | Event::StepCancelled { .. }
            | Event::StepSkipped => {
                let definition = copy.definition(step).unwrap();
                if let Some(undone) = current.take() {
                    standing.retain(|step| *step != undone || !is_completed);
                } else if definition.undo.is_some()
                    && !is_kept
                    && (is_completed
                        || definition.is_call() && copy.step(step).unwrap().is_unanswered)
                {
                    standing.retain(|other| *other != step);
                    standing.push(step);
                }
            }
            Event::RunFailed { not_undone, .. } if (*not_undone as usize) < standing.len() => {
                return Err(format!("{standing:?} stand"));
            }
            // A poisoned run may end before its undo starts.
            Event::RunFailed { .. } | Event::RunCancelled => current = None,
            _ => {}
        }
    }
    Ok(())
}

fn booking(id: &str) -> Value {
    json!({"id": id, "tool": "echo", "input": {"id": id}, "undo": {"tool": "echo", "input": {"id": format!("${{steps.{id}.output.id}}")}}})
}

fn trip() -> Value {
    json!({"steps": [booking("flight"), booking("hotel"), {"id": "pay", "tool": "echo", "depends_on": ["flight", "hotel"], "input": {"fail": true}}]})
}

/// The trip with the undo of the flight running: the hotel was booked first.
fn undoing() -> Bench {
    let mut bench = Bench::started(&trip());
    bench.turn(["hotel", "flight"].map(|id| bench.report(id, ok(&json!({"id": id})))));
    bench.fail("pay", ErrorKind::Permanent);
    bench
}

impl Bench {
    /// The addresses of the calls so far, with `part` in them.
    fn called(&self, part: &str) -> Vec<String> {
        let starts = self
            .records
            .iter()
            .filter(|record| matches!(record.event, Event::StepStarted { .. }));
        let calls = starts
            .map(|record| record.step.unwrap().0)
            .filter(|step| self.is_call(*step));
        calls
            .map(|step| self.run.name_of(step))
            .filter(|name| name.contains(part))
            .collect()
    }

    fn input_of(&self, address: &str) -> Value {
        self.run
            .step(self.index(address))
            .unwrap()
            .input
            .as_ref()
            .unwrap()
            .to_value()
    }
}

#[test]
fn undoes_the_last_completed_first_and_then_ends() {
    let mut bench = undoing();
    assert_eq!(bench.run.status(), RunStatus::Running);
    assert_eq!(bench.input_of("flight:undo"), json!({"id": "flight"}));
    assert_eq!(bench.turn([Input::Cancel]), Turn::default());
    bench.complete("flight:undo");
    let end = bench.complete("hotel:undo").records.pop().unwrap().event;
    assert_eq!(
        json!(end.data()),
        json!({"reason": "step_failed", "error": "pay: no luck", "undone": 2, "not_undone": 0})
    );
    assert_eq!(bench.read_back(), bench.run);
    assert_eq!(check_order(&bench.run, &bench.records), Ok(()));
}

#[test]
fn the_check_of_the_order_finds_a_wrong_one() {
    let mut bench = undoing();
    let first = bench
        .records
        .iter()
        .position(|record| record.event == Event::StepUndoing)
        .unwrap();
    bench.records[first].step = Some((bench.index("hotel"), Attempt(1)));
    assert!(
        check_order(&bench.run, &bench.records)
            .unwrap_err()
            .contains("out of order")
    );
}

#[test]
fn a_call_without_an_answer_owes_its_undo_although_a_retry_has_not_reached_it() {
    let pay = json!({"id": "pay", "tool": "echo", "depends_on": ["hotel"], "delivery": "at_most_once", "undo": {"tool": "echo"}});
    let mut bench = Bench::started(&json!({"steps": [booking("hotel"), pay]}));
    bench.turn([bench.report("hotel", ok(&json!({"id": 1})))]);
    bench.fail("pay", ErrorKind::Timeout);
    bench.fail("pay:undo", ErrorKind::Permanent);
    bench.complete("hotel:undo");
    let mut options = Box::<RetryOptions>::default();
    options.repeat.insert("pay".into());
    bench.turn([Input::Retry(options)]);
    let pay = bench.index("pay");
    assert_eq!(bench.run.effect_state(pay), EffectState::NotBegun);
    bench.fail("hotel", ErrorKind::Permanent);
    bench.complete("pay:undo");
    assert_eq!(bench.run.effect_state(pay), EffectState::Undone);
}

#[test]
fn a_call_without_an_answer_owes_its_undo_although_its_repeat_has_failed() {
    for kind in [ErrorKind::Permanent, ErrorKind::Transient] {
        let pay = json!({"id": "pay", "tool": "echo", "delivery": "at_most_once", "undo": {"tool": "echo"}});
        let mut bench = Bench::started(&json!({"steps": [pay]}));
        bench.fail("pay", ErrorKind::Timeout);
        bench.fail("pay:undo", ErrorKind::Permanent);
        let mut options = Box::<RetryOptions>::default();
        options.repeat.insert("pay".into());
        bench.turn([Input::Retry(options)]);
        bench.fail("pay", kind);
        bench.complete("pay:undo");
        let pay = bench.index("pay");
        assert_eq!(bench.run.effect_state(pay), EffectState::Undone);
    }
}

#[test]
fn undoes_tolerated_items_only_with_the_run() {
    let plan = |fails| {
        json!({"steps": [
            {"id": "each", "for_each": [true, false], "tolerate": 1, "max_parallel": 1, "steps": [booking("book"), {"id": "use", "depends_on": ["book"], "tool": "echo", "input": {"fail": "${item}"}}]},
            {"id": "end", "depends_on": ["each"], "tool": "echo", "input": {"fail": fails}},
        ]})
    };
    assert!(run(&plan(false)).called(":undo").is_empty());
    assert_eq!(
        run(&plan(true)).called(":undo"),
        ["each.1.book:undo", "each.0.book:undo"]
    );
}

#[test]
fn gives_the_undo_of_a_loop_each_item_and_its_output() {
    let undo = json!({"tool": "echo", "input": {"all": ["${item}", "${output.id}", "${steps.flight.output.id}", "${steps.pay.error.kind}"]}});
    let bench = run(&with(
        trip(),
        &[(
            "flight",
            json!({"for_each": [1, 2], "input": {"id": "f${item}"}, "undo": undo}),
        )],
    ));
    assert_eq!(
        bench.input_of("flight.1:undo")["all"],
        json!([2, "f2", "f2", "permanent"])
    );
}

#[test]
fn undoes_a_step_of_unknown_outcome_by_its_key() {
    let undo =
        json!({"tool": "echo", "input": {"key": "${key}", "id": "${output.id | default(none)}"}});
    for (outcome, id) in [
        (Outcome::Aborted, json!(null)),
        (ok(&json!({"id": 7})), json!(7)),
    ] {
        let mut bench = Bench::started(&with(
            echoes(&[("a", &[])]),
            &[("a", json!({"undo": undo, "delivery": "at_most_once"}))],
        ));
        bench.turn([Input::Cancel, bench.report("a", outcome)]);
        assert_eq!(
            bench.input_of("a:undo"),
            json!({"key": format!("{}/a/1", bench.run.id), "id": id})
        );
        assert_eq!(
            names(&bench.complete("a:undo")),
            ["step_completed", "run_cancelled"]
        );
        assert_eq!(
            starts(&bench.turn([Input::Retry(Box::default())]))
                .next()
                .unwrap()
                .round,
            Round(2)
        );
    }
}

#[test]
fn continues_behind_a_failed_undo_and_repeats_it_on_request() {
    let mut bench = undoing();
    let turn = bench.crash();
    bench.finish_with(&turn, |start| {
        if start.address.as_str() == "flight:undo" {
            failed(ErrorKind::Timeout)
        } else {
            echo(start)
        }
    });
    assert_eq!(
        bench.called("flight:undo").len(),
        11,
        "one was lost, and ten have failed"
    );
    assert_eq!(
        json!(bench.run.undo_counts()),
        json!({"completed": 1, "failed": 1, "pending": 0})
    );
    let turn = bench.turn([Input::Control(Control::Undo)]);
    assert_eq!(
        starts(&turn).next().unwrap().round,
        Round(1),
        "it had no answer"
    );
    bench.finish_with(&turn, echo);
    assert_eq!(
        (
            bench.error(),
            bench.called("hotel:undo").len(),
            bench.called("pay").len()
        ),
        ("pay: no luck", 1, 1)
    );
    assert_eq!(
        bench.try_turn([Input::Control(Control::Undo)]).1,
        [Err(Rejected::NothingToUndo)]
    );
}

#[test]
fn undoes_a_run_that_has_used_up_its_budget() {
    let mut plan = trip();
    plan["budget"] = json!({"tool_calls": 2});
    let bench = run(&plan);
    assert!(bench.error().contains("budget exhausted"));
    assert_eq!(bench.called(":undo").len(), 2);
}

#[test]
fn retry_repeats_what_was_undone_and_what_has_changed() {
    let mut bench = run(&json!({"steps": [
        booking("book"),
        {"id": "same", "depends_on": ["book"], "tool": "echo"},
        {"id": "each", "depends_on": ["same"], "for_each": ["a", "${steps.book.output.id}"], "tool": "echo", "input": {"v": "${item}"}},
        {"id": "pause", "depends_on": ["each"], "wait": "1h"},
        call("pay", json!({"fail": "${steps.each.output[1].v == 'book' and steps.pause.status == 'completed'}"})),
    ]}));
    let (before, now) = (bench.called("").len(), bench.now);
    let turn = bench.turn([Input::Retry(Box::default())]);
    bench.finish_with(&turn, |start| {
        if start.step == StepIndex(0) {
            ok(&json!({"id": "new"}))
        } else {
            echo(start)
        }
    });
    assert_eq!(bench.called("")[before..], ["book", "each.1", "pay"]);
    assert_eq!((result(&bench), bench.now), (json!({"fail": false}), now));
}

#[test]
fn retry_asks_the_condition_of_a_loop_again() {
    let mut bench = run(&json!({"steps": [
        {"id": "turns", "until": "turn == 3 or output.id == 'new'", "steps": [booking("book")]},
        call("pay", json!({"fail": "${steps.turns.output.id == 'book'}"})),
    ]}));
    let turn = bench.turn([Input::Retry(Box::default())]);
    bench.finish_with(&turn, |_| ok(&json!({"id": "new"})));
    assert_eq!(bench.called("")[7..], ["turns.1.book", "pay"]);
    result(&bench);
}
