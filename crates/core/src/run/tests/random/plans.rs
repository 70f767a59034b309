//! Random plans with groups, loops and waits.

use std::fmt;

use proptest::prelude::*;
use serde_json::{Value, json};

#[derive(Clone, Debug)]
struct Shape {
    /// Which of the earlier steps a step waits for, as bits; a higher one makes it pure.
    after: u16,
    options: u16,
}

/// A plan that a failed test prints as JSON.
#[derive(Clone)]
pub(crate) struct RandomPlan(pub(crate) Value);

impl fmt::Debug for RandomPlan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

pub(crate) fn plans() -> impl Strategy<Value = RandomPlan> {
    let step = (any::<u16>(), any::<u16>()).prop_map(|(after, options)| Shape { after, options });
    prop::collection::vec(step, 1..9).prop_map(|shapes| RandomPlan(plan_of(&shapes)))
}

fn plan_of(shapes: &[Shape]) -> Value {
    let named = json!({ "input": { "n": 0 }, "steps": steps_of(&shapes[..shapes.len().min(2)], 3), "output": "${input.n}" });
    json!({ "steps": steps_of(shapes, 0), "plans": { "named": named } })
}

/// Makes something else of a call: a group, a loop, a wait. `seed` is different for each step.
fn dress(step: &mut Value, seed: u16, depth: usize) {
    if depth > 2 || seed.is_multiple_of(2) {
        return;
    }
    let inner = || {
        let shape = |factor: u16| Shape {
            after: seed.wrapping_mul(factor),
            options: seed.wrapping_mul(factor + 2).rotate_left(5),
        };
        steps_of(&[shape(7), shape(13)], depth + 1)
    };
    let kept = ["id", "depends_on", "when", "on_error"].into_iter();
    let mut dressed: Value = kept
        .filter_map(|name| Some((name, step.get(name)?.clone())))
        .collect();
    match (seed >> 1) % 11 {
        0 => dressed["steps"] = json!(inner()),
        1 => {
            dressed["steps"] = json!(inner());
            dressed["timeout"] = json!("60ms");
        }
        2 => {
            dressed["steps"] = json!(inner());
            dressed["for_each"] = json!([1, 2, 3]);
            dressed["max_parallel"] = json!(1 + seed % 3);
            dressed["tolerate"] = json!(seed % 5 / 3);
        }
        3 => {
            dressed["steps"] = json!(inner());
            dressed["until"] = json!("turn == 2 or output == last");
            if seed & 256 != 0 {
                dressed["every"] = json!("10ms");
            }
        }
        4 => {
            step["for_each"] = json!("${range(3)}");
            step["input"]["item"] = json!("${item}");
            step["max_parallel"] = json!(2);
            return;
        }
        5 => {
            step["until"] = json!("output == 'done' or output.n is even");
            step["max_turns"] = json!(3);
            return;
        }
        6 => {
            dressed["wait"] = json!({"signal": "ping", "default": 0});
            dressed["timeout"] = json!("30ms");
        }
        7 => {
            dressed["wait"] = json!({"approval": "Well?"});
            dressed["timeout"] = json!("200ms");
        }
        8 => {
            dressed["wait"] = json!({"ask": "And ${item}?", "default": "${item}"});
            dressed["for_each"] = json!([1, 2]);
            dressed["timeout"] = json!("200ms");
        }
        9 => {
            dressed["plan"] = json!("named");
            dressed["input"] = json!({"n": seed});
        }
        _ => dressed["wait"] = json!("20ms"),
    }
    *step = dressed;
}

fn steps_of(shapes: &[Shape], depth: usize) -> Vec<Value> {
    shapes
        .iter()
        .enumerate()
        .map(|(n, shape)| {
            let after: Vec<String> = (0..n)
                .filter(|earlier| shape.after & (1 << earlier) != 0)
                .map(|earlier| format!("s{earlier}"))
                .collect();
            let once = shape.options & 7 == 0;
            let mut step = json!({"id": format!("s{n}"), "tool": "echo", "input": {"n": n},
                "depends_on": after});
            if once {
                step["delivery"] = json!("at_most_once");
            } else {
                let attempts = 1 + (shape.options >> 3) % 3;
                let initial = if shape.options & 64 == 0 {
                    "0ms"
                } else {
                    "20ms"
                };
                step["retry"] = json!({"max_attempts": attempts, "initial": initial});
            }
            if !once && shape.after & 0x300 != 0 {
                step["pure"] = json!(true);
            }
            if shape.options & 128 != 0 {
                step["on_error"] = json!("continue");
            }
            match (shape.options >> 8) % 6 {
                0 => step["when"] = json!("false"),
                1 if !after.is_empty() => {
                    step["when"] = json!(format!("steps.{}.status == 'completed'", after[0]));
                }
                2 if !after.is_empty() => {
                    let output = format!("${{steps.{}.output}}", after[0]);
                    step["input"] = json!({ "of": output });
                }
                _ => {}
            }
            dress(&mut step, shape.options ^ shape.after.rotate_left(3), depth);
            if shape.after % 7 < 2 {
                step["undo"] = json!({"tool": "echo", "input": {"key": "${key}"},
                    "retry": {"initial": "10ms"}});
            }
            step
        })
        .collect()
}
