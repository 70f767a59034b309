//! A call that has not begun takes the safeguards of the code that begins it, and never loses them.

use super::*;
use crate::event::{Guard, Reconcile};
use crate::plan::Delivery;

const PAY: &str = "order.pay.1";

fn repeatable() -> Value {
    local("p", "pay")
}

fn reconciled() -> Value {
    option(once("p", "pay"), "reconcile", json!("ask"))
}

fn approved(call: Value) -> Value {
    option(call, "approve", json!(true))
}

fn yes() -> Input {
    answer(PAY, json!({"approved": true}))
}

type Delay = fn(Value) -> Flow;

/// Each function sends its call as `old`, and leaves it unstarted, so that it starts when it is sent again.
const DELAYS: [(&str, Delay); 5] = [
    ("approval", |old| {
        let mut flow = Flow::new();
        flow.say(json!({"calls": [approved(old)]}));
        flow.turn([yes()]);
        flow
    }),
    ("budget", |old| {
        let budget = json!({"budget": {"tool_calls": 1, "on_exhausted": "ask"}});
        let mut flow = Flow::of(&order(budget), Limits::default());
        flow.run_local(local("a", "greet"));
        flow.say(json!({ "calls": [old] }));
        flow.turn([yes()]);
        flow
    }),
    ("slot", |old| {
        let mut flow = Flow::new();
        let entry = serde_json::from_str(&json!({ "calls": [old] }).to_string()).unwrap();
        let code = flow.bench.index("order:code");
        let mut input = entry_input(code, Attempt(1), entry, usize::MAX);
        if let Input::Entry(sent) = &mut input {
            sent.withheld.insert("p".into());
        }
        flow.turn([input]);
        flow
    }),
    ("withdrawn", |old| {
        let mut flow = Flow::new();
        flow.say(json!({"calls": [approved(old)]}));
        flow.turn([yes()]);
        flow.say(json!({"cancel": ["p"]}));
        flow
    }),
    ("retry", |old| {
        let mut flow = Flow::new();
        flow.say(json!({ "calls": [old] }));
        flow.say(json!({"results": [raised("p", "permanent")]}));
        flow.say(json!({"end": {"error": {"kind": "permanent"}}}));
        flow.turn([retry(json!({}))]);
        flow
    }),
];

/// Sends the call, which must start without a question, and loses its answer. Returns its step.
#[track_caller]
fn lose_answer(flow: &mut Flow, call: Value) -> StepIndex {
    let started = flow.say(json!({ "calls": [call] }))["start"][0].take();
    assert_eq!(started["id"], "p", "{}", flow.story());
    let mut result = raised("p", "transient");
    result["attempt"] = started["attempt"].clone();
    flow.say(json!({ "results": [result] }));
    flow.crash();
    flow.bench.index(started["step"].as_str().unwrap())
}

#[test]
fn a_call_that_has_not_begun_takes_the_safeguards_of_new_code_and_keeps_its_approval() {
    for (delay, unstarted) in DELAYS {
        let after = |new: Value| {
            let mut flow = unstarted(repeatable());
            flow.replay_on("v2");
            let needs_approval = matches!(delay, "approval" | "withdrawn");
            let step = lose_answer(&mut flow, if needs_approval { approved(new) } else { new });
            let run = &flow.bench.run;
            assert_eq!(run.name_of(step), PAY, "{delay}");
            (
                flow.status(PAY),
                run.doubt(step).is_some(),
                run.guard_of(step),
            )
        };
        let tried_again = (StepStatus::Waiting, false, Guard::Repeatable);
        assert_eq!(after(repeatable()), tried_again, "{delay}");
        let failed = (StepStatus::Failed, false, Guard::AtMostOnce);
        assert_eq!(after(once("p", "pay")), failed, "{delay}");
        let in_doubt = (StepStatus::Waiting, true, Guard::AtMostOnce);
        assert_eq!(after(reconciled()), in_doubt, "{delay}");
    }
}

