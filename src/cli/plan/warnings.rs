//! Warnings about a valid plan that probably does not do what its author expects. They change neither standard
//! output nor the exit code.

mod approvals;
mod expressions;

use crane_core::limits::FINDINGS;
use crane_core::plan::{Action, Body, BodyKind, Delivery, Finding, Step};
use crane_core::{Plan, ToolName};
use serde_json::Value;

use expressions::{braces, impossible_comparisons, needs_output, strings};

/// The warnings about `plan`, which is written as `source`; `once` are the tools that are at most once.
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
}

/// Whether a URL, which may contain expressions, has a user name or password before its host.
fn has_user_info(url: &str) -> bool {
    // The slashes of a reference to a secret do not begin the path.
    let url = url.replace("secret://", "");
    let rest = url.split_once("://").map_or("", |(_, rest)| rest);
    let authority = rest.split(['/', '?', '#']).next();
    authority.is_some_and(|authority| authority.contains('@'))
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
    fn warns_when_a_url_contains_a_password() {
        let step = |url: &str| json!([{"id": "a", "tool": "http", "input": {"url": url}}]);
        let url = ["steps[0].input.url"];
        check(&step("https://ada:s3cret@bank.example"), &url);
        check(&step("https://ada:${input.word}@bank.example/a"), &url);
        check(&step("https://ada:secret://WORD@bank.example/"), &url);
        check(&step("https://bank.example/ada@home"), &[]);
        check(&step("https://secret://HOST/ada@home"), &[]);
    }

    #[test]
    fn warns_when_braces_look_like_an_expression() {
        let step = |text: &str| json!([{"id": "a", "tool": "echo", "input": {"v": text}}]);
        check(&step("Dear {{ input.name }}"), &["steps[0].input.v"]);
        check(&step("Dear {{ name }}, {{ input }}"), &[]);
    }

    #[test]
    fn warns_when_a_status_or_kind_is_never_the_string() {
        let warnings = |text: &str| Vec::from_iter(impossible_comparisons(text)).join("\n");
        for (text, advice) in [
            ("steps.a.status == 'unknown'", "with 'outcome_unknown'"),
            ("steps.a.status!=\"rejected\"", "with 'rejected'"),
            ("'done' == steps.a.status", "one of pending, running"),
            ("steps.a.error.kind | default('') == 'x'", "invalid_input"),
        ] {
            assert!(warnings(text).contains(advice), "{text}");
        }
        for text in [
            "'unknown' if steps.a.status == 'failed' else steps.a.status",
            "steps.a.error.kind | default('') == 'outcome_unknown'",
            "steps.a.error.kind | default('none') != 'none'",
            "steps.a.output.status == 'paid' or input.steps.a.status == 'paid'",
            "steps.a.status | upper == 'FAILED' or steps.a.status == 'FAILED' | lower",
        ] {
            assert_eq!(warnings(text), "", "{text}");
        }
        let mail = json!({"id": "b", "tool": "mail", "when": "steps.a.status == 'unknown'"});
        check(
            &json!([{"id": "a", "tool": "pay"}, mail]),
            &["steps[1].when"],
        );
        let step = |text: &str| json!([{"id": "a", "tool": "pay"}, {"id": "b", "tool": "mail", "input": {"v": text}}]);
        check(&step("${steps.a.status == 'paid'}"), &["steps[1].input.v"]);
        check(&step("Explain steps.a.status == 'paid'"), &[]);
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
