//! The provider APIs whose requests and answers the model proxy can read.

use crane_core::model::ModelFailure;
use serde_json::Value;

use super::interactions;
use crate::parts::Part;
use crate::provider::Wire;
use crate::wire::draft::Draft;

/// The API of a route. Each wire format has one, and Gemini has a second that only the proxy speaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Api {
    /// OpenAI's Chat Completions and embeddings.
    Chat,
    /// OpenAI's Responses.
    Responses,
    /// Anthropic's Messages.
    Messages,
    /// Gemini's `generateContent`.
    GenerateContent,
    /// Gemini's Interactions.
    Interactions,
}

impl Api {
    /// The wire format that this API belongs to. A configured model with any wire of the same family can serve it.
    pub(crate) fn wire(self) -> Wire {
        match self {
            Self::Chat => Wire::OpenAi,
            Self::Responses => Wire::OpenAiResponses,
            Self::Messages => Wire::Anthropic,
            Self::GenerateContent | Self::Interactions => Wire::Gemini,
        }
    }

    /// Adds an event or a whole response to a draft.
    pub(super) fn read(self, draft: &mut Draft, event: &Value) -> Result<(), ModelFailure> {
        match self {
            Self::Interactions => interactions::read(draft, event),
            own => (own.wire().format().read)(draft, event),
        }
    }

    /// The answer in a draft.
    pub(super) fn parts(self, draft: &Draft) -> Vec<Part> {
        match self {
            Self::Interactions => interactions::parts(draft),
            own => (own.wire().format().parts)(draft),
        }
    }
}
