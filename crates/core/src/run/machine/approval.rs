//! Whether a call must ask for an approval, what it asks, and how long a yes holds. [`super::hold`] has the wait.
//!
//! ```text
//!   the terms of its caller ──┬──> step_waiting, approvers_named, approval_asked ──> step_released ──> step_started
//!   those of its tool ────────┤                                                                            │
//!   those that it has had ────┘<──────────────────── a repeat under a new key ─────────────────────────────┘
//! ```
//!
//! The caller and the tool share one question, unless the tool's approvers may be outside of the caller's groups. Then
//! the caller's question comes first.

use std::sync::Arc;

use serde_json::{Map, Value, json};

use crate::event::{Addition, Event, WaitKind};
use crate::ids::{StepIndex, ToolName};
use crate::json::Json;
use crate::limits::{self};
use crate::payload::PayloadHash;
use crate::plan::{Delivery, Step, parse_duration};
use crate::run::machine::context::Context;
use crate::run::state::approval::{Consent, Granted};
use crate::run::values::hide;
use crate::run::{Hold, Run};
use crate::tool::{ApprovalRule, ApprovalTerms, ErrorKind, ToolError, cut_each};

impl Run {
    /// The decision that has let a call start: `approved`, `by`, `comment` and `at`.
    pub fn approval(&self, step: StepIndex) -> Option<Value> {
        let Consent { by, at, data } = self.facts.calls.approvals.get(&step)?.consent.as_ref()?;
        // Only a large edit is stored apart, and no task waits for that to be loaded.
        let said = data
            .reference()
            .map_or_else(|| data.to_value(), |_| Value::Null);
        Some(json!({ "approved": true, "by": by, "comment": said["comment"].as_str(), "at": at }))
    }

    /// Whether a person has let this call start, and that still holds.
    pub fn is_call_approved(&self, step: StepIndex) -> bool {
        match self.facts.calls.approvals.get(&step) {
            Some(approval) => approval.consent.is_some(),
            None => self.facts.calls.approved.contains_key(&step),
        }
    }

    /// The recorded terms of a call's last question.
    pub(in crate::run) fn approval_terms(&self, step: StepIndex) -> Option<&ApprovalTerms> {
        self.facts.calls.approvals.get(&step)?.last.as_deref()
    }

    /// The recorded terms of its caller.
    pub(in crate::run) fn own_terms(&self, step: StepIndex) -> Option<&ApprovalTerms> {
        self.facts.calls.approvals.get(&step)?.own.as_deref()
    }

    /// The approval that the tool of a call declares.
    pub(in crate::run) fn declared_rule(&self, step: StepIndex) -> Option<&ApprovalRule> {
        let rule = self
            .live
            .catalog
            .get()?
            .approval(self.tool(step)?.as_str())?;
        let is_call = self.definition(step).is_some_and(Step::is_call);
        (is_call && !self.executor(step).starts_on_request()).then_some(rule)
    }

    /// The step, tool, workflow or plan that a question names.
    pub(in crate::run) fn approval_target(&self, step: StepIndex) -> &str {
        let recorded = self.recorded_call(step).map(|call| &call.target);
        let added = self.facts.graph.call(step).map(|call| &call.name);
        recorded
            .or(added)
            .or(self.tool(step))
            .map_or("", ToolName::as_str)
    }

    /// Whether an approval may change the input: that of an agent's call, which nobody has approved before.
    pub(in crate::run) fn is_input_editable(&self, step: StepIndex) -> bool {
        self.facts.graph.call(step).is_some()
            && self.step(step).is_some_and(|state| state.input.is_none())
            && !self.facts.calls.approved.contains_key(&step)
    }

