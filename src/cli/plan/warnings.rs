//! Warnings about a valid plan that probably does not do what its author expects. They change neither standard
//! output nor the exit code.

use std::collections::HashSet;

use crane_core::limits::FINDINGS;
use crane_core::plan::{Action, Body, BodyKind, Delivery, Finding, Step, StepKind, WaitFor};
use crane_core::{Plan, ToolName};
use serde_json::Value;

/// The names with which expressions begin. Templates of other programs seldom use them.
const ROOTS: [&str; 6] = ["input", "steps", "item", "output", "signals", "run"];

/// The warnings about `plan`, which is written as `source`; `once` are the tools that are at most once.
pub(super) fn of(plan: &Plan, source: &Value, once: &[ToolName]) -> Vec<Finding> {
    let mut review = Review {
        plan,
        once,
        reviewed: Vec::new(),
        warnings: Vec::new(),
    };
    review.list(&plan.root, "steps", CallRules::default());
    strings(source, "", &mut |path, text| {
        if let Some(inner) = braces(text) {
            let message = format!(
                "{{{{ {inner} }}}} is not evaluated; an expression is written ${{{inner}}}"
            );
            review.warn(path, message);
        }
    });
    review.warnings
}

/// The rules that a call gets from its own step and from those around it.
#[derive(Clone, Copy, Default)]
struct CallRules {
    delivery: Option<Delivery>,
    /// Whether a `retry` asks for more than one attempt.
    retries: bool,
}

/// A walk over the steps of a plan.
struct Review<'p> {
    plan: &'p Plan,
    once: &'p [ToolName],
    /// The named plans that were walked already.
    reviewed: Vec<&'p str>,
    warnings: Vec<Finding>,
}

impl<'p> Review<'p> {
    fn warn(&mut self, path: &str, message: String) {
        if self.warnings.len() < FINDINGS {
            let path = path.to_owned();
            self.warnings.push(Finding { path, message });
        }
    }

    fn list(&mut self, list: &'p Body, path: &str, rules: CallRules) {
        for (position, step) in list.steps.iter().enumerate() {
            let path = format!("{path}[{position}]");
            if step.dependents.is_empty()
                && self.is_approval(step)
                && let Some(other) = self.beside(list, step)
            {
                let (id, other) = (&step.id, &other.id);
                let message = format!(
                    "no step depends on the approval {id}, so {other} runs without it; add \
                     depends_on: [{id}] to the steps that need it"
                );
                self.warn(&path, message);
            }
            if let Some(undone) = self.repeated_behind(list, step) {
                let (id, undone) = (&step.id, &undone.id);
                let message = format!(
                    "{id} is at_most_once and has no undo, so a retry after the undo of {undone} fails without \
                     --repeat {id} if {undone} returns another output; give {id} an undo, or an input that stays the same"
                );
                self.warn(&path, message);
            }
            self.step(step, &path, rules);
        }
    }

    fn step(&mut self, step: &'p Step, path: &str, mut rules: CallRules) {
        let plan = self.plan;
        if step.sets_delivery && rules.delivery != Some(Delivery::AtMostOnce) {
            rules.delivery = Some(step.delivery);
        }
        if step.has_retry {
            rules.retries = step.retry.max_attempts > 1;
        }
        for undo in step.undo.iter().flat_map(|undo| &plan.body(*undo).steps) {
            let path = format!("{path}.undo");
            if undo.when.is_none() && needs_output(&undo.written_input, step.id.as_str()) {
                let message = "this undo fails after a timeout or cancel of its step, which leaves no \
                    output; find the effect by ${key}, or add when: \"output is defined\"";
                self.warn(&path, message.to_owned());
            }
            self.step(undo, &path, CallRules::default());
        }
        self.plans_of_agent(step, path);
        match &step.action {
            Action::Call(tool) => self.call(step, tool, path, rules),
            Action::Wait(_) => {}
            Action::Steps(body) | Action::Child(body, _) => {
                self.inside(plan.body(*body), path, rules)
            }
        }
    }

    fn inside(&mut self, body: &'p Body, path: &str, rules: CallRules) {
        match &body.kind {
            BodyKind::Group => self.list(body, &format!("{path}.steps"), rules),
            BodyKind::Single => body
                .steps
                .iter()
                .for_each(|step| self.step(step, path, rules)),
            BodyKind::Plan(named) if !self.reviewed.contains(&&*named.name) => {
                self.reviewed.push(&named.name);
                self.list(body, &format!("plans.{}.steps", named.name), rules);
            }
            BodyKind::Plan(_) | BodyKind::Root | BodyKind::Agent(_) => {}
        }
    }

