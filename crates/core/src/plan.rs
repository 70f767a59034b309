//! A plan: a checked DAG of tool calls, compiled once and shared by every run that uses it.
//!
//! ```text
//!   JSON ──Plan::check(catalog, limits)──> Plan     a new plan, everything wrong with it at once
//!   text ──Plan::load──────────────────> Plan       a stored plan, without looking at tools or limits
//! ```
//!
//! Here are the types; how they come about is in `check` and its neighbors, drawings in
//! [`graph`], the published JSON Schema by [`schema()`]. Nothing here runs a step.

mod agent;
mod call;
mod check;
pub(crate) mod child;
mod definition;
mod derived;
mod driver;
mod duration;
mod fields;
pub(crate) mod findings;
mod forms;
pub mod graph;
mod hints;
mod hook;
mod ids;
mod inputs;
mod known;
mod links;
mod list;
mod nesting;
mod outdated;
mod repeat;
mod resolve;
mod retry;
mod schema;
mod starting;
mod step;
pub(crate) mod thread;
mod undo;
mod wait;
mod work;
mod workflow;

#[cfg(test)]
mod tests;

use std::fmt;
use std::sync::Arc;

use serde_json::{Map, Value};

use crate::budget::Budget;
use crate::concurrency::Concurrency;
use crate::expr::{InputNames, SecretRef};
use crate::hook::Hook;
use crate::ids::{BodyIndex, StepIndex, ToolName};
use crate::json::Json;
use crate::limits::{self, Limits};
use crate::schedule::Schedule;
use crate::tool::ToolCatalog;

pub(crate) use agent::entries as agent_entries;
pub(crate) use call::unknown_tool;
pub use child::Slices;
pub use definition::{
    Action, AgentBodies, Body, BodyKind, Delivery, NamedPlan, OnError, Repeat, Step, StepKind,
    Tolerance, Wait, WaitFor,
};
pub use driver::Driver;
pub use duration::parse_duration;
pub use findings::nearest;
pub(crate) use forms::LOCAL;
pub use ids::check_id;
pub use known::Answers;
pub use resolve::{PlanResolver, with_plans};
pub use schema::schema;
pub(crate) use workflow::check_workflow;

/// One thing that is wrong with a plan or a request.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Finding {
    /// Where, such as `steps[2].input.url`.
    pub path: String,
    /// What is wrong and what to do.
    pub message: String,
}

impl fmt::Display for Finding {
    /// The place and the message, or only the message where it names the place itself.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { path, message } = self;
        let is_named = !path.contains(['.', '[']) && message.contains(path.as_str());
        if is_named {
            f.write_str(message)
        } else {
            write!(f, "{path}: {message}")
        }
    }
}

/// A plan that passed every check.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The plan as written, as JSON text; what is stored.
    pub source: Json,
    /// Name of the plan, if it has one.
    pub name: Option<Arc<str>>,
    /// The goal in words, if it was given.
    pub final_goal: Option<Arc<str>>,
    /// Defaults of the run's input, a JSON object.
    pub input: Value,
    /// Whether the plan declares an input at all, be it an empty one.
    pub(crate) declares_input: bool,
    /// What it uses of its input.
    pub(crate) inputs: InputNames,
    /// The plan's own steps, and the result of the run.
    pub root: Body,
    /// The steps of groups, loops and other plans, from [`BodyIndex`] 1.
    pub(crate) nested: Vec<Body>,
    /// The output as written.
    pub written_output: Option<Value>,
    /// The plans that its steps may carry out, as written.
    pub written_plans: Option<Value>,
    /// The names of the signals and questions that a run of the plan can wait for.
    pub answers: Answers,
    /// Which items of a loop it carries out, in the plan of a child run.
    pub(crate) slice: Option<child::Slice>,
    /// What a run of it may use.
    pub budget: Option<Budget>,
    /// When it starts, once it is stored.
    pub schedule: Option<Box<Schedule>>,
    /// Which webhooks start it, once it is stored.
    pub hook: Option<Box<Hook>>,
    /// How many of its runs may be active for one key.
    pub concurrency: Option<Box<Concurrency>>,
    /// The priority of its runs, unless a request or a parent gives them one.
    pub priority: Option<crate::tenant::Priority>,
    /// The steps and output that cannot be evaluated, because an earlier version accepted a field that is now invalid.
    refusals: outdated::Refusals,
    /// The call definitions (*forms*) that a run added to its own copy of the plan, for the calls of its workflows.
    forms: forms::Forms,
    pub(crate) derived: derived::Derived,
}

