//! The bounds of `llm` and `agent` steps.

/// Answers of an agent that names no `max_turns`.
pub const AGENT_TURNS: u32 = 50;
/// Limit: tools of an agent.
pub const AGENT_TOOLS: usize = 512;
/// Most tools that OpenAI takes in one request of Chat Completions.
pub const CHAT_COMPLETIONS_TOOLS: usize = 128;
/// Turns in a row with nothing but failed calls, after which an agent fails.
pub const USELESS_TURNS: usize = 3;
/// Limit: calls in one answer of a model.
pub const ANSWER_CALLS: usize = 256;
/// How often in a row a model is asked to repair its answer.
pub const ANSWER_REPAIRS: usize = 2;
/// Most tokens of an answer, if neither the step nor the model has `max_output`.
pub const ANSWER_TOKENS: u64 = 4_096;
/// A budget that has room for fewer tokens of output is used up.
pub const SHORTEST_ANSWER_TOKENS: u64 = 32;
/// Tokens of output that `on_exhausted: finish` keeps for the last answer of each agent.
pub const LAST_ANSWER_TOKENS: u64 = 256;
/// References that the check of an answer or an input against its schema may follow.
pub const SCHEMA_FUEL: usize = 100_000;
/// Further ones for each value in it.
pub const SCHEMA_FUEL_PER_VALUE: usize = 32;
/// Limit: the part of a tool's output that a model gets.
pub const RESULT_BYTES: usize = 64 << 10;
/// Of a larger output a model gets only the size, since the whole is read for each request.
pub const READ_RESULT_BYTES: usize = 8 << 20;
/// Limit: images of tools' results in one request; notes stand in place of older ones.
pub const RESULT_IMAGES: usize = 20;
/// Their bytes. With base64 and the text they stay below the 20 MB of a request to Gemini.
pub const RESULT_IMAGES_BYTES: u64 = 12 << 20;
/// Bytes of one of them. In base64 that is the 5 MiB that Anthropic takes.
pub const RESULT_IMAGE_BYTES: u64 = 15 << 18;
/// Limit: files of users' messages in one request.
///
/// A step with more fails; those of earlier steps give way to notes.
pub const MESSAGE_FILES: usize = 100;
/// Limit: all files of users' messages in one request.
///
/// It is the most that any provider takes.
pub const MESSAGE_FILES_BYTES: u64 = 50 << 20;
/// Tokens that are reserved for an image. Providers scale large ones down, so its bytes say nothing.
pub const IMAGE_TOKENS: usize = 2_000;
/// Tokens that are reserved for a PDF, an audio file or a video. They cover a few pages, or a few minutes of speech.
pub const DOCUMENT_TOKENS: usize = 6_000;
/// How often a step shortens a request that its model has refused as too long.
pub const SHORTER_REQUESTS: u32 = 4;
/// How often a step waits for a model that asks for a pause.
pub const MODEL_PAUSES: u32 = 10;
/// Limit: steps of a conversation over several runs; older ones are left out.
pub const CONTINUED_STEPS: usize = 1_000;
/// Limit: a conversation over several runs; older steps are left out.
pub const CONTINUED_BYTES: usize = 16 << 20;
/// Bytes of the files that it contains as base64, after which notes stand in place of older ones.
pub const CONTINUED_FILE_BYTES: usize = 32 << 20;
/// Longest pause that the provider of a model can ask for.
pub const MODEL_RETRY_AFTER: std::time::Duration = std::time::Duration::from_secs(24 * 3600);
