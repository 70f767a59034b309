//! Parses one step of a plan, including its dependencies and its condition. Its action is parsed in [`super::work`],
//! and its loop in [`super::repeat`].

use std::sync::Arc;

use serde_json::{Map, Value};

use super::check::Against;
use super::fields::{given, must_be, short_text, unknown_fields};
use super::findings::{Findings, Place};
use super::known::Here;
use super::list::Lists;
use super::work::Reading;
use super::{Delivery, OnError, Step};
use crate::expr::{Compiler, Known, StepName, Uses};
use crate::ids::StepIndex;
use crate::json::kind;
use crate::limits;

/// The fields of a step.
pub(super) const FIELDS: &[&str] = &[
    "id",
    "tool",
    "wait",
    "steps",
    "plan",
    "workflow",
    "input",
    "depends_on",
    "when",
    "for_each",
    "max_parallel",
    "tolerate",
    "until",
    "every",
    "max_turns",
    "timeout",
    "start_within",
    "retry",
    "delivery",
    "pure",
    "on_error",
    "budget",
    "child_runs",
    "undo",
    "reasoning",
    "tool_name",
    "tool_input",
    "step_number",
    "kind",
];

/// The fields that are shown as they are written.
const OPTIONS: [&str; 20] = [
    "wait",
    "steps",
    "plan",
    "workflow",
    "when",
    "for_each",
    "max_parallel",
    "tolerate",
    "until",
    "every",
    "max_turns",
    "timeout",
    "start_within",
    "retry",
    "delivery",
    "pure",
    "on_error",
    "budget",
    "child_runs",
    "undo",
];

pub(super) fn options(fields: &Map<String, Value>) -> Map<String, Value> {
    let written = OPTIONS.into_iter().filter_map(|name| {
        let value = given(fields, name)?;
        Some((name.to_owned(), value.clone()))
    });
    written.collect()
}

/// Reads the step at one position of a list.
pub(super) struct Reader<'a> {
    pub(super) position: usize,
    pub(super) place: Place<'a>,
    pub(super) here: &'a Here<'a>,
    pub(super) against: Option<Against<'a>>,
}

