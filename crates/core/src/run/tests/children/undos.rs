//! Undos, and retries after them, do the same with child runs as without.

use super::*;

/// The calls of a run whose `end` fails, and of its retry, in which `book` gives another id.
fn calls(each: &Value, child_runs: Value) -> String {
    let plan = json!({"steps": [
        {"id": "book", "tool": "echo", "input": {"id": 1, "to": "Rome"}, "undo": {"tool": "echo"}},
        {"id": "each", "depends_on": ["book"], "for_each": [0, 1, 2], "max_parallel": 1, "child_runs": child_runs},
        {"id": "end", "depends_on": ["each"], "tool": "echo"},
    ]});
    let mut family = Family::new(&with(plan, &[("each", each.clone())]));
    family.finish(failing("end"));
    family.tell(Input::Retry(Box::default()));
    result(family.finish(|_| ok(&json!({"id": 2, "to": "Rome"}))));
    family.called.join(" ")
}

#[test]
fn slices_make_the_same_calls_as_a_plain_loop() {
    let undo = json!({"tool": "echo", "input": {"of": "${key}"}});
    for each in [
        json!({"tool": "echo", "undo": undo}),
        json!({"tool": "echo", "input": {"to": "${steps.book.output.to}"}}),
        json!({"tool": "echo", "input": {"id": "${steps.book.output.id}"}}),
        json!({"steps": [{"id": "a", "tool": "echo", "undo": undo}, {"id": "b", "depends_on": ["a"], "tool": "echo", "input": {"fail": "${item == 2}"}}]}),
    ] {
        for size in [1, 2] {
            assert_eq!(
                calls(&each, json!(size)),
                calls(&each, json!(false)),
                "{each}"
            );
        }
    }
}

#[test]
fn never_repeats_an_unknown_outcome_for_a_new_input() {
    let mut plan = with(
        one_child(),
        &[("sub", json!({"input": {"n": "${steps.book.output}"}}))],
    );
    plan["plans"]["two"]["steps"][0]["delivery"] = json!("at_most_once");
    plan["steps"]
        .as_array_mut()
        .unwrap()
        .push(json!({"id": "book", "tool": "echo", "undo": {"tool": "echo"}}));
    let mut family = Family::new(&plan);
    family.finish(|start| {
        if start.delivery == Delivery::AtMostOnce {
            failed(ErrorKind::Timeout)
        } else {
            ok(&json!(1))
        }
    });
    family.tell(Input::Retry(Box::default()));
    assert!(
        family
            .finish(|_| ok(&json!(2)))
            .error()
            .contains("the outcome of its step a is unknown")
    );
    assert_eq!(family.called.join(" "), "book a book:undo book book:undo");
}

#[test]
fn shows_and_repeats_the_failed_undo_of_a_child() {
    let mut plan = one_child();
    plan["plans"]["two"]["steps"][0]["undo"] = json!({"tool": "echo", "input": {"fail": true}});
    let mut family = Family::new(&plan);
    assert_eq!(
        family
            .finish(failing("b"))
            .run
            .undo_counts()
            .unwrap()
            .failed,
        1
    );
    family.tell(Input::Control(Control::Undo));
    assert_eq!(
        family
            .finish(|_| ok(&json!(1)))
            .run
            .undo_counts()
            .unwrap()
            .failed,
        0
    );
    assert_eq!(family.called.join(" "), "a b a:undo a:undo");
}

#[test]
fn undoes_children_in_the_reverse_order_of_their_ends() {
    let plan = json!({"steps": [
        {"id": "each", "for_each": [0, 1, 2, 3], "child_runs": 2, "tool": "echo", "undo": {"tool": "echo"}},
        {"id": "beside", "tool": "echo", "undo": {"tool": "echo"}},
        {"id": "end", "depends_on": ["each", "beside"], "tool": "echo"},
    ]});
    for (completed, undone) in [
        (
            "each.0 each.1 beside each.3 each.2",
            "each.2 each.3 beside each.1 each.0",
        ),
        (
            "beside each.3 each.2 each.0 each.1",
            "each.1 each.0 each.2 each.3 beside",
        ),
        // The children overlap, and the second one ends first.
        (
            "each.0 each.2 each.3 beside each.1",
            "each.1 each.0 beside each.3 each.2",
        ),
    ] {
        let mut family = Family::new(&plan);
        for address in completed.split(' ') {
            family.flush();
            let mut calls = family.calls.iter();
            let position = calls.position(|(_, start)| start.address.as_str() == address);
            family.end_call(position.unwrap(), echo);
            family.flush();
        }
        family.end_call(0, failing("end"));
        for address in undone.split(' ') {
            family.flush();
            let calls = family
                .calls
                .iter()
                .map(|(_, start)| start.address.to_string());
            assert_eq!(
                Vec::from_iter(calls),
                [format!("{address}:undo")],
                "{completed}"
            );
            family.end_call(0, echo);
        }
        assert_eq!(family.finish(echo).run.phase, Phase::Failed);
    }
}

#[test]
fn undoes_a_slice_when_its_loop_has_not_begun_again() {
    let undo = json!({"tool": "echo"});
    let mut family = Family::new(&json!({"steps": [
        {"id": "book", "tool": "echo", "undo": undo},
        {"id": "each", "depends_on": ["book"], "for_each": [0], "child_runs": 1, "tool": "echo", "undo": undo},
        {"id": "end", "depends_on": ["each"], "tool": "echo"},
    ]}));
    family.finish(|start| match start.address.as_str() {
        "end" | "each.0:undo" => failed(ErrorKind::Permanent),
        _ => echo(start),
    });
    family.called.clear();
    family.tell(Input::Retry(Box::default()));
    let counts = family.finish(failing("book")).run.undo_counts().unwrap();
    assert_eq!((counts.completed, counts.failed), (1, 0));
    assert_eq!(family.called.join(" "), "book each.0:undo");
}
