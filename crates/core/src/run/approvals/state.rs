//! Remembers, for each call, which approval it has asked for and which it has been given.
//!
//! Both the caller (an agent or a workflow's function) and the tool's declaration can demand an approval, each on its
//! own *terms* (who may approve, and what they are shown). So a call may have to ask twice, and `Granted` says how far
//! it has come:
//!
//! ```text
//!   Nothing ── the caller's question is approved ──> Caller ── the tool's question is approved ──> All
//! ```
//!
//! If one question serves both, the call goes straight to `All`. It returns to `Nothing` when its consent lapses, or
//! when it asks again because validation has changed its arguments.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::ids::StepIndex;
use crate::json::Json;
use crate::run::state::storage::Unused;
use crate::time::Timestamp;
use crate::tool::ApprovalTerms;

/// The approvals of a run's calls.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::run) struct Approvals {
    /// The calls that have recorded their terms or received consent.
    calls: BTreeMap<StepIndex, Approval>,
    /// The calls of agents and functions that had to wait before their start and were then allowed to start, each with
    /// its input if a person edited it.
    released: BTreeMap<StepIndex, Option<Json>>,
}

/// The approval of one call.
#[derive(Clone, Debug, Default, PartialEq)]
struct Approval {
    /// The last recorded terms that only the caller demands.
    caller_terms: Option<Arc<ApprovalTerms>>,
    /// The terms of the last question. Short forms, such as `approve: true`, are not recorded.
    last_terms: Option<Arc<ApprovalTerms>>,
    granted: Granted,
    /// The approval of the last question. A new question or a lapse clears it.
    consent: Option<Consent>,
}

/// Whose terms a call has met.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Granted {
    #[default]
    Nothing,
    /// The terms of its caller.
    Caller,
    /// The terms of its caller and the terms that its tool declares.
    All,
}

/// A person's decision to let a call start.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Consent {
    pub(super) by: Option<Arc<str>>,
    pub(super) at: Timestamp,
    /// The decision as it was sent.
    pub(super) data: Json,
}

/// Whose question a call asked last.
#[derive(Clone, Copy, Debug)]
enum Question {
    /// It has asked only in a short form, or not at all.
    Unrecorded,
    Caller,
    /// The tool's question, which includes any terms of the caller that were still open.
    Tool,
}

/// What can happen to the approval of a call.
#[derive(Debug)]
enum ApprovalEvent {
    /// The call asks on these terms.
    Asked(Arc<ApprovalTerms>),
    /// A person approves its last question.
    Approved(Consent),
    /// Its next attempt may have the effect a second time.
    Lapsed,
}

impl Approval {
    /// Whose question the call asked last, which decides what an approval grants.
    fn question(&self) -> Question {
        match &self.last_terms {
            None => Question::Unrecorded,
            Some(terms) if terms.declared => Question::Tool,
            Some(_) => Question::Caller,
        }
    }

    /// The transition table. It refuses nothing, since the status of the step decides when these events may occur.
    fn apply(&mut self, event: ApprovalEvent) {
        use ApprovalEvent::{Approved, Asked, Lapsed};
        use Question::{Caller, Tool, Unrecorded};

        match (self.question(), event) {
            (Unrecorded | Caller | Tool, Asked(terms)) => self.ask(terms),
            (Unrecorded | Caller, Approved(consent)) => self.grant(Granted::Caller, Some(consent)),
            (Tool, Approved(consent)) => self.grant(Granted::All, Some(consent)),
            // The approval of a short form stays valid in all retries of the run.
            (Unrecorded, Lapsed) => {}
            (Caller | Tool, Lapsed) => self.grant(Granted::Nothing, None),
        }
    }

    fn ask(&mut self, terms: Arc<ApprovalTerms>) {
        self.consent = None;
        if terms.validated_from.is_some() {
            // Whatever was granted before was for other values.
            self.granted = Granted::Nothing;
        }
        if !terms.declared {
            self.caller_terms = Some(terms.clone());
        }
        self.last_terms = Some(terms);
    }

    fn grant(&mut self, granted: Granted, consent: Option<Consent>) {
        self.granted = granted;
        self.consent = consent;
    }
}

impl Unused for Approvals {
    fn unused() -> &'static Self {
        static UNUSED: Approvals = Approvals {
            calls: BTreeMap::new(),
            released: BTreeMap::new(),
        };
        &UNUSED
    }
}

