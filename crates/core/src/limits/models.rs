//! Bounds of calls to models, and of the budgets of labels.

use std::time::Duration;

/// Calls of one model that may run at once on a node.
pub const MODEL_PERMITS: usize = 4_096;
/// Longest time of one request to a model that has no `timeout` of its own.
pub const MODEL_REQUEST_TIME: Duration = Duration::from_secs(600);
/// Longest time in which the provider of a model sends no byte, if the model has no `silence` of its own.
pub const MODEL_SILENCE: Duration = Duration::from_secs(300);
/// Longest time in which a model's provider sends no byte once the outcome is known. It applies to the usage that
/// follows an answer, and to the text of an error.
pub const MODEL_TRAILER: Duration = Duration::from_secs(60);
/// How often one call sends its request again, in a form that it has learned from a refusal.
pub const MODEL_RESENDS: usize = 8;
/// Most differences that a node remembers of one model; each schema that the model has refused is one.
pub const MODEL_LESSONS: usize = 1_024;
/// Most refused blocks of reasoning that a node remembers of one model.
pub const MODEL_STALE_BLOCKS: usize = 65_536;
/// Longest `timeout` of a model, also where it follows that of a client.
pub const MODEL_LONGEST_REQUEST: Duration = Duration::from_secs(24 * 3_600);
/// Longest id of a response, and longest name of its model, that is kept; in bytes.
pub const MODEL_NAME_BYTES: usize = 256;
/// How long a response may stay open behind its last event, for its connection to be used again.
pub const MODEL_LINGER: Duration = Duration::from_millis(50);
/// Largest response of a provider, in bytes. A stream has some 300 bytes for each token.
pub const MODEL_RESPONSE_BYTES: usize = 64 << 20;
/// Limit: the text of a model's answer, and one event of its stream.
pub const MODEL_EVENT_BYTES: usize = 4 << 20;
/// Most calls and other parts of one answer.
pub const MODEL_ANSWER_PARTS: usize = 4_096;
/// Bytes of a provider's error response that are read.
pub const MODEL_ERROR_BYTES: usize = 64 << 10;
/// The first pause of a workflow that waits for a provider. Pauses grow to half of the time that the outage has lasted.
pub const SHORTEST_OUTAGE_PAUSE: Duration = Duration::from_secs(1);
/// The longest such pause.
pub const LONGEST_OUTAGE_PAUSE: Duration = Duration::from_secs(60);
/// Most tokens of the answer when a model is tried.
pub const MODEL_TRY_TOKENS: u64 = 1_024;
/// Most tokens of input in all requests of a model's checks together.
pub const MODEL_CHECK_INPUT_TOKENS: u64 = 12_000;
/// The tokens of output that a model's checks may use besides one longest answer: enough for a model that reasons for
/// 2,500 tokens in each answer.
pub const MODEL_CHECK_OUTPUT_TOKENS: u64 = 16_000;
/// How long a request of those checks waits for a rate limit or a pause: a little more than a rate's minute.
pub const MODEL_CHECK_WAIT: Duration = Duration::from_secs(70);
/// How long a call waits for the budget of a label while only calls in progress are in its way.
pub const LABEL_BUDGET_WAIT: Duration = Duration::from_secs(30);
/// How often it checks that budget meanwhile.
pub const LABEL_BUDGET_POLL: Duration = Duration::from_millis(100);
/// Locks that keep the calls of one node from competing for the same budget.
pub const LABEL_BUDGET_LOCKS: usize = 64;
/// Longest time of the command that prints a secret.
pub const SECRET_COMMAND_TIME: Duration = Duration::from_secs(30);
/// How long that command is not run again after it has failed.
pub const SECRET_COMMAND_PAUSE: Duration = Duration::from_secs(5);
/// Most bytes that it may print.
pub const SECRET_COMMAND_BYTES: usize = 64 << 10;
/// Tokens that are reserved for a conversation, a prompt or a cache that a proxied request only names.
pub const UNSEEN_INPUT_TOKENS: usize = 32_768;
/// Tokens that are reserved for each item of an earlier response that a proxied request only names.
pub const UNSEEN_ITEM_TOKENS: usize = 1_024;
