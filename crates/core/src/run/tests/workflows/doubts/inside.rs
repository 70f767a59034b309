//! What stands inside a call: it turns a timeout into an unknown outcome, and holds an equal call or warns of it.

mod forks;

use super::children::Chain;
use super::*;
use crate::event::{Sighting, Standing};
use crate::run::tests::agents::answered;
use crate::run::view::outcome_view;

const INNER: &str = "order.child.1";

/// What becomes of a new call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    Made,
    Warned,
    Held,
}

/// A payment with each kind of protection, and the fate of a call that would repeat it.
fn payments() -> [(Value, Fate); 3] {
    [
        (pay("ask"), Fate::Held),
        (once("p", "pay"), Fate::Warned),
        (local("p", "pay"), Fate::Made),
    ]
}

/// The equal call of an inner workflow with this number.
fn checkout(number: u32) -> Value {
    json!({"id": format!("c.{number}"), "workflow": "child"})
}

fn as_child(number: u32) -> Value {
    let options = json!({"child_runs": true});
    json!({"id": format!("c.{number}"), "workflow": "order", "options": options})
}

fn start(number: u32) -> Value {
    let input = json!({"workflow": "order", "input": {}});
    json!({"id": format!("s.{number}"), "step": "start_run", "input": input, "options": {"idempotent": true}})
}

fn wait_for(run: &Flow) -> Value {
    let options = json!({"pure": true, "interruptible": true, "retry": {"max_attempts": 1}});
    json!({"id": "r.1", "step": "result_run", "input": {"run": run.bench.run.id}, "options": options})
}

fn boom() -> Value {
    json!({"end": {"error": {"kind": "permanent", "message": "boom"}}})
}

/// A run whose inner workflow, called in this way, has begun this payment.
fn checking_out(call: &Value, payment: &Value) -> Flow {
    let mut flow = Flow::dropping();
    flow.say(json!({"calls": [call]}));
    flow.say_as(INNER, json!({"calls": [payment]}));
    flow
}

/// A run whose inner workflow has failed after this payment.
fn failed_after(payment: &Value) -> Flow {
    let mut flow = checking_out(&checkout(1), payment);
    flow.say_as(INNER, json!({"results": [done("p")]}));
    flow.say_as(INNER, boom());
    flow
}

/// Another run, whose workflow has an hour, and has completed this payment.
fn having_paid(payment: Value) -> Flow {
    let mut other = Flow::on(Bench::empty());
    other.bench.run = Run::empty(RunId::from_bytes([9; 16]));
    let plan = load(&order(json!({"timeout": "1h"})));
    other.turn([submit_plan(&plan), Input::Start]);
    other.run_local(payment);
    other
}

impl Flow {
    /// Does what the actor does before a turn with this entry of `order`. Returns how many runs it had to read.
    fn read_before(&mut self, entry: &Value, others: &[&Flow]) -> usize {
        let code = self.bench.index("order:code");
        let attempt = self.bench.run.last_attempt(code);
        let mut command = Command::from(entry_input(code, attempt, Entry::default(), 0));
        if let Command::Entry(sent) = &mut command {
            sent.entry = serde_json::from_str(&entry.to_string()).unwrap();
        }
        let wanted = (self.bench.run).runs_to_read([&command].into_iter(), || self.bench.now);
        let wanted = wanted.unwrap_or_default().inside;
        let seen = wanted.iter().filter_map(|(step, id)| {
            let other = others.iter().find(|it| it.bench.run.id == *id)?;
            Some((*step, other.bench.run.as_seen().0))
        });
        self.try_commands(vec![Command::OtherRunsSeen(seen.collect())]);
        wanted.len()
    }

    /// Sends an entry with a new call, where the actor can read these other runs.
    #[track_caller]
    fn fate_of(&mut self, entry: Value, others: &[&Flow]) -> Fate {
        self.read_before(&entry, others);
        let answer = self.say(entry);
        let events = names(&self.last);
        assert_eq!(
            answer["reason"] == "diverged",
            !events.contains(&"call_added")
        );
        if answer["reason"] == "diverged" {
            Fate::Held
        } else if self.warned("kind").contains(&json!("repeated_effect")) {
            Fate::Warned
        } else {
            Fate::Made
        }
    }

    #[track_caller]
    fn fate(&mut self, call: Value, others: &[&Flow]) -> Fate {
        self.fate_of(json!({"calls": [call]}), others)
    }

