//! Drawings of a plan: Mermaid, Graphviz, and text for a terminal. They show which steps
//! wait for which, and what is inside of a group or loop, not how a run is going.

use std::fmt::Write as _;

use serde_json::Value;

use super::{Action, Body, BodyKind, Plan, Repeat, Step, StepKind};
use crate::ids::StepIndex;

/// A Mermaid flowchart. Nodes are numbered, since an id such as `end` is a word of Mermaid's.
pub fn mermaid(plan: &Plan) -> String {
    let mut text = String::from("flowchart TD\n");
    mermaid_steps(plan, &plan.root, "s", 1, &mut text);
    for (number, (name, body)) in named_plans(plan).enumerate() {
        line(
            &mut text,
            &format!("    subgraph p{number}[\"plan {name}\"]"),
        );
        mermaid_steps(plan, body, &format!("p{number}_"), 2, &mut text);
        line(&mut text, "    end");
    }
    text
}

fn mermaid_steps(plan: &Plan, body: &Body, prefix: &str, depth: usize, text: &mut String) {
    let indent = "    ".repeat(depth);
    for (position, step) in body.steps.iter().enumerate() {
        let name = format!("{prefix}{position}");
        let label = format!("{}<br/>{}", step.id, mermaid_text(&work(plan, step)));
        match inside(plan, step) {
            None => line(text, &format!("{indent}{name}[\"{label}\"]")),
            Some(inner) => {
                line(text, &format!("{indent}subgraph {name}[\"{label}\"]"));
                mermaid_steps(plan, inner, &format!("{name}_"), depth + 1, text);
                line(text, &format!("{indent}end"));
            }
        }
    }
    for (position, step) in body.steps.iter().enumerate() {
        for dependency in &step.depends_on {
            let edge = format!("{indent}{prefix}{dependency} --> {prefix}{position}");
            line(text, &edge);
        }
    }
}

/// Mermaid writes the characters that mean something to it as `#name;`.
fn mermaid_text(text: &str) -> String {
    let mut safe = String::new();
    for character in text.chars() {
        match character {
            'a'..='z' | 'A'..='Z' | '0'..='9' | ' ' | '_' | '-' | '.' | ':' => {
                safe.push(character);
            }
            other => {
                // Writing to a String cannot fail.
                let _ = write!(safe, "#{};", u32::from(other));
            }
        }
    }
    safe
}

/// A Graphviz digraph.
pub fn dot(plan: &Plan) -> String {
    let mut text = String::from("digraph plan {\n    rankdir=TB;\n    node [shape=box];\n");
    dot_steps(plan, &plan.root, "", 1, &mut text);
    for (name, body) in named_plans(plan) {
        line(&mut text, &format!("    subgraph \"cluster_{name}:\" {{"));
        line(&mut text, &format!("        label=\"plan {name}\";"));
        dot_steps(plan, body, &format!("{name}:"), 2, &mut text);
        line(&mut text, "    }");
    }
    text.push_str("}\n");
    text
}

fn dot_steps(plan: &Plan, body: &Body, prefix: &str, depth: usize, text: &mut String) {
    let indent = "    ".repeat(depth);
    for step in &body.steps {
        let work = work(plan, step).replace('\\', "\\\\").replace('"', "\\\"");
        let name = format!("{prefix}{}", step.id);
        let node = format!("\"{name}\" [label=\"{}\\n{work}\"];", step.id);
        let Some(inner) = inside(plan, step) else {
            line(text, &format!("{indent}{node}"));
            continue;
        };
        // An edge needs a node: the group's own stands in the box around its steps.
        line(text, &format!("{indent}subgraph \"cluster_{name}\" {{"));
        line(text, &format!("{indent}    {node}"));
        dot_steps(plan, inner, &format!("{name}."), depth + 1, text);
        line(text, &format!("{indent}}}"));
    }
    for step in &body.steps {
        for dependency in &step.depends_on {
            let before = &body.steps[dependency.position()].id;
            let edge = format!("\"{prefix}{before}\" -> \"{prefix}{}\";", step.id);
            line(text, &format!("{indent}{edge}"));
        }
    }
}

/// Text for a terminal: the layers from top to bottom, each step with what it does and with what it
/// waits for. The steps of a group stand below it.
pub fn text(plan: &Plan) -> String {
    let layers = plan.layers().len();
    let mut rows = Vec::new();
    text_rows(plan, &plan.root, 0, &mut rows);
    for (name, body) in named_plans(plan) {
        rows.push(Row::default());
        rows.push(Row {
            id: format!("plan {name}"),
            ..Row::default()
        });
        text_rows(plan, body, 1, &mut rows);
    }
    let name = plan.name.as_deref().unwrap_or("plan");
    let mut text = String::new();
    line(
        &mut text,
        &format!(
            "{name}: {} in {}",
            count(plan.root.steps.len(), "step"),
            count(layers, "layer")
        ),
    );
    let width = |column: fn(&Row) -> &str| {
        let widths = rows.iter().map(|row| column(row).chars().count());
        widths.max().unwrap_or(0)
    };
    let number_width = layers.to_string().len();
    let (id_width, work_width) = (width(|row| &row.id), width(|row| &row.work));
    for row in &rows {
        let Row {
            number,
            id,
            work,
            notes,
        } = row;
        let row = format!("{number:>number_width$}  {id:id_width$}  {work:work_width$}  {notes}");
        line(&mut text, row.trim_end());
    }
    text
}