#[test]
fn a_fork_warns_of_repeating_a_call_that_took_its_safeguard_from_new_code() {
    let mut source = Flow::new();
    source.say(json!({"calls": [approved(local("p.1", "pay"))]}));
    source.turn([yes()]);
    source.replay_on("v2");
    source.say(json!({"calls": [approved(once("p.1", "pay"))]}));
    source.say(json!({"results": [raised("p.1", "transient")]}));
    source.run_local(local("a", "greet"));
    source.say(json!({"end": {}}));
    for (id, warnings) in [("p.2", vec!["repeated_effect"]), ("q.1", vec![])] {
        let mut fork = source.fork(&order(json!({})), &[]);
        assert_eq!(fork.status(PAY), StepStatus::Failed);
        fork.say(json!({"calls": [once(id, "pay")]}));
        assert_eq!(fork.warned("kind"), warnings);
    }
}

#[test]
fn a_call_never_loses_its_safeguards() {
    for (delay, unstarted) in DELAYS {
        for old in [once("p", "pay"), reconciled()] {
            let how = (old == reconciled()).then_some(Reconcile::Ask);
            let mut flow = unstarted(old);
            flow.replay_on("v2");
            // A withdrawn call with other options gets a new step, which asks again.
            if delay == "withdrawn" {
                flow.say(json!({"calls": [approved(repeatable())]}));
                flow.turn([answer("order.pay.2", json!({"approved": true}))]);
            }
            let step = lose_answer(&mut flow, repeatable());
            let run = &flow.bench.run;
            let safeguards = (run.delivery(step), run.reconcile(step));
            assert_eq!(safeguards, (Delivery::AtMostOnce, how), "{delay}");
        }
    }
}

#[test]
fn a_safeguard_that_was_taken_outlasts_a_rollback_a_retry_and_a_fork() {
    let mut flow = DELAYS[0].1(repeatable());
    flow.say(json!({"calls": [once("p", "pay")]}));
    flow.say(json!({"results": [raised("p", "permanent")]}));
    flow.say(json!({"end": {"error": {"kind": "permanent"}}}));
    flow.turn([retry(json!({}))]);
    let started = flow.say(json!({"calls": [repeatable()]}));
    assert_eq!(started["start"][0]["attempt"], 2);
    assert_eq!(
        flow.bench.run.delivery(flow.bench.index(PAY)),
        Delivery::AtMostOnce
    );
    flow.say(json!({"results": [{"id": "p", "attempt": 2}], "end": {}}));

    let mut fork = flow.fork(&order(json!({})), &[]);
    let renamed = fork.say(json!({"calls": [once("t", "transfer")], "unreached": ["p"]}));
    assert_eq!(renamed["reason"], "diverged");
}

#[test]
fn the_further_attempts_of_a_call_keep_the_options_of_its_first() {
    let mut flow = Flow::new();
    lose_answer(&mut flow, repeatable());
    flow.pass(5);
    let step = lose_answer(&mut flow, reconciled());
    assert_eq!(flow.bench.run.delivery(step), Delivery::AtLeastOnce);
}

#[test]
fn a_tool_call_that_starts_over_takes_the_delivery_of_its_caller() {
    let mut flow = Flow::new();
    flow.say(json!({"calls": [tool("f", "orders.find")]}));
    flow.report(FIND, Outcome::Failed(ToolError::permanent("no")));
    flow.say(json!({"end": {"error": {"kind": "permanent"}}}));
    flow.turn([retry(json!({}))]);
    let strict = option(tool("f", "orders.find"), "delivery", json!("at_most_once"));
    flow.say(json!({ "calls": [strict] }));
    let deliveries = Vec::from_iter(starts(&flow.last).map(|start| start.delivery));
    assert_eq!(deliveries, [Delivery::AtMostOnce]);
}

const FIND: &str = "order.orders__find.1";

fn find(delivery: Delivery) -> Value {
    match delivery {
        Delivery::AtLeastOnce => tool("f", "orders.find"),
        Delivery::AtMostOnce => option(tool("f", "orders.find"), "delivery", json!("at_most_once")),
    }
}

