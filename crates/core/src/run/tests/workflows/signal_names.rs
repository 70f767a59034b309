//! Signals whose names are no ids.

use super::*;
use crate::limits::{FORMS, SIGNAL_NAME_BYTES};
use crate::run::{LinkPlace, LinkTarget};

fn signal(name: &str, data: Value) -> Input {
    send(SignalTo::Name(name.into()), data, SignalKind::Data)
}

fn wait(id: usize, name: &str) -> Value {
    json!({"id": id.to_string(), "wait": {"signal": name}})
}

/// Names that differ only in what could be cut off, trimmed or read as syntax.
fn awkward_names() -> Vec<String> {
    let short = [
        "paid",
        "paid@page.3",
        "@paid@page.3",
        "@paid",
        "paid@",
        "@",
        "paid ",
        " ",
        "order.paid",
        "3f2a-11",
        "a/b",
        "%2F",
        "\"'",
        "${x}",
        "..",
        "größe",
        "\0\n\u{1b}",
        ":stop",
        "_any_name",
    ];
    let long = ["a", "b"].map(|last| "x".repeat(SIGNAL_NAME_BYTES - 1) + last);
    short.map(str::to_owned).into_iter().chain(long).collect()
}

#[test]
fn each_name_gets_its_own_signal_before_and_after_its_wait_begins() {
    let all = awkward_names();
    let waits =
        json!({"calls": Vec::from_iter(all.iter().enumerate().map(|(id, name)| wait(id, name)))});
    for is_early in [false, true] {
        let mut flow = Flow::new();
        if !is_early {
            flow.say(waits.clone());
        }
        // Backwards, so that a wait which took another one's signal would find that first.
        for name in all.iter().rev() {
            flow.turn([signal(name, json!(name))]);
        }
        if is_early {
            let unused = BTreeMap::from_iter(all.iter().map(|name| (name.as_str(), 1)));
            assert_eq!(flow.bench.run.unused_signals(), unused);
            flow.crash();
            flow.say(waits.clone());
        }
        for (id, name) in all.iter().enumerate() {
            let item = flow.item(&id.to_string());
            assert_eq!(item["output"], *name);
            assert_eq!(item["target"], format!("signal:{name}"));
        }
        assert_eq!(flow.bench.run.unused_signals(), BTreeMap::new());
        flow.say(json!({"end": {}}));
        assert_eq!(flow.view()["status"], "completed");
    }
}

#[test]
fn a_wait_shows_its_name_and_takes_an_answer_to_its_address() {
    let mut flow = Flow::new();
    flow.say(json!({"calls": [wait(1, "anna@example.com")]}));
    let step = flow.bench.run.step(flow.bench.index("order.signal.1"));
    assert_eq!(step.unwrap().question.as_deref(), Some("anna@example.com"));
    flow.turn([answer("order.signal.1", json!(7))]);
    let received = &flow.last.records[0].event;
    assert!(
        matches!(received, Event::SignalReceived { name, .. } if &**name == "anna@example.com")
    );
    assert_eq!(flow.item("1")["output"], 7);
}

#[test]
fn an_empty_or_a_longer_name_is_refused() {
    let mut flow = Flow::new();
    for (id, name) in [String::new(), "ä".repeat(128)].iter().enumerate() {
        let told = flow.say(json!({"calls": [wait(id, name)]}));
        let problem = format!("must have 1 to 255 bytes, and this one has {}", name.len());
        let message = told["record"][0]["error"]["message"].to_string();
        assert!(message.contains(&problem), "{told}");
        assert!(flow.try_turn([signal(name, json!(1))])[0].is_err());
    }
}

#[test]
fn names_that_are_no_ids_share_a_form() {
    let mut flow = Flow::new();
    flow.is_checked = false;
    let waits = (0..=FORMS).map(|id| wait(id, &format!("order.{id}")));
    flow.say(json!({"calls": Vec::from_iter(waits)}));
    assert_eq!(flow.bench.run.plan.as_ref().unwrap().form_count(), 1);
    flow.turn([signal("order.1000", json!(1))]);
    assert_eq!(flow.item("1000")["output"], 1);
}

#[test]
fn a_name_that_reads_like_a_link_answers_no_question() {
    let plan = json!({"steps": [
        {"id": "order", "workflow": "order"},
        {"id": "page", "for_each": [1], "depends_on": ["order"], "steps": [{"id": "ok", "wait": {"approval": "Pay?"}}]},
    ]});
    let yes = json!({"approved": true});
    let link = SignalTo::Link(Box::new(LinkTarget {
        place: LinkPlace::read("ok@page.0").unwrap(),
        step: None,
        attempt: None,
    }));
    for (sent, status) in [
        (signal("ok@page.0", yes.clone()), StepStatus::Waiting),
        (send(link, yes, SignalKind::Any), StepStatus::Completed),
    ] {
        let mut flow = Flow::of(&plan, Limits::default());
        flow.turn([sent]);
        flow.crash();
        flow.say(json!({"end": {}}));
        assert_eq!(flow.status("page.0.ok"), status);
    }
}

#[test]
fn a_plan_keeps_its_rule() {
    let plan = |name| json!({"steps": [{"id": "a", "wait": {"signal": name}}]});
    assert!(Plan::load(&Json::from_value(&plan("order.paid"))).is_err());
    let mut flow = Flow::of(&plan("paid"), Limits::default());
    let refused = flow.try_turn([signal("paid@a", json!(1))]);
    assert!(matches!(refused[0], Err(Rejected::NoSuchWait { .. })));
}

#[test]
fn a_fork_keeps_each_signal_under_its_name() {
    let mut flow = Flow::new();
    let waits = json!({"calls": [wait(1, "a.1"), wait(2, "a.2")]});
    flow.say(waits.clone());
    flow.turn([signal("a.2", json!(2))]);
    flow.turn([Input::Cancel]);
    flow.say(json!({}));
    let mut fork = flow.fork(&order(json!({})), &[]);
    fork.say(waits);
    assert_eq!(fork.item("1")["output"], Value::Null);
    fork.turn([signal("a.1", json!(1))]);
    assert_eq!(["1", "2"].map(|id| fork.item(id)["output"].take()), [1, 2]);
}
