//! Warnings about a valid plan that probably does not do what its author expects. They change neither standard
//! output nor the exit code.

mod approvals;
mod defaults;
mod expressions;
#[cfg(test)]
mod tests;

use crane_core::limits::FINDINGS;
use crane_core::plan::{Action, Body, BodyKind, Delivery, Finding, Step};
use crane_core::{Plan, ToolName};
use serde_json::Value;

use expressions::{braces, impossible_comparisons, needs_output, strings};

/// The warnings about `plan`, whose document is `source`. `once` lists the tools that are not idempotent, and so are
/// called at most once.
pub(super) fn of(plan: &Plan, source: &Value, once: &[ToolName]) -> Vec<Finding> {
    let mut review = Review {
        plan,
        once,
        reviewed: Vec::new(),
        warnings: Vec::new(),
    };
    if let Some(message) = plan
        .schedule
        .as_ref()
        .and_then(|schedule| schedule.warning())
    {
        review.warn("schedule.cron", message);
    }
    review.list(&plan.root, "steps", CallRules::default());
    for Finding { path, message } in defaults::with_expressions(source) {
        review.warn(&path, message);
    }
    strings(source, "", &mut |path, text| {
        if let Some(inner) = braces(text) {
            let message = format!(
                "{{{{ {inner} }}}} is not evaluated; an expression is written ${{{inner}}}"
            );
            review.warn(path, message);
        }
        let is_condition = path.ends_with(".when") || path.ends_with(".until");
        let embedded = text
            .split("${")
            .skip(1)
            .filter_map(|rest| rest.split('}').next());
        let expressions = embedded
            .filter(|_| !is_condition)
            .chain(is_condition.then_some(text));
        for message in expressions.flat_map(impossible_comparisons) {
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
            self.unused_approval(list, step, &path);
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
        match &step.action {
            Action::Dynamic(_) => self.addable_plans(step, path),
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

    fn call(&mut self, step: &Step, tool: &ToolName, path: &str, rules: CallRules) {
        let url = step.written_input["url"].as_str();
        if tool.as_str() == "http" && url.is_some_and(has_user_info) {
            let message = "this step will fail, and its run will store the user name or password in this URL; \
                use an Authorization header with a secret, such as \"Basic secret://NAME\", where the secret \
                holds the base64 of user:password";
            self.warn(&format!("{path}.input.url"), message.to_owned());
        }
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

    /// If `step` is an at-most-once call without an undo, finds an earlier step that has an undo and whose output it
    /// uses.
    fn repeated_behind(&self, list: &'p Body, step: &Step) -> Option<&'p Step> {
        let is_once = match step.sets_delivery {
            true => step.delivery == Delivery::AtMostOnce,
            false => self.once.contains(self.plan.tool(step)?),
        };
        // Nothing can fail after the last step, unless another step runs in parallel.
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
}

/// Whether a URL, which may contain expressions, has a user name or password before its host.
fn has_user_info(url: &str) -> bool {
    // The slashes of a reference to a secret do not begin the path.
    let url = url.replace("secret://", "");
    let rest = url.split_once("://").map_or("", |(_, rest)| rest);
    let authority = rest.split(['/', '?', '#']).next();
    authority.is_some_and(|authority| authority.contains('@'))
}
