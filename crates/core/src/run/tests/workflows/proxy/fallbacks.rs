//! A replay gets the errors of providers after which its caller went on.

use super::*;

const RAISE: &str = r#"{"end": {"error": {"kind": "permanent"}}}"#;

/// A run whose first model was down, and whose second one has answered.
fn fallen_back() -> Flow {
    let mut flow = opened();
    flow.meet(question("Hi"), down());
    flow.meet(of_second(question("Hi")), reply("second"));
    flow
}

impl Flow {
    /// The function raises, a person retries the run, and the function starts again.
    fn raise_and_retry(&mut self) {
        self.say(serde_json::from_str(RAISE).unwrap());
        self.turn([retry(json!({}))]);
        self.open(0);
    }

    /// What the first model and then the second one say to "Hi".
    fn ask_both(&mut self) -> [String; 2] {
        [question("Hi"), of_second(question("Hi"))].map(|request| self.ask(request, "first"))
    }
}

#[test]
fn every_replay_follows_a_fallback_and_adds_nothing_to_the_record() {
    let mut flow = fallen_back();
    for _ in 0..2 {
        flow.crash();
        flow.restart(0);
        let before = flow.bench.run.seq;
        assert_eq!(flow.ask_both(), ["busy", "second"]);
        assert_eq!(flow.bench.run.seq, before);
    }
    flow.say(json!({"end": {}}));
    assert_eq!(flow.warned("kind"), [""; 0]);
}

#[test]
fn a_fork_and_a_retry_follow_a_fallback() {
    let mut flow = fallen_back();
    flow.raise_and_retry();
    assert_eq!(flow.ask_both(), ["busy", "second"]);
    flow.say(json!({"end": {}}));
    let mut fork = flow.fork(&order(json!({})), &[]);
    fork.open(0);
    assert_eq!(fork.ask_both(), ["busy", "second"]);
}

#[test]
fn a_fallback_on_another_wire_is_known_by_its_first_words() {
    for (words, got) in [("Hi", "busy"), ("Sum up the log", "new")] {
        let mut flow = opened();
        flow.meet(question("Hi"), down());
        let mut other = of_second(digest("", &["!Help.", words]));
        other.route = "messages".into();
        flow.meet(other, reply(""));
        flow.raise_and_retry();
        assert_eq!(flow.ask(question("Hi"), ""), got);
    }
}

#[test]
fn an_error_is_replayed_for_each_try_and_a_later_equal_request_is_sent() {
    let mut flow = opened();
    flow.meet(question("Hi"), down());
    flow.meet(question("Hi"), down());
    flow.ask(question("Other"), "");
    flow.restart(0);
    assert_eq!(
        [0; 3].map(|_| flow.ask(question("Hi"), "up")),
        ["busy", "busy", "new"]
    );
    flow.restart(0);
    assert_eq!(flow.ask(question("Hi"), ""), "up");
}

#[test]
fn a_client_that_tries_more_often_in_the_replay_still_gets_to_its_fallback() {
    let mut flow = fallen_back();
    flow.restart(0);
    for is_retry in [false, true, true] {
        let request = ProxyInput {
            is_retry,
            ..flow.request(question("Hi"))
        };
        assert_eq!(flow.exchange(&request, reply("")), "busy");
    }
}

#[test]
fn the_retry_of_a_client_reaches_the_provider_although_another_branch_got_an_answer() {
    let mut flow = opened();
    flow.meet(question("Hi"), down());
    flow.ask(question("Other"), "");
    flow.meet(question("Hi"), reply("up"));
    flow.restart(0);
    assert_eq!(flow.ask(question("Hi"), ""), "up");
}

#[test]
fn the_clock_rule_finds_an_error_unless_an_equal_request_was_answered() {
    let at = |second: i64| digest(&format!("It is @{second}"), &["Hi"]);
    let mut flow = opened();
    flow.meet(at(0), down());
    flow.meet(of_second(at(0)), reply("second"));
    flow.restart(HOUR);
    assert_eq!([0; 2].map(|_| flow.ask(at(HOUR), "up")), ["busy", "new"]);
    flow.restart(2 * HOUR);
    assert_eq!([0; 2].map(|_| flow.ask(at(2 * HOUR), "")), ["up", "new"]);
}

#[test]
fn only_an_at_most_once_call_follows_an_error() {
    for (call, got) in [(once("a", "mail"), "busy"), (local("a", "log"), "new")] {
        let mut flow = opened();
        flow.meet(question("Hi"), down());
        flow.run_local(call);
        flow.restart(0);
        assert_eq!(flow.ask(question("Hi"), ""), got);
    }
}

