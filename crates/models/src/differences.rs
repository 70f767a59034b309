//! The known differences between providers of one wire, and which of them a model has shown.
//!
//! ```text
//!   request ── changes that were learned ──> body ──> 400 or 422 ── a row of KNOWN fits ──> learned; the caller asks again
//! ```
//!
//! A row fits if the refusal has its words and its change makes the refused request another one. So a provider
//! gets the usual request until it has refused it, and the name of its host plays no part.

mod changes;

use std::borrow::Cow;
use std::collections::VecDeque;

use crane_core::limits;
use crane_core::model::ModelRequest;
use serde_json::Value;

use crate::provider::{Provider, Wire};

/// A way in which some providers differ from the wire that they offer.
struct Difference {
    /// What is sent from then on, for the log.
    name: &'static str,
    wires: &'static [Wire],
    /// A refusal has a phrase of each list, in lower case.
    signs: &'static [&'static [&'static str]],
    scope: Scope,
    change: Change,
}

/// The requests to a model for which a difference holds.
enum Scope {
    All,
    /// Those with the schema of the refused one.
    SameSchema,
}

/// What makes a request acceptable.
enum Change {
    Request(fn(&mut ModelRequest)),
    Body(fn(&mut Value)),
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

/// Of several rows that fit a refusal, the first is learned.
const KNOWN: &[Difference] = &[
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
];

/// A difference that a model has shown: its row, and the hash of the schema if it holds for only one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Lesson {
    row: usize,
    schema: Option<u64>,
}

impl Lesson {
    fn new(row: usize, request: &ModelRequest) -> Self {
        let schema = match KNOWN[row].scope {
            Scope::All => None,
            Scope::SameSchema => request.schema.as_ref(),
        };
        let hash = |schema: &Value| xxhash_rust::xxh3::xxh3_64(schema.to_string().as_bytes());
        Self {
            row,
            schema: schema.map(hash),
        }
    }

    /// What is sent because of it.
    pub(crate) fn name(self) -> &'static str {
        KNOWN[self.row].name
    }
}

/// What a model has shown since its node started.
#[derive(Debug, Default)]
pub(crate) struct Lessons {
    /// The oldest first.
    kept: VecDeque<Lesson>,
    /// How many were learned, forgotten ones included.
    pub(crate) count: u64,
}

impl Lessons {
    /// Keeps a lesson, and returns whether it is new. Only lessons about one schema are ever forgotten.
    pub(crate) fn learn(&mut self, lesson: Lesson) -> bool {
        if self.kept.contains(&lesson) {
            return false;
        }
        if self.kept.len() >= limits::MODEL_LESSONS
            && let Some(oldest) = self.kept.iter().position(|kept| kept.schema.is_some())
        {
            self.kept.remove(oldest);
        }
        self.kept.push_back(lesson);
        self.count += 1;
        true
    }

    /// The form in which the model gets this request.
    pub(crate) fn form(&self, request: &ModelRequest) -> Form {
        if self.kept.is_empty() {
            return Form::default();
        }
        let rows = (0..KNOWN.len()).filter(|row| self.kept.contains(&Lesson::new(*row, request)));
        Form(rows.collect())
    }
}

/// The rows whose changes are made to one request.
#[derive(Debug, Default)]
pub(crate) struct Form(Vec<usize>);

impl Form {
    /// The body of the request in this form.
    pub(crate) fn body(&self, provider: &Provider, request: &ModelRequest) -> Value {
        let changes = || self.0.iter().map(|row| &KNOWN[*row].change);
        let mut request = Cow::Borrowed(request);
        for change in changes() {
            if let Change::Request(change) = change {
                change(request.to_mut());
            }
        }
        let mut body = (provider.wire.format().body)(provider, &request);
        for change in changes() {
            if let Change::Body(change) = change {
                change(&mut body);
            }
        }
        body
    }

    /// What follows from the body of the response that has refused the request in this form.
    pub(crate) fn lesson(
        &self,
        provider: &Provider,
        request: &ModelRequest,
        refusal: &str,
    ) -> Option<Lesson> {
        let mut said = String::new();
        match crane_core::json::parse(refusal) {
            Ok(json) => own_words(&json, &mut said),
            Err(_) => said.push_str(refusal),
        }
        let said = said.to_lowercase();
        let has_one = |phrases: &&[&str]| phrases.iter().any(|phrase| said.contains(phrase));
        let helps = |row: usize| {
            let changed = Self([&self.0[..], &[row]].concat());
            !self.0.contains(&row)
                && changed.body(provider, request) != self.body(provider, request)
        };
        let row = KNOWN.iter().enumerate().position(|(row, known)| {
            known.wires.contains(&provider.wire) && known.signs.iter().all(has_one) && helps(row)
        })?;
        Some(Lesson::new(row, request))
    }
}

/// Collects the strings of an error, without the parts of the request that validators quote.
fn own_words(error: &Value, words: &mut String) {
    match error {
        Value::String(text) => words.extend([text, "\n"]),
        Value::Array(items) => items.iter().for_each(|item| own_words(item, words)),
        Value::Object(members) => members
            .iter()
            .filter(|(name, _)| *name != "input")
            .for_each(|(_, member)| own_words(member, words)),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}
