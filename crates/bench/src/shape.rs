//! The plans that are measured. Every step calls `echo`, so that what is measured is Crane.

use std::fmt;
use std::str::FromStr;

use serde_json::{Value, json};

/// Most steps of a plan.
const STEPS: usize = 10_000;

/// What the DAG of a plan looks like.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Shape {
    /// A chain of this many steps, each with the previous step's output as its input.
    Chain(usize),
    /// A chain of this many steps with effects. Each waits until the one before is on disk.
    Effects(usize),
    /// One step, two that take its output, one that takes both of theirs.
    Diamond,
    /// One step, then this many that wait for it, then one that waits for all of those.
    Fanout(usize),
    /// Of ten runs, six chains of 5, three diamonds and a fan of 20.
    Mixed,
}

/// An invalid name of a shape.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "it must be chain:N, effects:N, diamond, fanout:N or mixed, with N from 1 to {}",
    STEPS - 2
)]
pub struct ShapeError;

impl FromStr for Shape {
    type Err = ShapeError;

    fn from_str(text: &str) -> Result<Self, ShapeError> {
        let size = |number: &str| match number.parse() {
            Ok(size @ 1..=9_998) => Ok(size),
            _ => Err(ShapeError),
        };
        match text.split_once(':') {
            None if text == "diamond" => Ok(Self::Diamond),
            None if text == "mixed" => Ok(Self::Mixed),
            Some(("chain", number)) => size(number).map(Self::Chain),
            Some(("effects", number)) => size(number).map(Self::Effects),
            Some(("fanout", number)) => size(number).map(Self::Fanout),
            _ => Err(ShapeError),
        }
    }
}

impl fmt::Display for Shape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Chain(size) => write!(f, "chain:{size}"),
            Self::Effects(size) => write!(f, "effects:{size}"),
            Self::Diamond => f.write_str("diamond"),
            Self::Fanout(size) => write!(f, "fanout:{size}"),
            Self::Mixed => f.write_str("mixed"),
        }
    }
}

impl Shape {
    /// The plans to submit in turn, each with its number of steps.
    pub(super) fn plans(&self) -> Vec<(Value, usize)> {
        match self {
            Self::Chain(size) => vec![chain(*size)],
            Self::Effects(size) => {
                let (mut plan, size) = chain(*size);
                for step in plan["steps"].as_array_mut().into_iter().flatten() {
                    step["pure"] = json!(false);
                }
                vec![(plan, size)]
            }
            Self::Diamond => vec![diamond()],
            Self::Fanout(size) => vec![fanout(*size)],
            Self::Mixed => {
                let mut plans = vec![chain(5); 6];
                plans.extend(vec![diamond(); 3]);
                plans.push(fanout(20));
                plans
            }
        }
    }
}

fn echo(id: &str, input: &Value, depends_on: &[String]) -> Value {
    json!({ "id": id, "tool": "echo", "input": input, "depends_on": depends_on })
}

fn plan(steps: &[Value]) -> (Value, usize) {
    let count = steps.len();
    (json!({ "steps": steps }), count)
}

fn chain(size: usize) -> (Value, usize) {
    let step = |number: usize| match number {
        1 => echo("s1", &json!({ "value": 41 }), &[]),
        _ => {
            let before = format!("${{steps.s{}.output.value}}", number - 1);
            echo(&format!("s{number}"), &json!({ "value": before }), &[])
        }
    };
    plan(&(1..=size).map(step).collect::<Vec<_>>())
}

fn diamond() -> (Value, usize) {
    let top = "${steps.top.output.value}";
    let both = json!({
        "left": "${steps.left.output.value}",
        "right": "${steps.right.output.value}",
    });
    plan(&[
        echo("top", &json!({ "value": 41 }), &[]),
        echo("left", &json!({ "value": top }), &[]),
        echo("right", &json!({ "value": top }), &[]),
        echo("bottom", &both, &[]),
    ])
}

fn fanout(size: usize) -> (Value, usize) {
    let names: Vec<String> = (1..=size).map(|number| format!("b{number}")).collect();
    let top = "${steps.top.output.value}";
    let mut steps = vec![echo("top", &json!({ "value": 41 }), &[])];
    let branch = |name: &String| echo(name, &json!({ "value": top }), &[]);
    steps.extend(names.iter().map(branch));
    steps.push(echo("join", &json!({ "value": 0 }), &names));
    plan(&steps)
}

#[cfg(test)]
mod tests {
    use crane_core::{Limits, Plan};

    use super::*;

    #[test]
    fn a_shape_reads_back_what_it_prints() {
        for text in ["chain:10", "effects:10", "diamond", "fanout:100", "mixed"] {
            assert_eq!(text.parse::<Shape>().unwrap().to_string(), text);
        }
        for text in [
            "",
            "chain",
            "chain:",
            "chain:0",
            "chain:9999",
            "diamond:3",
            "ring:3",
        ] {
            assert_eq!(text.parse::<Shape>(), Err(ShapeError), "{text}");
        }
    }

    #[test]
    fn every_shape_gives_valid_plans_of_its_size() {
        let tools = crane_tools::standard(crane_tools::ToolsConfig::default());
        let catalog = crane_actors::tools::ToolSet::new(tools).unwrap();
        for shape in [
            Shape::Chain(10),
            Shape::Effects(10),
            Shape::Diamond,
            Shape::Fanout(100),
            Shape::Mixed,
        ] {
            for (source, steps) in shape.plans() {
                let plan = Plan::check(&source, &catalog, &Limits::default()).unwrap();
                assert_eq!(plan.root.steps.len(), steps);
            }
        }
        assert_eq!(Shape::Fanout(9_998).plans()[0].1, 10_000);
    }
}
