//! What the node itself notes in the record of a workflow. A note is stored as a value that no function gets, so nodes
//! of earlier releases can fold it.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::provider_errors::FollowedError;
use crate::event::{Event, Fact};
use crate::ids::StepIndex;
use crate::json::Json;
use crate::run::{Phase, Run};
use crate::workflow::{Caller, Version};

/// How the id of a note begins.
pub(in crate::run) const NOTE: &str = ":note.";

/// A child that has completed has no exception. It reports one of this class if it has asked a person.
pub(in crate::run) const HAS_ASKED: &str = ":asked";

/// A child reports an exception of this class if it has ended with a call in doubt.
pub(in crate::run) const HAS_DOUBT: &str = ":in_doubt";

/// An unfinished child reports a refusal with this text once it has begun a call with `reconcile`.
pub(in crate::run) const RECONCILES: &str = ":reconciles";

/// A note, which names calls by their ids. It is stored as it stands here.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(in crate::run) enum Note {
    /// A replay has made this call before it reached this recorded question.
    Ahead { call: Arc<str>, question: Arc<str> },
    /// The questions from now on are asked without the result of this call.
    Unused(Arc<str>),
    /// They are asked with it again.
    Used(Arc<str>),
    /// The workflow in this call has asked a person.
    Asks(Arc<str>),
    /// This question was just asked again, for this reason.
    AskedAgain {
        question: Arc<str>,
        reason: Arc<str>,
    },
    /// The function waits until this code version has made its call.
    AwaitsCaller(Version),
    /// The workflow in this call waits for that.
    CallAwaited { call: Arc<str>, version: Version },
    /// The function has made this open call again.
    CallRenewed(Arc<str>),
    /// It has made another call, which takes the result of this open one.
    CallKept(Arc<str>),
    /// The function in the parent run has made the call of this run again.
    CalledBy(Caller),
    /// A caller went on after this error of a provider.
    ErrorFollowed(Arc<FollowedError>),
    /// The caller waits for the provider of this call after all, and sends its request anew.
    ErrorForgotten(Arc<str>),
}

impl Event {
    /// Whether it has a note. The fold reads those, so they are never stored apart.
    pub(in crate::run) fn has_note(&self) -> bool {
        match self {
            Self::ValueRecorded { id, .. } => id.starts_with(NOTE),
            Self::CallRemembered(value) => value.is_value && value.call.id.starts_with(NOTE),
            _ => false,
        }
    }
}

impl Run {
    /// The note that a person was asked inside of a function's call, unless that function takes none any more.
    pub(in crate::run) fn noted_asking(&self, call: StepIndex) -> Option<Fact> {
        let workflow = self
            .parent_of(call)
            .filter(|_| !self.part_of(call).is_stopped)?;
        let note = Note::Asks(self.recorded_call(call)?.id.clone());
        (self.phase == Phase::Running && self.mode().asks_people())
            .then(|| self.noted(workflow, &note))
    }

    /// Whether a function of the run has asked a person.
    pub(in crate::run) fn has_questions(&self) -> bool {
        let mut records = self.facts.workflows.all.values();
        records.any(|record| !record.subjects.asking.is_empty())
    }

    /// The fact that puts a note into the record of a workflow.
    pub(in crate::run) fn noted(&self, workflow: StepIndex, note: &Note) -> Fact {
        let event = Event::ValueRecorded {
            id: format!("{NOTE}{}", self.seq).into(),
            parent: None,
            value: Json::from_value(&serde_json::json!(note)),
        };
        self.about(workflow, event)
    }
}
