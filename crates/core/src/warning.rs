//! Warnings tell a developer about likely mistakes in a run, mostly places where a replay may differ from the first
//! attempt. They never affect a decision. They come from the node, or from an SDK in an *entry* (a function's message
//! to the node).
//!
//! ```text
//!   an entry, or a decision of the node ──> warnings_given ─┬─> the run's list, merged by kind and message
//!   tools_unrecorded, calls_unmatched, value_changed ───────┘
//! ```

#[doc(hidden)]
pub mod value_classes;

use std::borrow::Cow;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use strum::{IntoStaticStr, VariantNames};

use crate::event::{AddedEvent, Event};
use crate::ids::Address;
use crate::limits::{WARNING_BYTES, WARNING_KIND_BYTES};

/// The most calls that the warning about unmatched calls names.
const NAMED_CALLS: usize = 5;

/// The kinds of warnings that this version knows. A later SDK may send others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, IntoStaticStr, VariantNames)]
#[strum(serialize_all = "snake_case")]
#[non_exhaustive]
pub enum WarningKind {
    /// A model was paid for a new request while recorded answers stayed unused.
    PaidAgain,
    /// The function has made a request outside of every step.
    UnrecordedIo,
    /// A result does not come back from the record as it was returned.
    ChangedValue,
    /// The model proxy has dropped or replaced a header of its client.
    DroppedHeader,
    /// A step has changed something that a replay will not change.
    UnrecordedChange,
    /// Two functions are called under one step name.
    SameName,
    /// A call was never awaited.
    Unawaited,
    /// The SDK was used in a way that it cannot record.
    Misuse,
    /// A timer of the language was dropped.
    LocalTimer,
    /// A wait has passed over a signal that does not fit its schema.
    UnfitSignal,
    /// A request has taken the answer to one with other instructions.
    ChangedPrompt,
    /// The function uses a tool or a model without a step.
    UnrecordedTools,
    /// The function has ended without calls that it had recorded.
    UnmatchedCalls,
    /// The state of a thread is near its limit.
    LargeState,
    /// The function has read the clock, a random value or a database outside of every step.
    UnrecordedRead,
    /// A turn has set a state without fields that its typed read had dropped.
    DroppedFields,
    /// A replay has got another result than the one that a question was about.
    ReplacedResult,
    /// A concurrency key names a parameter literally instead of in an expression, so all runs share the key.
    ConstantKey,
    /// Calls wait for each other's slots under cluster-wide limits.
    CrossedCaps,
    /// A model's call of a tool was left without a result.
    UnansweredCall,
    /// An expression has done arithmetic on a text.
    TextArithmetic,
    /// An at-most-once call that may have had an effect is made again.
    RepeatedEffect,
    /// An at-most-once call has completed after its caller had given it up.
    AbandonedEffect,
    /// A chat turn completed, and its page got none of the models' answers.
    HiddenAnswer,
    /// A function or a step has returned although its latest request to a model had failed.
    ModelFailed,
    /// An answer has reached a limit that its request did not set.
    AnswerCut,
    /// A provider billed more than was reserved, which exceeded a budget.
    OverBudget,
    /// A cancel or a timeout has skipped a call in the clean-up code of a function.
    SkippedCleanUp,
    /// A call is not made, but takes the outcome of an equal one that was dropped.
    JoinedCall,
    /// A transaction's function has sent a request to Crane, which a rollback does not take back.
    RequestInTransaction,
    /// A transaction's function has written through another connection.
    WriteBesideTransaction,
    /// A step or a function has used up its attempts, and each got the same recorded answer of a call inside.
    StaleAnswer,
    /// A failure was not retried, although the call's `retry` seems to ask for that.
    NotRetried,
    /// A publication was dropped, or the run has no room to keep further ones.
    LostPublication,
    /// A transaction has committed, but a hook after its commit has failed.
    FailedHook,
}

impl WarningKind {
    /// All kinds as users read them.
    pub const NAMES: &[&str] = <Self as VariantNames>::VARIANTS;

    /// The kind as users read it.
    pub fn as_str(self) -> &'static str {
        self.into()
    }

    /// Whether a text has the form of a kind, known or not.
    pub fn is_name(text: &str) -> bool {
        let is_allowed = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_');
        text.starts_with(|first: char| first.is_ascii_lowercase())
            && text.len() <= WARNING_KIND_BYTES
            && text.bytes().all(is_allowed)
    }
}

