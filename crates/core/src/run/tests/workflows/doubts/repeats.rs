//! The look-up between a person's order to repeat a call and the repeat.

use super::*;
use crate::run::Extent;

fn repeat() -> Input {
    answer(PAY, json!({"outcome": "repeat", "comment": "not listed"}))
}

/// A run whose payment was ordered again, and has no attempt left otherwise.
fn ordered() -> Flow {
    let mut flow = paying(option(pay("look_up"), "retry", json!({"max_attempts": 1})));
    flow.say(json!({"results": [raised("p", "timeout")]}));
    let mut flow = flow.until_asked();
    flow.turn([repeat()]);
    assert!(flow.is_in_doubt() && !flow.is_asked() && !flow.makes(pay("look_up")));
    flow
}

#[test]
fn a_repeat_takes_what_its_look_up_finds() {
    for (finding, status) in [
        (json!({"found": 7}), StepStatus::Completed),
        (json!({"failed": {"message": "no"}}), StepStatus::Failed),
    ] {
        let mut flow = ordered();
        flow.finds(finding);
        assert_eq!(flow.status(PAY), status);
    }
}

#[test]
fn a_repeat_goes_on_if_its_look_up_finds_nothing_and_says_if_that_failed() {
    type End = fn(&mut Flow);
    let ends: [(End, bool); 5] = [
        (|flow| flow.finds(json!({"nothing": ""})), false),
        (|flow| flow.finds(json!({"no_effect": ""})), false),
        (|flow| flow.finds(json!({"unclear": "down"})), true),
        (
            |flow| _ = flow.turn(flow.end_of_look_up(Outcome::Lost)),
            true,
        ),
        (|flow| _ = flow.pass(1), true),
    ];
    for (end, is_unchecked) in ends {
        let mut flow = ordered();
        let reference = flow.reference(PAY);
        assert!(flow.pass(29).records.is_empty());
        end(&mut flow);
        let mut records = flow.last.records.iter();
        let settled = records.find(|it| it.event.name() == "call_settled");
        assert_eq!(settled.unwrap().by.as_deref(), Some("anna"));
        assert_eq!(flow.story().contains("goes on unchecked"), is_unchecked);
        assert!(flow.makes(pay("look_up")) && flow.reference(PAY) != reference);
    }
}

#[test]
fn the_order_outlasts_a_crash_and_excludes_other_answers() {
    let mut flow = ordered();
    assert!(flow.turn([repeat()]).records.is_empty());
    assert!(flow.is_refused(answer(PAY, json!({"outcome": "fail"}))));
    flow.crash();
    flow.turn(flow.end_of_look_up(Outcome::Interrupted));
    flow.finds(json!({"nothing": ""}));
    assert!(flow.makes(pay("look_up")));
}

#[test]
fn a_look_up_that_began_before_the_order_does_not_count() {
    let mut flow = in_doubt("look_up");
    let stale = flow.end_of_look_up(ok(&json!({"nothing": ""}))).unwrap();
    flow.turn([repeat()]);
    assert!(flow.is_refused(stale) && flow.is_in_doubt());
}

#[test]
fn a_body_that_turns_out_to_run_or_a_rewind_opens_the_question_again() {
    let hazards: [fn(&mut Flow); 2] = [
        |flow| flow.bench.run.watch_bodies(|| Arc::new(Body(true.into()))),
        |flow| {
            // The run is loaded from a backup that has the order, and perhaps not the repeat.
            flow.rewind(Extent::Certain);
            flow.pass(1);
        },
    ];
    for (hazard, finding) in hazards.into_iter().zip(["nothing", "no_effect"]) {
        let mut flow = ordered();
        hazard(&mut flow);
        flow.finds(json!({ finding: "" }));
        assert!(flow.is_asked(), "{}", flow.story());
    }
}