    /// Reviews the plans that a step has as tools, if it is an agent.
    fn plans_of_agent(&mut self, step: &'p Step, path: &str) {
        let plan = self.plan;
        let (Some(agent), Some(tools)) = (plan.agent(step), step.written_input["tools"].as_array())
        else {
            return;
        };
        for (position, entry) in tools.iter().enumerate() {
            if let Some(name) = entry["plan"].as_str()
                && let Some(call) = agent.call_of(plan, name)
            {
                let path = format!("{path}.input.tools[{position}]");
                // A plan never counts as destructive, so that value asks nobody.
                if (entry["approve"].is_null() || entry["approve"] == "destructive")
                    && let Some(tool) = self.unapproved_tool(call)
                {
                    let why = match self.once.contains(tool) {
                        true => "which is not idempotent",
                        false => "in a step that is at_most_once",
                    };
                    let message = format!(
                        "the plan {name} calls {tool}, {why}, without an approval; add \
                         approve: always, or approve: never if that is intended"
                    );
                    self.warn(&path, message);
                }
                self.inside(call, &path, CallRules::default());
            }
        }
    }

    /// A tool that these steps call at any depth and that is at most once, by its declaration or by `delivery`, unless
    /// one of them asks for an approval. Agents among them have their own rules.
    fn unapproved_tool(&self, list: &'p Body) -> Option<&'p ToolName> {
        let plan = self.plan;
        let (mut open, mut seen, mut found) = (vec![(list, false)], HashSet::new(), None);
        while let Some((list, is_inherited)) = open.pop() {
            for step in &list.steps {
                let is_once = is_inherited || step.delivery == Delivery::AtMostOnce;
                let has_effect = !step.is_pure() && !step.is_model_call();
                match &step.action {
                    Action::Call(tool) if self.once.contains(tool) || (is_once && has_effect) => {
                        found = Some(tool);
                    }
                    Action::Wait(_) if self.is_approval(step) => return None,
                    Action::Steps(body) | Action::Child(body, _)
                        if seen.insert((*body, is_once)) =>
                    {
                        open.push((plan.body(*body), is_once));
                    }
                    Action::Call(_) | Action::Wait(_) | Action::Steps(_) | Action::Child(..) => {}
                }
            }
        }
        found
    }

    fn call(&mut self, step: &Step, tool: &ToolName, path: &str, rules: CallRules) {
        if !rules.retries || step.is_pure() {
            return;
        }
        let why = match rules.delivery {
            Some(Delivery::AtMostOnce) => "a step around it sets that".to_owned(),
            None if self.once.contains(tool) => format!(
                "the tool {tool} is not idempotent; if a repeat is safe, set delivery: at_least_once"
            ),
            Some(Delivery::AtLeastOnce) | None => return,
        };
        let id = &step.id;
        self.warn(
            path,
            format!("retry has no effect on step {id}, which is at_most_once: {why}"),
        );
    }

    /// The step with an undo whose output goes into an at-most-once call that has no undo.
    fn repeated_behind(&self, list: &'p Body, step: &Step) -> Option<&'p Step> {
        let is_once = match step.sets_delivery {
            true => step.delivery == Delivery::AtMostOnce,
            false => self.once.contains(self.plan.tool(step)?),
        };
        // Nothing can fail behind the last step, unless another one runs beside it.
        if !is_once || step.undo.is_some() || step.dependents.is_empty() {
            return None;
        }
        let input = self.plan.written_input(step).to_string();
        let before = step.depends_on.iter();
        before
            .filter_map(|before| list.steps.get(before.position()))
            .find(|before| {
                before.undo.is_some() && input.contains(&format!("steps.{}.output", before.id))
            })
    }

    /// Whether a step asks for an approval, be it in a loop.
    fn is_approval(&self, step: &Step) -> bool {
        match (&step.action, step.body().map(|body| self.plan.body(body))) {
            (Action::Wait(wait), _) => matches!(wait.on, WaitFor::Approval(_)),
            (_, Some(body)) if matches!(body.kind, BodyKind::Single) => {
                body.steps.iter().any(|step| self.is_approval(step))
            }
            _ => false,
        }
    }

    /// A step that works while `approval` waits. Other waits do not count, nor steps that send its link.
    fn beside(&self, list: &'p Body, approval: &Step) -> Option<&'p Step> {
        let mut is_before = vec![false; list.steps.len()];
        let mut open = approval.depends_on.clone();
        while let Some(step) = open.pop() {
            if !std::mem::replace(is_before.get_mut(step.position())?, true) {
                open.extend(&list.steps.get(step.position())?.depends_on);
            }
        }
        let others = list.steps.iter().zip(is_before);
        let mut others = others.filter_map(|(step, is_before)| (!is_before).then_some(step));
        others.find(|step| {
            self.plan.kind(step) != StepKind::Wait
                && !self
                    .plan
                    .written_input(step)
                    .to_string()
                    .contains("signals.")
        })
    }
}

/// Calls `look` with the place and the content of each string in a value.
fn strings(value: &Value, path: &str, look: &mut dyn FnMut(&str, &str)) {
    match value {
        Value::String(text) => look(path.trim_start_matches('.'), text),
        Value::Array(items) => {
            for (position, item) in items.iter().enumerate() {
                strings(item, &format!("{path}[{position}]"), look);
            }
        }
        Value::Object(members) => {
            for (name, member) in members {
                strings(member, &format!("{path}.{}", name.escape_debug()), look);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// The content of the first `{{ ... }}` that begins like an expression.
fn braces(text: &str) -> Option<&str> {
    text.split("{{").skip(1).find_map(|rest| {
        let inner = rest.split_once("}}")?.0.trim();
        let root = inner.split(['.', '[', ' ', '|']).next()?;
        let is_path = root == "item" || inner[root.len()..].starts_with(['.', '[']);
        (ROOTS.contains(&root) && is_path && !inner.contains(char::is_control)).then_some(inner)
    })
}

/// Whether the input of an undo reads the output of its step, and has no value for a missing one.
fn needs_output(input: &Value, step: &str) -> bool {
    let own = format!("steps.{step}.output");
    let is_output = |path: &str| {
        let mut rests = ["output", &own]
            .into_iter()
            .filter_map(|name| path.strip_prefix(name));
        rests.any(|rest| rest.is_empty() || rest.starts_with('.'))
    };
    let mut needs = false;
    strings(input, "", &mut |_, text| {
        for rest in text.split("${").skip(1) {
            let expression = rest.split('}').next().unwrap_or(rest);
            let words = || expression.split(|c: char| !c.is_alphanumeric() && !"._-".contains(c));
            let is_guarded =
                words().any(|word| ["default", "defined", "undefined"].contains(&word));
            needs |= !is_guarded && words().any(is_output);
        }
    });
    needs
}

#[cfg(test)]
mod tests {
    use crane_core::Json;
    use serde_json::json;

    use super::*;

    /// Asserts the places of the warnings about these steps; the tool `pay` is at most once.
    #[track_caller]
    fn check(steps: &Value, expected: &[&str]) {
        check_plan(&json!({ "steps": steps }), expected);
    }

    #[track_caller]
    fn check_plan(source: &Value, expected: &[&str]) {
        let plan = Plan::load(&Json::from_value(source)).unwrap();
        let warnings = of(&plan, source, &[ToolName::new("pay")]);
        let paths: Vec<&str> = warnings.iter().map(|warning| &*warning.path).collect();
        assert_eq!(paths, expected, "{warnings:?}");
    }

    #[test]
    fn warns_when_a_step_runs_beside_an_unused_approval() {
        let ask = json!({"id": "ok", "wait": {"approval": "Pay?"}});
        check(&json!([ask, {"id": "a", "tool": "pay"}]), &["steps[0]"]);
        check(
            &json!([ask, {"id": "a", "tool": "pay", "depends_on": ["ok"]}]),
            &[],
        );
        check(
            &json!([ask, {"id": "too", "wait": {"approval": "Pay?"}}]),
            &[],
        );
        let last = json!({"id": "ok", "wait": {"approval": "Fine?"}, "depends_on": ["a"]});
        check(&json!([{"id": "a", "tool": "pay"}, last]), &[]);
    }

    #[test]
    fn warns_when_an_at_most_once_call_has_retries() {
        let mut step = json!({"id": "a", "tool": "pay", "retry": {"max_attempts": 3}});
        check(&json!([step]), &["steps[0]"]);
        step["for_each"] = json!([1]);
        check(&json!([step]), &["steps[0]"]);
        step["delivery"] = json!("at_least_once");
        check(&json!([step]), &[]);
        check(&json!([{"id": "a", "tool": "pay"}]), &[]);
        let inner = json!({"id": "b", "tool": "mail", "retry": {"max_attempts": 2}});
        let each =
            json!({"id": "a", "for_each": [1], "delivery": "at_most_once", "steps": [inner]});
        check(&json!([each]), &["steps[0].steps[0]"]);
    }

    #[test]
    fn warns_when_a_retry_after_an_undo_would_fail() {
        let book = json!({"id": "book", "tool": "book", "undo": {"tool": "drop"}});
        let mail = json!({"id": "mail", "tool": "mail", "depends_on": ["pay"]});
        let mut pay = json!({"id": "pay", "tool": "pay", "input": {"for": "${steps.book.output}"}});
        check(&json!([book, pay, mail]), &["steps[1]"]);
        pay["undo"] = json!({"tool": "refund"});
        check(&json!([book, pay, mail]), &[]);
        let same = json!({"id": "pay", "tool": "pay", "depends_on": ["book"]});
        check(&json!([book, same, mail]), &[]);
    }

    #[test]
    fn warns_when_a_plan_of_an_agent_pays_without_approval() {
        let agent = |entry: Value| {
            let input = json!({"prompt": "Help", "tools": [entry]});
            json!({"id": "a", "tool": "agent", "input": input})
        };
        let pay = json!({"id": "pay", "tool": "pay"});
        let ask = json!({"id": "ok", "wait": {"approval": "Pay?"}});
        let plans = json!({
            "pays": {"steps": [pay]},
            "nests": {"steps": [{"id": "each", "for_each": [1], "plan": "pays"}]},
            "asks": {"steps": [ask, {"id": "pay", "tool": "pay", "depends_on": ["ok"]}]},
            "posts": {"steps": [{"id": "post", "tool": "http", "delivery": "at_most_once"}]},
            "loops": {"steps": [{"id": "each", "for_each": [1], "delivery": "at_most_once",
                "steps": [{"id": "post", "tool": "http"}]}]},
            "reads": {"steps": [{"id": "read", "tool": "echo"}]},
            "delegates": {"steps": [agent(json!({"plan": "pays"}))]},
        });
        let with = |entry: Value| json!({"plans": plans, "steps": [agent(entry)]});
        let entry = ["steps[0].input.tools[0]"];
        check_plan(&with(json!({"plan": "pays"})), &entry);
        check_plan(&with(json!({"plan": "nests"})), &entry);
        check_plan(&with(json!({"plan": "posts"})), &entry);
        check_plan(&with(json!({"plan": "loops"})), &entry);
        check_plan(&with(json!({"plan": "asks"})), &[]);
        check_plan(&with(json!({"plan": "reads"})), &[]);
        let inner = ["plans.delegates.steps[0].input.tools[0]"];
        check_plan(&with(json!({"plan": "delegates"})), &inner);
        let approving = |rule: &str| with(json!({"plan": "pays", "approve": rule}));
        check_plan(&approving("destructive"), &entry);
        check_plan(&approving("always"), &[]);
        check_plan(&approving("never"), &[]);
    }

    #[test]
    fn warns_when_braces_look_like_an_expression() {
        let step = |text: &str| json!([{"id": "a", "tool": "echo", "input": {"v": text}}]);
        check(&step("Dear {{ input.name }}"), &["steps[0].input.v"]);
        check(&step("Dear {{ name }}, {{ input }}"), &[]);
    }

    #[test]
    fn warns_when_an_undo_needs_the_output() {
        let step = |undo: Value| json!([{"id": "a", "tool": "book", "undo": undo}]);
        let undo = |text: &str| json!({"tool": "drop", "input": {"id": text}});
        check(&step(undo("${output.id}")), &["steps[0].undo"]);
        check(&step(undo("${steps.a.output.id}")), &["steps[0].undo"]);
        check(&step(undo("${output.id | default(0)}")), &[]);
        check(&step(undo("output ${key}")), &[]);
        let mut guarded = undo("${output.id}");
        guarded["when"] = json!("output is defined");
        check(&step(guarded), &[]);
    }
}