    /// The function of `workflow` starts the run `other` with this call.
    fn start_run(&mut self, workflow: &str, call: &Value, other: &Flow) {
        self.say_as(workflow, json!({"calls": [call]}));
        let result = json!({"id": call["id"], "attempt": 1, "output": other.bench.run.id});
        self.say_as(workflow, json!({"results": [result]}));
    }

    /// The kind of the error that one who waits for this run gets from its summary.
    fn kind_of_failure(&self) -> Value {
        let view = serde_json::to_string(&outcome_view(&self.bench.run, None, "node")).unwrap();
        serde_json::from_str::<Value>(&view).unwrap()["failure"]["kind"].clone()
    }
}

#[test]
fn a_workflow_that_has_failed_after_a_payment_is_not_called_again_unnoticed() {
    for (payment, fate) in payments() {
        let mut flow = failed_after(&payment);
        assert_eq!(flow.item("c.1")["error"]["kind"], "permanent");
        flow.crash();
        assert_eq!(flow.fate(checkout(2), &[]), fate, "{payment}");
    }
}

#[test]
fn a_dropped_workflow_counts_while_it_runs_and_after_its_end() {
    for (payment, fate) in payments() {
        let again = json!({"drop": ["c.1"], "calls": [checkout(2)]});
        let mut flow = checking_out(&checkout(1), &payment);
        assert_eq!(flow.fate_of(again, &[]), fate, "{payment}");

        let mut flow = checking_out(&checkout(1), &payment);
        flow.say(json!({"drop": ["c.1"]}));
        flow.say_as(INNER, json!({"results": [done("p")]}));
        assert_eq!(flow.status(INNER), StepStatus::Cancelled);
        assert_eq!(flow.fate(checkout(2), &[]), fate, "{payment}");
    }
}

#[test]
fn a_workflow_that_still_runs_or_has_returned_is_a_call_of_its_own() {
    let mut flow = checking_out(&checkout(1), &pay("ask"));
    assert_eq!(flow.fate(checkout(2), &[]), Fate::Made);
    flow.say_as(INNER, json!({"results": [done("p")], "end": {}}));
    assert_eq!(flow.fate(checkout(3), &[]), Fate::Made);
}

#[test]
fn a_workflow_whose_result_has_crossed_its_drop_counts_as_dropped() {
    for (payment, fate) in payments() {
        let mut flow = checking_out(&checkout(1), &payment);
        flow.say_as(INNER, json!({"results": [done("p")], "end": {}}));
        let again = json!({"drop": ["c.1"], "calls": [checkout(2)]});
        assert_eq!(flow.fate_of(again, &[]), fate, "{payment}");
    }
}

#[test]
fn only_an_equal_call_within_the_hour_is_held() {
    for (id, seconds, fate) in [
        ("c.2", 3_600, Fate::Held),
        ("c.2", 3_601, Fate::Made),
        ("d.1", 0, Fate::Made),
    ] {
        let mut flow = failed_after(&pay("ask"));
        flow.pass(seconds);
        assert_eq!(flow.fate(member(checkout(2), "id", id), &[]), fate);
    }
}

#[test]
fn an_answer_about_another_call_does_not_let_an_equal_one_pay_again() {
    let other = json!({"id": "d.1", "workflow": "child", "input": {"order": 2}});
    for (held, fate) in [(other, Fate::Held), (checkout(2), Fate::Made)] {
        let limited = option(checkout(1), "timeout", json!("1m"));
        let mut flow = checking_out(&limited, &pay("ask"));
        flow.say_as(INNER, json!({"results": [done("p")]}));
        flow.pass(60);
        assert_eq!(flow.item("c.1")["error"]["kind"], "outcome_unknown");
        assert_eq!(flow.fate(held.clone(), &[]), Fate::Held);
        flow.turn([answer("order:code", json!("repeat"))]);
        assert_eq!(flow.fate(held, &[]), Fate::Made);
        assert_eq!(flow.fate(checkout(3), &[]), fate);
        if fate == Fate::Held {
            flow.turn([answer("order:code", json!("repeat"))]);
            assert_eq!(flow.fate(checkout(3), &[]), Fate::Made);
        }
    }
}

