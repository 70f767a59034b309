//! Defines `Sight`, the permissions in a chat pass (the short-lived token of a chat page): which texts and calls of a
//! turn the page may see, and which approvals it may answer.
//!
//! With `tools: ["search"]` and `confirm: ["refund"]`, for example, the page sees the calls of both, and its user may
//! approve a refund. All other calls stay hidden.

use std::collections::BTreeMap;
use std::ops::Not;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serde_json::{Map, Value};

use super::files::Linker;
use super::ids;
use crate::event::{CallKind, WaitKind};
use crate::file::FileId;
use crate::ids::{Address, RunId, StepIndex};
use crate::limits;
use crate::plan::{Finding, WaitFor};
use crate::run::view::StepNames;
use crate::run::{Hold, Phase, Run};
use crate::time::Timestamp;

/// What a page may see of a turn. Passes that were already issued contain it in this serialized form.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Sight {
    /// The steps whose text is shown. With `None`, the page sees the streaming model calls and agents that the turn's
    /// function calls itself, and not those inside its steps.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub steps: Option<Vec<String>>,
    /// The targets and labels of the calls that are shown.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub tools: Vec<String>,
    /// The targets and labels of the calls whose approvals the page may answer. These calls are shown, too.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub confirm: Vec<String>,
    /// The inputs that the pass fixes. No call shows an argument with the name and the value of one.
    #[serde(skip_serializing_if = "Map::is_empty")]
    pub fixed: Map<String, Value>,
    /// Whether the answers of models are shown although they have not streamed.
    #[serde(skip_serializing_if = "Not::not")]
    pub unstreamed: bool,
    /// Whether the sources that a shown answer cites are shown.
    #[serde(skip_serializing_if = "Not::not")]
    pub sources: bool,
    /// Whether the reasoning of a shown answer is shown.
    #[serde(skip_serializing_if = "Not::not")]
    pub reasoning: bool,
    /// The inputs fixed by the pass that started the turn. They are hidden like `fixed`.
    #[serde(skip)]
    pub(super) sent: Map<String, Value>,
    #[serde(skip)]
    pub(super) linker: Option<Linker>,
}

impl Sight {
    /// Sets the function that makes the `url` of each file in the output of a shown call.
    pub fn link_files(&mut self, url: impl Fn(RunId, FileId) -> String + Send + Sync + 'static) {
        self.linker = Some(Linker(Arc::new(url)));
    }

    /// Also hides the values that a pass fixed in this input of a turn, which are all members but the user's message.
    pub(super) fn hide_inputs_of(&mut self, input: &str) {
        let mut all: BTreeMap<String, &RawValue> = serde_json::from_str(input).unwrap_or_default();
        all.retain(|name, _| !matches!(name.as_str(), "text" | "files"));
        for (name, text) in all {
            let value = serde_json::from_str(text.get()).unwrap_or_default();
            self.sent.insert(name, value);
        }
    }

    /// Validates the names of steps and calls, and returns the problems.
    pub fn check(&self) -> Vec<Finding> {
        let steps = StepNames(self.steps.as_deref().unwrap_or_default());
        let mut findings = steps.check(|_| Ok(()));
        let most = limits::TARGET_BYTES;
        for (list, names) in [("tools", &self.tools), ("confirm", &self.confirm)] {
            let is_wrong = |name: &String| !(1..=most).contains(&name.len());
            findings.extend(names.iter().position(is_wrong).map(|index| Finding {
                path: format!("{list}[{index}]"),
                message: format!("must be the name or the label of a call, of 1 to {most} bytes"),
            }));
        }
        findings
    }

    /// The step that asked for the approval with this id, and when, if the page may answer it. The approval may be
    /// stale or decided already.
    pub fn approval(&self, run: &Run, id: &str) -> Option<(Address, Timestamp)> {
        let (call, since) = ids::in_approval(id)?;
        // The id has only a hash of the address, so try each step that the page may confirm.
        let steps = (0..run.steps.len()).map(StepIndex::from_position);
        let mut steps = (steps.filter(|step| self.may_confirm(run, *step)))
            .filter_map(|step| Some((step, run.address(step)?)));
        let (step, address) = steps.find(|(_, address)| ids::of_call(run.id, address) == call)?;
        // A call can also ask for a higher budget, and a page must not be able to answer that by guessing its time. So
        // refuse the time of such a question, and any time that is still ahead. An earlier time passes, because the run
        // itself recognizes a stale answer.
        let latest = run.step(step)?.attempted_at;
        let asks_for_more = run.hold(step).is_some_and(|hold| hold != Hold::Approval);
        (since < latest || since == latest && !asks_for_more).then_some((address, since))
    }

    /// The open approvals that the page may answer, each with the time at which it has opened.
    pub fn open_approvals(&self, run: &Run) -> Vec<(Address, Timestamp)> {
        let open = run.open_waits().filter(|(step, _)| self.asks(run, *step));
        open.filter_map(|(step, _)| asked(run, step)).collect()
    }

    /// Whether the step waits for an approval that the page may answer.
    pub(super) fn asks(&self, run: &Run, step: StepIndex) -> bool {
        is_asking(run, step, WaitKind::Approval)
            && run.hold(step).is_none_or(|hold| hold == Hold::Approval)
            && self.may_confirm(run, step)
    }

