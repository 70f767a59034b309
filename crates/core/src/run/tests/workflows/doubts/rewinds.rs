//! Runs whose store was rewound.

use super::*;
use crate::run::{Extent, Rewinds};

const HOUR: u64 = 3_600;

impl Flow {
    /// The run is loaded from a store that has lost the last hour.
    pub(super) fn rewind(&mut self, extent: Extent) -> Rewinds {
        let mut marks = Rewinds::default();
        self.bench.now = self.bench.now.after(Duration::from_secs(HOUR));
        marks.mark(self.bench.now, extent, "a test");
        assert!(self.bench.run.lags_rewinds(&marks));
        self.bench.run.use_rewinds(&Arc::new(marks.clone()));
        self.pass(1);
        assert!(!self.bench.run.lags_rewinds(&marks));
        self.crash();
        marks
    }

    pub(super) fn makes(&mut self, call: Value) -> bool {
        !self.say(json!({"calls": [call]}))["start"].is_null()
    }

    fn waits(&mut self, calls: Value) {
        self.say(json!({"calls": calls}));
        self.say(json!({"suspend": true}));
    }
}

fn sleep(id: &str, time: &str) -> Value {
    json!({"id": id, "wait": {"for": time}})
}

#[test]
fn the_extent_says_which_calls_are_in_doubt_before_they_start() {
    let calls = [
        local("p", "pay"),
        once("p", "pay"),
        pay("ask"),
        pay("look_up"),
    ];
    for (extent, made) in [
        (Extent::Certain, 1),
        (Extent::Possible, 2),
        (Extent::Resent, 3),
    ] {
        for (position, call) in calls.iter().enumerate() {
            let (mut flow, mut running) = (Flow::new(), paying(call.clone()));
            flow.rewind(extent);
            assert_eq!(
                flow.makes(call.clone()),
                position < made,
                "{extent:?} {call}"
            );
            running.rewind(extent);
            assert_eq!(running.is_in_doubt(), position >= made, "{extent:?} {call}");
        }
    }
}

#[test]
fn a_call_that_was_not_made_keeps_its_reference_its_attempts_and_its_way_to_fail() {
    let mut flow = Flow::new();
    flow.rewind(Extent::Certain);
    assert!(!flow.makes(once("p", "pay")));
    let reference = flow.reference(PAY);
    flow.turn([answer(PAY, json!({"outcome": "repeat"}))]);
    assert!(flow.makes(once("p", "pay")));
    assert_eq!(flow.reference(PAY), reference);
    flow.kill();
    assert_eq!(flow.status(PAY), StepStatus::Failed);

    let (mut flow, call) = (
        Flow::new(),
        option(pay("look_up"), "retry", json!({"max_attempts": 2})),
    );
    flow.rewind(Extent::Certain);
    assert!(!flow.makes(call.clone()));
    for is_made in [true, true, false] {
        flow.finds(json!({"no_effect": ""}));
        flow.pass(1);
        assert_eq!(flow.makes(call.clone()), is_made);
        flow.kill();
    }
}

#[test]
fn only_a_run_that_was_sent_again_goes_on_if_its_look_up_finds_nothing() {
    for extent in [Extent::Resent, Extent::Possible] {
        let mut flow = Flow::new();
        flow.rewind(extent);
        assert!(!flow.makes(pay("look_up")));
        flow.turn(flow.end_of_look_up(failed(ErrorKind::Permanent)));
        flow.pass(2);
        flow.finds(json!({"nothing": ""}));
        assert_eq!(flow.makes(pay("look_up")), extent == Extent::Resent);
    }
}

#[test]
fn a_run_that_was_sent_again_asks_before_a_call_with_an_undo_unless_it_finds_it() {
    for (how, finding) in [
        ("look_up", Some("nothing")),
        ("look_up", Some("no_effect")),
        ("ask", None),
    ] {
        let (mut flow, call) = (Flow::new(), undoable(pay(how)));
        let look = |flow: &mut Flow| {
            finding
                .into_iter()
                .for_each(|it| flow.finds(json!({ it: "" })))
        };
        flow.rewind(Extent::Resent);
        assert!(!flow.makes(call.clone()));
        look(&mut flow);
        assert!(flow.is_asked());
        flow.turn([Input::Signal(Box::new(Signal::clear_rewind(None)))]);
        flow.pass(HOUR);
        look(&mut flow);
        assert!(flow.is_asked() && !flow.makes(call.clone()));
        flow.turn([answer(PAY, json!({"outcome": "repeat"}))]);
        look(&mut flow);
        assert!(flow.makes(call));
    }
    let mut flow = Flow::new();
    flow.rewind(Extent::Resent);
    assert!(!flow.makes(undoable(pay("look_up"))));
    flow.finds(json!({"found": 7}));
    assert_eq!(flow.item("p")["output"], 7);
}

#[test]
fn the_undo_of_a_step_around_a_call_makes_such_a_run_ask_too() {
    let mut flow = Flow::new();
    flow.rewind(Extent::Resent);
    assert!(flow.makes(undoable(local("b", "book"))));
    assert!(!flow.makes(member(pay("ask"), "parent", "b")) && flow.is_asked());
}

#[test]
fn a_look_up_does_not_rule_out_a_repeat_that_a_person_may_have_ordered() {
    for was_asked in [true, false] {
        let mut flow = in_doubt("look_up");
        for _ in 0..if was_asked { 5 } else { 1 } {
            flow.finds(json!({"nothing": ""}));
            flow.pass(60);
        }
        flow.rewind(Extent::Certain);
        flow.pass(1);
        flow.finds(json!({"no_effect": ""}));
        assert_eq!(flow.is_in_doubt(), was_asked);
    }
}

