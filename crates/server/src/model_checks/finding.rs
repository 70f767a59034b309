//! Explains why a check of `crane models try NAME --all` did not pass, and what to change. A *miss* means that the
//! provider accepted the request, but the model's answer was not what the check asked for.

use crane_actors::models::Advice;
use crane_api_types::{ModelAdvice, ModelCheckOutcome};
use crane_core::limits;
use crane_core::tool::{ErrorKind, ToolError};

use crate::output::one_line;

/// Characters that are shown of an answer that missed its task.
const ANSWER_CHARS: usize = 200;

/// What a check observed if it passed, or why it did not.
pub(super) type Verdict = Result<String, Box<Finding>>;

/// Why a check did not pass.
#[derive(Debug)]
pub(super) struct Finding {
    pub(super) outcome: ModelCheckOutcome,
    pub(super) detail: String,
    pub(super) said: Option<String>,
    pub(super) advice: Option<ModelAdvice>,
}

/// How an answer failed its task, although the provider accepted the request.
#[derive(Clone, Copy, Debug)]
pub(super) enum Miss {
    /// It is empty, invalid or declined.
    Answer,
    /// The answer reached its token limit before it was of any use.
    Room,
    Stream,
    Schema,
    Calls,
    SecondCall,
    Instructions,
    Usage,
    /// It is longer than the request allowed.
    Limit,
}

impl Finding {
    pub(super) fn skipped(reason: &str) -> Box<Self> {
        Box::new(Self {
            outcome: ModelCheckOutcome::Skipped,
            detail: reason.to_owned(),
            said: None,
            advice: None,
        })
    }

    /// The finding for a check that is skipped, since its request could exceed the maximum cost that was announced to
    /// the user.
    pub(super) fn too_costly() -> Box<Self> {
        let mut finding = Self::skipped("it could exceed the announced cost");
        finding.advice = Some(ModelAdvice {
            cause: "the earlier checks used far more tokens than usual, most often for reasoning".to_owned(),
            setting: Some("body".to_owned()),
            change: "ask for less reasoning while you check the model, such as with reasoning_effort = \"low\" on \
                     the wire openai"
                .to_owned(),
        });
        finding
    }

    /// An `answer` that is not what the check asked for.
    pub(super) fn missed(miss: Miss, detail: &str, answer: &str) -> Box<Self> {
        Box::new(Self {
            outcome: ModelCheckOutcome::Missed,
            detail: detail.to_owned(),
            said: Some(one_line(answer, ANSWER_CHARS)).filter(|said| !said.is_empty()),
            advice: Some(miss.advice()),
        })
    }

    /// A request without an answer. Secrets in the `error` are already hidden.
    pub(super) fn unanswered(error: &ToolError, advice: Option<Advice>) -> Box<Self> {
        let (outcome, detail) = match error.kind {
            ErrorKind::InvalidAnswer => {
                let detail = "the provider found the model's answer invalid";
                return Self::missed(Miss::Answer, detail, &error.message);
            }
            ErrorKind::Permanent | ErrorKind::ContextFull | ErrorKind::OutOfMoney => {
                (ModelCheckOutcome::Refused, "the request was not accepted")
            }
            _ => (ModelCheckOutcome::Failed, "no answer arrived"),
        };
        Box::new(Self {
            outcome,
            detail: detail.to_owned(),
            said: Some(one_line(&error.message, limits::ERROR_BYTES)),
            advice: advice.map(|advice| ModelAdvice {
                cause: advice.cause,
                setting: advice.setting,
                change: advice.change,
            }),
        })
    }
}

impl Miss {
    fn advice(self) -> ModelAdvice {
        let (cause, setting, change) = match self {
            Self::Answer => (
                "the model gave no usable answer to a simple task",
                "model",
                "choose another model if this happens again",
            ),
            Self::Room => (
                "the limit of an answer is too low for this model, whose reasoning counts as well",
                "max_output",
                "raise it",
            ),
            Self::Stream => (
                "the server or a gateway does not stream, so a chat shows an answer only when it is complete",
                "url",
                "use an address that streams, or set silence as high as timeout",
            ),
            Self::Schema => (
                "the provider does not enforce the schema, so a step pays for asking again and may fail",
                "model",
                "choose a model with structured output; a local server may offer that only with wire = \"openai\"",
            ),
            Self::Calls => (
                "the model is not good enough at calling tools, or its server does not read its calls",
                "model",
                "choose a model that is made for tools, and switch them on in a local server",
            ),
            Self::SecondCall => (
                "the model calls one tool at a time, so an agent works but needs more turns",
                "body",
                "allow parallel calls if the provider has a field for that, such as parallel_tool_calls = true",
            ),
            Self::Instructions => (
                "the model is too weak for its instructions, or its server drops them",
                "model",
                "choose a stronger model",
            ),
            Self::Usage => (
                "the provider does not count tokens, so budgets charge each call all that it has reserved",
                "max_output",
                "lower it to reserve less, or switch on the reports of usage in the server",
            ),
            Self::Limit => (
                "the provider does not keep to the limit of an answer, so a run can exceed its budget",
                "wire",
                "use the provider's own protocol if this one is only an imitation",
            ),
        };
        ModelAdvice {
            cause: cause.to_owned(),
            setting: Some(setting.to_owned()),
            change: change.to_owned(),
        }
    }
}
