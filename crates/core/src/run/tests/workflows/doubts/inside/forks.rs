//! A fork is held before an equal call where its source would be.

use super::*;

impl Flow {
    fn copy(&mut self) -> Self {
        Self {
            rules: self.rules,
            ..self.fork(&order(json!({})), &[])
        }
    }

    /// A fork, and a fork of a fork.
    fn copies(&mut self) -> [Self; 2] {
        [self.copy(), self.copy().copy()]
    }

    fn reason_of_hold(&self) -> &str {
        let code = self.bench.index("order:code");
        &self.bench.run.divergence(code).unwrap().reason
    }
}

/// A run whose function has gone on after the failure of its inner workflow, so that a fork keeps that failure.
fn gone_on_after(payment: &Value) -> Flow {
    let mut flow = failed_after(payment);
    flow.say(json!({}));
    flow.run_local(local("l", "log"));
    flow
}

#[test]
fn a_failed_workflow_that_is_made_again_counts_with_the_payment_that_it_keeps() {
    for (payment, fate) in payments() {
        for mut fork in failed_after(&payment).copies() {
            fork.say(json!({"calls": [checkout(1)]}));
            fork.say_as(INNER, boom());
            fork.crash();
            assert_eq!(fork.fate(checkout(2), &[]), fate, "{payment}");
        }
    }
}

#[test]
fn a_failed_workflow_that_is_kept_counts_with_what_stood_inside() {
    for (payment, fate) in payments() {
        for mut fork in gone_on_after(&payment).copies() {
            assert!(fork.bench.run.is_kept(fork.bench.index(INNER)));
            assert_eq!(fork.fate(checkout(2), &[]), fate, "{payment}");
        }
    }
}

#[test]
fn a_kept_call_counts_for_the_rest_of_its_hour_unless_it_has_held_the_source() {
    for (is_held, fate) in [(false, Fate::Made), (true, Fate::Held)] {
        let mut source = gone_on_after(&pay("ask"));
        if is_held {
            assert_eq!(source.fate(checkout(2), &[]), Fate::Held);
        }
        let mut fork = source.copy();
        fork.pass(3_601);
        assert_eq!(fork.fate(checkout(2), &[]), fate);
    }
}

#[test]
fn a_kept_result_that_the_source_has_not_read_counts_as_dropped() {
    for (is_aborted, fate) in [(true, Fate::Held), (false, Fate::Made)] {
        let mut source = checking_out(&checkout(1), &pay("ask"));
        if is_aborted {
            source.say(json!({"aborted": ["c.1"], "cancel": ["c.1"]}));
        }
        source.say_as(INNER, json!({"results": [done("p")], "end": {}}));
        for mut fork in source.copies() {
            assert_eq!(fork.fate(checkout(2), &[]), fate);
        }
    }
}

#[test]
fn a_dropped_workflow_that_the_fork_never_sends_holds_it_once() {
    for has_paid in [true, false] {
        let mut source = checking_out(&checkout(1), &pay("ask"));
        source.say(json!({"drop": ["c.1"]}));
        if has_paid {
            source.say_as(INNER, json!({"results": [done("p")]}));
        }
        for mut fork in source.copies() {
            assert_eq!(fork.fate(checkout(2), &[]), Fate::Held);
            let reason = fork.reason_of_hold();
            assert!(reason.contains("forked made an equal call"), "{reason}");
            fork.turn([answer("order:code", json!("repeat"))]);
            assert_eq!(fork.fate(checkout(2), &[]), Fate::Made);
            assert_eq!(fork.copy().fate(checkout(2), &[]), Fate::Made);
        }
    }
}

#[test]
fn a_failed_child_counts_whether_or_not_it_can_be_read() {
    let mut chain = child_that_has_paid(&pay("ask"));
    chain.runs[1].raise();
    chain.exchange(0, true);
    chain.runs[0].say(json!({}));
    chain.runs[0].run_local(local("l", "log"));
    for mut fork in chain.runs[0].copies() {
        assert_eq!(fork.fate(as_child(2), &[]), Fate::Held);
    }
}