impl PartialEq for Plan {
    /// Plans are equal if they were compiled from the same text.
    fn eq(&self, other: &Self) -> bool {
        self.source == other.source
    }
}

impl Plan {
    /// Checks a new plan and compiles it.
    ///
    /// # Errors
    /// Everything that is wrong with it, each with its place: its own rules, tools that are not in
    /// `catalog`, inputs that miss a tool's schema where they are literal, and every limit.
    pub fn check(
        source: &Value,
        catalog: &dyn ToolCatalog,
        limits: &Limits,
    ) -> Result<Self, Vec<Finding>> {
        let against = check::Against { catalog, limits };
        let plan = check::compile(source, Json::from_value(source), Some(against))?;
        let findings = plan.check_models(catalog, limits);
        findings
            .is_empty()
            .then(|| plan.with_tools(catalog))
            .ok_or(findings)
    }

    /// Compiles a plan that was checked before it was stored. Tools and limits may have changed
    /// since, so they are not looked at.
    ///
    /// # Errors
    /// What is wrong, when the text is not a valid plan (it never was, or another version stored it).
    pub fn load(source: &Json) -> Result<Self, Vec<Finding>> {
        let written = source.to_value();
        match outdated::is_marked(&written) {
            true => outdated::load(&written, source),
            false => check::compile(&written, source.clone(), None),
        }
    }

    /// Reports the names in `given` that the plan neither declares nor uses, since a misspelled name would silently
    /// leave the default in effect. A plan without `input` declares nothing, and refuses nothing.
    pub fn check_input(&self, given: &Map<String, Value>) -> Vec<Finding> {
        let Some(declared) = self.input.as_object().filter(|_| self.declares_input) else {
            return Vec::new();
        };
        let unknown = given.keys().filter(|name| !self.takes_input(name));
        let unknown = unknown.take(limits::FINDINGS).map(|name| Finding {
            path: findings::Place::ROOT.key("input").key(name).to_string(),
            message: unknown_input(name, declared),
        });
        unknown.collect()
    }

    /// Whether a run of the plan may be given an input of this name.
    pub fn takes_input(&self, name: &str) -> bool {
        !self.declares_input || self.input.get(name).is_some() || self.inputs.may_use(name)
    }

    /// A list of steps.
    pub fn body(&self, index: BodyIndex) -> &Body {
        let nested = (index.0 as usize).checked_sub(1);
        let body = nested.and_then(|nested| self.nested.get(nested));
        body.unwrap_or(&self.root)
    }

    /// All steps, also those of groups, loops and other plans.
    pub fn steps(&self) -> impl Iterator<Item = &Step> {
        let bodies = std::iter::once(&self.root).chain(&self.nested);
        bodies.flat_map(|body| &body.steps)
    }

    /// Whether the output of a step follows from the steps inside of it.
    pub(crate) fn is_output_inside(&self, step: &Step) -> bool {
        let has_own = |body| self.body(body).output.is_some() && step.repeat.is_none();
        step.body().is_some_and(|body| !has_own(body))
            && step.driver().is_none_or(Driver::keeps_a_record)
            && self.slice_size(step) == 1
    }

    /// What kind of step it is, as its author wrote it.
    pub fn kind(&self, step: &Step) -> StepKind {
        match &step.action {
            Action::Call(_) => StepKind::Tool,
            Action::Dynamic(driver) => driver.kind(),
            Action::Wait(_) => StepKind::Wait,
            Action::Steps(body) | Action::Child(body, _) => match self.body(*body) {
                Body {
                    kind: BodyKind::Single,
                    steps,
                    ..
                } => steps
                    .first()
                    .map_or(StepKind::Group, |step| self.kind(step)),
                Body {
                    kind: BodyKind::Plan(..),
                    ..
                } => StepKind::Plan,
                _ => StepKind::Group,
            },
        }
    }

    /// The tool that a step calls, be it in a loop.
    pub fn tool<'p>(&'p self, step: &'p Step) -> Option<&'p ToolName> {
        match &step.action {
            Action::Call(tool) => Some(tool),
            Action::Wait(_) => None,
            Action::Dynamic(driver) => self.tool_of_driver(*driver),
            Action::Steps(body) | Action::Child(body, _) => match self.body(*body) {
                Body {
                    kind: BodyKind::Single,
                    steps,
                    ..
                } => steps.first().and_then(|step| self.tool(step)),
                _ => None,
            },
        }
    }

