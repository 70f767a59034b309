//! What a turn of a chat passes on to the next one.

use super::files::file;
use super::*;
use crate::model::Conversation;

const LAST: &str =
    "${ {'run': input.run | default('01890000-0000-7000-8000-000000000000'), 'step': 'b'} }";

fn passed_on(bench: &Bench, address: &str) -> Option<Conversation> {
    bench.replayed().conversation_at(address, false).unwrap()
}

fn cancelled_in_its_queue(plan: &Value) -> Bench {
    let mut bench = Bench::empty();
    bench.turn([submit_plan(&load(plan)), Input::Cancel]);
    bench
}

#[test]
fn a_turn_that_never_began_passes_on_what_it_was_to_continue() {
    let plain = agent(json!({"continue": LAST}));
    let grouped = json!({"steps": [{"id": "g", "steps": plain["steps"]}]});
    for (bench, address) in [
        (cancelled_in_its_queue(&plain), "a"),
        (cancelled_in_its_queue(&grouped), "g.a"),
    ] {
        let found = passed_on(&bench, address).unwrap();
        assert!(found.has_ended && !found.history_lost && found.messages.is_empty());
        assert_eq!(found.earlier.unwrap().step, "b");
        assert_eq!(passed_on(&bench, "other"), None);
    }
}

#[test]
fn a_turn_that_its_input_has_failed_passes_on_its_message() {
    for (field, value, has_note) in [
        ("instructions", json!("${input.missing}"), false),
        ("files", json!(["scan.pdf"]), true),
        (
            "files",
            json!([file("a.pdf", "application/pdf", u64::MAX)]),
            true,
        ),
    ] {
        let mut input = json!({"continue": LAST});
        input[field] = value;
        let found = passed_on(&Bench::started(&agent(input)), "a").unwrap();
        assert!(found.has_ended && !found.history_lost && found.earlier.is_some());
        let [Message::User(text)] = &found.messages[..] else {
            panic!("{found:?}");
        };
        assert_eq!(
            (text.ends_with("help"), text.contains("left out")),
            (true, has_note)
        );
    }
}

#[test]
fn a_message_that_cannot_be_passed_on_counts_as_lost() {
    let without_prompt = agent(json!({"continue": LAST, "prompt": "${input.missing}"}));
    let mut checked = agent(json!({"continue": LAST, "instructions": "${steps.check.output}"}));
    let steps = checked["steps"].as_array_mut().unwrap();
    steps.push(json!({"id": "check", "tool": "echo", "input": {"text": "${input.missing}"}}));
    for plan in [without_prompt, checked] {
        let found = passed_on(&Bench::started(&plan), "a").unwrap();
        assert!(found.has_ended && found.history_lost && found.messages.is_empty());
        assert_eq!(found.earlier.unwrap().step, "b");
    }
}

#[test]
fn a_wrong_run_in_continue_is_named() {
    let bench = Bench::started(&agent(json!({"continue": {"run": "abc", "step": "x"}})));
    assert!(
        bench
            .error()
            .contains("continue.run: \"abc\" is not the id of a run")
    );
}

#[test]
fn it_admits_when_it_cannot_know_that() {
    let mut looked_up = agent(json!({"continue": "${steps.find.output | default(none)}"}));
    let steps = looked_up["steps"].as_array_mut().unwrap();
    steps.push(json!({"id": "find", "tool": "echo"}));
    let inner = agent(json!({"continue": "${input.last | default(none)}"}));
    let called = json!({"steps": [{"id": "p", "plan": "chat"}], "plans": {"chat": inner}});
    let workflow = json!({"steps": [{"id": "w", "workflow": "order"}]});
    for (plan, address) in [(looked_up, "a"), (called, "p.a"), (workflow, "w.a")] {
        let found = passed_on(&cancelled_in_its_queue(&plan), address).unwrap();
        assert!(found.has_ended && found.history_lost, "{address}");
    }
    let first = cancelled_in_its_queue(&agent(json!({"continue": null})));
    assert!(!passed_on(&first, "a").unwrap().history_lost);
}

#[test]
fn a_step_shows_that_its_history_is_lost() {
    for is_lost in [false, true] {
        let mut bench = Bench::started(&agent(json!({"continue": LAST})));
        let history = History {
            messages: Vec::new(),
            is_lost,
        };
        bench.turn([Input::Recalled(StepIndex(0), Ok(history.into()))]);
        bench.reply("a.1", "done", &[]);
        let run = bench.read_back();
        let view = json!(crate::run::view::step_view(&run, StepIndex(0)));
        assert_eq!(view.get("history_lost"), is_lost.then_some(&json!(true)));
    }
}

#[test]
fn files_are_passed_on_only_if_a_model_has_answered_them() {
    let plan = agent(json!({"files": [file("a.png", "image/png", 1)]}));
    let (mut answered, mut refused) = (Bench::started(&plan), Bench::started(&plan));
    answered.reply("a.1", "a cat", &[]);
    refused.end_call("a.1", refusal(ErrorKind::Permanent, None));
    let first = |bench: &Bench| passed_on(bench, "a").unwrap().messages.remove(0);
    assert_eq!(first(&answered).files().count(), 1);
    assert!(matches!(first(&refused), Message::User(text) if text.ends_with("shown them.]\nhelp")));
}

#[test]
fn an_unfinished_turn_has_no_call_without_a_result() {
    let mut bench = Bench::started(&agent(json!({})));
    bench.reply("a.1", "", &[FIND, FIND]);
    for (call, messages) in [("a.1.2", 1), ("a.1.1", 4)] {
        bench.complete(call);
        let mut found = passed_on(&bench, "a").unwrap();
        found.drop_open_calls();
        assert_eq!((found.has_ended, found.messages.len()), (false, messages));
    }
}