    /// The terms of the question that a call must ask before it starts with this input. `own` are those of its caller.
    pub(in crate::run) fn missing_approval(
        &self,
        step: StepIndex,
        input: &Json,
        own: Option<ApprovalTerms>,
    ) -> Option<ApprovalTerms> {
        let (rule, granted) = (self.declared_rule(step), self.granted_so_far(step));
        // A replay makes no call that could need it.
        if granted == Granted::All || self.is_replay() {
            return None;
        }
        // A call that asks again shows what its worker has made of the same input before.
        let validated = self.validated_arguments(step, input);
        let validated = validated.map(|arguments| Json::from_value(&arguments.into()));
        let declared = rule.and_then(|rule| {
            validated
                .iter()
                .chain([input])
                .find_map(|it| rule.terms(it))
        });
        let last = self.approval_terms(step);
        // No edit releases a call that has asked. Only the step of a plan can get other arguments.
        let before = last.filter(|last| {
            last.declared
                && (self.driver_around(step).is_some()
                    || validated.is_some()
                    || last.arguments == named(input))
        });
        let mut terms = self.unmet_terms(step, own, declared, before, granted)?;
        if let Some(last) = last.filter(|_| validated.is_some()) {
            terms.arguments.clone_from(&last.arguments);
            terms.validated_from.clone_from(&last.validated_from);
            terms.input_bytes = last.input_bytes;
            return Some(terms);
        }
        if terms.validated_from.take().is_some() {
            // Those arguments were made of another input.
            terms.arguments.clear();
        }
        terms.input_bytes = input.size();
        terms.arguments = match terms.arguments.is_empty() {
            true => named(input),
            false => named(&Json::from_value(&terms.arguments.into())),
        };
        Some(terms)
    }

    /// Whose terms a call has met.
    pub(super) fn granted_so_far(&self, step: StepIndex) -> Granted {
        let approval = self.facts.calls.approvals.get(&step);
        approval.map(|it| it.granted).unwrap_or_default()
    }

    /// The terms of the next question, of those of the caller, of the tool, and of the tool's question `before`.
    pub(super) fn unmet_terms(
        &self,
        step: StepIndex,
        own: Option<ApprovalTerms>,
        declared: Option<ApprovalTerms>,
        before: Option<&ApprovalTerms>,
        granted: Granted,
    ) -> Option<ApprovalTerms> {
        if granted == Granted::All {
            return None;
        }
        let declared = match (declared, before) {
            // Within a round, a call keeps the terms that it began with.
            (Some(now), Some(before)) if self.step(step)?.input.is_some() => Some(now.with(before)),
            (now, before) => now.or_else(|| before.cloned()),
        };
        let own = own.filter(|own| !(own.is_short && self.is_call_approved(step)));
        let own = own.or_else(|| self.own_terms(step).cloned());
        let own = own.filter(|_| granted == Granted::Nothing);
        let (terms, declared) = match (own, declared) {
            (None, declared) => (declared?, true),
            (Some(own), Some(declared)) if declared.covers(&own) => (declared.with(&own), true),
            (Some(mut own), declared) => {
                own.is_short &= declared.is_none() && self.approval_terms(step).is_none();
                (own, false)
            }
        };
        Some(ApprovalTerms { declared, ..terms })
    }

    /// Whether a call has started with this input before the node knew that its tool demands an approval.
    pub fn lacks_approval(&self, step: StepIndex, input: &Json) -> bool {
        self.missing_approval(step, input, None)
            .is_some_and(|terms| terms.declared)
    }

    /// Lets a call ask on these terms. Without a text, the question has its input as it is `shown`.
    pub(in crate::run) fn ask_approval(
        &self,
        cx: &mut Context<'_>,
        step: StepIndex,
        terms: ApprovalTerms,
        shown: &Value,
    ) -> Result<(), ToolError> {
        let sentence = match &terms.text {
            Some(text) if text.len() > limits::QUESTION_BYTES => {
                let (size, most) = (text.len(), limits::QUESTION_BYTES);
                let problem =
                    format!("approve: the text has {size} bytes; shorten it to {most} bytes");
                return Err(ToolError::new(ErrorKind::Limit, problem));
            }
            Some(text) => text.to_string(),
            None => {
                let shown = shown
                    .as_str()
                    .map_or_else(|| shown.to_string(), str::to_owned);
                format!("{}{shown}?", opening(self.approval_target(step)))
            }
        };
        // The warning comes first, since lists cut long questions short.
        let warning = terms.warning.iter().map(ToString::to_string);
        let words = warning
            .chain([sentence])
            .chain(terms.files.iter().map(Value::to_string));
        let timeout = terms
            .timeout
            .as_deref()
            .and_then(|time| parse_duration(time).ok());
        let mut events = vec![Event::StepWaiting {
            kind: WaitKind::Approval,
            text: Some(Vec::from_iter(words).join(" ").into()),
            until: timeout.map(|timeout| cx.now.after(timeout)),
        }];
        events.extend(
            terms
                .approvers
                .clone()
                .map(|named| Event::ApproversNamed(named.into())),
        );
        if !terms.is_short {
            events.push(Addition::ApprovalAsked(Arc::new(terms)).into());
        }
        events
            .iter()
            .try_for_each(|event| self.check_room(event, cx.limits))?;
        cx.decision
            .events
            .extend(events.into_iter().map(|event| self.about(step, event)));
        Ok(())
    }

