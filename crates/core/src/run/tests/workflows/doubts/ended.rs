//! Calls that have ended in doubt: what settles them, and what follows for undos, retries and guards.

use super::*;
use crate::run::{
    Control, DoubtRecord, Doubted, EffectState, LateFinding, LookUpReport, Reuse, Trail,
};

const REFUND: &str = "order.pay.1:undo";
const RELEASE: &str = "order.book.1:undo";

/// A run that has booked a room, and was cancelled while its payment was in doubt. Both calls have undos.
fn cancelled(how: &str) -> Flow {
    let mut flow = paying(undoable(pay(how)));
    flow.bench.run.let_doubts_outlive(|| true);
    flow.say(json!({"results": [raised("p", "transient")]}));
    flow.cancel_all();
    flow
}

/// A run that has failed because its payment, which has no `reconcile`, has ended with this kind of error.
fn failed_by(kind: &str) -> Flow {
    let mut flow = Flow::new();
    flow.say(json!({"calls": [once("p", "pay")]}));
    flow.say(json!({"results": [raised("p", kind)]}));
    flow.raise();
    flow
}

fn assume(output: Value) -> Value {
    json!({"outcome": "assume", "output": output})
}

fn fail() -> Value {
    json!({"outcome": "fail"})
}

impl Flow {
    fn cancel_all(&mut self) {
        self.turn([Input::Cancel]);
        if !self.bench.run.status().is_ended() {
            self.report("order:code", Outcome::Aborted);
        }
        assert_eq!(self.bench.run.status(), RunStatus::Cancelled);
    }

    fn answer_ended(&self, step: &str, data: Value) -> Result<Option<DoubtRecord>, Rejected> {
        let Input::Signal(signal) = answer(step, data) else {
            unreachable!()
        };
        let run = &self.bench.run;
        let call = run.ended_call_of(&signal).expect("it has ended in doubt");
        run.answer_ended_call(call, &signal, Timestamp(9), &self.bench.limits)
    }

    #[track_caller]
    fn settle_late(&mut self, step: &str, data: Value) {
        let record = self.answer_ended(step, data).unwrap();
        self.bench.run.learn(record);
    }

    fn judge(&self, finding: &Value, overlaps_call: bool) -> Option<DoubtRecord> {
        let report = LookUpReport {
            outcome: ok(finding),
            overlaps_call,
            is_requested: false,
        };
        (self.bench.run).judge_late_look_up(self.bench.index(PAY), report, Timestamp(9))
    }

    fn state_of(&self, step: &str) -> EffectState {
        self.bench.run.effect_state(self.bench.index(step))
    }

    fn doubts(&self) -> Vec<String> {
        let doubts = self.bench.run.all_doubts().into_iter();
        doubts.map(|step| self.bench.run.name_of(step)).collect()
    }

    /// Orders the undos, lets each succeed, and returns those that were called.
    fn undo_all(&mut self) -> Vec<String> {
        self.turn([Input::Control(Control::Undo)]);
        let mut called = Vec::new();
        while let Some(undo) = self.started().first().map(ToString::to_string) {
            self.report(&undo, ok(&json!("undone")));
            called.push(undo);
        }
        assert!(self.bench.run.status().is_ended());
        called
    }

    fn goes_on(&self) -> bool {
        self.bench.run.is_clear_for_undos() && self.bench.run.has_undos_to_resume()
    }
}

#[test]
fn kept_undos_go_on_once_and_only_a_call_that_was_done_gets_one() {
    for (data, undos) in [
        (assume(json!(7)), &[REFUND, RELEASE][..]),
        (fail(), &[RELEASE]),
    ] {
        let mut flow = cancelled("ask");
        assert_eq!((flow.doubts(), flow.goes_on()), (vec![PAY.into()], false));
        flow.settle_late(PAY, data);
        assert_eq!((flow.doubts(), flow.goes_on()), (vec![], true));
        // Until the run is reopened, a reader must not take it for over.
        let view = flow.view();
        assert_eq!(
            view["undo"],
            json!({"completed": 0, "failed": 0, "pending": 2})
        );
        assert_eq!(view["undos_kept_back"], true);
        assert_eq!(flow.undo_all(), undos);
        assert!(!flow.goes_on() && !flow.bench.run.has_undos_left());

        flow.bench.run = flow.bench.replayed();
        assert!(flow.doubts().is_empty());
        assert_eq!(flow.view()["late_settlements"][0]["by"], "anna");
    }
}