#[test]
fn a_payment_that_was_declined_or_never_began_does_not_stand() {
    let mut flow = checking_out(&checkout(1), &pay("ask"));
    flow.say_as(INNER, json!({"results": [raised("p", "permanent")]}));
    flow.say_as(INNER, boom());
    assert_eq!(flow.fate(checkout(2), &[]), Fate::Made);

    let limited = option(checkout(1), "timeout", json!("1m"));
    let mut flow = checking_out(&limited, &option(pay("ask"), "approve", json!(true)));
    flow.pass(60);
    assert_eq!(flow.item("c.1")["error"]["kind"], "timeout");
    assert_eq!(flow.fate(checkout(2), &[]), Fate::Made);
}

#[test]
fn a_person_lets_the_call_go_on_with_one_answer() {
    let mut flow = failed_after(&pay("ask"));
    assert_eq!(flow.fate(checkout(2), &[]), Fate::Held);
    let code = flow.bench.index("order:code");
    let reason = &flow.bench.run.divergence(code).unwrap().reason;
    assert!(reason.contains("order.child.1.pay.1"), "{reason}");
    assert!(flow.is_refused(answer("order:code", json!("keep"))));
    flow.turn([answer("order:code", json!("repeat"))]);
    assert_eq!(flow.fate(checkout(2), &[]), Fate::Made);
}

#[test]
fn a_retry_after_refunds_does_not_let_both_tries_pay_unnoticed() {
    const SECOND: &str = "order.child.2";
    for (payment, is_held) in [(pay("ask"), true), (once("p", "pay"), false)] {
        let payment = undoable(payment);
        let mut flow = failed_after(&payment);
        if flow.fate(checkout(2), &[]) == Fate::Held {
            flow.turn([answer("order:code", json!("repeat"))]);
            flow.say(json!({"calls": [checkout(2)]}));
        }
        flow.say_as(SECOND, json!({"calls": [payment]}));
        flow.say_as(SECOND, json!({"results": [done("p")]}));
        flow.say_as(SECOND, boom());
        flow.raise();
        flow.complete_all(&["order.child.2.pay.1:undo"]);
        flow.complete_all(&["order.child.1.pay.1:undo"]);

        flow.turn([retry(json!({}))]);
        flow.say(json!({"calls": [checkout(1)]}));
        assert!(!names(&flow.last).contains(&"warnings_given"));
        flow.say_as(INNER, json!({"calls": [payment]}));
        flow.say_as(
            INNER,
            json!({"results": [{"id": "p", "attempt": 2, "output": 1}]}),
        );
        flow.say_as(INNER, boom());
        let reply = flow.say(json!({"calls": [checkout(2)]}));
        assert_eq!(reply["reason"] == "diverged", is_held, "{}", flow.story());
        assert_eq!(names(&flow.last).contains(&"warnings_given"), !is_held);
        if is_held {
            flow.turn([answer("order:code", json!("repeat"))]);
            flow.say(json!({"calls": [checkout(2)]}));
        }
        assert_eq!(flow.status(SECOND), StepStatus::Running);
    }
}

#[test]
fn a_retry_holds_an_earlier_try_if_a_later_one_has_paid_before_a_cancel() {
    let mut flow = checking_out(&checkout(1), &undoable(local("b", "book")));
    flow.say_as(INNER, json!({"results": [done("b")]}));
    flow.say_as(INNER, boom());
    assert_eq!(flow.fate(checkout(2), &[]), Fate::Made);
    flow.say_as("order.child.2", json!({"calls": [pay("ask")]}));
    flow.say_as("order.child.2", json!({"results": [done("p")]}));
    flow.turn([Input::Cancel]);
    for code in ["order.child.2:code", "order:code"] {
        if flow.status(code) == StepStatus::Running {
            flow.report(code, Outcome::Aborted);
        }
    }
    flow.complete_all(&["order.child.1.book.1:undo"]);
    flow.turn([retry(json!({}))]);
    let reply = flow.say(json!({"calls": [checkout(1)]}));
    assert_eq!(reply["reason"], "diverged", "{}", flow.story());
}

