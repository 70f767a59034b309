//! Edited requests before and behind a recorded approval.

use super::conversation::recorded;
use super::*;
use crate::run::tests::workflows::replaced::approval;

/// The version 1 has got a draft, and a person has approved.
fn approved() -> Flow {
    let mut flow = recorded(&[("Style", &["Hi"], "draft")]);
    flow.say(json!({"calls": [approval()]}));
    flow.give_verdict("order.approval.1", true);
    flow
}

impl Flow {
    fn pass_waits(&mut self, ids: &[&str]) {
        self.say(json!({"values": [{"id": ":passed", "value": ids}]}));
    }
}

#[test]
fn an_answer_replaces_another_only_ahead_of_the_question() {
    for (passed, wanted) in [(&[][..], "suspended"), (&["q"], "paid")] {
        let mut flow = approved();
        flow.deploy("2");
        flow.pass_waits(passed);
        flow.ask(digest("Style", &["Hello"]), "other");
        assert_eq!(flow.pay(&[]), wanted);
    }
}

#[test]
fn a_node_that_has_lost_the_claims_lets_the_function_run_again() {
    let mut flow = approved();
    flow.deploy("2");
    flow.ask(digest("Style", &["Hello"]), "other");
    flow.crash();
    assert_eq!(flow.pay(&[]), "suspended");
    flow.begin_as("2", true);
    assert_eq!(flow.ask(digest("Style", &["Hello"]), ""), "other");
    assert_eq!(flow.pay(&[]), "suspended");
    assert_eq!(flow.status("order.approval.2"), StepStatus::Waiting);
}

#[test]
fn keep_gives_the_edited_request_the_old_answer() {
    let mut flow = approved();
    flow.run_local(local("mail", "mail"));
    flow.deploy("2");
    flow.ask(digest("Style", &["Hello"]), "other");
    assert_eq!(flow.pay(&[]), "diverged");
    flow.turn([answer("order:code", json!("keep"))]);
    flow.begin_as("2", true);
    assert_eq!(flow.ask(digest("Style", &["Hello"]), ""), "draft");
    assert_eq!(flow.pay(&[]), "paid");
}

#[test]
fn a_third_prompt_holds_the_run_until_the_replay_has_passed_a_wait() {
    let cases = [
        (Some(&[][..]), "Kind", true),
        (Some(&[]), "Safety", false),
        (Some(&["q"]), "Kind", false),
        (None, "Kind", false),
    ];
    for (passed, second, is_held) in cases {
        let mut flow = approved();
        flow.deploy("2");
        assert_eq!(flow.get(digest("Safety", &["Hi"])).0, "draft");
        passed.into_iter().for_each(|ids| flow.pass_waits(ids));
        let (got, _) = flow.get(digest(second, &["Hi"]));
        let held = flow.bench.run.divergence(flow.bench.index("order:code"));
        assert_eq!(
            (held.is_some(), got != "new"),
            (is_held, is_held),
            "{passed:?} {second}"
        );
    }
}

#[test]
fn a_request_keeps_its_match_after_an_equal_one_was_sent() {
    let mut flow = approved();
    for wanted in [["draft", "new"], ["draft", "later"]] {
        flow.deploy("2");
        assert_eq!(
            [(); 2].map(|()| flow.get(digest("Kind", &["Hi"])).0),
            wanted
        );
    }
}