#[test]
fn deadlines_and_undos_wait_until_the_rewind_is_cleared() {
    let mut flow = Flow::of(&order(json!({"timeout": "2h"})), Limits::default());
    let mut marks = flow.rewind(Extent::Certain);
    flow.pass(10 * HOUR);
    marks.clear(flow.bench.now);
    flow.bench.run.use_rewinds(&Arc::new(marks));
    flow.pass(0);
    flow.pass(HOUR - 10);
    assert_eq!(flow.bench.run.status(), RunStatus::Running);
    flow.pass(20);
    assert_eq!(flow.bench.run.status(), RunStatus::Failed);

    let mut flow = Flow::new();
    flow.run_local(undoable(local("b", "book")));
    flow.rewind(Extent::Certain);
    flow.raise();
    assert!(flow.bench.run.find("order.book.1:undo").is_none());
    flow.turn([Input::Signal(Box::new(Signal::clear_rewind(None)))]);
    assert!(flow.bench.run.find("order.book.1:undo").is_some());
}

#[test]
fn doubt_ends_behind_sleeps_that_cannot_have_ended_before_the_mark() {
    for (before, after, is_made) in [
        (json!([sleep("a", "2h")]), "1s", true),
        (json!([sleep("a", "40m")]), "10m", false),
        // The lost time may have paid without the second sleep.
        (json!([sleep("a", "40m")]), "30m", false),
        // The call may follow the other branch.
        (
            json!([sleep("a", "2h"), {"id": "s", "wait": {"signal": "go"}}]),
            "1s",
            false,
        ),
    ] {
        let mut flow = Flow::new();
        flow.waits(before.clone());
        flow.rewind(Extent::Certain);
        flow.pass(HOUR);
        flow.waits(json!([sleep("b", after)]));
        flow.pass(HOUR);
        assert_eq!(flow.makes(once("p", "pay")), is_made, "{before} {after}");
    }
}

#[test]
fn new_sleeps_and_timeouts_end_the_doubt_behind_a_call_that_was_not_made() {
    let timeout = json!({"id": "s", "wait": {"signal": "stop"}, "options": {"timeout": "2h"}});
    for (wait, is_made) in [
        (sleep("s", "2h"), true),
        (timeout, true),
        (sleep("s", "1m"), false),
    ] {
        let mut flow = Flow::new();
        flow.rewind(Extent::Certain);
        assert!(!flow.makes(once("p", "pay")));
        flow.turn([
            answer(PAY, json!({"outcome": "repeat"})),
            Input::Signal(Box::new(Signal::clear_rewind(None))),
        ]);
        assert!(flow.makes(once("p", "pay")));
        flow.say(json!({"results": [{"id": "p", "attempt": 2, "output": 1}]}));
        flow.waits(json!([wait]));
        flow.pass(3 * HOUR);
        assert_eq!(flow.makes(once("next", "pay")), is_made, "{wait}");
        assert!(!flow.makes(once("other", "refund")));
    }
}

#[test]
fn a_second_mark_does_not_vouch_for_a_sleep_that_began_after_the_first() {
    let mut flow = Flow::new();
    flow.rewind(Extent::Certain);
    flow.waits(json!([sleep("s", "5h")]));
    flow.rewind(Extent::Possible);
    flow.pass(5 * HOUR);
    assert!(!flow.makes(once("p", "pay")));
}

#[test]
fn an_undo_is_in_doubt_even_if_its_call_had_no_effect_unless_the_run_is_new() {
    for extent in [Extent::Resent, Extent::Certain] {
        for was_made in [true, false] {
            let undo = json!({"tool": "mail.send", "input": {"id": 1}});
            let (mut flow, call) = (Flow::new(), option(pay("look_up"), "undo", undo));
            flow.rewind(extent);
            assert!(!flow.makes(call.clone()));
            if was_made {
                flow.finds(json!({"found": 1}));
            } else {
                flow.finds(json!({"no_effect": ""}));
                if extent == Extent::Resent {
                    flow.turn([answer(PAY, json!({"outcome": "repeat"}))]);
                    flow.finds(json!({"no_effect": ""}));
                }
                assert!(flow.makes(call));
                flow.say(json!({"results": [{"id": "p", "attempt": 2, "output": 1}]}));
            }
            flow.turn([Input::Signal(Box::new(Signal::clear_rewind(None)))]);
            flow.raise();
            let undo = flow.bench.index("order.pay.1:undo");
            // The lost time may have undone a call that had got no answer.
            let asks = was_made || extent == Extent::Certain;
            assert_eq!(flow.bench.run.doubt(undo).is_some(), asks, "{extent:?}");
        }
    }
}

#[test]
fn a_sleep_of_a_plan_frees_only_the_steps_behind_it() {
    let call = |id: &str, after: &str| json!({"id": id, "tool": "http", "input": {"url": "http://bank.test"}, "delivery": "at_most_once", "depends_on": [after]});
    let steps = json!([{"id": "long", "wait": "2h"}, {"id": "short", "wait": "1m"}, call("late", "long"), call("early", "short")]);
    let mut flow = Flow::of(&json!({"steps": steps}), Limits::default());
    flow.rewind(Extent::Certain);
    flow.pass(HOUR);
    assert_eq!(flow.started(), ["late"]);
    assert_eq!(
        Vec::from_iter(flow.bench.run.outcome_questions()),
        [flow.bench.index("early")]
    );
}