#[test]
fn a_call_that_a_retry_has_repeated_is_not_undone_if_it_was_declined() {
    for (mut result, first_undo) in [(raised("p", "permanent"), RELEASE), (done("p"), REFUND)] {
        result["attempt"] = json!(2);
        let mut flow = cancelled("look_up");
        flow.turn([retry(json!({"repeat": [PAY]}))]);
        flow.say(json!({"calls": [undoable(pay("look_up"))]}));
        flow.say(json!({"results": [result]}));
        flow.raise();
        assert_eq!(flow.started(), [first_undo]);
    }
}

#[test]
fn the_first_answer_counts_and_none_repeats_the_call() {
    let mut flow = cancelled("ask");
    for (data, refusal) in [
        (json!({"outcome": "repeat"}), "cannot repeat"),
        (json!({"outcome": "assume"}), "must be"),
        (json!({"outcome": "fail", "attempt": 2}), "never asked"),
        (json!({"outcome": "fail", "attempt": 0}), "never asked"),
        (assume(json!("x".repeat(70_000))), "shorten it"),
    ] {
        let said = flow.answer_ended(PAY, data).unwrap_err().to_string();
        assert!(said.contains(refusal), "{said}");
    }
    flow.settle_late(PAY, assume(Value::Null));
    assert_eq!(flow.answer_ended(PAY, assume(Value::Null)), Ok(None));
    for other in [assume(json!(8)), fail()] {
        let refused = flow.answer_ended(PAY, other);
        assert!(matches!(refused, Err(Rejected::Answered { .. })));
    }
}

#[test]
fn a_retry_keeps_a_call_that_was_done_and_makes_one_that_was_not() {
    for kind in ["timeout", "transient"] {
        let mut flow = failed_by(kind);
        assert_eq!(flow.doubts(), [PAY]);
        assert!(flow.bench.run.may_need_check());
        flow.settle_late(PAY, assume(json!(7)));
        let view = flow.view();
        assert!(view["unknown_outcomes"].is_null() && view["possible_effects"].is_null());
        assert_eq!(flow.bench.run.unknown_outcomes().count(), 0);
        flow.turn([retry(json!({}))]);
        assert_eq!(flow.item("p")["output"], 7);

        let mut flow = failed_by(kind);
        flow.settle_late(PAY, fail());
        flow.turn([retry(json!({}))]);
        let answer = flow.say(json!({"calls": [once("p", "pay")]}));
        assert_eq!(answer["start"][0]["attempt"], 2);
        assert!(flow.warned("kind").is_empty());
    }
}

#[test]
fn a_call_that_a_retry_was_to_repeat_and_has_not_is_still_in_doubt() {
    let ends: [fn(&mut Flow); 2] = [Flow::raise, Flow::cancel_all];
    for end in ends {
        for (data, undos) in [
            (assume(json!(7)), &[REFUND, RELEASE][..]),
            (fail(), &[RELEASE]),
        ] {
            let mut flow = cancelled("look_up");
            flow.turn([retry(json!({"repeat": [PAY]}))]);
            end(&mut flow);
            assert_eq!(flow.doubts(), [PAY]);
            assert!(flow.bench.run.status().is_ended() && flow.bench.run.keeps_undos_back());
            flow.bench.run = flow.bench.replayed();
            assert_eq!(flow.bench.run.unknown_outcomes().count(), 1);
            flow.settle_late(PAY, data);
            assert_eq!(flow.undo_all(), undos);
        }
    }
}

#[test]
fn a_fork_knows_of_an_error_whose_call_a_retry_has_not_made_again() {
    let standing = |flow: &Flow| {
        let run = &flow.bench.run;
        let (calls, _) = run.standing_calls(&Trail::new(run.id, &[]), &Reuse::default());
        Vec::from_iter(calls.iter().map(|it| (it.at.step.to_string(), it.state)))
    };
    let in_doubt = [(PAY.to_owned(), EffectState::InDoubt(Doubted::Raised))];
    let ends: [fn(&mut Flow); 4] = [
        |_| {},
        Flow::raise,
        Flow::cancel_all,
        |flow| _ = flow.say(json!({"end": {}})),
    ];
    for end in ends {
        for is_settled in [false, true] {
            let mut flow = failed_by("transient");
            if is_settled {
                flow.settle_late(PAY, fail());
            }
            flow.turn([retry(json!({}))]);
            end(&mut flow);
            flow.bench.run = flow.bench.replayed();
            assert_eq!(standing(&flow), in_doubt[..usize::from(!is_settled)]);
        }
    }
}

#[test]
fn the_undo_of_an_assumed_call_gets_the_key_with_which_that_was_made() {
    let undo = json!({"tool": "orders.refund", "input": {"id": 1}, "with": ["key"]});
    for kind in ["timeout", "transient"] {
        let mut flow = Flow::new();
        let answer = flow.say(json!({"calls": [option(once("p", "pay"), "undo", undo.clone())]}));
        flow.say(json!({"results": [raised("p", kind)]}));
        flow.raise();
        if flow.bench.run.is_undoing() {
            flow.report(
                REFUND,
                Outcome::Failed(crate::tool::ToolError::permanent("no")),
            );
        }
        flow.turn([retry(json!({"assume": {PAY: 7}}))]);
        flow.raise();
        let refund = starts(&flow.last).next().unwrap().input.to_value();
        assert_eq!(refund["key"], answer["start"][0]["key"], "{kind}");
    }
}

