//! Gemini takes each member of a request in two spellings, and its clients mix them.

use serde_json::Value;

/// The members that the proxy reads, in both spellings.
const SPELLINGS: [(&str, &str); 13] = [
    ("cachedContent", "cached_content"),
    ("candidateCount", "candidate_count"),
    ("fileData", "file_data"),
    ("fileUri", "file_uri"),
    ("functionCall", "function_call"),
    ("functionResponse", "function_response"),
    ("generationConfig", "generation_config"),
    ("inlineData", "inline_data"),
    ("maxOutputTokens", "max_output_tokens"),
    ("mimeType", "mime_type"),
    ("systemInstruction", "system_instruction"),
    ("thinkingBudget", "thinking_budget"),
    ("thinkingConfig", "thinking_config"),
];

/// How an object spells a member; as given if it does not have it.
pub(super) fn name_in(object: &Value, name: &'static str) -> &'static str {
    let mut spellings = SPELLINGS.into_iter();
    let other = spellings.find(|(usual, other)| *usual == name && !object[other].is_null());
    other.map_or(name, |(_, other)| other)
}

/// A member in either spelling, or null.
pub(super) fn member<'v>(object: &'v Value, name: &'static str) -> &'v Value {
    &object[name_in(object, name)]
}
