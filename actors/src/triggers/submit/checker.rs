//! Checks requests and the plans in them. All errors of a request are reported together.

use std::sync::Arc;

use crane_core::event::{Accepted, Labels};
use crane_core::plan::{Finding, with_plans};
use crane_core::run::{RunKind, Submission};
use crane_core::tenant::{BOUND_LABEL, Tenant};
use crane_core::trace::trace_id;
use crane_core::{Json, Plan, limits};
use serde_json::{Map, Value};

use super::claims;
use crate::mail::submit::{Request, SubmitError, UsedPlans};
use crate::support::error::finding;
use crate::triggers::services::Services;

/// Checks a request and compiles its plan; `request_hash` is its [`Request::fingerprint`] if it has a key.
pub(crate) fn check(
    services: &Services,
    request: &Request,
    request_hash: Option<u128>,
) -> Result<Submission, SubmitError> {
    let mut checker = Checker::new(services);
    checker.kind = request.kind();
    checker.labels(&request.labels);
    let given = checker.members(request.input.as_ref());
    checker.group(request.worker_group.as_deref());
    let (prompt, plan) = match &request.workflow {
        Some(workflow) => (None, checker.workflow(workflow, request)),
        None => checker.goal(request),
    };
    let input = checker.input(given, plan.as_deref());
    if !checker.findings.is_empty() {
        return Err(SubmitError::Invalid(checker.findings));
    }
    let tenant = services.tenants.label().map(|label| {
        let name = request.labels.get(label);
        Arc::<str>::from(name.map_or("", String::as_str))
    });
    let priority = request.priority.or_else(|| plan.as_ref()?.priority);
    let claims = plan.as_deref().map_or(Ok(Vec::new()), |plan| {
        claims::of(services, request, plan, (&input, tenant.as_deref()))
    });
    let claims = claims
        .map_err(|problem| SubmitError::Invalid(vec![finding("plan.concurrency.key", problem)]))?;
    let accepted = Accepted {
        claims,
        scheduled_at: request.trigger.and_then(|trigger| trigger.tick),
        prompt,
        plan: plan.as_ref().map(|plan| plan.source.clone()),
        input,
        labels: request.labels.clone(),
        request_hash,
        trace_id: request.trace.map(|caller| trace_id(caller.trace).into()),
        parent_span: request.trace.map(|caller| caller.span),
        worker_group: request.worker_group.clone(),
        tenant,
        priority: priority.unwrap_or_default(),
    };
    Ok(Submission {
        inheritance: None,
        accepted,
        plan,
    })
}

/// Collects what is wrong with the fields of a request. Each method returns its field as far as that is usable.
pub(crate) struct Checker<'a> {
    pub(super) services: &'a Services,
    pub(crate) findings: Vec<Finding>,
    kind: RunKind,
}

impl<'a> Checker<'a> {
    pub(crate) fn new(services: &'a Services) -> Self {
        Self {
            services,
            findings: Vec::new(),
            kind: RunKind::Ordinary,
        }
    }

    /// Notes that something is wrong with the field `path`.
    pub(crate) fn add(&mut self, path: &str, message: impl Into<String>) {
        self.findings.push(finding(path, message));
    }

    /// What the run is to do, which is given in one of three ways.
    fn goal(&mut self, request: &Request) -> (Option<Arc<str>>, Option<Arc<Plan>>) {
        match (
            &request.prompt,
            request.written_plan(),
            &request.stored_plan,
        ) {
            (Some(prompt), None, None) => return (Some(self.prompt(prompt)), None),
            (None, Some(source), None) => {
                let plan = match (&request.parsed_plan, &request.used_plans) {
                    (Some(parsed), None) => self.accept(self.services.check_parsed_plan(parsed)),
                    (_, used) => self.plan(source, used.as_ref()),
                };
                return (None, plan);
            }
            (None, None, Some(stored)) => match &stored.plan {
                Ok(source) => return (None, self.plan(source, None)),
                Err(problem) => self.add("plan_name", problem),
            },
            (None, None, None) => self.add(
                "prompt",
                "none of prompt, plan and plan_name is given; give one of them",
            ),
            (Some(_), Some(_), None) => {
                self.add("prompt", "both prompt and plan are given; give one of them")
            }
            (_, plan, Some(_)) => {
                let other = if plan.is_some() { "plan" } else { "prompt" };
                self.add(
                    "plan_name",
                    format!("both plan_name and {other} are given; give one of them"),
                );
            }
        }
        (None, None)
    }

    fn prompt(&mut self, prompt: &str) -> Arc<str> {
        let (chars, limit) = (prompt.chars().count(), self.services.prompt_chars());
        if prompt.trim().is_empty() {
            self.add("prompt", "prompt is empty; write what is to be done");
        } else if chars > limit {
            self.add(
                "prompt",
                format!("prompt too long: {chars} characters, the limit is {limit}"),
            );
        }
        prompt.into()
    }

