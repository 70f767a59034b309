//! The messages that pages send: as turns, as answers, and to an inbox. And which turns must not be regenerated.

use super::inbox::looks;
use super::*;
use crate::concurrency::thread::{Opening, Sent, Thread};
use crate::run::tests::agents::{FIND, MAIL, answered};

fn sent(id: &str, fixed: u128) -> Sent {
    Sent::new(id, "p-1", fixed, None)
}

/// A message that waits for its turn.
fn waiting(sent: Option<Sent>) -> Flow {
    let opening = Opening {
        thread: Some(Thread::named("order", "c-7", None)),
        sent,
        ..Opening::default()
    };
    let mut flow = Flow::on(Bench::empty());
    let submit = submit_plan(&load(&order(json!({}))));
    flow.turn([submit, Input::Open(Box::new(opening)), Input::Start]);
    flow
}

fn admitted(sent: Option<Sent>) -> Flow {
    let mut flow = waiting(sent);
    flow.turn([Input::AdmitTurn(Round(1), Box::default())]);
    flow
}

impl Flow {
    /// Asks a question, and returns its address.
    #[track_caller]
    fn ask_page(&mut self, id: &str) -> String {
        self.say(json!({"calls": [{"id": id, "wait": {"ask": "Which order?"}}]}));
        self.item(id)["step"].as_str().unwrap().to_owned()
    }
}

/// The answer "7" in the message with this id.
fn typed(step: &str, id: &str) -> Input {
    let mut input = answer(step, json!("7"));
    if let Input::Signal(signal) = &mut input {
        signal.sender.message = Some(sent(id, 1));
    }
    input
}

#[test]
fn a_message_of_a_page_is_recorded_with_its_run_and_its_hash_is_not_shown() {
    let message = Sent::new("m-1", "p-1", u128::MAX, Some(RunId::from_bytes([1; 16])));
    let mut flow = waiting(Some(message.clone()));
    let opening = ["run_accepted", "run_addressed", "message_sent"];
    assert_eq!(names(&flow.last), opening);
    flow.crash();
    let (run, record) = (&flow.bench.run, &flow.bench.records[2]);
    assert_eq!(run.sent(), Some(&message));
    let plan = run.plan.as_deref();
    let view = crate::run::view::event_view_with(run.id, plan, run.graph(), record, run.round);
    let view: Value = serde_json::from_str(&serde_json::to_string(&view).unwrap()).unwrap();
    let shown = json!({"id": "m-1", "pass": "p-1", "replaces": message.replaces});
    assert_eq!(view["data"], shown);
    assert_eq!(waiting(None).bench.run.sent(), None);
}

#[test]
fn the_run_of_a_message_depends_on_its_thread_its_id_and_the_turn_that_it_replaces() {
    let thread = |key, tenant| Thread::named("order", key, tenant);
    let first = thread("a", None).run_of_message("m", None);
    assert_eq!(first, thread("a", None).run_of_message("m", None));
    let others = [
        first,
        thread("b", None).run_of_message("m", None),
        thread("a", Some("acme")).run_of_message("m", None),
        thread("a", None).run_of_message("n", None),
        thread("a", None).run_of_message("m", Some(first)),
        RunId::from_key("", "m"),
    ];
    assert_eq!(BTreeSet::from(others).len(), others.len());
}

