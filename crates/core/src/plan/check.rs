//! From JSON to a checked plan. Everything that is wrong is found in one pass, each with its place.
//!
//! ```text
//!   source ──> shape, size, depth ──> lists: ids ──> steps (fields, templates, schema) ──> links, cycles
//!                    │                   ^               │ group, loop, other plan                │
//!                    │                   └───────────────┘                                        │
//!                    └───────────────────────────┴──────── findings ──────────────────────────────┘
//! ```

use serde_json::Value;

use super::child::Slice;
use super::fields::{budget, given, object, short_text, unknown_fields};
use super::findings::{Findings, Place};
use super::ids::Ids;
use super::known::{Answers, Here, LoopKind};
use super::list::{self, Lists, Written};
use super::{Body, BodyKind, Finding, Plan};
use crate::expr::Compiler;
use crate::json::{Json, kind};
use crate::limits::{self, Limits};
use crate::tool::ToolCatalog;

/// The fields of a plan.
pub(super) const FIELDS: &[&str] = &[
    "name",
    "final_goal",
    "input",
    "plans",
    "slice",
    "steps",
    "output",
    "budget",
    "schedule",
    "concurrency",
    "hook",
    "priority",
];

/// What a plan is checked against besides its own rules. A stored plan was checked when it was
/// accepted, and stays valid after tools or limits have changed: then there is neither.
#[derive(Clone, Copy)]
pub(super) struct Against<'a> {
    pub(super) catalog: &'a dyn ToolCatalog,
    pub(super) limits: &'a Limits,
}

/// Compiles `source`, whose text is `text`.
pub(super) fn compile(
    source: &Value,
    text: Json,
    against: Option<Against<'_>>,
) -> Result<Plan, Vec<Finding>> {
    let mut findings = Findings::default();
    let plan = checked(source, text, against, &mut findings);
    match plan {
        Some(plan) if findings.count() == 0 => Ok(plan.without_waits_of_children()),
        _ => Err(findings.into_list()),
    }
}

/// The plan, which is good when there are no findings. `None` when nothing further can be checked.
fn checked(
    source: &Value,
    text: Json,
    against: Option<Against<'_>>,
    findings: &mut Findings,
) -> Option<Plan> {
    let root = Place::ROOT;
    let Some(fields) = source.as_object() else {
        findings.add(
            &root,
            format!("must be an object with \"steps\", not {}", kind(source)),
        );
        return None;
    };
    if !check_size(&text, against, findings) || !check_depth(source, &root, 0, findings) {
        return None;
    }
    unknown_fields(fields, FIELDS, &root, findings);
    let name = short_text(fields, "name", limits::PLAN_NAME_CHARS, &root, findings);
    let goal_chars = limits::PLAN_TEXT_CHARS;
    let final_goal = short_text(fields, "final_goal", goal_chars, &root, findings);
    let input = object(fields, "input", &root, findings);
    let budget = budget(fields, &root, findings);

    let answers = Answers::read(source);
    let mut lists = Lists::new(against, &answers);
    let written_plans = lists.read_plans(fields, findings);
    let place = root.key("steps");
    let written = Written {
        steps: list::steps(fields, &place, findings)?,
        output: given(fields, "output").map(|output| (output, root.key("output"))),
        until: None,
        place,
    };
    let ids = Ids::read(written.steps, &written.place, findings);
    let slice = Slice::read(fields, findings);
    let outer_ids = slice.as_ref().map(|slice| slice.ids(findings));
    let outer = outer_ids.as_ref().map(|ids| Here {
        inside: Some(LoopKind::Until),
        ..Here::root(ids, &answers)
    });
    let here = Here {
        around: outer.as_ref(),
        ..Here::root(&ids, &answers)
    };
    let mut compiler = Compiler::new(&here);
    let read = lists.read(&written, &here, &mut compiler, findings);
    let (schedule, concurrency) = super::starting::read(fields, &root, &mut compiler, findings);
    let hook = super::hook::read(fields, &root, findings);
    let inputs = compiler.inputs;
    let priority = super::starting::priority(fields, &root, findings);
    let steps = read.steps?;
    let root_body = Body::new(BodyKind::Root, steps, read.output, ids);
    let (root_body, nested) = lists.finish(root_body, findings)?;
    Some(Plan {
        source: text,
        name,
        final_goal,
        input,
        declares_input: given(fields, "input").is_some(),
        inputs,
        root: root_body,
        nested,
        written_output: given(fields, "output").cloned(),
        written_plans: written_plans.cloned(),
        answers,
        slice,
        budget,
        schedule,
        hook,
        concurrency,
        priority,
        refusals: Default::default(),
        forms: Default::default(),
        derived: Default::default(),
    })
}

fn check_size(text: &Json, against: Option<Against<'_>>, findings: &mut Findings) -> bool {
    let Some(limit) = against.map(|against| against.limits.request_bytes) else {
        return true;
    };
    let fits = text.size() <= limit;
    if !fits {
        findings.add(
            &Place::ROOT,
            format!(
                "is {} bytes of JSON: the limit is {limit} bytes",
                text.size()
            ),
        );
    }
    fits
}

/// Whether `value` nests no deeper than allowed; it is looked into no further than that.
fn check_depth(value: &Value, place: &Place<'_>, depth: usize, findings: &mut Findings) -> bool {
    let inner = depth + 1;
    let fits = inner <= limits::JSON_DEPTH;
    match value {
        Value::Array(_) | Value::Object(_) if !fits => {
            findings.add(
                place,
                format!("nests deeper than {} levels", limits::JSON_DEPTH),
            );
            false
        }
        Value::Array(items) => items
            .iter()
            .enumerate()
            .all(|(index, item)| check_depth(item, &place.index(index), inner, findings)),
        Value::Object(members) => members
            .iter()
            .all(|(key, item)| check_depth(item, &place.key(key), inner, findings)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => true,
    }
}
