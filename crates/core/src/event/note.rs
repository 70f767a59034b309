//! Notes: the node's own bookkeeping entries among the recorded calls of a workflow. Workflow functions never see them.
//!
//! Notes serve five purposes. They track which results a *question* (an approval or another request to a person) is
//! about, so that it is asked again if a replay changes those results. They keep an inner workflow on the code version
//! of its caller, which *renews* the call by making it again. They keep a model provider's error that the calling
//! code went on from, so that a replay gets the same error. They keep the warnings that a run gets if a suspended
//! function is cancelled. And they keep what is learned about a call's safeguards after it was recorded, the
//! type of its result, and the rows that a transaction has found after a rewind.
//!
//! Unlike an added event, a note does not keep a node of an earlier release from loading the run. `codec/journal.rs`
//! stores it.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::Standing;
use crate::ids::{StepIndex, ToolName};
use crate::proxy::StoredAnswer;
use crate::time::Timestamp;
use crate::warning::Warning;
use crate::workflow::{Caller, MissingRow, Version};

/// A note, which names calls by their ids if a fork may copy it. It is stored as it stands here.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Note {
    /// New code made this call before it reached this recorded question, which was about an earlier call of the same
    /// step. The person's answer may therefore not hold for the new result.
    Ahead { call: Arc<str>, question: Arc<str> },
    /// The function no longer makes this recorded call, so its next questions to a person are not about that result.
    Unused(Arc<str>),
    /// The function makes this recorded call again, so its next questions may be about that result.
    Used(Arc<str>),
    /// The inner workflow in this call has asked a person.
    Asks(Arc<str>),
    /// This question was just asked again, for this reason.
    AskedAgain {
        question: Arc<str>,
        reason: Arc<str>,
    },
    /// A worker of this code version took an inner workflow that another version had called. The workflow waits until
    /// its caller has run on this version too, and has made the same call again.
    AwaitsCaller(Version),
    /// The caller's side of [`Note::AwaitsCaller`]: the inner workflow in this call waits for this code version.
    CallAwaited { call: Arc<str>, version: Version },
    /// The function made this open call again, so the inner workflow may continue on the function's code version.
    CallRenewed(Arc<str>),
    /// The function made a different call, which takes over this open one and will get its result.
    CallKept(Arc<str>),
    /// In a child run: the function in the parent run made the call of this run again, as this caller.
    CalledBy(Caller),
    /// The function's next calls are made by an SDK that follows this version of the rules.
    Rules(u8),
    /// The function has got the latest signal that it was given.
    SignalArrived,
    /// The function has got the signals of the waits in `unread` without reading them, and has now read those in `read`.
    SignalsUnread {
        unread: Vec<StepIndex>,
        read: Vec<StepIndex>,
    },
    /// In a fork: the source's function has not read the signal of this copied wait, so the fork's must not either.
    SignalLeft(Arc<str>),
    /// In a fork: the code that has made the copied calls.
    CopiedFrom(Arc<SourceCode>),
    /// In a fork: what stands inside calls that the source's function has made.
    SourceEffects(Vec<SourceEffect>),
    /// The function expects the results of this step or tool to fit this JSON Schema.
    Returns { target: Arc<str>, schema: Value },
    /// A caller went on after this error of a provider.
    ErrorFollowed(Arc<FollowedError>),
    /// The caller waits for the provider of this call after all, and sends its request anew.
    ErrorForgotten(Arc<str>),
    /// The code of this local call has read its `reference`.
    ReferenceRead(Arc<str>),
    /// The code of this local call has asked for its `reference`, and was stopped without getting it.
    ReferenceWithheld(Arc<str>),
    /// This transaction of a rewound run has found no row of its own. Of the rows that it has reported, `missing` has
    /// those that belong to no call.
    RowMissed { call: Arc<str>, missing: MissingRow },
    /// The caller of this call has stopped waiting for it, and lets it go on.
    Aborted(Arc<str>),
    /// This call was first made as one that may be repeated, and the code that begins it makes it at most once.
    MadeAtMostOnce(Arc<str>),
    /// The function has left the memory of its worker, and a cancel before its next attempt would skip clean-up calls.
    IfCancelled(SkippedCalls),
}

/// The code of a function in the source of a fork. It is stored in a note as it stands here.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct SourceCode {
    /// Its code version.
    pub(crate) version: Arc<str>,
    /// The targets of its local calls that the fork has not kept. If the fork makes them again, they are nothing new.
    pub(crate) redone: BTreeSet<ToolName>,
}

/// What stood inside a call of a fork's source when the fork was made. It is stored in a note as it stands here.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct SourceEffect {
    /// The id of the call.
    pub(crate) call: Arc<str>,
    /// What stood inside it, or in the run that it has started.
    pub(crate) stands: Standing,
    /// Whether it has given its caller no result.
    pub(crate) is_unfinished: bool,
    /// When it ended, or the run that it has started.
    pub(crate) ended_at: Option<Timestamp>,
    /// Whether it has held the function.
    pub(crate) has_held: bool,
}

/// The warnings about the calls that a cancel would skip. It is stored in a note as it stands here.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct SkippedCalls {
    /// The warnings that no earlier note of this function has added.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) added: Vec<Warning>,
    /// The warnings that apply from now on, by their positions among all that were added.
    pub(crate) current: Vec<usize>,
}

/// An error after which its caller went on. It is stored in a note as it stands here.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct FollowedError {
    /// The id of the failed call.
    pub(crate) call: Arc<str>,
    /// How many times in a row the client sent the request.
    pub(crate) tries: u32,
    /// What a replay gets.
    pub(crate) response: StoredAnswer,
    /// Whether the provider began a response that `response` does not have. A stream is then replayed as broken.
    #[serde(default)]
    pub(crate) is_broken_off: bool,
    /// Whether another model answered in its place, which proves that the caller handled the error.
    pub(crate) has_stand_in: bool,
}