#[test]
fn a_message_answers_one_question_and_no_other_message_passes_for_its_repeat() {
    let mut flow = admitted(Some(sent("m-1", 1)));
    let first = flow.ask_page("a");
    let steps = flow.bench.run.steps.len();
    let expected = ["signal_received", "message_sent", "step_completed"];
    assert_eq!(names(flow.turn([typed(&first, "m-2")])), expected);
    let second = flow.ask_page("b");
    for (step, id) in [(&first, "m-2"), (&second, "m-2"), (&second, "m-1")] {
        assert!(flow.turn([typed(step, id)]).records.is_empty());
    }
    let [other, repeat] = [typed(&first, "m-3"), answer(&first, json!("7"))];
    let results = flow.try_turn([other, repeat]);
    assert!(matches!(
        results[..],
        [Err(Rejected::Answered { .. }), Ok(())]
    ));

    // An operator's answer is no message.
    flow.turn([answer(&second, json!("8"))]);
    let [only] = flow.bench.run.sent_answers() else {
        panic!("{}", flow.story());
    };
    assert_eq!((only.step, &*only.id), (flow.bench.index(&first), "m-2"));
    assert_eq!((only.steps_before, only.data.as_str()), (steps, r#""7""#));
    flow.say(json!({}));
    flow.say(json!({"end": {"output": "ok"}}));
    assert_eq!(flow.bench.run.status(), RunStatus::Completed);
}

#[test]
fn no_page_has_sent_a_fork_or_a_replay() {
    let mut source = admitted(Some(sent("m-1", 1)));
    let step = source.ask_page("a");
    source.turn([typed(&step, "m-2")]);
    source.say(json!({}));
    source.say(json!({"end": {"output": "ok"}}));
    let has_any = |flow: &Flow| ["m-1", "m-2", "m-3"].map(|id| flow.bench.run.has_sent(id));
    assert_eq!(has_any(&source), [true, true, false]);
    let replay = source.replay(&crate::replay::Options::default());
    assert_eq!(has_any(&replay), [false; 3]);
    let mut fork = source.fork(&order(json!({})), &["order"]);
    let step = fork.ask_page("b");
    assert!(names(fork.turn([typed(&step, "m-3")])).contains(&"signal_received"));
    assert_eq!(has_any(&fork), [false; 3]);
}

#[test]
fn an_inbox_takes_only_messages_with_the_same_fixed_inputs() {
    let all = [None, Some(1), Some(2)];
    for own in all {
        let mut turn = admitted(own.map(|fixed| sent("m-1", fixed)));
        turn.say(json!({"calls": [{"id": "in", "wait": {"inbox": {}}}]}));
        let look = looks(&turn.last).next().unwrap();
        for other in all {
            let message = waiting(other.map(|fixed| Sent::new("m-2", "p-2", fixed, None)));
            let is_taken = look.message_of(&message.bench.run).is_some();
            assert_eq!(is_taken, own == other, "{own:?} and {other:?}");
        }
    }
}

#[test]
fn an_at_most_once_call_has_begun_once_it_may_have_had_its_effect() {
    let has_begun = |calls: Value, then: fn(&mut Flow)| {
        let mut flow = Flow::new();
        flow.say(json!({ "calls": calls }));
        then(&mut flow);
        flow.bench.run.has_begun_at_most_once()
    };
    let ends: [fn(&mut Flow); 5] = [
        |_| {},
        |flow| _ = flow.say(json!({"results": [done("a")]})),
        |flow| _ = flow.say(json!({"results": [raised("a", "permanent")]})),
        |flow| _ = flow.turn([Input::Abort]),
        Flow::kill,
    ];
    for (number, then) in ends.into_iter().enumerate() {
        assert!(has_begun(json!([once("a", "pay")]), then), "{number}");
        assert!(!has_begun(json!([local("a", "pay")]), then), "{number}");
    }
    assert!(has_begun(json!([tool("a", "mail.send")]), |_| {}));
    assert!(!has_begun(json!([tool("a", "orders.find")]), |_| {}));

    let asking = json!([option(once("a", "pay"), "approve", json!(true))]);
    let never: [fn(&mut Flow); 3] = [
        |_| {},
        |flow| _ = flow.turn([answer("order.pay.1", json!({"approved": false}))]),
        |flow| _ = flow.turn([Input::Cancel]),
    ];
    for (number, then) in never.into_iter().enumerate() {
        assert!(!has_begun(asking.clone(), then), "{number}");
    }
    assert!(has_begun(asking, |flow| {
        flow.turn([answer("order.pay.1", json!({"approved": true}))]);
        flow.say(json!({}));
        flow.say(json!({"calls": [option(once("a", "pay"), "approve", json!(true))]}));
    }));
}

#[test]
fn the_calls_of_an_agent_count_and_its_requests_do_not() {
    for (call, is_once) in [(FIND, false), (MAIL, true)] {
        let mut flow = Flow::new();
        let tools = json!(["orders.find", {"name": "mail.send", "approve": "never"}]);
        let input = json!({"prompt": "go", "tools": tools});
        flow.say(json!({"calls": [{"id": "a", "tool": "agent", "input": input}]}));
        assert!(!flow.bench.run.has_begun_at_most_once());
        flow.report("order.agent.1.1", answered("", &[call]));
        assert_eq!(flow.bench.run.has_begun_at_most_once(), is_once);
    }
}