    /// The input of a step's tool or plan as written, be it in a loop.
    pub fn written_input<'p>(&'p self, step: &'p Step) -> &'p Value {
        let repeated = step.body().map(|body| self.body(body));
        let repeated = repeated.filter(|body| matches!(body.kind, BodyKind::Single));
        let repeated = repeated.and_then(|body| body.steps.first());
        &repeated.unwrap_or(step).written_input
    }

    /// Adds what the tools declare about steps that leave it open.
    #[must_use]
    pub fn with_tools(mut self, catalog: &dyn ToolCatalog) -> Self {
        let bodies = std::iter::once(&mut self.root).chain(&mut self.nested);
        for step in bodies.flat_map(|body| &mut body.steps) {
            if let Action::Call(tool) = &step.action {
                let declared = || catalog.spec(tool.as_str()).map(|spec| spec.pure);
                step.pure = step.pure.or_else(declared);
            }
        }
        self
    }

    /// Checks the secrets that the plan refers to; `allows` returns why a tool may not have one.
    pub fn check_secrets(
        &self,
        allows: impl Fn(&str, &ToolName) -> Result<(), String>,
    ) -> Vec<Finding> {
        if !self.uses().secrets {
            return Vec::new();
        }
        let mut findings: Vec<Finding> = self.secrets_of_input().collect();
        self.visit(&mut |path, _, step| {
            for (field, text) in step.texts() {
                findings.extend(text.secrets().into_iter().flatten().map(|name| Finding {
                    path: format!("{path}.{field}"),
                    message: format!(
                        "a secret works only in the input of a tool; write \"secret://{name}\" there"
                    ),
                }));
            }
            for name in step.input.secrets() {
                let problem = match (name, &step.action) {
                    (Some(_), _) if step.prompts_model() => Some(
                        "a model never gets a secret; use it in a plan that the agent can call".to_owned(),
                    ),
                    (Some(name), Action::Call(tool)) => allows(name, tool).err(),
                    (Some(name), _) => Some(format!(
                        "a secret works only in the input of a tool; write \"secret://{name}\" there"
                    )),
                    (None, _) => Some(
                        "an expression cannot continue the name of a secret; put another character \
                         between them"
                            .to_owned(),
                    ),
                };
                findings.extend(problem.map(|message| Finding {
                    path: format!("{path}.input"),
                    message,
                }));
            }
        });
        findings.truncate(limits::FINDINGS);
        findings
    }

    /// References to secrets in the plan's own `input`, where they are ordinary strings.
    fn secrets_of_input(&self) -> impl Iterator<Item = Finding> {
        let members = self.input.as_object().into_iter().flatten();
        members.filter_map(|(key, value)| {
            let text = Json::from_value(value);
            let references = SecretRef::all(&text);
            let name = references.first()?.name(&text);
            Some(Finding {
                path: findings::Place::ROOT.key("input").key(key).to_string(),
                message: format!(
                    "a secret works only in the input of a step; write \"secret://{name}\" there"
                ),
            })
        })
    }

    /// The place of one of the plan's own steps.
    pub fn step_index(&self, id: &str) -> Option<StepIndex> {
        self.root.index.get(id).copied()
    }

    /// The plan's own steps in layers: each step in the first layer after all that it waits for; within
    /// a layer in the order of the plan.
    pub fn layers(&self) -> Vec<Vec<StepIndex>> {
        self.root.layers()
    }
}

/// What is wrong with an input that a plan does not know; it declares the others.
fn unknown_input(name: &str, declared: &Map<String, Value>) -> String {
    let known = declared.keys().map(String::as_str);
    let hint = findings::nearest(name, known.clone());
    let known: Vec<&str> = known.take(INPUTS_LISTED).collect();
    let known = match known.as_slice() {
        [] => "the plan declares none".to_owned(),
        known => format!("known are {}", known.join(", ")),
    };
    let shown: String = name.chars().take(64).collect();
    format!("unknown input \"{shown}\"{hint} ({known})")
}

/// No more names of a plan's input than this are listed in a finding.
const INPUTS_LISTED: usize = 20;