#[test]
fn an_equal_call_is_warned_of_an_error_that_was_settled_as_done() {
    for (settlement, warnings) in [
        (assume(json!(7)), vec!["repeated_effect"]),
        (fail(), vec![]),
    ] {
        let mut flow = Flow::dropping();
        flow.say(json!({"calls": [once("p.1", "pay")]}));
        flow.say(json!({"results": [raised("p.1", "transient")]}));
        flow.settle_late(PAY, settlement);
        flow.say(json!({"calls": [once("p.2", "pay")]}));
        assert_eq!(flow.warned("kind"), warnings);
    }
}

#[test]
fn every_ended_doubt_can_be_marked_and_only_an_unanswered_one_outlasts_retention() {
    for (kind, is_kept) in [("timeout", true), ("transient", false)] {
        let mut flow = failed_by(kind);
        let state = |run: &Run| (run.needs_check(), run.outlasts_retention());
        assert_eq!(state(&flow.bench.run), (true, is_kept), "{kind}");
        flow.settle_late(PAY, fail());
        assert_eq!(state(&flow.bench.run), (false, false), "{kind}");
    }
    assert!(!failed_by("permanent").bench.run.needs_check());
}

#[test]
fn a_fork_is_still_guarded_against_a_call_that_was_done() {
    for (data, repeated) in [(assume(json!(7)), 1), (fail(), 0)] {
        let mut flow = failed_by("timeout");
        flow.settle_late(PAY, data);
        let run = &flow.bench.run;
        assert_eq!(
            run.repeated_effects(crate::run::Repetition::Anew).len(),
            repeated
        );
        assert_eq!(run.has_lasting_effects(), repeated > 0);
    }
}

#[test]
fn in_an_open_run_an_answer_changes_the_guard_and_never_the_replay() {
    for (data, may_pay_again) in [(assume(json!(7)), false), (fail(), true)] {
        let mut flow = paying(once("p", "pay"));
        flow.say(json!({"results": [raised("p", "timeout")]}));
        let before = flow.item("p");
        flow.settle_late(PAY, data);
        assert_eq!(names(flow.turn([Input::TimerFired])), ["call_settled_late"]);
        assert_eq!((flow.item("p"), flow.doubts()), (before, vec![]));
        let answer = flow.say(json!({"calls": [once("again", "pay")]}));
        assert_eq!(answer["start"][0]["id"] == "again", may_pay_again);
    }
}

