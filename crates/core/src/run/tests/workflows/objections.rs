//! A function that gives up a call while the guard objects to it, as a timeout of the language does.

use super::*;

/// The tentative entry with this call.
fn trying(call: Value, unreached: &[&str]) -> Value {
    json!({"tentative": true, "calls": [call], "unreached": unreached})
}

/// A run in which a payment has an unknown outcome, so that the guard objects to any other.
fn after_unknown_payment(mut flow: Flow) -> Flow {
    flow.say(json!({"calls": [once("a", "pay")]}));
    flow.say(json!({"results": [raised("a", "timeout")]}));
    flow
}

/// A replay that has not reached its payment, and has given up one with another amount.
fn after_changed_payment() -> Flow {
    let mut flow = Flow::dropping();
    flow.run_local(once("a", "pay"));
    flow.kill();
    flow.say(json!({}));
    assert_eq!(
        flow.say(trying(once("b", "pay"), &["a"]))["status"],
        "diverges"
    );
    flow.say(json!({"cancel": ["b"]}));
    flow
}

impl Flow {
    /// The target of the call for which the function is held.
    fn held_call(&self) -> Option<&str> {
        let divergence = self.bench.run.divergence(self.bench.index("order:code"))?;
        Some(divergence.call.as_ref()?.target.as_str())
    }
}

#[test]
fn an_objection_that_nothing_can_lift_holds_at_once_unless_the_sdk_is_an_earlier_one() {
    for (flow, held) in [(Flow::dropping(), Some("pay")), (Flow::new(), None)] {
        let mut flow = after_unknown_payment(flow);
        assert!(flow.say(trying(once("b", "pay"), &[]))["start"].is_null());
        assert_eq!(flow.held_call(), held);
    }
}

#[test]
fn a_running_at_most_once_step_ends_first_and_the_given_up_call_is_held_then() {
    for next in [
        json!({"tentative": true, "end": {}}),
        json!({"suspend": true}),
        trying(local("m", "mail"), &[]),
    ] {
        let mut flow = after_unknown_payment(Flow::dropping());
        flow.say(json!({"calls": [once("s", "ship")]}));
        assert_eq!(
            flow.say(trying(once("b", "pay"), &[]))["status"],
            "diverges"
        );
        let nested = member(local("t", "tag"), "parent", "s");
        assert_eq!(flow.say(trying(nested, &[]))["start"][0]["id"], "t");
        flow.say(json!({"results": [done("t"), done("s")]}));
        assert_eq!(flow.held_call(), None);
        flow.say(next);
        assert_eq!(flow.held_call(), Some("pay"));
    }
}

#[test]
fn a_changed_call_that_was_given_up_bars_all_others_until_the_recorded_one_is_reached() {
    let mut flow = after_changed_payment();
    let mail = || local("m", "mail");
    assert_eq!(flow.say(trying(mail(), &["a"]))["status"], "diverges");
    flow.say(json!({"calls": [mail()], "unreached": ["a"]}));
    assert_eq!(flow.held_call(), Some("pay"));

    let mut flow = after_changed_payment();
    assert_eq!(flow.say(trying(mail(), &[]))["start"][0]["id"], "m");
}

#[test]
fn an_objection_ends_with_its_attempt() {
    let mut flow = after_changed_payment();
    flow.kill();
    let answer = flow.say(trying(local("m", "mail"), &["a"]));
    assert_eq!(answer["start"][0]["id"], "m");
}