impl Approvals {
    /// The input that a person gave a call in place of its own. It may be a reference to a payload.
    pub(in crate::run) fn edited_input(&self, step: StepIndex) -> Option<&Json> {
        self.released.get(&step)?.as_ref()
    }

    /// Notes that the call of an agent or a function may start after a wait. Only its first release can edit its
    /// input.
    pub(in crate::run) fn release(&mut self, step: StepIndex, edited: Option<&Json>) {
        self.released.entry(step).or_insert_with(|| edited.cloned());
    }

    /// Notes the edited input of a call whose result a fork takes from its source run.
    pub(in crate::run) fn inherit_edit(&mut self, step: StepIndex, edited: Json) {
        self.released.insert(step, Some(edited));
    }

    pub(super) fn was_released(&self, step: StepIndex) -> bool {
        self.released.contains_key(&step)
    }

    /// Whether the call has a valid consent. For a call with neither recorded terms nor a recorded consent, having
    /// been released counts as one.
    pub(super) fn is_approved(&self, step: StepIndex) -> bool {
        match self.calls.get(&step) {
            Some(approval) => approval.consent.is_some(),
            None => self.was_released(step),
        }
    }

    pub(super) fn consent(&self, step: StepIndex) -> Option<&Consent> {
        self.calls.get(&step)?.consent.as_ref()
    }

    pub(super) fn granted(&self, step: StepIndex) -> Granted {
        let approval = self.calls.get(&step);
        approval.map_or(Granted::Nothing, |approval| approval.granted)
    }

    pub(super) fn last_terms(&self, step: StepIndex) -> Option<&ApprovalTerms> {
        self.calls.get(&step)?.last_terms.as_deref()
    }

    pub(super) fn caller_terms(&self, step: StepIndex) -> Option<&ApprovalTerms> {
        self.calls.get(&step)?.caller_terms.as_deref()
    }

    pub(super) fn ask(&mut self, step: StepIndex, terms: Arc<ApprovalTerms>) {
        let approval = self.calls.entry(step).or_default();
        approval.apply(ApprovalEvent::Asked(terms));
    }

    pub(super) fn approve(&mut self, step: StepIndex, consent: Consent) {
        let approval = self.calls.entry(step).or_default();
        approval.apply(ApprovalEvent::Approved(consent));
    }

    pub(super) fn lapse(&mut self, step: StepIndex) {
        if let Some(approval) = self.calls.get_mut(&step) {
            approval.apply(ApprovalEvent::Lapsed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::ApprovalEvent::Lapsed;
    use super::*;

    fn caller_asks() -> ApprovalEvent {
        ApprovalEvent::Asked(Arc::default())
    }

    fn tool_asks() -> ApprovalEvent {
        ApprovalEvent::Asked(Arc::new(ApprovalTerms {
            declared: true,
            ..ApprovalTerms::default()
        }))
    }

    fn validation_asks() -> ApprovalEvent {
        ApprovalEvent::Asked(Arc::new(ApprovalTerms {
            validated_from: Some("hash".into()),
            ..ApprovalTerms::default()
        }))
    }

    fn yes() -> ApprovalEvent {
        ApprovalEvent::Approved(Consent {
            by: None,
            at: Timestamp(1),
            data: Json::null(),
        })
    }

    #[track_caller]
    fn check<const N: usize>(events: [ApprovalEvent; N], granted: Granted, has_consent: bool) {
        let mut approval = Approval::default();
        for event in events {
            approval.apply(event);
        }
        assert_eq!(approval.granted, granted);
        assert_eq!(approval.consent.is_some(), has_consent);
    }

    #[test]
    fn consent_grants_the_terms_of_the_last_question() {
        check([caller_asks()], Granted::Nothing, false);
        check([yes()], Granted::Caller, true);
        check([caller_asks(), yes()], Granted::Caller, true);
        check([tool_asks(), yes()], Granted::All, true);
    }

    #[test]
    fn a_new_question_keeps_earlier_grants_unless_the_values_changed() {
        check([caller_asks(), yes(), tool_asks()], Granted::Caller, false);
        check([yes(), tool_asks(), yes()], Granted::All, true);
        check([yes(), validation_asks()], Granted::Nothing, false);
    }

    #[test]
    fn only_consent_to_recorded_terms_lapses() {
        check([yes(), Lapsed], Granted::Caller, true);
        check([caller_asks(), yes(), Lapsed], Granted::Nothing, false);
        check([tool_asks(), yes(), Lapsed], Granted::Nothing, false);
    }
}