impl Reader<'_> {
    /// Reads the step. Returns `None` if it is not an object or has no action; otherwise the step is valid unless
    /// findings were added. Its references to steps of enclosing lists are added to `outer`.
    pub(super) fn read(
        &self,
        written: &Value,
        lists: &mut Lists<'_>,
        compiler: &mut Compiler<'_>,
        outer: &mut Vec<(StepName, String)>,
        findings: &mut Findings,
    ) -> Option<Step> {
        let Some(fields) = written.as_object() else {
            findings.add(&self.place, must_be("an object", written));
            return None;
        };
        unknown_fields(fields, FIELDS, &self.place, findings);
        self.check_number(fields, findings);
        let mut uses = Uses {
            myself: Some(StepIndex::from_position(self.position)),
            ..Uses::default()
        };
        let mut reading = Reading {
            lists,
            here: self.here,
            compiler,
            uses: &mut uses,
            findings,
        };
        let step = self.repeated(fields, &mut reading);
        let when_place = self.place.key("when");
        let when = given(fields, "when")
            .and_then(|when| compiler.condition(when, &when_place, &mut uses, findings));
        let depends_on = self.depends_on(fields, &uses, findings);
        let on_error = self.choice(
            fields,
            "on_error",
            &[("fail", OnError::Fail), ("continue", OnError::Continue)],
            findings,
        );
        let reasoning_chars = limits::PLAN_TEXT_CHARS;
        let reasoning = short_text(fields, "reasoning", reasoning_chars, &self.place, findings);
        outer.append(&mut uses.outer);
        let mut step = Step {
            written_options: options(fields),
            when,
            depends_on,
            on_error,
            reasoning,
            ..step?
        };
        if uses.dynamic.is_some() {
            let visible = step.depends_on.iter();
            let visible: Arc<[StepName]> = visible.map(|step| self.here.ids.step(*step)).collect();
            step.see(&visible, lists);
        }
        Some(step)
    }

    /// `step_number` repeats the position of the step; it is accepted so that a plan can be
    /// sent back as it was shown.
    fn check_number(&self, fields: &Map<String, Value>, findings: &mut Findings) {
        let position = self.position as u64 + 1;
        if let Some(number) = given(fields, "step_number")
            && number.as_u64() != Some(position)
        {
            findings.add(
                &self.place.key("step_number"),
                format!("must be {position}, the place of the step in the plan: leave it out"),
            );
        }
    }

    /// The written dependencies and those implied by references, ascending, each once.
    fn depends_on(
        &self,
        fields: &Map<String, Value>,
        uses: &Uses,
        findings: &mut Findings,
    ) -> Vec<StepIndex> {
        let mut steps = self.written_dependencies(fields, findings);
        steps.extend_from_slice(&uses.implied);
        steps.sort_unstable();
        steps.dedup();
        for (step, path) in &uses.computed {
            if steps.binary_search(&step.at.index).is_err() {
                let id = &step.id;
                findings.add_at(
                    || path.clone(),
                    format!(
                        "steps['{id}'] is a computed reference, which implies no dependency: add \"{id}\" to depends_on"
                    ),
                );
            }
        }
        if let Some(path) = &uses.dynamic
            && steps.is_empty()
        {
            findings.add_at(
                || path.clone(),
                "the step that this refers to is known only at run time: name in depends_on every step that it may be",
            );
        }
        steps
    }

    fn written_dependencies(
        &self,
        fields: &Map<String, Value>,
        findings: &mut Findings,
    ) -> Vec<StepIndex> {
        let place = self.place.key("depends_on");
        let list = match given(fields, "depends_on") {
            None => return Vec::new(),
            Some(Value::Array(list)) => list,
            Some(other) => {
                findings.add(&place, must_be("an array of step ids", other));
                return Vec::new();
            }
        };
        let mut seen: std::collections::HashSet<&str> = std::collections::HashSet::new();
        let mut steps = Vec::with_capacity(list.len());
        for (index, item) in list.iter().enumerate() {
            let place = place.index(index);
            let Some(id) = item.as_str() else {
                findings.add(&place, must_be("the id of a step", item));
                continue;
            };
            if !seen.insert(id) {
                findings.add(&place, format!("\"{}\" is named twice", short(id)));
                continue;
            }
            match self.here.ids.find(id) {
                Some(step) if step.position() == self.position => {
                    findings.add(&place, format!("step \"{id}\" cannot wait for itself"));
                }
                Some(step) => steps.push(step),
                None if findings.is_full() => findings.add_unlisted(),
                None => findings.add(&place, self.unknown_step(id)),
            }
        }
        steps
    }

    /// What is wrong with a dependency that is not in the list of the step.
    fn unknown_step(&self, id: &str) -> String {
        let is_around = self
            .here
            .around
            .is_some_and(|around| around.find(id).is_some());
        let hint = match is_around {
            true => "; it is outside of this group: let the group depend on it".to_owned(),
            false => self.here.ids.nearest(id),
        };
        format!("unknown step \"{}\"{hint}", short(id))
    }

    /// How often a call may be carried out.
    pub(super) fn delivery(
        &self,
        fields: &Map<String, Value>,
        findings: &mut Findings,
    ) -> Delivery {
        let choices = [
            ("at_least_once", Delivery::AtLeastOnce),
            ("at_most_once", Delivery::AtMostOnce),
        ];
        self.choice(fields, "delivery", &choices, findings)
    }

    /// A field with a few possible values.
    fn choice<T: Copy + Default>(
        &self,
        fields: &Map<String, Value>,
        key: &str,
        choices: &[(&str, T)],
        findings: &mut Findings,
    ) -> T {
        let Some(written) = given(fields, key) else {
            return T::default();
        };
        let text = written.as_str();
        if let Some((_, choice)) = choices.iter().find(|(name, _)| Some(*name) == text) {
            return *choice;
        }
        let names: Vec<&str> = choices.iter().map(|(name, _)| *name).collect();
        let got = text.map_or_else(
            || kind(written).to_owned(),
            |text| format!("\"{}\"", short(text)),
        );
        findings.add(
            &self.place.key(key),
            format!("must be {}, not {got}", names.join(" or ")),
        );
        T::default()
    }
}

/// The beginning of a text that somebody has sent, for a message.
pub(super) fn short(text: &str) -> String {
    text.chars().take(80).collect()
}