#[test]
fn a_retry_continues_equal_calls_that_have_paid_or_run_side_by_side() {
    for (paying, entries) in [
        (vec![INNER, "order.child.2"], vec![vec![1], vec![2]]),
        (vec![INNER], vec![vec![1, 2]]),
    ] {
        let mut flow = Flow::dropping();
        flow.say(json!({"calls": [checkout(1), checkout(2)]}));
        for workflow in paying {
            flow.say_as(workflow, json!({"calls": [pay("ask")]}));
            flow.say_as(workflow, json!({"results": [done("p")]}));
        }
        flow.say_as(INNER, boom());
        flow.say_as("order.child.2", boom());
        flow.raise();
        flow.turn([retry(json!({}))]);
        for numbers in entries {
            let calls = Vec::from_iter(numbers.into_iter().map(checkout));
            assert_eq!(flow.say(json!({ "calls": calls }))["status"], "ok");
        }
    }
}

#[test]
fn many_equal_calls_without_a_payment_hide_none_that_has_paid() {
    let mut flow = Flow::dropping();
    let count = 3 * crate::limits::EQUAL_CALLS as u32;
    flow.say(json!({"calls": Vec::from_iter((1..=count).map(checkout))}));
    flow.say_as(INNER, json!({"calls": [pay("ask")]}));
    let all = Vec::from_iter((1..=count).map(|number| format!("c.{number}")));
    flow.say(json!({ "drop": all }));
    assert_eq!(flow.fate(checkout(count + 1), &[]), Fate::Held);
}

#[test]
fn a_payment_counts_at_any_depth() {
    let mut flow = checking_out(&checkout(1), &local("o", "outer"));
    let deeper = member(member(checkout(1), "id", "d.1"), "parent", "o");
    flow.say_as(INNER, json!({"calls": [deeper]}));
    let workflow = "order.child.1.outer.1.child.1";
    flow.say_as(workflow, json!({"calls": [pay("ask")]}));
    flow.say_as(workflow, json!({"results": [done("p")], "end": {}}));
    flow.say_as(INNER, json!({"results": [done("o")]}));
    flow.say_as(INNER, boom());
    assert_eq!(flow.fate(checkout(2), &[]), Fate::Held);
}

#[test]
fn a_plan_and_an_agent_count_like_a_workflow() {
    let step = json!({"id": "s", "tool": "http", "delivery": "at_most_once"});
    let plans = json!({"ship": {"steps": [step]}});
    let input = json!({"prompt": "help", "tools": [{"plan": "ship"}]});
    for call in [
        json!({"id": "a.1", "plan": "ship", "_plans": plans}),
        json!({"id": "a.1", "tool": "agent", "input": input, "_plans": plans}),
    ] {
        let mut flow = Flow::dropping();
        flow.say(json!({"calls": [call]}));
        if call["tool"] == "agent" {
            flow.report("order.agent.1.1", answered("", &[("ship", "{}")]));
        }
        let again = json!({"drop": ["a.1"], "calls": [member(call, "id", "a.2")]});
        assert_eq!(flow.fate_of(again, &[]), Fate::Warned, "{}", flow.story());
    }
}

/// A run whose child has completed this payment.
fn child_that_has_paid(payment: &Value) -> Chain {
    let mut chain = Chain::calling(1, |_| as_child(1));
    while !chain.starts(payment) {
        chain.exchange(0, true);
    }
    chain.runs[1].say(json!({"results": [done("p")]}));
    chain
}

#[test]
fn a_child_that_has_failed_counts_unless_it_has_undone_its_payment() {
    let undone = (undoable(pay("ask")), Fate::Made);
    for (payment, fate) in payments().into_iter().chain([undone]) {
        let mut chain = child_that_has_paid(&payment);
        chain.runs[1].raise();
        if chain.runs[1].bench.run.is_undoing() {
            chain.runs[1].complete_all(&["order.pay.1:undo"]);
        }
        chain.exchange(0, true);
        let [parent, child] = &mut chain.runs[..] else {
            unreachable!()
        };
        assert_eq!(parent.item("c.1")["error"]["kind"], "permanent");
        assert_eq!(parent.fate(as_child(2), &[child]), fate, "{payment}");
    }
}

#[test]
fn a_child_that_was_removed_counts_by_what_it_has_reported() {
    for (payment, fate) in payments() {
        let mut chain = child_that_has_paid(&payment);
        chain.runs[1].raise();
        chain.exchange(0, true);
        assert_eq!(chain.runs[0].fate(as_child(2), &[]), fate, "{payment}");
    }
}

