//! Copies the stored plans that a plan uses, directly or indirectly, into its `plans` before it is checked.
//!
//! ```text
//!   plan ──> wanted: "refund" ──(store)──> add ──> wanted: "notify" ──(store)──> add ──> finish
//! ```
//!
//! A stored plan can have `plans` of its own. Where one of their names is taken, that plan gets another name, and
//! the steps that carry it out name that. The text of the plan itself stays as it was written.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde_json::{Map, Value};

use super::Driver;
use crate::json::Json;
use crate::limits;

/// Finds the stored plans that a plan uses. It does no I/O: the caller loads each wanted plan and adds it.
#[derive(Debug, Default)]
pub struct PlanResolver {
    /// The names in `plans` that are taken.
    taken: BTreeSet<String>,
    /// The stored plans that are used, with their names in `plans`.
    names: BTreeMap<String, String>,
    /// The names of the used plans that were not added yet.
    wanted: VecDeque<String>,
    plans: Map<String, Value>,
    bytes: usize,
}

impl PlanResolver {
    /// For a plan as it was written.
    pub fn new(plan: &Value) -> Self {
        let own = plan.get("plans").and_then(Value::as_object);
        let own = || own.into_iter().flatten();
        let mut resolver = Self {
            taken: own().map(|(name, _)| name.clone()).collect(),
            ..Self::default()
        };
        let mut used = BTreeSet::new();
        references(plan, &mut used);
        for (_, plan) in own() {
            references(plan, &mut used);
        }
        let stored = used
            .into_iter()
            .filter(|name| !resolver.taken.contains(*name));
        for name in stored.collect::<Vec<_>>() {
            resolver.want(name);
        }
        resolver
    }

    /// The name of the stored plan that is to be read next; `None` at the end, also if too many are used.
    pub fn wanted(&self) -> Option<&str> {
        let is_small = self.bytes <= limits::STORED_PLAN_BYTES;
        let fits = is_small && self.names.len() <= limits::USED_PLANS;
        self.wanted.front().map(String::as_str).filter(|_| fits)
    }

    /// Adds the stored plan that [`PlanResolver::wanted`] names, as JSON text; `None` if the name is unknown,
    /// which the check of the plan reports.
    pub fn add(&mut self, stored: Option<&Json>) {
        let Some((name, text)) = self.wanted.pop_front().zip(stored) else {
            return;
        };
        self.bytes += text.size();
        let Value::Object(mut plan) = text.to_value() else {
            return;
        };
        let own = match plan.shift_remove("plans") {
            Some(Value::Object(own)) => own,
            _ => Map::new(),
        };
        let mut plan = Value::Object(plan);
        // What the steps call other plans, and what these are called from now on.
        let mut names = BTreeMap::new();
        for name in own.keys() {
            names.insert(name.clone(), self.take_name(name));
        }
        let mut used = BTreeSet::new();
        references(&plan, &mut used);
        for plan in own.values() {
            references(plan, &mut used);
        }
        for name in used {
            if !names.contains_key(name) {
                names.insert(name.to_owned(), self.want(name));
            }
        }
        rename(&mut plan, &names);
        let called = self.names.get(&name).cloned();
        self.plans.insert(called.unwrap_or(name), plan);
        for (name, mut plan) in own {
            rename(&mut plan, &names);
            let called = names.get(&name).cloned();
            self.plans.insert(called.unwrap_or(name), plan);
        }
    }

    /// What comes into `plans`.
    ///
    /// # Errors
    /// When the plan uses more stored plans than it may.
    pub fn finish(self) -> Result<Map<String, Value>, String> {
        if self.wanted.is_empty() {
            return Ok(self.plans);
        }
        let (count, bytes) = (limits::USED_PLANS, limits::STORED_PLAN_BYTES);
        Err(format!(
            "the plan uses too many stored plans: the limits are {count} plans and {bytes} bytes of JSON, \
             with all that these use; split the plan"
        ))
    }

    /// The name in `plans` of a stored plan, which is read if it was not.
    fn want(&mut self, name: &str) -> String {
        if let Some(known) = self.names.get(name) {
            return known.clone();
        }
        let called = self.take_name(name);
        self.names.insert(name.to_owned(), called.clone());
        self.wanted.push_back(name.to_owned());
        called
    }

    /// This name if it is free, otherwise it with a number.
    fn take_name(&mut self, name: &str) -> String {
        let mut free = name.to_owned();
        let mut number = 1;
        while !self.taken.insert(free.clone()) {
            number += 1;
            let end = format!("-{number}");
            let length = limits::STEP_ID_BYTES.saturating_sub(end.len());
            free = name.chars().take(length).chain(end.chars()).collect();
        }
        free
    }
}

/// The plan with these in its `plans` as well.
#[must_use]
pub fn with_plans(mut plan: Value, added: Map<String, Value>) -> Value {
    if let Value::Object(fields) = &mut plan
        && !added.is_empty()
    {
        let plans = fields.entry("plans").or_insert(Value::Null);
        if plans.is_null() {
            *plans = Value::Object(Map::new());
        }
        // The check of the plan refuses anything else.
        if let Value::Object(plans) = plans {
            plans.extend(added);
        }
    }
    plan
}

