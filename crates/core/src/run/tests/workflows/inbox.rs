//! Inbox calls and agents in a turn of a thread. The test speaks for the line.

use super::*;
use crate::concurrency::thread::{Handover, Opening, Thread};
use crate::model::Message;
use crate::replay::Options;
use crate::run::tests::agents::{FIND, answered, check_history};
use crate::run::{Gathered, Gathering, InboxMessage, Rest};

pub(super) fn open_turn(plan: &Value, limits: Limits, state: Option<&Value>) -> Flow {
    let mut flow = Flow::on(Bench::limited(limits));
    let opening = Opening {
        thread: Some(Thread::named("order", "c-7", None)),
        ..Opening::default()
    };
    let handover = Handover {
        state: state.map(Json::from_value),
        ..Handover::default()
    };
    let admit = Input::AdmitTurn(Round(1), Box::new(handover));
    let open = Input::Open(Box::new(opening));
    flow.turn([submit_plan(&load(plan)), open, admit, Input::Start]);
    flow
}

/// A turn that stores nearly all values apart.
fn with_state(state: Option<&Value>) -> Flow {
    let limits = Limits {
        inline_bytes: 16,
        ..Limits::default()
    };
    open_turn(&order(json!({})), limits, state)
}

fn turn() -> Flow {
    with_state(None)
}

pub(super) fn run_of(number: u8) -> RunId {
    RunId::from_bytes([number; 16])
}

fn message(number: u8, at: Timestamp) -> InboxMessage {
    let input = Json::from_value(&json!({"text": format!("m{number}")}));
    InboxMessage::new(run_of(number), input, at)
}

fn inbox(id: &str, terms: Value) -> Value {
    json!({"id": id, "wait": {"inbox": terms}})
}

fn agent(id: &str, prompt: &str) -> Value {
    let input =
        json!({"prompt": prompt, "tools": ["orders.find"], "steer": true, "continue": "thread"});
    json!({"id": id, "tool": "agent", "input": input})
}

pub(super) fn looks(turn: &Turn) -> impl Iterator<Item = &Gathering> {
    turn.effects.iter().filter_map(|effect| match effect {
        Effect::Gather(gathering) => Some(&**gathering),
        _ => None,
    })
}

impl Flow {
    #[track_caller]
    fn look(&self) -> Gathering {
        looks(&self.last).next().unwrap().clone()
    }

    #[track_caller]
    fn respond(&mut self, look: &Gathering, numbers: &[u8]) {
        let messages = numbers.iter().map(|it| message(*it, self.bench.now));
        let found = Gathered::Messages(messages.collect());
        self.turn([Input::Gathered(look.step, look.attempt, found)]);
    }

    /// Responds to the look of the last turn.
    #[track_caller]
    fn deliver(&mut self, numbers: &[u8]) {
        self.respond(&self.look(), numbers);
    }

    /// Makes an inbox call that gets these messages.
    #[track_caller]
    fn take(&mut self, id: &str, numbers: &[u8]) {
        self.say(json!({"calls": [inbox(id, json!({}))]}));
        self.deliver(numbers);
    }

    /// The texts in the output of a call.
    #[track_caller]
    fn texts(&mut self, id: &str) -> Value {
        let output = self.item(id)["output"].take();
        let messages = output.as_array().unwrap().iter();
        messages.map(|it| it["input"]["text"].clone()).collect()
    }

    #[track_caller]
    fn assert_messages(&self, taken: &[u8], delivered: &[u8]) {
        let runs = |numbers: &[u8]| Vec::from_iter(numbers.iter().copied().map(run_of));
        assert_eq!(self.bench.run.taken_messages(), runs(taken));
        assert_eq!(self.bench.run.delivered_messages(), runs(delivered));
    }