#[test]
fn a_dropped_child_is_read_before_the_equal_call_of_the_same_entry() {
    for (payment, fate) in payments() {
        let mut chain = child_that_has_paid(&payment);
        let [parent, child] = &mut chain.runs[..] else {
            unreachable!()
        };
        let again = json!({"drop": ["c.1"], "calls": [as_child(2)]});
        assert_eq!(parent.fate_of(again, &[child]), fate, "{payment}");
    }
}

#[test]
fn the_own_timeout_of_a_run_is_an_unknown_outcome_while_a_call_with_reconcile_stands() {
    for (payment, kind) in [
        (pay("ask"), json!("outcome_unknown")),
        (undoable(pay("ask")), Value::Null),
        (once("p", "pay"), Value::Null),
    ] {
        let mut run = having_paid(payment);
        run.pass(3_600);
        if run.bench.run.is_undoing() {
            run.complete_all(&["order.pay.1:undo"]);
        }
        assert_eq!(run.bench.run.status(), RunStatus::Failed);
        assert_eq!(run.kind_of_failure(), kind);

        let parent = Chain::calling(1, |_| as_child(1));
        let mut order = parent.runs[1].bench.run.parent().unwrap().clone();
        order.command = crate::event::Command::Cancel;
        let crate::run::ChildReport::Ended(outcome) = run.bench.run.report(&order) else {
            panic!("it has ended");
        };
        let reported = json!(outcome.result.unwrap_err().kind);
        assert_eq!(reported, kind.as_str().unwrap_or("timeout"));
    }
}

#[test]
fn the_timeout_of_a_workflow_is_an_unknown_outcome_if_a_run_that_it_has_started_has_paid() {
    for (payment, kind) in [
        (pay("ask"), "outcome_unknown"),
        (once("p", "pay"), "timeout"),
    ] {
        let (mut flow, other) = (Flow::dropping(), having_paid(payment));
        flow.say(json!({"calls": [option(checkout(1), "timeout", json!("1m"))]}));
        flow.start_run(INNER, &start(1), &other);
        assert_eq!(flow.read_before(&json!({}), &[&other]), 0);
        flow.bench.wait(Duration::from_secs(60));
        assert_eq!(flow.read_before(&json!({}), &[&other]), 1);
        assert_eq!(flow.item("c.1")["error"]["kind"], kind);
    }
}

#[test]
fn a_started_run_counts_once_its_result_was_dropped_or_it_has_failed() {
    for (payment, fate) in payments() {
        for (is_dropped, has_failed) in [(true, false), (false, true), (false, false)] {
            let (mut flow, mut other) = (Flow::dropping(), having_paid(payment.clone()));
            flow.start_run("order", &start(1), &other);
            let mut again = json!({"calls": [start(2)]});
            if is_dropped {
                flow.say(json!({"calls": [wait_for(&other)]}));
                again["drop"] = json!(["r.1"]);
            } else if has_failed {
                other.raise();
            }
            let fate = if is_dropped || has_failed {
                fate
            } else {
                Fate::Made
            };
            assert_eq!(flow.fate_of(again, &[&other]), fate, "{payment}");
        }
    }
}

#[test]
fn what_stands_in_a_started_run_is_recorded_with_its_error_and_outlasts_it() {
    let (mut flow, mut other) = (Flow::dropping(), having_paid(pay("ask")));
    flow.start_run("order", &start(1), &other);
    flow.say(json!({"calls": [wait_for(&other)]}));
    other.raise();
    let failure = json!({"results": [raised("r.1", "permanent")]});
    flow.read_before(&failure, &[&other]);
    flow.say(failure);
    flow.crash();
    let seen = flow
        .bench
        .run
        .sighting(flow.bench.index("order.start_run.1"));
    let stands = seen.map(|Sighting { stands, .. }| stands);
    assert_eq!(stands, Some(Standing::Reconcile));
    assert_eq!(flow.fate(start(2), &[]), Fate::Held);
}

#[test]
fn a_start_with_a_key_finds_its_run_and_is_not_held() {
    let keyed = |number| {
        let mut call = start(number);
        call["input"]["key"] = json!("claim-7");
        call
    };
    let (mut flow, mut other) = (Flow::dropping(), having_paid(pay("ask")));
    flow.start_run("order", &keyed(1), &other);
    other.raise();
    assert_eq!(flow.fate(keyed(2), &[&other]), Fate::Made);
}