    /// Whether the page may answer an approval of this step, whether or not one is open.
    pub(super) fn may_confirm(&self, run: &Run, step: StepIndex) -> bool {
        let allowed = run.thread().map_or(&[][..], |thread| &thread.confirm);
        let is_allowed = |name: &str| allowed.iter().any(|known| **known == *name);
        // Find the size of the arguments without loading a payload. The question for an agent's call contains its
        // arguments, so its length serves if nothing else is recorded.
        let bytes = || match run.recorded_call(step).filter(|_| !run.is_wait(step)) {
            Some(call) => {
                let validated = run
                    .approval_terms(step)
                    .filter(|it| it.validated_from.is_some());
                validated.map_or(call.input.size(), |terms| terms.input_bytes)
            }
            None => match run.approval_terms(step) {
                Some(terms) => terms.input_bytes,
                None => {
                    (run.step(step).and_then(|state| state.question.as_deref())).map_or(0, str::len)
                }
            },
        };
        // Both the pass and the run's thread must list the call, and the approval must not be reserved for named
        // approvers. The user must also be able to see what is approved, which rules out large arguments and undos.
        names(run, step).any(|name| has(&self.confirm, name) && is_allowed(name))
            && !has_approvers(run, step)
            && bytes() <= limits::CHAT_VALUE_BYTES
            && !run.is_in_undo(step)
    }

    /// Whether a listed call is hidden after all, because only `confirm` names it and its approval is reserved for
    /// named approvers.
    pub(super) fn hides(&self, run: &Run, step: StepIndex) -> bool {
        has_approvers(run, step) && !names(run, step).any(|name| has(&self.tools, name))
    }

    /// The name under which the step is listed as a call.
    pub(super) fn name_of<'a>(&self, run: &'a Run, step: StepIndex) -> Option<&'a str> {
        names(run, step).find(|name| has(&self.tools, name) || has(&self.confirm, name))
    }
}

/// The oldest open question that a page can answer with a message, and when it was asked.
pub fn open_question(run: &Run) -> Option<(Address, Timestamp)> {
    let mut open = run.open_waits().map(|(step, _)| step);
    let step = open.find(|step| {
        is_asking(run, *step, WaitKind::Ask) && takes_words(run, *step) && !run.is_in_undo(*step)
    })?;
    asked(run, step)
}

/// Whether the step is a question whose answer may be a string.
pub(super) fn takes_words(run: &Run, step: StepIndex) -> bool {
    let wait = run.wait(step).filter(|_| run.is_wait(step));
    let question = wait.filter(|wait| matches!(wait.on, WaitFor::Answer(_)));
    question.is_some_and(|wait| wait.schema.as_ref().is_none_or(admits_string))
}

/// Whether a JSON schema evidently allows a string: by its `type`, by a branch of `anyOf`, or by being empty.
fn admits_string(schema: &Value) -> bool {
    let kinds = &schema["type"];
    let has = |member: &Value, fits: fn(&Value) -> bool| {
        member.as_array().is_some_and(|all| all.iter().any(fits))
    };
    kinds == "string"
        || has(kinds, |kind| kind == "string")
        || has(&schema["anyOf"], admits_string)
        || schema.as_object().is_some_and(Map::is_empty)
}

fn is_asking(run: &Run, step: StepIndex, kind: WaitKind) -> bool {
    run.phase == Phase::Running
        && run.facts.agenda.asking.get(&step) == Some(&kind)
        && run.is_open(step)
}

fn asked(run: &Run, step: StepIndex) -> Option<(Address, Timestamp)> {
    Some((run.address(step)?, run.step(step)?.attempted_at))
}

fn has_approvers(run: &Run, step: StepIndex) -> bool {
    let planned = run.definition(step).and_then(|step| step.approvers());
    planned.is_some() || run.facts.signals.approvers.contains_key(&step)
}

fn has(list: &[String], name: &str) -> bool {
    list.iter().any(|listed| listed == name)
}

/// The target and the label under which a pass can list this step as a call.
pub(super) fn names(run: &Run, step: StepIndex) -> impl Iterator<Item = &str> {
    let (target, label) = match (run.recorded_call(step), run.facts.graph.call(step)) {
        // Step 0 is the workflow of the turn itself, and an agent's request to its model is no call either.
        _ if step == StepIndex(0) || run.begins_turn(step) => (None, None),
        // Of all waits, only an approval is shown as a call.
        (recorded, _) if run.is_wait(step) => {
            let name = match recorded {
                Some(call) => Some(call.name.as_deref().unwrap_or(call.target.as_str())),
                None => run.definition(step).map(|step| step.id.as_str()),
            };
            let wait = run.wait(step);
            let is_approval = wait.is_some_and(|wait| matches!(wait.on, WaitFor::Approval(_)));
            (name.filter(|_| is_approval), None)
        }
        (Some(call), _) if matches!(call.kind, CallKind::Model | CallKind::Invalid) => (None, None),
        (Some(call), _) => (Some(call.target.as_str()), call.name.as_deref()),
        (None, Some(call)) => (Some(call.name.as_str()), None),
        (None, None) => (run.tool(step).map(|tool| tool.as_str()), None),
    };
    target.into_iter().chain(label)
}