/// A warning. It is stored as it stands here, and cannot get new fields.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Warning {
    /// Its kind, such as `changed_value`.
    pub kind: Arc<str>,
    /// The step that it is about. Every warning of a run has one; in an entry, `None` means the function.
    #[serde(default)]
    pub step: Option<Address>,
    /// What was seen, and what to do.
    pub message: Arc<str>,
    /// How often it was seen.
    #[serde(default = "once")]
    pub count: u32,
}

fn once() -> u32 {
    1
}

impl Warning {
    /// Creates a warning with a count of 1.
    pub fn new(kind: WarningKind, message: &str) -> Self {
        Self {
            kind: kind.as_str().into(),
            step: None,
            message: shortened(message),
            count: 1,
        }
    }

    /// Whether the two are counted as one.
    pub(crate) fn is_like(&self, other: &Self) -> bool {
        self.kind == other.kind && self.message == other.message
    }

    pub(crate) fn content_bytes(&self) -> usize {
        let step = self.step.as_ref().map_or(0, |step| step.as_str().len());
        self.kind.len() + step + self.message.len()
    }

    /// The warning for a tool or a model that was used without a step. For a model, `name` is the request's host and
    /// path.
    fn of_unrecorded(name: &str) -> Self {
        // An entry of [models] does not help where the model proxy does not speak the protocol.
        let advice = match name.rsplit(['/', ':']).next().unwrap_or_default() {
            "converse" | "converse-stream" | "invoke" | "invoke-with-response-stream" => {
                "make each call in a step, or use Bedrock's addresses for the protocols of OpenAI and Anthropic, and \
                 add those to [models] in crane.toml"
            }
            "rawPredict" | "streamRawPredict" => {
                "make each call in a step, or use a gateway with Anthropic's own protocol, and add that to [models] \
                 in crane.toml"
            }
            "chat" | "generate" | "language-model" => {
                "make each call in a step, or use the provider's address for OpenAI's protocol, and add that to \
                 [models] in crane.toml"
            }
            _ => "add their provider to [models] in crane.toml",
        };
        let message = match name.contains('/') {
            true => format!(
                "the model requests to {name} went past Crane, so no budget counts them and each replay pays for \
                 them again; {advice}"
            ),
            false => format!(
                "no step recorded the calls of {name}, so each replay after a crash or a long wait makes them again; \
                 make it a step, with @crane.step in Python or step() in TypeScript"
            ),
        };
        Self::new(WarningKind::UnrecordedTools, &message)
    }

    fn of_unmatched(steps: &[Address]) -> Self {
        let named = Vec::from_iter(steps.iter().take(NAMED_CALLS).map(Address::as_str));
        let more = match steps.len() - named.len() {
            0 => String::new(),
            more => format!(" and {more} more"),
        };
        let message = format!(
            "on a replay, the workflow ended without its recorded calls {}{more}. They were made earlier, and their \
             effects remain. Check whether a new call repeated them, and keep the old name when you rename a step",
            named.join(", ")
        );
        Self::new(WarningKind::UnmatchedCalls, &message)
    }
}

/// A text for people within [`WARNING_BYTES`]. Secrets must be hidden before, since a cut could leave a part of one.
pub(crate) fn shortened(text: &str) -> Arc<str> {
    const MARK: &str = "…";
    if text.len() <= WARNING_BYTES {
        return text.into();
    }
    let end = text.floor_char_boundary(WARNING_BYTES - MARK.len());
    format!("{}{MARK}", &text[..end]).into()
}

impl Event {
    /// The warnings that this event gives its run. One without a step is about the step of the event.
    pub fn warnings(&self) -> Cow<'_, [Warning]> {
        match self {
            Self::WarningsGiven { warnings, .. } => Cow::Borrowed(warnings),
            Self::ToolsUnrecorded {
                names,
                quiet: false,
            } => names
                .iter()
                .map(|name| Warning::of_unrecorded(name))
                .collect(),
            Self::CallsUnmatched {
                steps,
                quiet: false,
            } => Cow::Owned(vec![Warning::of_unmatched(steps)]),
            _ => match self.added_event() {
                Some(AddedEvent::ValueChanged { message }) => {
                    Cow::Owned(vec![Warning::new(WarningKind::ChangedValue, &message)])
                }
                _ => Cow::Borrowed(&[]),
            },
        }
    }
}