    /// Holds or fails a call that may not start with this input yet. Returns false if it may.
    pub(in crate::run) fn hold_for_approval(
        &self,
        cx: &mut Context<'_>,
        step: StepIndex,
        input: &Json,
        own: Option<ApprovalTerms>,
    ) -> bool {
        let Some(terms) = self.missing_approval(step, input, own) else {
            return false;
        };
        // A caller whose input has no names gives them in its terms.
        let is_as_sent =
            input.size() <= limits::SHOWN_INPUT_BYTES && terms.arguments == named(input);
        let shown = match is_as_sent {
            true => hide::json(input).to_value(),
            false => cut_each(&terms.arguments).into(),
        };
        if let Err(error) = self.ask_approval(cx, step, terms, &shown) {
            cx.note(self.failure(step, error));
        }
        true
    }

    /// The fold of `approval_asked`.
    pub(in crate::run) fn note_terms(&mut self, step: StepIndex, terms: &Arc<ApprovalTerms>) {
        let approval = self.facts.calls.approvals.entry(step).or_default();
        (approval.last, approval.consent) = (Some(terms.clone()), None);
        if terms.validated_from.is_some() {
            // An earlier yes was for other values.
            approval.granted = Granted::Nothing;
        }
        if !terms.declared {
            approval.own = Some(terms.clone());
        }
    }

    /// The fold of `step_released`, before the step moves.
    pub(super) fn note_consent(&mut self, step: StepIndex) {
        let given = self.facts.signals.sent_to(step);
        let Some(given) = given.filter(|_| self.hold(step) == Some(Hold::Approval)) else {
            return;
        };
        let approval = self.facts.calls.approvals.entry(step).or_default();
        approval.granted = match approval.last.as_ref().is_some_and(|last| last.declared) {
            true => Granted::All,
            false => Granted::Own,
        };
        approval.consent = Some(Consent {
            by: given.by.clone(),
            at: given.at,
            data: given.data.clone(),
        });
    }

    /// The fold of a call whose next attempt may have its effect once more. With recorded terms, it asks again.
    pub(in crate::run) fn lapse_approval(&mut self, step: StepIndex) {
        let approval = self.facts.calls.approvals.get_mut(&step);
        if let Some(approval) = approval.filter(|approval| approval.last.is_some()) {
            (approval.granted, approval.consent) = (Granted::Nothing, None);
        }
    }

    /// Whether a call that starts over only continues: with the same input, under a key that its target honors.
    pub(in crate::run) fn keeps_approval(&self, step: StepIndex) -> bool {
        self.step(step).is_some_and(|state| state.is_unanswered)
            && self.delivery(step) == Delivery::AtLeastOnce
            && self.driver_around(step).is_some()
    }
}

/// How the question about a call without a text begins.
pub(in crate::run) fn opening(target: &str) -> String {
    format!("Call {target} with ")
}

/// What tells an input from others in [`ApprovalTerms::validated_from`].
pub(super) fn hash_of(input: &Json) -> Arc<str> {
    PayloadHash::of(input.as_str().as_bytes())
        .to_string()
        .into()
}

/// The arguments in an input by name, without credentials.
pub(in crate::run) fn by_name(input: &Json) -> Map<String, Value> {
    match hide::json(input).to_value() {
        Value::Object(members) => members,
        Value::Array(items) => (1..).map(|n| format!("argument {n}")).zip(items).collect(),
        other => Map::from_iter([("input".to_owned(), other)]),
    }
}

/// The arguments of a call as its terms record them. If they are too large for a question, long ones are cut.
pub(in crate::run) fn named(input: &Json) -> Map<String, Value> {
    let mut arguments = by_name(input);
    if input.size() > limits::QUESTION_BYTES {
        for value in arguments.values_mut() {
            *value = hide::excerpt(&Json::from_value(value)).to_value();
        }
    }
    arguments
}