/// A line of the drawing for a terminal.
#[derive(Default)]
struct Row {
    /// The layer, at its first step.
    number: String,
    id: String,
    work: String,
    notes: String,
}

fn text_rows(plan: &Plan, body: &Body, depth: usize, rows: &mut Vec<Row>) {
    for (number, layer) in body.layers().iter().enumerate() {
        for (place, step) in layer.iter().enumerate() {
            let step = &body.steps[step.position()];
            rows.push(Row {
                number: match (place, depth) {
                    (0, 0) => (number + 1).to_string(),
                    _ => String::new(),
                },
                id: format!("{}{}", "  ".repeat(depth), step.id),
                work: work(plan, step),
                notes: notes(body, step),
            });
            if let Some(inner) = inside(plan, step) {
                text_rows(plan, inner, depth + 1, rows);
            }
        }
    }
}

/// The plans that steps may carry out; each is drawn once, below the steps.
fn named_plans(plan: &Plan) -> impl Iterator<Item = (&str, &Body)> {
    plan.nested.iter().filter_map(|body| match &body.kind {
        BodyKind::Plan(named) => Some((&*named.name, body)),
        BodyKind::Root | BodyKind::Group | BodyKind::Single | BodyKind::Agent(_) => None,
    })
}

/// The steps of a group, be it in a loop. Those of another plan are drawn with that plan.
fn inside<'p>(plan: &'p Plan, step: &Step) -> Option<&'p Body> {
    let body = plan.body(step.body()?);
    match body.kind {
        BodyKind::Group => Some(body),
        BodyKind::Single => inside(plan, body.steps.first()?),
        BodyKind::Root | BodyKind::Plan(_) | BodyKind::Agent(_) => None,
    }
}

/// What a step does, in a few words.
fn work(plan: &Plan, step: &Step) -> String {
    let written = |name: &str| step.written_options.get(name);
    let mut work = match plan.kind(step) {
        StepKind::Tool => plan.tool(step).map(ToString::to_string),
        StepKind::Wait => written("wait").map(wait),
        StepKind::Group => None,
        StepKind::Workflow => plan.tool(step).map(|name| format!("workflow {name}")),
        StepKind::Plan => written("plan")
            .and_then(Value::as_str)
            .map(|name| format!("plan {name}")),
    };
    match step.repeat.as_deref() {
        None => {}
        Some(Repeat::Each { .. }) => {
            work = Some(work.map_or("for each".to_owned(), |work| format!("{work} for each")));
        }
        Some(Repeat::Until { condition, .. }) => {
            let until = format!("until {}", condition.source());
            work = Some(work.map_or(until.clone(), |work| format!("{work} {until}")));
        }
    }
    work.unwrap_or_else(|| match step.action {
        Action::Steps(_) | Action::Child(..) => "group".to_owned(),
        Action::Call(_) | Action::Wait(_) | Action::Dynamic(_) => String::new(),
    })
}

/// What a step waits for, from how it is written.
fn wait(written: &Value) -> String {
    let Value::Object(fields) = written else {
        return format!("wait {}", written.as_str().unwrap_or_default());
    };
    let named = |name: &str| Some((name.to_owned(), fields.get(name)?.as_str()?));
    match named("signal").or_else(|| named("until")) {
        Some((kind, name)) => format!("{kind} {name}"),
        None if fields.contains_key("approval") => "approval".to_owned(),
        None => "question".to_owned(),
    }
}

/// What a step waits for and when it runs.
fn notes(body: &Body, step: &Step) -> String {
    let mut notes = Vec::new();
    if !step.depends_on.is_empty() {
        let name = |step: &StepIndex| body.steps[step.position()].id.as_str();
        let names = step.depends_on.iter().take(NAMES).map(name);
        let mut names = names.collect::<Vec<_>>().join(", ");
        if step.depends_on.len() > NAMES {
            let _ = write!(names, " and {} more", step.depends_on.len() - NAMES);
        }
        notes.push(format!("after {names}"));
    }
    if let Some(when) = &step.when {
        notes.push(format!("when {}", when.source()));
    }
    notes.join("  ")
}

/// Dependencies of one step that are named in the text.
const NAMES: usize = 8;

fn count(number: usize, noun: &str) -> String {
    let plural = if number == 1 { "" } else { "s" };
    format!("{number} {noun}{plural}")
}

fn line(text: &mut String, line: &str) {
    text.push_str(line);
    text.push('\n');
}