/// The plans that the steps of a plan carry out, at any depth.
pub(super) fn references<'p>(plan: &'p Value, found: &mut BTreeSet<&'p str>) {
    let steps = plan.get("steps").and_then(Value::as_array);
    for step in steps.into_iter().flatten() {
        let tools = Driver::written_plans(step).and_then(|tools| step.pointer(tools)?.as_array());
        let callers = tools.into_iter().flatten().chain([step]);
        found.extend(callers.filter_map(|caller| caller["plan"].as_str()));
        references(step, found);
    }
}

/// Gives the plans that the steps of a plan carry out their new names.
fn rename(plan: &mut Value, names: &BTreeMap<String, String>) {
    let rename_call = |caller: &mut Value| {
        if let Some(Value::String(name)) = caller.get_mut("plan")
            && let Some(called) = names.get(name.as_str())
        {
            name.clone_from(called);
        }
    };
    let steps = plan.get_mut("steps").and_then(Value::as_array_mut);
    for step in steps.into_iter().flatten() {
        let tools =
            Driver::written_plans(step).and_then(|tools| step.pointer_mut(tools)?.as_array_mut());
        tools.into_iter().flatten().for_each(rename_call);
        rename_call(step);
        rename(step, names);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use serde_json::json;

    use super::*;

    /// A plan whose steps carry these out, the last one in a group.
    fn uses(names: &[&str]) -> Value {
        let steps = names.iter().enumerate();
        let mut steps: Vec<Value> = steps
            .map(|(number, name)| json!({ "id": format!("s{number}"), "plan": name }))
            .collect();
        if let Some(last) = steps.pop() {
            steps.push(json!({ "id": "group", "steps": [last] }));
        }
        steps.push(json!({ "id": "end", "tool": "echo", "input": { "steps": [{ "plan": "x" }] } }));
        json!({ "steps": steps })
    }

    fn resolved(plan: &Value, stored: &[(&str, Value)]) -> Result<Map<String, Value>, String> {
        let mut resolver = PlanResolver::new(plan);
        while let Some(name) = resolver.wanted() {
            let mut stored = stored.iter().filter(|(known, _)| *known == name);
            let text = stored.next().map(|(_, plan)| Json::from_value(plan));
            resolver.add(text.as_ref());
        }
        resolver.finish()
    }

    #[test]
    fn stored_plans_come_with_those_that_they_use() {
        let stored = [("a", uses(&["b"])), ("b", uses(&[])), ("c", uses(&[]))];
        let plans = resolved(&uses(&["a", "missing"]), &stored).unwrap();
        let names: Vec<&String> = plans.keys().collect();
        assert_eq!(names, ["a", "b"]);
        let plan = with_plans(uses(&["a"]), plans.clone());
        assert_eq!(plan["plans"], Value::Object(plans));
        assert_eq!(resolved(&plan, &stored).unwrap(), Map::new());
        assert_eq!(with_plans(json!({}), Map::new()), json!({}));
    }

    #[test]
    fn names_that_are_taken_get_a_number() {
        let mut plan = uses(&["own", "a"]);
        plan["plans"] = json!({ "own": uses(&["b"]) });
        let mut a = uses(&["own", "b"]);
        // Another one than that of the plan itself; it uses the stored one of its name.
        a["plans"] = json!({ "own": uses(&["c"]), "b": uses(&["own"]) });
        let stored = [("a", a), ("b", uses(&[])), ("c", uses(&["own"]))];
        let stored = [&stored[..], &[("own", uses(&[]))]].concat();
        let plans = resolved(&plan, &stored).unwrap();
        let expected = json!({
            "a": uses(&["own-2", "b-2"]),
            "own-2": uses(&["c"]),
            "b-2": uses(&["own-2"]),
            "b": uses(&[]),
            "c": uses(&["own-3"]),
            "own-3": uses(&[]),
        });
        assert_eq!(Value::Object(plans), expected);
    }

    #[test]
    fn too_many_stored_plans_are_refused() {
        let next = |number: usize| uses(&[&format!("p{}", number + 1)]);
        let chain: Vec<(String, Value)> = (0..=limits::USED_PLANS)
            .map(|number| (format!("p{number}"), next(number)))
            .collect();
        let chain: Vec<(&str, Value)> = chain
            .iter()
            .map(|(name, plan)| (name.as_str(), plan.clone()))
            .collect();
        let error = resolved(&uses(&["p0"]), &chain).unwrap_err();
        assert!(error.contains("the limits are 100 plans"), "{error}");
        let large = json!({ "steps": "x".repeat(limits::STORED_PLAN_BYTES) });
        let stored = [("a", large), ("b", uses(&[]))];
        assert!(resolved(&uses(&["a", "b"]), &stored).is_err());
        assert!(resolved(&uses(&["a"]), &stored).is_ok());
    }
}