#[test]
fn a_started_run_whose_result_the_source_has_dropped_counts_until_the_fork_reads_it() {
    for (payment, fate) in payments() {
        let (mut source, other) = (Flow::dropping(), having_paid(payment.clone()));
        source.start_run("order", &start(1), &other);
        source.say(json!({"calls": [wait_for(&other)]}));
        source.say(json!({"drop": ["r.1"]}));
        for mut fork in source.copies() {
            assert_eq!(fork.fate(start(2), &[&other]), fate, "{payment}");
        }
        let mut fork = source.copy();
        fork.say(json!({"calls": [wait_for(&other)]}));
        fork.say(json!({"results": [done("r.1")]}));
        assert_eq!(fork.fate(start(2), &[&other]), Fate::Made);
    }
}

#[test]
fn a_started_run_counts_if_the_source_has_yet_to_give_it_up_for_a_timer() {
    for (seconds, fate) in [(60, Fate::Held), (59, Fate::Made)] {
        let (mut source, other) = (Flow::dropping(), having_paid(pay("ask")));
        source.start_run("order", &start(1), &other);
        source.say(json!({"calls": [wait_for(&other), {"id": "t", "wait": {"for": "1m"}}]}));
        source.pass(seconds);
        for mut fork in source.copies() {
            assert_eq!(fork.fate(start(2), &[&other]), fate);
        }
    }
}

#[test]
fn a_run_that_a_dropped_workflow_has_started_is_read_for_the_fork() {
    let (mut source, other) = (Flow::dropping(), having_paid(pay("ask")));
    source.say(json!({"calls": [checkout(1)]}));
    source.start_run(INNER, &start(1), &other);
    source.say(json!({"drop": ["c.1"]}));
    let mut submission = source.bench.fork_submission(&order(json!({})), &[]);
    let mut copy = source.bench.replayed();
    let [(step, run)] = copy.runs_to_read_for_fork()[..] else {
        panic!("it has started one run");
    };
    assert_eq!(run, other.bench.run.id);
    let seen = [(step, other.bench.run.as_seen().0)];
    let inheritance = copy.inheritance_seeing(&[], None, Some(&seen)).unwrap();
    submission.inheritance = Some(Box::new(inheritance));
    assert_eq!(source.derive(submission).fate(checkout(2), &[]), Fate::Held);
}

#[test]
fn a_call_that_the_source_was_let_make_does_not_hold_its_fork() {
    for (is_by_person, has_returned) in [(true, true), (true, false), (false, true), (false, false)]
    {
        let mut source = gone_on_after(&pay("ask"));
        if is_by_person {
            assert_eq!(source.fate(checkout(2), &[]), Fate::Held);
            source.turn([answer("order:code", json!("repeat"))]);
        } else {
            source.pass(3_601);
        }
        assert_eq!(source.fate(checkout(2), &[]), Fate::Made);
        if has_returned {
            source.say_as("order.child.2", json!({"end": {}}));
        }
        for mut fork in source.copies() {
            let answer = fork.say(json!({"calls": [checkout(2)]}));
            assert_ne!(answer["reason"], "diverged");
        }
    }
}

#[test]
fn a_fork_is_warned_of_a_repeat_that_its_source_has_begun_too() {
    let warned = payments().into_iter().filter(|it| it.1 == Fate::Warned);
    let warned = Vec::from_iter(warned);
    assert!(!warned.is_empty());
    for (payment, fate) in warned {
        let mut source = gone_on_after(&payment);
        assert_eq!(source.fate(checkout(2), &[]), fate);
        for mut fork in source.copies() {
            assert_eq!(fork.fate(checkout(2), &[]), fate, "{payment}");
        }
    }
}

#[test]
fn the_stored_note_keeps_its_form() {
    let stored = json!({"source_effects": [
        {"call": "c.1", "stands": "reconcile", "is_unfinished": true, "ended_at": null, "has_held": true},
    ]});
    let note: crate::event::Note = serde_json::from_value(stored.clone()).unwrap();
    assert_eq!(json!(note), stored);
}
