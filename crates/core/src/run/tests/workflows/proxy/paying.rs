//! The warning `paid_again`.

use super::*;

fn paid_again(flow: &Flow) -> Vec<String> {
    let all = flow.bench.run.warnings();
    let found = all.filter(|warning| &*warning.kind == "paid_again");
    found.map(|warning| warning.message.to_string()).collect()
}

/// A function that has got the answers to these questions, and runs again.
fn replaying(questions: &[&str]) -> Flow {
    let mut flow = opened();
    for text in questions {
        flow.ask(question(text), text);
    }
    flow.restart(0);
    flow
}

#[test]
fn a_changed_request_warns_when_its_attempt_ends_suspends_or_is_held() {
    let sleep = json!({"id": "nap", "wait": {"for": "1h"}});
    for last in [
        json!({"end": {}}),
        json!({"calls": [sleep], "suspend": true}),
        json!({"calls": [once("b", "pay")], "missed": {"id": "m", "reason": "a timer"}}),
    ] {
        let mut flow = replaying(&["Ticket 17"]);
        flow.ask(question("Ticket 42"), "b");
        flow.say(json!({}));
        assert_eq!(paid_again(&flow), [""; 0]);
        assert_eq!(flow.say(last)["warnings"][0]["kind"], "paid_again");
        let difference = "order.model.2 differs from the recorded order.model.1 in message 1: \
                          it has `\"Ticket 42\"` in place of `\"Ticket 17\"`";
        assert!(paid_again(&flow)[0].contains(difference));
    }
}

#[test]
fn the_warning_names_the_request_whose_recorded_answer_is_left() {
    let mut flow = replaying(&["Left", "Ticket 17"]);
    for text in ["Further", "Left", "Ticket 42"] {
        flow.ask(question(text), text);
    }
    flow.say(json!({"end": {}}));
    assert!(paid_again(&flow)[0].contains("Ticket 42"));
}

#[test]
fn nothing_is_paid_again_without_both_a_new_answer_and_an_unused_one() {
    let first_attempt: (&[&str], &[&str]) = (&[], &["a", "b"]);
    let (goes_on, other_order) = (&["a", "b"][..], &["b", "a"][..]);
    for (recorded, asked) in [
        first_attempt,
        (&["a"], goes_on),
        (&["a"], other_order),
        (&["a", "b"], &["a"]),
    ] {
        let mut flow = replaying(recorded);
        for text in asked {
            flow.ask(question(text), text);
        }
        flow.say(json!({"end": {}}));
        assert_eq!(paid_again(&flow), [""; 0], "{recorded:?}, {asked:?}");
    }
    let mut refused = replaying(&["a"]);
    let request = refused.request(question("b"));
    refused.exchange(&request, error(429));
    refused.say(json!({"end": {}}));
    assert_eq!(paid_again(&refused), [""; 0]);
}

#[test]
fn a_retried_step_warns_only_if_it_asks_something_else() {
    for (again, count) in [("Balance?", 0), ("Other", 1)] {
        let mut flow = opened();
        let attempt = |flow: &mut Flow, texts: &[&str]| {
            flow.say(json!({"calls": [local("a", "agent")]}));
            for text in texts {
                let request = flow.request_in("a", question(text));
                flow.exchange(&request, reply(text));
            }
        };
        attempt(&mut flow, &["Balance?"]);
        flow.say(json!({"results": [raised("a", "transient")]}));
        flow.pass(60);
        attempt(&mut flow, &[again, "More"]);
        flow.say(json!({"results": [{"id": "a", "attempt": 2}]}));
        assert_eq!(paid_again(&flow).len(), count);
        flow.say(json!({"end": {}}));
        assert_eq!(flow.warned("count"), vec![json!(1); count]);
    }
}

#[test]
fn forks_and_replays_may_ask_something_else() {
    let mut source = opened();
    source.ask(question("a"), "a");
    source.say(json!({"end": {}}));
    let fork = source.fork(&order(json!({})), &[]);
    for mut flow in [fork, source.replay(&crate::replay::Options::default())] {
        flow.open(0);
        assert_eq!(flow.ask(question("b"), "b"), "new");
        flow.say(json!({"end": {}}));
        assert_eq!(paid_again(&flow), [""; 0]);
    }
}
