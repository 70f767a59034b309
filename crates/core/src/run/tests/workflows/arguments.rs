//! What local calls change in their arguments, and the values that SDKs record beside them.

use super::*;
use crate::replay::Options;
use crate::run::view::{outline_view, step_detail_view};

fn changes(text: &str) -> Value {
    json!([{"path": "history", "items": [text]}, {"path": "ctx.account", "value": 1}, {"path": "history"}])
}

/// The result with these changes.
fn changing(mut result: Value, text: &str) -> Value {
    result["changes"] = changes(text);
    json!({ "results": [result] })
}

fn attempt(mut result: Value, number: u32) -> Value {
    result["attempt"] = json!(number);
    result
}

/// A small text, and one that is stored apart.
fn texts() -> [String; 2] {
    ["private".to_owned(), "private".repeat(5_000)]
}

#[test]
fn changes_come_back_with_the_record_and_people_see_only_their_paths() {
    for text in texts() {
        let mut flow = Flow::new();
        flow.say(json!({"calls": [local("a", "add")]}));
        let told = flow.say(changing(done("a"), &text));
        assert_eq!(names(&flow.last), ["step_completed", "changes_recorded"]);
        assert_eq!(
            told["record"][0],
            json!({"id": "a", "seq": told["record"][0]["seq"], "same": true})
        );
        assert_eq!(flow.bench.run.payload_bytes() > 0, text.len() > 100);
        flow.say(changing(done("a"), "a repeat"));
        flow.crash();
        assert_eq!(flow.item("a")["changes"], changes(&text));

        flow.say(json!({"end": {}}));
        assert_eq!(
            flow.view()["execution_log"][2]["changes"],
            json!(["history", "ctx.account"])
        );
        let fork = flow.fork(&order(json!({})), &[]);
        for Bench { run, records, .. } in [&flow.bench, &fork.bench] {
            let step = run.find("order.add.1").unwrap();
            for shown in [
                serde_json::to_string(&Vec::from_iter(event_views(run, records))),
                serde_json::to_string(&outline_view(run, "n")),
                serde_json::to_string(&step_detail_view(run, records, step)),
            ] {
                let shown = shown.unwrap();
                assert!(shown.contains("ctx.account"), "{shown}");
                assert!(
                    !shown.contains("private") && !shown.contains("$payload"),
                    "{shown:.2000}"
                );
            }
        }
    }
}

#[test]
fn each_result_replaces_the_changes_and_a_lost_attempt_leaves_them() {
    let mut flow = Flow::new();
    let call = json!({"calls": [option(local("a", "add"), "retry", json!({"max_attempts": 9}))]});
    let fail = |flow: &mut Flow, number, text| {
        flow.say(call.clone());
        flow.say(changing(attempt(raised("a", "transient"), number), text));
        flow.pass(600);
    };
    fail(&mut flow, 1, "first");
    assert_eq!(
        (
            flow.item("a")["changes"].take(),
            flow.item("a")["seq"].take()
        ),
        (changes("first"), Value::Null)
    );
    fail(&mut flow, 2, "second");
    flow.say(call.clone());
    flow.kill();
    assert_eq!(flow.item("a")["changes"], changes("second"));
    assert_eq!(flow.say(call)["start"][0]["attempt"], 4);
    flow.say(json!({"results": [attempt(done("a"), 4)]}));
    assert_eq!(flow.item("a")["changes"], Value::Null);
    assert_eq!(flow.view()["execution_log"][2].get("changes"), None);
}

#[test]
fn a_result_without_changes_stores_nothing() {
    let mut flow = Flow::new();
    flow.say(json!({"calls": [local("a", "add")]}));
    flow.say(json!({"results": [{"id": "a", "attempt": 1, "changes": []}]}));
    assert_eq!(names(&flow.last), ["step_completed"]);
}