#[test]
fn a_result_that_is_found_after_the_end_settles_nothing() {
    let mut flow = cancelled("look_up");
    assert_eq!(flow.bench.run.outliving_look_ups(flow.bench.now).len(), 1);
    let found = json!({"found": "the receipt of another run"});
    let record = flow.judge(&found, false);
    flow.bench.run.learn(record);
    assert_eq!((flow.doubts(), flow.goes_on()), (vec![PAY.into()], false));
    assert_eq!(flow.judge(&found, false), None);
    assert_eq!(flow.bench.run.outliving_look_ups(flow.bench.now), []);
    let question = crate::run::view::doubt_question_view(&flow.bench.run, flow.bench.index(PAY));
    let question = serde_json::to_string(&question).unwrap();
    assert!(question.contains(r#""ended":true,"found":"the receipt of another run""#));
}

#[test]
fn no_effect_settles_a_call_unless_its_body_may_have_acted() {
    let mut flow = cancelled("look_up");
    let no_effect = json!({"no_effect": "dropped"});
    let is_problem = |record| {
        matches!(
            record,
            Some(DoubtRecord::LookedUp(_, _, LateFinding::Problem(_)))
        )
    };
    assert!(is_problem(
        flow.judge(&json!({"nothing": "not found"}), false)
    ));
    assert!(is_problem(flow.judge(&no_effect, true)));

    let mut late = LateResult::new(Address::new(PAY), Attempt(1), Timestamp(5));
    late.output = Some(Json::null());
    flow.bench.run.show_late_results(vec![late]);
    assert!(is_problem(flow.judge(&no_effect, false)));
    flow.bench.run.show_late_results(Vec::new());

    let record = flow.judge(&no_effect, false);
    flow.bench.run.learn(record);
    assert_eq!(flow.state_of(PAY), EffectState::NotDone);
    assert_eq!(flow.undo_all(), [RELEASE]);
}

#[test]
fn a_mark_an_earlier_release_or_thirty_days_rule_out_automatic_look_ups() {
    let count = |flow: &Flow, days: u64| {
        let then = flow.bench.now.after(Duration::from_secs(days * 86_400));
        flow.bench.run.outliving_look_ups(then).len()
    };
    let mut flow = cancelled("look_up");
    assert_eq!([count(&flow, 29), count(&flow, 31)], [1, 0]);
    flow.bench
        .run
        .outcome_checks
        .push(crate::run::OutcomeCheck {
            by: None,
            at: flow.bench.now,
            comment: None,
            withdrawn: false,
        });
    assert_eq!((count(&flow, 0), flow.doubts()), (0, vec![]));

    let mut earlier = in_doubt("look_up");
    earlier.cancel_all();
    assert_eq!(
        (count(&earlier, 0), earlier.doubts()),
        (0, vec![PAY.into()])
    );
    assert_eq!(count(&cancelled("ask"), 0), 0);
}

#[test]
fn a_withheld_undo_fails_uncalled_until_its_call_is_settled_or_a_person_agrees() {
    let call = || (Address::new(PAY), Attempt(1));
    let withheld = || {
        let mut flow = cancelled("look_up");
        let record = DoubtRecord::UndoWithheld(call().0, call().1);
        flow.bench.run.learn([record]);
        assert_eq!(flow.undo_all(), [RELEASE]);
        assert_eq!(flow.bench.run.undo_counts().unwrap().failed, 1);
        assert_eq!((flow.doubts(), flow.goes_on()), (vec![PAY.into()], false));
        flow
    };
    let mut flow = withheld();
    assert!(flow.undo_all().is_empty());
    flow.bench
        .run
        .learn([DoubtRecord::UndoAllowed(call().0, call().1)]);
    assert_eq!(flow.undo_all(), [REFUND]);

    for (data, undos) in [(assume(json!(7)), &[REFUND][..]), (fail(), &[])] {
        let mut flow = withheld();
        flow.settle_late(PAY, data);
        assert!(flow.goes_on());
        assert_eq!(flow.undo_all(), undos);
        assert!(!flow.bench.run.has_undos_left());
    }
}

#[test]
fn an_undo_that_was_done_is_not_made_again_and_a_retry_then_makes_its_call_anew() {
    let mut flow = Flow::new();
    flow.run_local(undoable(once("p", "pay")));
    flow.raise();
    flow.report(REFUND, failed(ErrorKind::OutcomeUnknown));
    assert_eq!(flow.doubts(), [REFUND]);
    flow.settle_late(REFUND, assume(json!("refunded")));
    assert!(flow.goes_on() && flow.is_refused(retry(json!({}))));
    assert!(flow.undo_all().is_empty());
    assert_eq!(flow.state_of(PAY), EffectState::Undone);

    flow.turn([retry(json!({}))]);
    flow.say(json!({"calls": [undoable(once("p", "pay"))]}));
    flow.say(json!({"results": [{"id": "p", "attempt": 2, "output": "paid again"}]}));
    flow.raise();
    assert_eq!(flow.started(), [REFUND]);
}

#[test]
fn a_late_success_puts_a_failed_call_in_doubt_again_until_it_is_assumed() {
    let mut flow = failed_by("timeout");
    flow.settle_late(PAY, fail());
    let attempts = flow.bench.run.unanswered_attempts(flow.bench.index(PAY));
    assert_eq!(Vec::from_iter(attempts), [Attempt(1)]);
    let mut late = LateResult::new(Address::new(PAY), Attempt(1), Timestamp(10));
    late.output = Some(Json::null());
    flow.bench.run.show_late_results(vec![late]);
    assert_eq!(flow.doubts(), [PAY]);
    flow.settle_late(PAY, assume(json!(7)));
    assert_eq!(
        (flow.state_of(PAY), flow.doubts()),
        (EffectState::Done, vec![])
    );
}

#[test]
fn only_a_running_call_comes_into_doubt_and_only_an_open_doubt_has_a_question() {
    use crate::event::AddedEvent;

    let doubt = AddedEvent::CallInDoubt {
        error: ToolError::transient("lost"),
        lost: false,
        rewound: false,
    };
    for (flow, expected) in [
        (paying(pay("ask")), [true, false]),
        (in_doubt("ask"), [false, true]),
    ] {
        let (run, call) = (&flow.bench.run, flow.bench.index(PAY));
        let events = [doubt.clone(), AddedEvent::OutcomeAsked {}];
        assert_eq!(
            events.each_ref().map(|it| run.may_add(it, Some(call))),
            expected
        );
        assert_eq!(
            events.each_ref().map(|it| run.may_add(it, None)),
            [false; 2]
        );
    }
}