    /// The request to a model that the last turn has started, in short.
    #[track_caller]
    fn conversation(&self) -> Vec<String> {
        let call = starts(&self.last).find_map(|start| start.model.as_deref());
        check_history(call.unwrap());
        let short = |message: &Message| match message {
            Message::User(text) => text.clone(),
            Message::Assistant(reply) => format!("({})", reply.text),
            Message::Tool(result) => format!("={}", result.text),
            Message::Parts(_) => "files".to_owned(),
        };
        call.unwrap().request.messages.iter().map(short).collect()
    }

    /// Lets the model of an agent call a tool in its first turn.
    #[track_caller]
    fn call_tool(&mut self, agent: &str) {
        self.report(&format!("{agent}.1"), answered("", &[FIND]));
        self.report(&format!("{agent}.1.1"), ok(&json!("found")));
    }

    #[track_caller]
    fn end(&mut self) -> Option<Value> {
        self.say(json!({}));
        self.say(json!({"end": {"output": "ok"}}));
        assert_eq!(self.bench.run.status(), RunStatus::Completed);
        let state = self.bench.run.new_state();
        state.map(|state| self.bench.store.read(state).to_value())
    }

    #[track_caller]
    fn retry_turn(&mut self) {
        self.turn([retry(json!({}))]);
        self.turn([Input::AdmitTurn(self.bench.run.round, Box::default())]);
    }
}

#[test]
fn a_call_records_its_messages_with_its_end_and_none_is_delivered_twice() {
    let mut flow = turn();
    flow.say(json!({"calls": [inbox("a", json!({})), inbox("b", json!({}))]}));
    let both = Vec::from_iter(looks(&flow.last).cloned());
    flow.respond(&both[0], &[1, 2]);
    assert_eq!(names(&flow.last), ["messages_taken", "step_completed"]);
    flow.respond(&both[0], &[3]);
    flow.respond(&both[1], &[2, 3]);
    assert_eq!(names(&flow.last), [""; 0]);
    assert_eq!(flow.look().delivered, [run_of(1), run_of(2)].into());
    flow.deliver(&[3]);
    let first = json!({"run_id": run_of(3), "input": {"text": "m3"}, "created_at": flow.bench.now});
    assert_eq!(flow.item("b")["output"], json!([first]));
    assert_eq!(flow.texts("a"), json!(["m1", "m2"]));
    flow.end();
    flow.assert_messages(&[1, 2, 3], &[1, 2, 3]);
}

#[test]
fn a_workflow_that_a_drop_cuts_off_gives_its_messages_back() {
    for (is_dropped, delivered) in [(true, &[][..]), (false, &[1])] {
        let mut flow = turn();
        flow.rules = DROPPING_RULES;
        flow.say(json!({"calls": [{"id": "c", "workflow": "child"}]}));
        flow.say_as("order.child.1", json!({"calls": [inbox("a", json!({}))]}));
        flow.deliver(&[1]);
        flow.say_as("order.child.1", json!({}));
        match is_dropped {
            true => flow.say(json!({"drop": ["c"]})),
            false => flow.say_as("order.child.1", json!({"end": {}})),
        };
        flow.end();
        flow.assert_messages(&[1], delivered);
    }
}

#[test]
fn a_call_gathers_until_its_limit_a_pause_or_its_time() {
    let mut flow = turn();
    let start = flow.bench.now;
    let at = |seconds| start.after(Duration::from_secs(seconds));
    let mut next = |terms: Value, sent: &[u64], now: u64| {
        flow.say(json!({"calls": [inbox(&format!("{terms}{sent:?}{now}"), terms)]}));
        let found = Vec::from_iter(sent.iter().map(|sent| message(1, at(*sent))));
        let next = flow.look().next_look(&found, at(now));
        next.map(|next| next.since(start).as_secs())
    };
    let quiet = || json!({"quiet": "2s", "within": "10s"});
    let limit = || json!({"limit": 2, "within": "1h"});
    assert_eq!(next(json!({}), &[], 0), None);
    assert_eq!(next(json!({"within": "0s"}), &[], 0), None);
    assert_eq!(next(json!({"within": "1h"}), &[1, 2], 3), Some(3_600));
    assert_eq!(next(quiet(), &[], 0), Some(2));
    assert_eq!(next(quiet(), &[], 2), None);
    assert_eq!(next(quiet(), &[1], 2), Some(3));
    assert_eq!(next(quiet(), &[1, 9], 9), Some(10));
    assert_eq!(next(quiet(), &[1, 9], 10), None);
    assert_eq!(next(limit(), &[1], 1), Some(31));
    assert_eq!(next(limit(), &[1, 2], 2), None);
}

