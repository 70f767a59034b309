//! The providers' request and response formats, called *wires*. Each is three pure functions: `body` builds a request,
//! `read` adds an event or a whole response to a `Draft` (the answer so far), and `parts` turns the draft into the
//! answer.

mod anthropic;
pub(crate) mod draft;
pub(crate) mod files;
pub(crate) mod gemini;
pub(crate) mod grounds;
mod openai;
mod responses;
pub(crate) mod settings;
mod think;

use crane_core::model::{ModelFailure, ModelRequest};
use serde_json::Value;

use crate::parts::Part;
use crate::provider::{Provider, Wire};
use draft::Draft;

/// The functions of a wire.
pub(crate) struct WireFormat {
    pub(crate) body: fn(&Provider, &ModelRequest) -> Value,
    pub(crate) read: fn(&mut Draft, &Value) -> Result<(), ModelFailure>,
    pub(crate) parts: fn(&Draft) -> Vec<Part>,
}

impl Wire {
    pub(crate) fn format(self) -> WireFormat {
        match self {
            Self::OpenAi => WireFormat {
                body: openai::body,
                read: openai::read,
                parts: openai::parts,
            },
            Self::OpenAiResponses => WireFormat {
                body: responses::body,
                read: responses::read,
                parts: responses::parts,
            },
            Self::Anthropic => WireFormat {
                body: anthropic::body,
                read: anthropic::read,
                parts: anthropic::parts,
            },
            Self::Gemini => WireFormat {
                body: gemini::body,
                read: gemini::read,
                parts: gemini::parts,
            },
        }
    }
}
