//! Works out which approval a call still needs before it may start. This is asked each time the call is about to
//! start, so also after each approval, until nothing is missing.
//!
//! The caller (an agent or a workflow's function) and the tool's declaration can each demand one, on *terms* that say
//! who may approve and what they are shown. If the caller accepts any approver and the tool wants `finance`, one
//! question to `finance` serves both. If the caller wants `support`, it asks `support` first, and the tool's question
//! follows.

use super::arguments::recorded_arguments;
use super::state::Granted;
use crate::ids::StepIndex;
use crate::json::Json;
use crate::plan::Step;
use crate::run::Run;
use crate::tool::{ApprovalRule, ApprovalTerms};

/// The terms that may apply to a call.
pub(super) struct Demands<'a> {
    /// What its caller demands now.
    pub(super) caller: Option<ApprovalTerms>,
    /// What its tool's declaration demands now.
    pub(super) declared: Option<ApprovalTerms>,
    /// What its tool demanded in an earlier question that still applies.
    pub(super) declared_earlier: Option<&'a ApprovalTerms>,
}

impl Run {
    /// Whether a person has let this call start, and that consent still holds.
    pub fn is_call_approved(&self, step: StepIndex) -> bool {
        self.facts.approvals.is_approved(step)
    }

    /// Whether a call has started with this input before the node knew that its tool demands an approval.
    pub fn lacks_approval(&self, step: StepIndex, input: &Json) -> bool {
        self.missing_approval(step, input, None)
            .is_some_and(|terms| terms.declared)
    }

    /// The recorded terms of a call's last question.
    pub(in crate::run) fn approval_terms(&self, step: StepIndex) -> Option<&ApprovalTerms> {
        self.facts.approvals.last_terms(step)
    }

    /// The terms on which the caller, rather than the tool, last asked for this call's approval.
    pub(in crate::run) fn caller_terms(&self, step: StepIndex) -> Option<&ApprovalTerms> {
        self.facts.approvals.caller_terms(step)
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

    /// The terms of the question that a call must ask before it starts with this input; `None` if it may start.
    /// `caller` is what its agent or function demands.
    pub(in crate::run) fn missing_approval(
        &self,
        step: StepIndex,
        input: &Json,
        caller: Option<ApprovalTerms>,
    ) -> Option<ApprovalTerms> {
        let granted = self.facts.approvals.granted(step);
        if granted == Granted::All || !self.mode().asks_people() {
            return None;
        }
        // If a worker has validated this input before, the tool's rule is tried on the validated form first.
        let validated = self.validated_arguments(step, input);
        let validated = validated.map(|arguments| Json::from_value(&arguments.into()));
        let declared = self.declared_rule(step).and_then(|rule| {
            let mut forms = validated.iter().chain([input]);
            forms.find_map(|form| rule.terms(form))
        });
        // Once the tool has asked, its terms stay in force even if its rule no longer matches. Otherwise an edit of
        // the input could get around them. Only a step of a plan whose arguments have changed is judged afresh.
        let last = self.approval_terms(step);
        let declared_earlier = last.filter(|last| {
            last.declared
                && (self.driver_around(step).is_some()
                    || validated.is_some()
                    || last.arguments == recorded_arguments(input))
        });
        let demands = Demands {
            caller,
            declared,
            declared_earlier,
        };
        let mut terms = self.unmet_terms(step, demands, granted)?;

        // A question is needed. What remains is to choose the warning and the arguments that it shows.
        if let Some(warning) = self.warning_of_earlier_turn(step, input) {
            terms.warning = Some(warning.into());
        }
        if let Some(last) = last.filter(|_| validated.is_some()) {
            // The person sees the validated arguments again.
            terms.arguments.clone_from(&last.arguments);
            terms.validated_from.clone_from(&last.validated_from);
            terms.input_bytes = last.input_bytes;
            return Some(terms);
        }
        if terms.validated_from.take().is_some() {
            // These terms come from an earlier question, whose arguments were validated from another input.
            terms.arguments.clear();
        }
        terms.input_bytes = input.size();
        // Arguments that came with the terms are shown in place of the input, but are hidden and cut in the same way.
        terms.arguments = if terms.arguments.is_empty() {
            recorded_arguments(input)
        } else {
            recorded_arguments(&Json::from_value(&terms.arguments.into()))
        };
        Some(terms)
    }

    /// The terms of a call's next question, given what is demanded and what is granted.
    pub(super) fn unmet_terms(
        &self,
        step: StepIndex,
        demands: Demands<'_>,
        granted: Granted,
    ) -> Option<ApprovalTerms> {
        if granted == Granted::All {
            return None;
        }
        let declared = match (demands.declared, demands.declared_earlier) {
            // The call has begun, and the tool's declaration may have changed since. Until the run is retried, the
            // earlier terms are merged into the current ones.
            (Some(current), Some(earlier)) if self.step(step)?.input.is_some() => {
                Some(current.with(earlier))
            }
            (current, earlier) => current.or_else(|| earlier.cloned()),
        };
        // Any consent satisfies a short form, such as `approve: true`. Recorded terms apply even if the caller no
        // longer sends them. Once the caller's terms are granted, they are not asked for again.
        let caller = demands
            .caller
            .filter(|terms| !(terms.is_short && self.is_call_approved(step)))
            .or_else(|| self.caller_terms(step).cloned())
            .filter(|_| granted == Granted::Nothing);
        let (terms, is_declared) = match (caller, declared) {
            (None, declared) => (declared?, true),
            // All of the tool's approvers satisfy the caller too, so one question serves both.
            (Some(caller), Some(declared)) if declared.covers(&caller) => {
                (declared.with(&caller), true)
            }
            // The caller asks first. Even its short form is recorded if the call has another question, so that the two
            // can be told apart.
            (Some(mut caller), declared) => {
                caller.is_short &= declared.is_none() && self.approval_terms(step).is_none();
                (caller, false)
            }
        };
        Some(ApprovalTerms {
            declared: is_declared,
            ..terms
        })
    }
}
