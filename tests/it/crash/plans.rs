//! The plans that a child carries out: chains, diamonds and fans of effects, groups, loops, other plans,
//! waits, and values that are stored apart.

use serde_json::{Value, json};

/// The signal that these plans wait for.
pub(crate) const SIGNAL: &str = "go";

/// A mix of shapes, by number. With `lying`, effects that are made with what a pure step has drawn claim to
/// be pure as well.
pub(crate) fn plan(number: usize, lying: bool) -> Value {
    match number % 10 {
        0 => {
            let mut steps = vec![effect("s0", &[])];
            for i in 1..6 {
                let before = format!("s{}", i - 1);
                steps.push(effect(&format!("s{i}"), &[before.as_str()]));
            }
            json!({ "steps": steps })
        }
        1 => json!({ "steps": [
            effect("top", &[]),
            effect("left", &["top"]),
            effect("right", &["top"]),
            effect("bottom", &["left", "right"]),
        ] }),
        2 => {
            let all: Vec<String> = (0..12).map(|i| format!("f{i}")).collect();
            let all: Vec<&str> = all.iter().map(String::as_str).collect();
            let mut steps: Vec<Value> = all.iter().map(|id| effect(id, &[])).collect();
            steps.push(effect("join", &all));
            json!({ "steps": steps })
        }
        3 => json!({ "steps": [
            { "id": "flaky", "tool": "fail", "input": { "times": 1 },
              "retry": { "max_attempts": 50, "initial": "1ms", "max": "5ms" } },
            { "id": "once", "tool": "effect", "input": {}, "delivery": "at_most_once",
              "on_error": "continue", "depends_on": ["flaky"] },
            effect("after", &["once"]),
        ] }),
        4 => json!({ "steps": [
            effect("before", &[]),
            { "id": "todo", "tool": "todo_store", "depends_on": ["before"],
              "input": { "action": "add", "text": format!("todo {number}") } },
            effect("after", &["todo"]),
        ] }),
        5 => mixed(lying),
        6 => items(lying),
        7 => talk(),
        8 => documents(),
        _ => orders(),
    }
}

fn effect(id: &str, after: &[&str]) -> Value {
    json!({ "id": id, "tool": "effect", "input": {}, "depends_on": after })
}

/// Pure steps and steps with effects in turn: `e1` sees what `d1` has drawn.
fn mixed(lying: bool) -> Value {
    let mut steps = Vec::new();
    for n in 0..4 {
        let after = if n == 0 {
            json!([])
        } else {
            json!([format!("e{}", n - 1)])
        };
        let again = format!("${{steps.first{n}.output.drawn}}");
        let seen = format!("${{steps.d{n}.output.drawn}}");
        steps.push(json!({ "id": format!("first{n}"), "tool": "draw", "depends_on": after }));
        steps.push(json!({ "id": format!("d{n}"), "tool": "draw", "input": { "of": again } }));
        steps.push(json!({
            "id": format!("e{n}"), "tool": "effect", "input": { "seen": seen }, "pure": lying
        }));
    }
    json!({ "steps": steps })
}

/// Pure steps and a step with an effect for each item of a list, three items at a time. Then, for each of their
/// outputs, an effect that may be lost and must not be repeated.
fn items(lying: bool) -> Value {
    json!({ "steps": [
        { "id": "page", "for_each": [0, 1, 2, 3, 4], "max_parallel": 3, "steps": [
            { "id": "first", "tool": "draw" },
            { "id": "d", "tool": "draw", "input": { "of": "${steps.first.output.drawn}" } },
            { "id": "e", "tool": "effect", "pure": lying,
              "input": { "of": "${item}", "seen": "${steps.d.output.drawn}" } },
        ] },
        { "id": "once", "for_each": "${steps.page.output | map(attribute='of') | list}",
          "tolerate": "all", "tool": "effect", "delivery": "at_most_once",
          "input": { "of": "${item}" } },
    ] })
}

/// A poll, turns that each wait for a signal, and two waits that last only a moment: what is sent to them may
/// come too late.
fn talk() -> Value {
    let late = |id: &str| {
        json!({ "id": id, "depends_on": ["chat"], "timeout": "20ms",
                "wait": { "signal": SIGNAL, "default": null } })
    };
    json!({ "steps": [
        { "id": "poll", "tool": "effect", "until": "output.turn >= 3", "every": "1ms" },
        { "id": "chat", "depends_on": ["poll"], "until": "turn >= 3", "steps": [
            { "id": "word", "wait": { "signal": SIGNAL } },
            effect("made", &["word"]),
        ] },
        late("late"),
        late("later"),
    ] })
}

/// Another plan for each of three orders, with a pause and a question, and a group behind them.
fn orders() -> Value {
    json!({
        "plans": { "order": { "input": { "of": 0 }, "steps": [
            { "id": "pause", "wait": "20ms" },
            { "id": "well", "depends_on": ["pause"], "wait": { "ask": "Is order ${input.of} well?" } },
            { "id": "ship", "depends_on": ["well"], "tool": "effect", "input": { "of": "${input.of}" } },
        ] } },
        "steps": [
            { "id": "orders", "for_each": [7, 8, 9], "plan": "order", "input": { "of": "${item}" } },
            { "id": "bill", "depends_on": ["orders"], "steps": [
                effect("write", &[]),
                effect("post", &["write"]),
            ] },
        ],
    })
}

/// Large values, one that all such runs have and two of each run's own. They are read again behind a signal.
fn documents() -> Value {
    json!({ "steps": [
        { "id": "fetch", "for_each": ["${'shared' * 3000}", "${run.id * 500}", "${run.id * 1000}"],
          "tool": "effect", "input": { "of": "${item}" } },
        { "id": "word", "depends_on": ["fetch"], "wait": { "signal": SIGNAL } },
        { "id": "file", "depends_on": ["word"], "for_each": "${steps.fetch.output | map(attribute='of') | list}",
          "tool": "effect", "input": { "of": "${item}" } },
    ] })
}
