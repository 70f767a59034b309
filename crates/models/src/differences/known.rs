//! The table of known ways in which providers deviate from their wire format. Each row has the phrases by which a
//! refusal is recognized, and the change that makes later requests acceptable.

use crane_core::model::{ModelRequest, Reasoning};
use serde_json::Value;

use super::changes;
use crate::provider::Wire;
use crate::wire::{files, settings};

/// A way in which some providers differ from the wire that they offer.
pub(super) struct Difference {
    /// What is sent from then on, for the log.
    pub(super) name: &'static str,
    pub(super) wires: &'static [Wire],
    /// Lists of lowercase phrases. A refusal matches if it contains one phrase from each list.
    pub(super) signs: &'static [&'static [&'static str]],
    pub(super) scope: Scope,
    pub(super) change: Change,
}

/// The requests to a model for which a difference holds.
pub(super) enum Scope {
    All,
    /// The requests that have the same schema as the refused one.
    SameSchema,
    /// The requests that ask for as much reasoning as the refused one.
    SameReasoning,
    /// The requests whose tool results have the same images as the refused one.
    SameImages,
}

/// What makes a request acceptable.
pub(super) enum Change {
    Request(fn(&mut ModelRequest)),
    Body(fn(&mut Value)),
    /// A change to the body that depends on the request's settings.
    Setting(fn(&mut Value, &ModelRequest)),
    /// A request with tools takes this wire, at the same URL.
    WireForTools(Wire),
}

/// How providers report that they do not take a field.
const NOT_TAKEN: &[&str] = &[
    "not support",
    "unsupported",
    "unavailable",
    "not enabled",
    "not permitted",
    "not allowed",
    "unknown",
    "unrecognized",
    "unexpected",
    "extra_forbidden",
    "extra parameters",
];
/// The names of the field for the schema of an answer.
const SCHEMA_FIELD: &[&str] = &[
    "response_format",
    "response format",
    "json_schema",
    "json mode",
    "text.format",
    "output_config",
    "output format",
    "responsejsonschema",
];
/// How providers report that they cannot compile one schema.
const SCHEMA_FAULT: &[&str] = &[
    "schema for response",
    "format.schema",
    "too complex",
    "too many states",
    "union types",
    "optional parameters",
    "grammar",
];

/// How providers report that a model reads no images at all.
const NO_IMAGES: &[&str] = &[
    "image input",
    "support image",
    "image_url is only supported",
    "variant `image_url`",
    "not a multimodal model",
    "support vision",
    "content must be a string",
];
/// The names of the field for the level of reasoning on OpenAI's wires.
const EFFORT: &[&str] = &["reasoning_effort", "reasoning.effort"];

/// Of several rows that fit a refusal, the first is learned.
pub(super) const KNOWN: &[Difference] = &[
    // OpenAI's current models, which take tools on Chat Completions only while they do not reason.
    Difference {
        name: "Responses for requests with tools",
        wires: &[Wire::OpenAi],
        signs: &[
            &["tool"],
            &["/responses", "responses api", "responses endpoint"],
        ],
        scope: Scope::SameReasoning,
        change: Change::WireForTools(Wire::OpenAiResponses),
    },
    // Anthropic limits unions and optional properties; others have limits of their own.
    Difference {
        name: "this schema in the system prompt",
        wires: &Wire::ALL,
        signs: &[SCHEMA_FAULT],
        scope: Scope::SameSchema,
        change: Change::Request(changes::schema_into_prompt),
    },
    // DeepSeek, Moonshot, older models at Groq.
    Difference {
        name: "every schema in the system prompt",
        wires: &Wire::ALL,
        signs: &[SCHEMA_FIELD, NOT_TAKEN],
        scope: Scope::All,
        change: Change::Request(changes::schema_into_prompt),
    },
    // Models that read only text.
    Difference {
        name: "notes in place of the images in results",
        wires: &Wire::ALL,
        signs: &[NO_IMAGES],
        scope: Scope::All,
        change: Change::Request(files::leave_out_of_results),
    },
    // An image that is damaged or too large, or a refusal in unknown words.
    Difference {
        name: "notes in place of these images in results",
        wires: &Wire::ALL,
        signs: &[&["image"]],
        scope: Scope::SameImages,
        change: Change::Request(files::leave_out_of_results),
    },
    // Gemini before version 3.
    Difference {
        name: "images behind the results",
        wires: &[Wire::Gemini],
        signs: &[&["multimodal function response", "function_response.parts"]],
        scope: Scope::All,
        change: Change::Request(files::move_behind_results),
    },
    // OpenAI's models that do not reason.
    Difference {
        name: "no include",
        wires: &[Wire::OpenAiResponses],
        signs: &[
            &[
                "encrypted content",
                "encrypted_content",
                "'include'",
                "`include`",
                "\"include\"",
            ],
            NOT_TAKEN,
        ],
        scope: Scope::All,
        change: Change::Body(changes::drop_include),
    },
    // DeepSeek and Moonshot, for the turns of other models.
    Difference {
        name: "reasoning_content in every turn with calls",
        wires: &[Wire::OpenAi],
        signs: &[
            &["reasoning_content"],
            &["passed back", "missing", "required"],
        ],
        scope: Scope::All,
        change: Change::Body(changes::add_reasoning),
    },
    // Gemini, for the turns of other models and for those whose signature was not at a call.
    Difference {
        name: "a signature in every turn with calls",
        wires: &[Wire::OpenAi],
        signs: &[&["thought_signature", "thought signature"], &["missing"]],
        scope: Scope::All,
        change: Change::Body(changes::add_signatures),
    },
    // Mistral, also on vLLM.
    Difference {
        name: "an answer between results and the next message",
        wires: &[Wire::OpenAi],
        signs: &[&["after role 'tool'", "roles must alternate"]],
        scope: Scope::All,
        change: Change::Request(changes::answer_results),
    },
    // Mistral, which reports the usage without being asked.
    Difference {
        name: "no stream_options",
        wires: &[Wire::OpenAi],
        signs: &[&["stream_options"], NOT_TAKEN],
        scope: Scope::All,
        change: Change::Body(changes::drop_stream_options),
    },
    // OpenAI's reasoning models behind a gateway.
    Difference {
        name: "max_completion_tokens in place of max_tokens",
        wires: &[Wire::OpenAi],
        signs: &[&["max_tokens"], &["max_completion_tokens"], NOT_TAKEN],
        scope: Scope::All,
        change: Change::Body(|body| changes::rename(body, "max_tokens", "max_completion_tokens")),
    },
    // Models of other makers on Azure.
    Difference {
        name: "max_tokens in place of max_completion_tokens",
        wires: &[Wire::OpenAi],
        signs: &[&["max_completion_tokens"], NOT_TAKEN],
        scope: Scope::All,
        change: Change::Body(|body| changes::rename(body, "max_completion_tokens", "max_tokens")),
    },
    // Vertex AI.
    Difference {
        name: "no ids in calls and results",
        wires: &[Wire::Gemini],
        signs: &[&["unknown name \"id\""]],
        scope: Scope::All,
        change: Change::Body(changes::drop_call_ids),
    },
    // OpenAI's models that reason, and Anthropic's newer ones.
    Difference {
        name: "no temperature",
        wires: &Wire::ALL,
        signs: &[
            &["temperature"],
            &[
                "not support",
                "unsupported",
                "deprecated",
                "not permitted",
                "may only be set",
            ],
        ],
        scope: Scope::All,
        change: Change::Request(|request| request.temperature = None),
    },
    // Models that always reason.
    Difference {
        name: "the least reasoning in place of none",
        wires: &Wire::ALL,
        signs: &[&[
            "'none'",
            "thinking.type.disabled",
            "between_tools",
            "budget 0",
            "thinking_budget to 0",
        ]],
        scope: Scope::All,
        change: Change::Setting(changes::reason_least),
    },
    // Gemini 3.5 Flash-Lite, which does not say what is invalid.
    Difference {
        name: "the least thinking in place of none",
        wires: &[Wire::Gemini],
        signs: &[&["request contains an invalid argument"]],
        scope: Scope::All,
        change: Change::Setting(changes::reason_least),
    },
    // Gemma 4.
    Difference {
        name: "a level of thinking in place of a budget",
        wires: &[Wire::Gemini],
        signs: &[&["thinking budget", "thinking_budget"], NOT_TAKEN],
        scope: Scope::All,
        change: Change::Setting(changes::think_by_level),
    },
    // Models that never reason.
    Difference {
        name: "no level of reasoning where it is off",
        wires: &[Wire::OpenAi, Wire::OpenAiResponses],
        signs: &[EFFORT],
        scope: Scope::All,
        change: Change::Request(|request| {
            request.reasoning.take_if(|level| *level == Reasoning::Off);
        }),
    },
    // Anthropic's newer models.
    Difference {
        name: "adaptive thinking in place of a budget",
        wires: &[Wire::Anthropic],
        signs: &[&["thinking.type.enabled", "budget_tokens"], NOT_TAKEN],
        scope: Scope::All,
        change: Change::Setting(changes::think_adaptively),
    },
    // Anthropic's older models, for a turn that another model has begun.
    Difference {
        name: "no thinking in a turn that began without it",
        wires: &[Wire::Anthropic],
        signs: &[&["must start with a thinking block"]],
        scope: Scope::All,
        change: Change::Body(settings::think_from_next_turn),
    },
    // OpenAI.
    Difference {
        name: "at least 16 tokens of output",
        wires: &[Wire::OpenAiResponses],
        signs: &[&["max_output_tokens"], &["below minimum"]],
        scope: Scope::All,
        change: Change::Body(changes::allow_least_output),
    },
];