#[test]
fn changes_that_cannot_be_stored_give_a_warning_and_fail_nothing() {
    let small = |payload_bytes, run_bytes| Limits {
        payload_bytes,
        run_bytes,
        ..Limits::default()
    };
    for (limits, sent, part) in [
        (
            small(1_000, 1 << 20),
            changes(&"x".repeat(5_000)),
            "history, ctx.account exceed limits.payload_bytes",
        ),
        (
            small(1 << 20, 4_000),
            changes(&"x".repeat(5_000)),
            "limits.run_bytes",
        ),
        (
            Limits::default(),
            json!([{"path": 1}]),
            "not a list of objects with a path",
        ),
    ] {
        let mut flow = Flow::of(&order(json!({})), limits);
        flow.say(json!({"calls": [once("a", "add")]}));
        let told = flow
            .say(json!({"results": [{"id": "a", "attempt": 1, "ahead": true, "changes": sent}]}));
        assert_eq!(told["record"][0]["same"], true);
        let warning = &told["warnings"][0];
        assert_eq!(
            [&warning["kind"], &warning["step"]],
            ["unrecorded_change", "order.add.1"]
        );
        assert!(
            warning["message"].as_str().unwrap().contains(part),
            "{warning}"
        );
        assert_eq!(flow.item("a")["changes"], Value::Null);
    }
}

#[test]
fn changes_count_for_the_size_of_a_page() {
    let mut flow = Flow::new();
    for id in ["a", "b"] {
        flow.say(json!({"calls": [local(id, "add")]}));
        flow.say(changing(done(id), &texts()[1]));
    }
    let code = flow.bench.index("order:code");
    let page = &flow
        .turn([entry_input(code, Attempt(1), Entry::default(), 10_000)])
        .answers[0];
    assert_eq!((page.more, page.record.len()), (true, 1));
}

/// A failed run: `a` has completed, the failure of `b` was handled, and that of `c` was not.
fn failed_run(text: &str) -> Flow {
    let mut flow = Flow::new();
    for result in [
        done("a"),
        raised("b", "permanent"),
        raised("c", "permanent"),
    ] {
        let id = result["id"].as_str().unwrap().to_owned();
        flow.say(json!({"calls": [local(&id, &id)]}));
        flow.say(changing(result, &format!("{id} {text}")));
    }
    flow.raise();
    flow
}

#[test]
fn retries_and_forks_have_the_changes_of_the_calls_that_they_keep() {
    for text in texts() {
        let mut flow = failed_run(&text);
        let mut fork = flow.fork(&order(json!({})), &[]);
        let mut second = fork.fork(&order(json!({})), &[]);
        flow.turn([retry(json!({}))]);
        for flow in [&mut flow, &mut fork, &mut second] {
            assert_eq!(
                ["a", "b", "c"].map(|id| flow.item(id)["changes"].take()),
                [
                    changes(&format!("a {text}")),
                    changes(&format!("b {text}")),
                    Value::Null
                ]
            );
        }
    }
}

#[test]
fn a_replay_has_the_changes_also_of_a_call_that_it_finds_by_its_input() {
    for text in texts() {
        let mut replay = failed_run(&text).replay(&Options::default());
        for id in ["a", "c"] {
            let other = format!("{id}2");
            replay.say(
                json!({"unreached": ["a", "b"], "calls": [member(local(id, id), "id", &other)]}),
            );
            assert_eq!(
                replay.item(&other)["changes"],
                changes(&format!("{id} {text}"))
            );
        }
        assert_eq!(replay.item("b")["changes"], changes(&format!("b {text}")));
    }
}

#[test]
fn a_record_of_values_alone_goes_into_retries_forks_and_replays() {
    let value = |id: &str| json!({"values": [{"id": id, "value": id}]});
    let mut flow = Flow::new();
    flow.say(value("rules"));
    flow.say(value("origin:pay"));
    flow.raise();
    let mut fork = flow.fork(&order(json!({})), &[]);
    let mut replay = flow.replay(&Options::default());
    flow.turn([retry(json!({}))]);
    for flow in [&mut flow, &mut fork, &mut replay] {
        assert!(flow.bench.run.has_record(flow.bench.index("order:code")));
        flow.say(value("order.1:"));
        for id in ["rules", "origin:pay", "order.1:"] {
            assert_eq!(flow.item(id)["value"], id);
        }
        flow.say(json!({"end": {}}));
        assert_eq!(flow.bench.run.status(), RunStatus::Completed);
    }
    assert_eq!(replay.bench.case_record().calls.len(), 0);
}
