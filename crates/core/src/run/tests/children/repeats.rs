//! A retry after undos calls a completed `at_most_once` step again only if it names the step. The same holds in child
//! runs.

use super::*;

/// A run that has booked, paid, failed in `end`, and undone the booking. `pay` is the step between.
fn undone(pay: Value) -> Family {
    let plan = json!({
        "steps": [
            {"id": "book", "tool": "echo", "undo": {"tool": "echo"}},
            {"id": "pay", "depends_on": ["book"]},
            {"id": "end", "depends_on": ["pay"], "tool": "echo"},
        ],
        "plans": {
            "outer": {"input": {"n": 0}, "steps": [{"id": "sub", "plan": "inner", "child_runs": true, "input": {"n": "${input.n}"}}]},
            "inner": {"input": {"n": 0}, "steps": [{"id": "card", "tool": "echo", "delivery": "at_most_once", "input": {"n": "${input.n}"}}]},
        },
    });
    let mut family = Family::new(&with(plan, &[("pay", pay)]));
    family.finish(|start| match start.address.as_str() {
        "end" => failed(ErrorKind::Permanent),
        _ => ok(&json!(1)),
    });
    family
}

fn payment() -> Value {
    json!({"tool": "echo", "delivery": "at_most_once", "input": {"n": "${steps.book.output}"}})
}

fn repeating(steps: &[&str]) -> Input {
    Input::Retry(Box::new(RetryOptions {
        repeat: steps.iter().map(ToString::to_string).collect(),
        ..RetryOptions::default()
    }))
}

/// The calls of a retry in which each call returns `booking`.
fn calls_of(family: &mut Family, retry: Input, booking: u32) -> String {
    family.called.clear();
    family.tell(retry);
    let parent = family.finish(|_| ok(&json!(booking)));
    assert_eq!(parent.read_back(), parent.run);
    family.called.join(" ")
}

#[test]
fn pays_again_only_when_the_retry_names_the_step() {
    let input = json!({"n": "${steps.book.output}"});
    let each = |child_runs: Value| json!({"for_each": [0], "child_runs": child_runs, "tool": "echo", "delivery": "at_most_once", "input": input});
    for (pay, name, call) in [
        (payment(), "pay", "pay"),
        (each(json!(false)), "pay.0", "pay.0"),
        (each(json!(1)), "pay.0", "pay.0"),
        (
            json!({"plan": "inner", "input": input}),
            "pay.card",
            "pay.card",
        ),
        (
            json!({"plan": "outer", "child_runs": true, "input": input}),
            "pay",
            "card",
        ),
    ] {
        for named in [name, "pay"] {
            let mut family = undone(pay.clone());
            for booking in [2, 3] {
                let calls = calls_of(&mut family, repeating(&[]), booking);
                assert_eq!(calls, "book book:undo", "{pay}");
                let error = family.parent().error();
                assert!(error.contains(&format!("(--repeat {name})")), "{error}");
                assert_eq!(error.matches("--repeat").count(), 1, "{error}");
            }
            let calls = calls_of(&mut family, repeating(&[named]), 4);
            assert_eq!(calls, format!("book {call} end"), "{pay}");
            result(family.parent());
        }
    }
}

#[test]
fn repeat_holds_for_one_retry_and_survives_a_crash() {
    let mut family = undone(payment());
    family.called.clear();
    family.tell(repeating(&["pay"]));
    family.crash(family.root);
    family.finish(|start| match start.address.as_str() {
        "end" => failed(ErrorKind::Permanent),
        _ => ok(&json!(2)),
    });
    assert_eq!(family.called.join(" "), "book book pay end book:undo");
    assert_eq!(calls_of(&mut family, repeating(&[]), 3), "book book:undo");
}

#[test]
fn keeps_a_named_step_when_its_input_is_the_same() {
    let mut family = undone(payment());
    assert_eq!(calls_of(&mut family, repeating(&["pay"]), 1), "book end");
}

#[test]
fn assumes_a_step_that_was_not_called_again() {
    let mut family = undone(payment());
    calls_of(&mut family, repeating(&[]), 2);
    let options = RetryOptions {
        assume: [("pay".to_owned(), Json::null())].into(),
        ..RetryOptions::default()
    };
    let retry = Input::Retry(Box::new(options));
    assert_eq!(calls_of(&mut family, retry, 3), "book end");
}

#[test]
fn calls_again_when_the_step_was_undone_or_may_repeat() {
    for (field, value) in [
        ("undo", json!({"tool": "echo"})),
        ("delivery", json!("at_least_once")),
    ] {
        let mut pay = payment();
        pay[field] = value;
        assert_eq!(
            calls_of(&mut undone(pay), repeating(&[]), 2),
            "book pay end"
        );
    }
}

#[test]
fn names_the_other_steps_that_may_need_repeat() {
    let mut pay = payment();
    pay["for_each"] = json!([0, 1]);
    pay["max_parallel"] = json!(1);
    let mut family = undone(pay);
    calls_of(&mut family, repeating(&[]), 2);
    let error = family.parent().error();
    assert!(error.ends_with("may hold for pay.1"), "{error}");
}

#[test]
fn refuses_to_repeat_a_step_that_stays_completed() {
    let mut family = undone(json!({"tool": "echo", "delivery": "at_most_once", "depends_on": []}));
    let parent = family.runs.get_mut(&family.root).unwrap();
    let (_, answers) = parent.try_turn([repeating(&["pay"])]);
    assert!(matches!(answers[..], [Err(Rejected::RetryOptions(_))]));
}