#[test]
fn the_answer_to_a_step_that_began_before_an_error_does_not_follow_it() {
    let mut flow = opened();
    flow.say(json!({"calls": [local("a", "agent")]}));
    flow.meet(question("Hi"), down());
    let request = flow.request_in("a", of_second(question("Hi")));
    flow.exchange(&request, reply(""));
    flow.restart(0);
    assert_eq!(flow.ask(question("Hi"), ""), "new");
}

#[test]
fn a_fallback_through_a_step_or_a_model_of_the_node_is_followed() {
    let fallbacks: [fn(&mut Flow); 2] = [
        |flow| {
            flow.say(json!({"calls": [local("a", "backup")]}));
            let request = flow.request_in("a", of_second(question("Hi")));
            flow.exchange(&request, reply(""));
            flow.say(json!({"results": [done("a")]}));
        },
        |flow| {
            flow.say(json!({"calls": [{"id": "a", "tool": "llm", "input": {"prompt": "Hi"}}]}));
            flow.report(
                "order.llm.1",
                crate::run::tests::agents::answered("second", &[]),
            );
        },
    ];
    for fall_back in fallbacks {
        let mut flow = opened();
        flow.meet(question("Hi"), down());
        fall_back(&mut flow);
        assert_eq!(
            Vec::from_iter(flow.bench.run.take_replaced_models()),
            ["smart".into()]
        );
        flow.restart(0);
        assert_eq!(flow.ask(question("Hi"), ""), "busy");
        flow.say(json!({"end": {}}));
        assert_eq!(flow.warned("kind"), [""; 0]);
    }
}

#[test]
fn a_retry_asks_the_first_model_again_if_its_fallback_has_failed_too() {
    for (has_got_further, got) in [(false, "new"), (true, "busy")] {
        let mut flow = opened();
        flow.meet(question("Hi"), down());
        if has_got_further {
            flow.run_local(once("mail", "mail"));
        }
        flow.say(json!({"calls": [{"id": "a", "tool": "llm", "input": {"prompt": "Hi"}}]}));
        flow.report(
            "order.llm.1",
            crate::run::tests::agents::refusal(ErrorKind::Permanent, None),
        );
        flow.raise_and_retry();
        assert_eq!(flow.ask(question("Hi"), ""), got);
    }
}

#[test]
fn a_retry_sends_anew_the_request_whose_error_passed_through_a_finally() {
    let mut flow = opened();
    flow.meet(question("Hi"), error(401));
    flow.run_local(once("a", "save_log"));
    flow.raise_and_retry();
    assert_eq!(flow.ask(question("Hi"), ""), "new");
}

#[test]
fn a_retry_keeps_an_error_if_something_else_has_failed_since() {
    let mut flow = opened();
    flow.meet(question("Hi"), down());
    flow.say(json!({"calls": [once("a", "pay")]}));
    flow.say(json!({"results": [raised("a", "permanent")]}));
    flow.raise_and_retry();
    assert_eq!(flow.ask(question("Hi"), ""), "busy");
}

#[test]
fn a_replay_waits_for_a_fallback_that_is_still_running() {
    for (outcome, is_replayed) in [(reply("second"), true), (down(), false)] {
        let mut flow = opened();
        flow.meet(question("Hi"), down());
        let fallback = flow.request(of_second(question("Hi")));
        flow.begin(&fallback);
        flow.restart(0);
        let again = Box::new(flow.request(question("Hi")));
        assert_eq!(flow.turn([Input::Proxy(again)]).proxied, []);
        let answers = &flow.report("order.model.2", outcome).proxied;
        assert_eq!(
            matches!(answers[0].1, ProxyAnswer::Recorded { .. }),
            is_replayed
        );
    }
}

#[test]
fn an_error_whose_response_was_lost_with_the_node_is_replayed_in_words() {
    let mut flow = opened();
    flow.meet(question("Hi"), down());
    flow.crash();
    flow.meet(of_second(question("Hi")), reply("second"));
    flow.restart(0);
    let [first, second] = flow.ask_both();
    let first: Value = serde_json::from_str(&first).unwrap();
    assert_eq!(
        (&first["error"]["message"], &*second),
        (&json!("busy"), "second")
    );
}

#[test]
fn a_replay_with_an_edited_prompt_follows_the_fallback() {
    let mut flow = Flow::new();
    flow.begin_as("1", true);
    flow.meet(digest("Old.", &["Hi"]), down());
    flow.meet(of_second(digest("Old.", &["Hi"])), reply("second"));
    flow.deploy("2");
    assert_eq!(flow.get(digest("New.", &["Hi"])).0, "busy");
    assert_eq!(flow.get(of_second(digest("New.", &["Hi"]))).0, "second");
}