#[test]
fn a_run_sleeps_between_its_looks_and_looks_again_when_it_is_loaded() {
    let mut flow = turn();
    flow.say(json!({"calls": [inbox("a", json!({"within": "1h"}))], "suspend": true}));
    let (look, end) = (
        flow.look(),
        flow.bench.now.after(Duration::from_secs(3_600)),
    );
    assert_eq!(looks(flow.pass(5)).count(), 0, "one look at a time");
    flow.turn([Input::Gathered(
        look.step,
        look.attempt,
        Gathered::Later(end),
    )]);
    assert_eq!(timer(&flow.last), Some(end));
    assert_eq!(flow.bench.run.rest(), Rest::Until(end));
    assert_eq!(looks(flow.crash()).count(), 1);
    flow.turn([Input::Control(Control::Pause)]);
    assert_eq!(looks(flow.crash()).count(), 0);
    assert_eq!(flow.bench.run.rest(), Rest::UntilTold);
    flow.pass(4_000);
    flow.turn([Input::Control(Control::Resume)]);
    assert_eq!(flow.look().next_look(&[], flow.bench.now), None);
    flow.deliver(&[1]);
    assert_eq!(flow.started(), ["order:code"]);
}

#[test]
fn skipping_the_timer_lets_a_call_take_what_is_there() {
    let mut flow = turn();
    flow.say(json!({"calls": [inbox("a", json!({"within": "1h"}))]}));
    flow.turn([Input::SkipTimer]);
    assert_eq!(flow.look().next_look(&[], flow.bench.now), None);
    flow.deliver(&[1]);
    assert_eq!(flow.texts("a"), json!(["m1"]));
}

#[test]
fn a_turn_that_is_cancelled_while_it_gathers_ends_at_once_and_takes_nothing() {
    let mut flow = turn();
    flow.say(json!({"calls": [inbox("a", json!({"within": "1h"}))], "suspend": true}));
    let look = flow.look();
    flow.turn([Input::Cancel]);
    assert_eq!(flow.bench.run.status(), RunStatus::Cancelled);
    flow.retry_turn();
    flow.say(json!({"calls": [inbox("a", json!({"within": "1h"}))]}));
    flow.respond(&look, &[1]);
    flow.assert_messages(&[], &[]);
}

#[test]
fn messages_that_the_function_has_not_got_are_not_delivered() {
    let mut flow = turn();
    flow.say(json!({"calls": [inbox("early", json!({}))]}));
    let look = flow.look();
    flow.say(json!({"cancel": ["early"]}));
    flow.respond(&look, &[1]);
    flow.assert_messages(&[], &[]);

    flow.take("late", &[1]);
    flow.say(json!({"cancel": ["late", "late"]}));
    assert_eq!(names(&flow.last), ["messages_returned"]);
    flow.take("read", &[1]);
    flow.take("unread", &[2]);
    flow.say(json!({"end": {"output": "ok"}}));
    flow.assert_messages(&[1, 2], &[1]);
}

