//! Loops that are malformed, and names that only loops know.

use super::*;

/// A step that calls a tool is refused with these fields, for one thing each.
#[track_caller]
fn each_refused(cases: &[(Value, &str, &str)]) {
    for (fields, path, message) in cases {
        let path = format!("steps[1].{path}");
        refused(second(fields.clone()), &path, message);
    }
}

#[test]
fn a_for_each_needs_a_list() {
    let needed = "must be a list, or ${...} that gives one";
    each_refused(&[
        (json!({"for_each": "abc"}), "for_each", needed),
        (
            json!({"for_each": "items: ${input.list}"}),
            "for_each",
            needed,
        ),
        (json!({"for_each": 5}), "for_each", "not a number"),
        (json!({"for_each": true}), "for_each", "not a boolean"),
        (json!({"for_each": {}}), "for_each", "not an object"),
        (
            json!({"for_each": "${steps.zz.output}"}),
            "for_each",
            "unknown step \"zz\"",
        ),
        (
            json!({"for_each": "${item}"}),
            "for_each",
            "\"item\" is known only inside a for_each",
        ),
        (
            json!({"for_each": "${steps.b.output}"}),
            "for_each",
            "step \"b\" refers to itself",
        ),
    ]);
}

#[test]
fn bounds_of_a_for_each_are_checked() {
    for (count, got) in [
        (json!(0), "0"),
        (json!(-1), "-1"),
        (json!(1.5), "1.5"),
        (json!("2"), "\"2\""),
    ] {
        let fields = json!({"for_each": [1], "max_parallel": count});
        let message = format!("must be a whole number from 1, not {got}");
        each_refused(&[(fields, "max_parallel", message.as_str())]);
    }
    for tolerated in [
        json!(-1),
        json!(1.5),
        json!("some"),
        json!("3"),
        json!("110%"),
        json!("-1%"),
        json!("NaN%"),
        json!([1]),
    ] {
        let message = format!("a share such as \"10%\", or \"all\", not {tolerated}");
        let fields = json!({"for_each": [1], "tolerate": tolerated});
        each_refused(&[(fields, "tolerate", message.as_str())]);
    }
}

#[test]
fn an_until_needs_a_condition_and_bounds() {
    each_refused(&[
        (
            json!({"until": 5}),
            "until",
            "must be an expression that gives true or false",
        ),
        (json!({"until": ""}), "until", "the expression is empty"),
        (
            json!({"until": "output >"}),
            "until",
            "is not an expression",
        ),
        (
            json!({"until": "outptu.done"}),
            "until",
            "unknown name \"outptu\"",
        ),
        (
            json!({"until": "true", "every": 5}),
            "every",
            "must be a duration such as \"5s\", not a number",
        ),
        (
            json!({"until": "true", "every": "5 seconds"}),
            "every",
            "invalid duration \"5 seconds\"",
        ),
        (
            json!({"until": "true", "max_turns": 0}),
            "max_turns",
            "must be a whole number from 1 to 1000000, not 0",
        ),
        (
            json!({"until": "true", "max_turns": 2_000_000}),
            "max_turns",
            "not 2000000",
        ),
    ]);
}

#[test]
fn a_step_has_one_loop_and_the_fields_of_that() {
    each_refused(&[
        (
            json!({"for_each": [1], "until": "true"}),
            "until",
            "cannot be combined with \"for_each\": put one of the two loops into a group",
        ),
        (
            json!({"max_parallel": 2}),
            "max_parallel",
            "works only with \"for_each\"",
        ),
        (
            json!({"tolerate": 1}),
            "tolerate",
            "works only with \"for_each\"",
        ),
        (json!({"every": "5s"}), "every", "works only with \"until\""),
        (
            json!({"max_turns": 5}),
            "max_turns",
            "works only with \"until\"",
        ),
        (
            json!({"for_each": [1], "every": "5s"}),
            "every",
            "works only with \"until\"",
        ),
        (
            json!({"until": "true", "tolerate": "all"}),
            "tolerate",
            "works only with \"for_each\"",
        ),
    ]);
}

#[test]
fn names_of_loops_are_known_only_inside_of_them() {
    let in_each = "is known only inside a for_each";
    let in_until = "is known only inside a loop with until";
    for (word, place) in [
        ("item", in_each),
        ("index", in_each),
        ("turn", in_until),
        ("last", in_until),
        ("output", "is known only in the condition of an until"),
    ] {
        let input = json!({"x": format!("${{{word}}}")});
        let message = format!("\"{word}\" {place}");
        each_refused(&[(json!({ "input": input }), "input.x", message.as_str())]);
    }
    each_refused(&[
        // The condition is one of the whole loop.
        (
            json!({"for_each": [1], "when": "item > 0"}),
            "when",
            in_each,
        ),
        (
            json!({"for_each": [1], "input": {"x": "${turn}"}}),
            "input.x",
            in_until,
        ),
        (
            json!({"for_each": ["a"], "input": {"x": "${steps[item].output}"}}),
            "input.x",
            "name in depends_on every step that it may be",
        ),
    ]);
}