    /// Compiles a plan that a user has written, with the stored plans that it uses.
    pub(crate) fn plan(&mut self, source: &Value, used: Option<&UsedPlans>) -> Option<Arc<Plan>> {
        let services = self.services;
        let compiled = match used {
            None => services.check_plan(source),
            Some(Ok(plans)) => services.check_plan(&with_plans(source.clone(), plans.clone())),
            Some(Err(problem)) => Err(vec![finding("plan", problem)]),
        };
        self.accept(compiled)
    }

    /// Notes what is wrong with a plan, also with the secrets that it names.
    fn accept(&mut self, compiled: Result<Arc<Plan>, Vec<Finding>>) -> Option<Arc<Plan>> {
        let services = self.services;
        let (plan, wrong) = match compiled {
            Ok(plan) if !self.kind.traits().calls_tools => (Some(plan), Vec::new()),
            Ok(plan) => {
                let mut wrong = plan.check_secrets(|name, tool| services.secrets.check(name, tool));
                if plan.same_as_workflow().is_none() {
                    let declared = plan
                        .workflows()
                        .filter_map(|name| services.tasks.workflow(name));
                    let refusals = declared.filter_map(|workflow| workflow.refusal_of_calls());
                    wrong.extend(refusals.map(|problem| finding("steps", problem)).take(1));
                }
                (Some(plan), wrong)
            }
            Err(wrong) => (None, wrong),
        };
        self.findings.extend(wrong.into_iter().map(in_plan));
        plan
    }

    /// The labels of a run, which must include those that budgets require.
    pub(crate) fn labels(&mut self, labels: &Labels) {
        let traits = self.kind.traits();
        let is_of_user =
            |key: &&String| *key != BOUND_LABEL && !traits.own_labels.contains(&key.as_str());
        let (count, limit) = (labels.keys().filter(is_of_user).count(), limits::LABELS);
        if count > limit {
            self.add(
                "labels",
                format!("too many labels: {count}, the limit is {limit}"),
            );
        }
        for (key, value) in labels {
            if key.is_empty() || key.contains('=') {
                self.add(
                    &format!("labels.{key}"),
                    "a label's key must not be empty or contain '='",
                );
            }
            if key.len() > limits::LABEL_BYTES || value.len() > limits::LABEL_BYTES {
                let limit = limits::LABEL_BYTES;
                self.add(
                    &format!("labels.{key:.32}"),
                    format!("key or value is longer than {limit} bytes"),
                );
            } else if self.services.tenants.label() == Some(key.as_str())
                && !value.is_empty()
                && let Err(rule) = Tenant::named(value)
            {
                self.add(&format!("labels.{key}"), rule);
            }
        }
        for label in self
            .services
            .ledger
            .missing(labels)
            .filter(|_| traits.is_charged)
        {
            let message = format!(
                "missing label \"{label}\"; [budgets.labels.{label}] requires it of every run"
            );
            self.add(&format!("labels.{label}"), message);
        }
    }

    fn group(&mut self, group: Option<&str>) {
        let most = limits::WORKER_NAME_BYTES;
        if group.is_some_and(|group| group.is_empty() || group.len() > most) {
            self.add("worker_group", format!("must be 1 to {most} bytes"));
        }
    }

    fn members<'r>(&mut self, input: Option<&'r Value>) -> Option<&'r Map<String, Value>> {
        let members = input?.as_object();
        if members.is_none() {
            self.add("input", "input must be an object");
        }
        members
    }

    /// The plan's defaults with the given values on top, member by member.
    fn input(&mut self, given: Option<&Map<String, Value>>, plan: Option<&Plan>) -> Json {
        if let Some((plan, given)) = plan.zip(given) {
            self.findings.extend(plan.check_input(given));
        }
        let defaults = plan.and_then(|plan| plan.input.as_object());
        let mut merged = defaults.cloned().unwrap_or_default();
        merged.extend(
            given
                .into_iter()
                .flatten()
                .map(|(name, value)| (name.clone(), value.clone())),
        );
        let input = Json::from_value(&Value::Object(merged));
        let (size, limit) = (input.size(), self.services.limits.payload_bytes);
        if size > limit {
            self.add(
                "input",
                format!("input too large: {size} bytes, the limit is {limit}"),
            );
        }
        input
    }
}

/// A finding about a plan as one about the request that contains it.
fn in_plan(finding: Finding) -> Finding {
    let path = match finding.path.as_str() {
        // An error about the plan as a whole needs no prefix.
        "plan" => finding.path,
        path => format!("plan.{path}"),
    };
    Finding { path, ..finding }
}