#[test]
fn the_guard_holds_code_that_skips_a_call_only_if_that_had_messages() {
    for (numbers, skipping, is_held) in [
        (&[][..], json!({"end": {"output": 1}}), false),
        (&[], json!({"calls": [once("b", "pay")]}), false),
        (&[1], json!({"end": {"output": 1}}), true),
        (&[1], json!({"calls": [once("b", "pay")]}), true),
        (&[1], json!({"calls": [inbox("b", json!({}))]}), true),
        (&[1], json!({"calls": [local("b", "read")]}), false),
    ] {
        let mut flow = turn();
        flow.take("a", numbers);
        flow.kill();
        assert_eq!(flow.item("a")["guarded"] == true, !numbers.is_empty());
        let mut entry = skipping.clone();
        entry["unreached"] = json!(["a"]);
        let reason = flow.say(entry.clone())["reason"].take();
        assert_eq!(reason == "diverged", is_held, "{numbers:?} {skipping}");
        if is_held {
            flow.turn([answer("order:code", json!("repeat"))]);
            flow.say(json!({}));
            assert_ne!(flow.say(entry)["reason"], "diverged");
            flow.assert_messages(&[1], &[]);
        }
    }
}

#[test]
fn a_retry_a_fork_and_a_replay_have_the_recorded_messages_and_only_the_retry_takes_more() {
    let mut flow = turn();
    flow.take("a", &[1]);
    flow.say(json!({"end": {"error": {"kind": "permanent", "message": "no"}}}));
    let fork = flow.fork(&order(json!({})), &[]);
    for mut other in [fork, flow.replay(&Options::default())] {
        assert_eq!(other.texts("a"), json!(["m1"]));
        other.say(json!({"calls": [inbox("b", json!({"within": "1h"}))]}));
        assert_eq!(looks(&other.last).count(), 0);
        assert_eq!(other.texts("b"), json!([]));
        other.assert_messages(&[], &[]);
    }
    flow.retry_turn();
    assert_eq!(flow.texts("a"), json!(["m1"]));
    flow.take("b", &[2]);
    flow.assert_messages(&[1, 2], &[1, 2]);
}

#[test]
fn a_wrong_call_fails_with_advice() {
    let timed = option(inbox("a", json!({})), "timeout", json!("1s"));
    let unsteered =
        json!({"id": "a", "tool": "agent", "input": {"prompt": "p", "continue": "thread"}});
    for (mut flow, call, advice) in [
        (turn(), inbox("a", json!({"quiet": "1s"})), "needs within"),
        (turn(), inbox("a", json!({"limit": 0})), "from 1 to 1000"),
        (turn(), inbox("a", json!({"within": "soon"})), "duration"),
        (turn(), inbox("a", json!({"for": "1s"})), "unknown field"),
        (turn(), timed, "with within"),
        (Flow::new(), inbox("a", json!({})), "needs a thread"),
        (Flow::new(), agent("a", "p"), "steer needs a thread"),
        (Flow::new(), unsteered, "needs a thread"),
        (
            with_state(Some(&json!(7))),
            agent("a", "p"),
            "no conversation",
        ),
    ] {
        flow.say(json!({"calls": [call]}));
        let error = flow.item("a")["error"].take();
        assert_eq!(error["kind"], "invalid_input", "{error}");
        assert!(error.to_string().contains(advice), "{error}");
    }
    let plan = json!({"steps": [{"id": "a", "wait": {"inbox": {}}}]});
    assert!(Plan::load(&Json::from_value(&plan)).is_err());
}

/// A turn whose agent was steered by the message 1, and has answered.
fn steered(state: Option<&Value>) -> Flow {
    let mut flow = with_state(state);
    flow.say(json!({"calls": [agent("a", "hi")]}));
    assert_eq!(looks(&flow.last).count(), 0);
    flow.call_tool("order.agent.1");
    flow.crash();
    flow.deliver(&[1]);
    assert!(
        flow.conversation()
            .ends_with(&["hi", "()", "=found", "m1"].map(String::from))
    );
    flow.report("order.agent.1.2", answered("bye", &[]));
    flow
}