fn deliveries(flow: &Flow) -> Vec<Delivery> {
    let tools = starts(&flow.last).filter(|start| start.address.as_str() == FIND);
    tools.map(|start| start.delivery).collect()
}

/// A run whose function has made this call on the version `v1`.
fn made_on_v1(call: Value) -> Flow {
    let mut flow = Flow::new();
    flow.take_as("order", "v1");
    flow.say(json!({ "calls": [call] }));
    flow
}

/// Whether the record that a function has got asks it to send its call of the tool again.
fn is_asked_for(record: &Answer) -> bool {
    (record.record.iter()).any(|item| &*item.id == "f" && item.again)
}

/// Workers that all have this version.
#[derive(Debug)]
struct Deployed(&'static str);

impl crate::run::Deployments for Deployed {
    fn is_replaced(&self, _: &crate::ToolName, _: Option<&str>, version: Option<&str>) -> bool {
        version != Some(self.0)
    }
}

/// A run whose call of a tool is approved while its function is suspended, and the workers have this version.
fn approved_under(version: &'static str) -> Flow {
    let mut flow = made_on_v1(approved(find(Delivery::AtLeastOnce)));
    flow.say(json!({"suspend": true}));
    (flow.bench.run).watch_deployments(|| Arc::new(Deployed(version)));
    flow.turn([answer(FIND, json!({"approved": true}))]);
    flow
}

#[test]
fn a_tool_call_that_waits_for_its_approval_takes_the_delivery_of_new_code() {
    for delivery in [Delivery::AtLeastOnce, Delivery::AtMostOnce] {
        let mut flow = made_on_v1(approved(find(Delivery::AtLeastOnce)));
        assert!(!is_asked_for(&flow.replay_on("v1")));
        assert!(is_asked_for(&flow.replay_on("v2")));
        flow.say(json!({"calls": [approved(find(delivery))]}));
        assert_eq!(deliveries(&flow), []);
        flow.turn([answer(FIND, json!({"approved": true}))]);
        assert_eq!(deliveries(&flow), [delivery]);
    }
}

#[test]
fn an_approved_tool_call_waits_for_the_code_that_has_replaced_its_own() {
    assert_eq!(deliveries(&approved_under("v1")), [Delivery::AtLeastOnce]);
    for delivery in [Delivery::AtLeastOnce, Delivery::AtMostOnce] {
        let mut flow = approved_under("v2");
        assert_eq!(flow.started(), ["order:code"]);
        assert!(is_asked_for(&flow.take_as("order", "v2")));
        flow.say(json!({"calls": [approved(find(delivery))]}));
        assert_eq!(deliveries(&flow), [delivery]);
        assert_eq!(
            flow.bench.run.last_attempt(flow.bench.index(FIND)),
            Attempt(1)
        );
    }
}

#[test]
fn an_approved_tool_call_begins_as_recorded_if_new_code_does_not_send_it() {
    let mut flow = approved_under("v2");
    flow.pass(crate::limits::NEW_CODE_WAIT.as_secs());
    assert_eq!(deliveries(&flow), [Delivery::AtLeastOnce]);
}

#[test]
fn a_tool_call_takes_the_delivery_of_new_code_only_until_a_worker_may_have_it() {
    for (is_queued, delivery) in [(true, Delivery::AtMostOnce), (false, Delivery::AtLeastOnce)] {
        let mut flow = made_on_v1(find(Delivery::AtLeastOnce));
        let (step, attempt) = (flow.bench.index(FIND), Attempt(1));
        if is_queued {
            let kind = crate::event::WaitKind::NoWorker;
            flow.try_commands(vec![Command::StepQueued {
                step,
                attempt,
                kind,
            }]);
        }
        assert_eq!(is_asked_for(&flow.replay_on("v2")), is_queued);
        flow.say(json!({"calls": [find(Delivery::AtMostOnce)]}));
        assert_eq!(flow.bench.run.delivery(step), delivery);
        let mut events = flow.last.records.iter().map(|record| &record.event);
        assert_eq!(events.any(Event::makes_call_at_most_once), is_queued);
    }
}