#[test]
fn a_call_is_compared_with_a_bounded_number_of_earlier_ones() {
    let mut flow = Flow::dropping();
    flow.is_checked = false;
    for number in 1..=100 {
        let entry = json!({"calls": [as_child(number)]});
        assert!(flow.read_before(&entry, &[]) <= crate::limits::EQUAL_CALLS);
        flow.say(entry);
        flow.say(json!({"drop": [format!("c.{number}")]}));
    }
}

#[test]
fn an_aborted_workflow_counts_like_a_dropped_one_although_it_goes_on() {
    for (aborted, is_held) in [(vec!["c.1"], true), (vec![], false)] {
        let mut flow = checking_out(&checkout(1), &pay("ask"));
        flow.say(json!({"aborted": aborted, "cancel": ["c.1"]}));
        let answer = flow.say(json!({"calls": [checkout(2)]}));
        assert_eq!(answer["reason"] == "diverged", is_held);
        assert_eq!(flow.status(INNER), StepStatus::Running);
    }
}

/// Answers the hold with `fail`, and retries the run after this many seconds.
fn fail_and_retry(flow: &mut Flow, seconds: u64) {
    flow.turn([answer("order:code", json!("fail"))]);
    assert_eq!(flow.bench.run.status(), RunStatus::Failed);
    flow.bench.wait(Duration::from_secs(seconds));
    flow.turn([retry(json!({}))]);
}

#[test]
fn a_retry_does_not_get_past_the_hold_for_a_started_run_however_late_it_comes() {
    for seconds in [0, 7_200] {
        let (mut flow, mut other) = (Flow::dropping(), having_paid(pay("ask")));
        other.say(json!({"end": {}}));
        flow.start_run("order", &start(1), &other);
        flow.say(json!({"calls": [wait_for(&other)]}));
        let again = json!({"drop": ["r.1"], "calls": [start(2)]});
        assert_eq!(flow.fate_of(again, &[&other]), Fate::Held);
        fail_and_retry(&mut flow, seconds);
        assert_eq!(flow.fate(start(2), &[&other]), Fate::Held, "{seconds}");
    }
}

#[test]
fn a_dropped_workflow_counts_after_a_retry_until_it_is_continued() {
    for (is_continued, fate) in [(false, Fate::Held), (true, Fate::Made)] {
        let mut flow = checking_out(&checkout(1), &pay("ask"));
        flow.say(json!({"drop": ["c.1"]}));
        flow.say_as(INNER, json!({"results": [done("p")]}));
        assert_eq!(flow.fate(checkout(2), &[]), Fate::Held);
        fail_and_retry(&mut flow, 0);
        if is_continued {
            flow.say(json!({"calls": [checkout(1)]}));
            flow.say_as(INNER, json!({"end": {}}));
        }
        assert_eq!(flow.fate(checkout(2), &[]), fate);
    }
}

#[test]
fn an_outer_step_that_has_paid_without_a_result_is_called_again_with_a_warning() {
    for (payment, fate) in payments() {
        let warned = if fate == Fate::Made {
            fate
        } else {
            Fate::Warned
        };
        for (mut entry, fate) in [
            (json!({"drop": ["o.1"]}), warned),
            (json!({"aborted": ["o.1"], "cancel": ["o.1"]}), warned),
            (
                json!({"results": [done("p"), raised("o.1", "permanent")]}),
                warned,
            ),
            (
                json!({"results": [done("p"), done("o.1")], "drop": ["o.1"]}),
                warned,
            ),
            (json!({"results": [done("p"), done("o.1")]}), Fate::Made),
        ] {
            let mut flow = Flow::dropping();
            flow.say(json!({"calls": [local("o.1", "outer")]}));
            flow.say(json!({"calls": [member(payment.clone(), "parent", "o.1")]}));
            entry["calls"] = json!([local("o.2", "outer")]);
            assert_eq!(flow.fate_of(entry.clone(), &[]), fate, "{payment} {entry}");
        }
    }
}

#[test]
fn an_outer_step_that_is_joined_repeats_nothing() {
    let mut flow = Flow::dropping();
    flow.say(json!({"calls": [once("o.1", "outer")]}));
    flow.say(json!({"calls": [member(pay("ask"), "parent", "o.1")]}));
    flow.say(json!({"drop": ["o.1"], "calls": [once("o.2", "outer")]}));
    assert_eq!(flow.warned("kind"), ["joined_call"]);
}