#[test]
fn the_state_gets_the_whole_conversation_of_a_steered_agent_and_the_next_turn_continues_it() {
    let mut flow = steered(None);
    let state = flow.end().unwrap();
    flow.assert_messages(&[1], &[1]);
    let call = json!({"name": "orders.find", "arguments": FIND.1});
    let expected = json!([
        {"role": "user", "content": "hi"},
        {"role": "assistant", "content": "", "calls": [call]},
        {"role": "tool", "name": "orders.find", "content": "found"},
        {"role": "user", "content": "m1"},
        {"role": "assistant", "content": "bye"},
    ]);
    assert_eq!(state, expected);

    let mut next = steered(Some(&state));
    next.say(json!({"calls": [agent("b", "more")]}));
    let once = ["hi", "()", "=found", "m1", "(bye)"];
    assert_eq!(next.conversation(), [&once[..], &once, &["more"]].concat());
    next.report("order.agent.2.1", answered("done", &[]));
    assert_eq!(next.end().unwrap().as_array().unwrap().len(), 12);
}

#[test]
fn an_agent_that_fails_has_delivered_nothing_and_leaves_the_state_until_it_is_retried() {
    for is_retried in [false, true] {
        let mut flow = turn();
        flow.say(json!({"calls": [agent("a", "hi")]}));
        flow.call_tool("order.agent.1");
        flow.deliver(&[1]);
        flow.report("order.agent.1.2", failed(ErrorKind::Permanent));
        flow.assert_messages(&[1], &[]);
        if is_retried {
            flow.say(json!({"end": {"error": {"kind": "permanent", "message": "no"}}}));
            flow.retry_turn();
            flow.say(json!({"calls": [agent("a", "hi")]}));
            assert_eq!(flow.conversation(), ["hi", "()", "=found", "m1"]);
            flow.report("order.agent.1.2", answered("bye", &[]));
        }
        assert_eq!(flow.end().is_some(), is_retried);
        flow.assert_messages(&[1], if is_retried { &[1] } else { &[] });
    }
}

#[test]
fn a_replay_that_asks_its_model_again_is_steered_as_its_source_was() {
    let mut flow = steered(None);
    flow.end();
    let mut replay = flow.replay(&Options {
        ask_again: true,
        ..Options::default()
    });
    replay.say(json!({"calls": [agent("a", "hi")]}));
    replay.report("order.agent.1.1", answered("", &[FIND]));
    assert_eq!(replay.conversation(), ["hi", "()", "=found", "m1"]);
    replay.report("order.agent.1.2", answered("", &[FIND]));
    assert_eq!(replay.conversation()[4..], ["()", "=found"]);

    let mut same = flow.replay(&Options::default());
    same.say(json!({"calls": [agent("a", "hi")]}));
    assert_eq!(same.item("a")["output"]["text"], "bye");
    let mut fork = flow.fork(&order(json!({})), &[]);
    fork.say(json!({"calls": [agent("b", "more")]}));
    assert_eq!(fork.conversation(), ["hi", "(bye)", "more"]);
}

#[test]
#[ignore = "slow"]
fn a_large_conversation_warns_unless_a_summary_replaces_it() {
    let long = "x".repeat(crate::limits::THREAD_STATE_WARNING_BYTES);
    let state = json!([{"role": "user", "content": long}, {"role": "assistant", "content": "so"}]);
    for (model, messages, warnings) in [("smart", 4, 1), ("small", 3, 0)] {
        let (mut flow, mut call) = (with_state(Some(&state)), agent("a", "hi"));
        call["input"]["model"] = json!(model);
        flow.say(json!({"calls": [call]}));
        flow.report("order.agent.1.1", answered("short", &[]));
        if model == "small" {
            flow.report("order.agent.1.2", answered("bye", &[]));
        }
        assert_eq!(flow.end().unwrap().as_array().unwrap().len(), messages);
        assert_eq!(flow.bench.run.warnings().count(), warnings);
    }
}
