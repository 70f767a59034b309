//! A retry of a run whose refund may have gone through.

use super::*;
use crate::run::{Repetition, Retry};

const UNDO: &str = "charge:undo";

/// A run that has charged and then failed, and whose refund has failed with this kind of error.
fn refunding(delivery: &str, kind: ErrorKind) -> Flow {
    let undo = json!({
        "tool": "orders.refund", "input": {"id": 1}, "delivery": delivery, "retry": {"max_attempts": 1},
    });
    let plan = json!({"steps": [
        {"id": "charge", "tool": "orders.find", "input": {"id": 1}, "undo": undo},
        {"id": "order", "workflow": "order", "depends_on": ["charge"]},
    ]});
    let mut flow = Flow::of(&plan, Limits::default());
    flow.report("charge", ok(&json!("receipt")));
    flow.say(json!({"end": {"error": {"kind": "permanent", "message": "the warehouse is down"}}}));
    flow.report(UNDO, failed(kind));
    assert_eq!(flow.bench.run.status(), RunStatus::Failed);
    flow
}

fn guarded(options: Value) -> Vec<Command> {
    let Command::Retry(retry) = Command::from(retry(options)) else {
        unreachable!()
    };
    let is_guarded = true;
    vec![Command::Retry(Box::new(Retry {
        is_guarded,
        ..*retry
    }))]
}

fn complete(flow: &mut Flow) {
    flow.say(json!({"end": {"output": "paid and shipped"}}));
    assert_eq!(flow.bench.run.status(), RunStatus::Completed);
}

fn doubts() -> impl Iterator<Item = Flow> {
    let deliveries = ["at_most_once", "at_least_once"].into_iter();
    deliveries
        .flat_map(|it| [ErrorKind::Transient, ErrorKind::Timeout].map(|kind| refunding(it, kind)))
}

#[test]
fn a_guarded_retry_has_to_name_the_undo_and_leaves_it_listed() {
    for mut flow in doubts() {
        let refusal = Rejected::OutcomeUnknown(vec![Address::new(UNDO)]);
        assert_eq!(flow.try_commands(guarded(json!({}))), [Err(refusal)]);
        assert_eq!(
            flow.try_commands(guarded(json!({"repeat": [UNDO]}))),
            [Ok(())]
        );
        complete(&mut flow);
        assert!(flow.warned("kind").is_empty());
        assert!(flow.bench.run.has_undos_left() && flow.bench.run.needs_check());
    }
}

#[test]
fn any_other_retry_warns_and_the_completed_run_refunds_no_more() {
    for mut flow in doubts() {
        flow.turn([retry(json!({}))]);
        complete(&mut flow);
        assert_eq!(flow.warned("kind"), ["repeated_effect"]);
        assert_eq!(flow.warned("step"), [UNDO]);
        assert_eq!(flow.view()["undo"]["failed"], 1);
        assert!(flow.try_turn([Input::Control(crate::run::Control::Undo)])[0].is_err());
    }
}

#[test]
fn a_declined_refund_neither_stops_a_retry_nor_stays_listed() {
    let mut flow = refunding("at_most_once", ErrorKind::Permanent);
    assert_eq!(flow.try_commands(guarded(json!({}))), [Ok(())]);
    complete(&mut flow);
    assert!(flow.warned("kind").is_empty() && !flow.bench.run.needs_check());
}

#[test]
fn only_an_at_most_once_undo_is_guarded_against_its_own_repeat() {
    for (delivery, guarded) in [("at_most_once", 1), ("at_least_once", 0)] {
        let run = refunding(delivery, ErrorKind::Transient).bench.run;
        assert_eq!(run.repeated_effects(Repetition::Undo).len(), guarded);
    }
}
