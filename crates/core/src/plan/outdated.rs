//! Plans that an earlier version has accepted, and that break a rule of this one.
//!
//! A migration marks such a plan with the member `outdated`. It then loads without the fields that are refused, so
//! its runs can be read, and only a step that needs such a field fails. A plan without the mark never loads in this
//! way: it may be that of a newer version, whose nodes can carry it out.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::{Map, Value};

use super::{Finding, Plan, check, step};
use crate::expr::named_steps;
use crate::ids::StepIndex;
use crate::json::Json;
use crate::tool::{ErrorKind, ToolError};

const MARK: &str = "outdated";

/// Why steps, or (`None`) the output, cannot be evaluated.
pub(super) type Refusals = BTreeMap<Option<StepIndex>, Arc<str>>;

impl Plan {
    /// The text under which a plan of an earlier version is stored, if it does not load as it is.
    pub fn mark_if_outdated(source: &Json) -> Option<Json> {
        Self::load(source).err()?;
        let mut marked = source.to_value();
        marked.as_object_mut()?.insert(MARK.to_owned(), true.into());
        Some(Json::from_value(&marked))
    }

    /// Fails if this step, or (`None`) the output, has a field that was left out.
    pub(crate) fn check_refusal(&self, step: Option<StepIndex>) -> Result<(), ToolError> {
        let refusal = self.refusals.get(&step).cloned();
        refusal.map_or(Ok(()), |why| {
            Err(ToolError::new(ErrorKind::Expression, why))
        })
    }
}

/// Whether a migration has marked this plan.
pub(super) fn is_marked(written: &Value) -> bool {
    written[MARK] == true
}

/// Compiles a marked plan, whose text is `text`.
pub(super) fn load(written: &Value, text: &Json) -> Result<Plan, Vec<Finding>> {
    let (mut rest, mut refusals) = (written.clone(), Refusals::new());
    remove(&mut rest, MARK);
    let mut plan = loop {
        let findings = match check::compile(&rest, text.clone(), None) {
            Ok(plan) => break plan,
            Err(findings) => findings,
        };
        let leave_out = |finding: &&Finding| leave_out(&mut rest, finding, &mut refusals).is_some();
        if findings.iter().filter(leave_out).count() == 0 {
            return Err(findings);
        }
    };
    for index in refusals.keys().flatten() {
        let position = index.position();
        if let Some(fields) = written["steps"][position].as_object()
            && let Some(step) = plan.root.steps.get_mut(position)
        {
            step.written_options = step::options(fields);
            if let Some(input) = fields.get("input").or(fields.get("tool_input")) {
                step.written_input = input.clone();
            }
        }
    }
    plan.written_output = written.get("output").cloned();
    plan.refusals = refusals;
    Ok(plan)
}

/// Removes the field that a finding is about; `None` if it is not there.
fn leave_out(plan: &mut Value, finding: &Finding, refusals: &mut Refusals) -> Option<()> {
    let field_of = |path: &str| path.split(['.', '[']).next().map(str::to_owned);
    let place = match finding.path.strip_prefix("steps[") {
        Some(path) => {
            let (position, path) = path.split_once("].")?;
            let (position, field) = (position.parse::<usize>().ok()?, field_of(path)?);
            let step = plan.get_mut("steps")?.get_mut(position)?;
            let removed = remove(step, &field)?;
            keep_dependencies(step.as_object_mut()?, &removed, field == "when");
            Some(StepIndex::from_position(position))
        }
        None => {
            let field = field_of(&finding.path)?;
            remove(plan, &field)?;
            if field != "output" {
                return Some(());
            }
            None
        }
    };
    refusals.entry(place).or_insert_with(|| {
        let Finding { path, message } = finding;
        let why = format!(
            "an earlier version of Crane has accepted this plan, and this one refuses {path}: {message}; \
             correct the plan and start a new run"
        );
        why.into()
    });
    Some(())
}

fn remove(object: &mut Value, field: &str) -> Option<Value> {
    object.as_object_mut()?.shift_remove(field)
}

/// Lets a step depend on the steps that a removed value refers to, as it did when its events were recorded.
fn keep_dependencies(step: &mut Map<String, Value>, removed: &Value, is_condition: bool) {
    match removed {
        Value::String(text) => {
            for id in named_steps(text, is_condition) {
                let list = step.entry("depends_on").or_insert(Value::Array(Vec::new()));
                if let Some(list) = list.as_array_mut()
                    && !list.iter().any(|known| known == id)
                {
                    list.push(id.into());
                }
            }
        }
        Value::Array(items) => {
            for item in items {
                keep_dependencies(step, item, false);
            }
        }
        Value::Object(members) => {
            for member in members.values() {
                keep_dependencies(step, member, false);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}
