//! Reassembles a conversation that spans several runs. Each part names the earlier step that it continues, so that no
//! message is stored twice.
//!
//! Architecture Invariant: a conversation that does not reach back to its first message has `history_lost`.
//!
//! Architecture Invariant: all messages of a conversation come from runs of one tenant.

use std::collections::HashSet;
use std::sync::Arc;

use crane_core::limits;
use crane_core::model::{Conversation, EarlierStep, History};
use crane_core::tenant::Tenant;
use crane_core::tool::ToolError;

use crate::mail::runs::{Runs, Unreached};

/// Prepends the conversations that this one continues, as far as their runs are still stored. Unless `is_whole` is set,
/// the result is meant for a model and begins at the last summary.
///
/// # Errors
/// When an earlier run cannot be reached at the moment, or a model would miss the answer to the last message.
pub async fn with_earlier(
    runs: &dyn Runs,
    conversation: Conversation,
    is_whole: bool,
) -> Result<Conversation, Unreached> {
    let gathered = gather(runs, conversation, is_whole).await;
    gathered.map_err(|gap| match gap {
        Gap::Outage(error) => error,
        Gap::Refusal(error) => Unreached {
            message: error.message.to_string(),
            is_retryable: true,
            is_gone: false,
        },
    })
}

/// Why a conversation cannot be continued.
pub(crate) enum Gap {
    /// An earlier run cannot be read at the moment.
    Outage(Unreached),
    /// Waiting does not help.
    Refusal(ToolError),
}

async fn gather(
    runs: &dyn Runs,
    mut conversation: Conversation,
    is_whole: bool,
) -> Result<Conversation, Gap> {
    let mut seen = HashSet::new();
    let mut has_messages = !conversation.messages.is_empty();
    let (mut newest_first, mut bytes) = (Vec::new(), 0);
    let mut room_for_files = limits::CONTINUED_FILE_BYTES;
    while let Some(step) = conversation.earlier.take()
        && seen.insert((step.run, step.step.clone()))
    {
        if newest_first.len() >= limits::CONTINUED_STEPS || bytes >= limits::CONTINUED_BYTES {
            conversation.history_lost = true;
            break;
        }
        let mut earlier = match runs.conversation(&step, is_whole).await {
            // Another tenant's messages are never used. A step that was refused for that reason still names the
            // conversation that it was to continue.
            Ok(earlier) if earlier.tenant == conversation.tenant => earlier,
            Err(error) if error.is_retryable => return Err(Gap::Outage(error)),
            Ok(_) | Err(_) => {
                conversation.history_lost = true;
                break;
            }
        };
        if !earlier.has_ended && !is_whole {
            if !has_messages {
                return Err(not_ended(&step));
            }
            // The chat continued although this step had not ended, or a retry reopened the step.
            earlier.drop_open_calls();
        }
        has_messages |= !earlier.messages.is_empty();
        earlier.limit_contents(&mut room_for_files);
        bytes += earlier.bytes();
        conversation.earlier = earlier.earlier;
        conversation.history_lost |= earlier.history_lost;
        newest_first.push(earlier.messages);
    }
    let earlier = newest_first.into_iter().rev().flatten();
    conversation.messages.splice(..0, earlier);
    Ok(conversation)
}

/// The messages that an agent of this tenant continues.
pub(crate) async fn recall(
    runs: &dyn Runs,
    step: &EarlierStep,
    tenant: &Tenant,
) -> Result<Arc<History>, Gap> {
    let invalid = |message: String| Gap::Refusal(ToolError::invalid_input(message));
    let last = match runs.conversation(step, false).await {
        Ok(last) if last.tenant != *tenant => {
            return Err(invalid(format!(
                "run {} belongs to another tenant; give all runs of a chat the same tenant label",
                step.run
            )));
        }
        Ok(last) if last.has_ended => last,
        Ok(_) => return Err(not_ended(step)),
        Err(error) if error.is_gone => Conversation {
            history_lost: true,
            ..Conversation::default()
        },
        Err(error) if error.is_retryable => return Err(Gap::Outage(error)),
        Err(error) => return Err(invalid(error.message)),
    };
    let all = gather(runs, last, false).await?;
    Ok(Arc::new(History {
        messages: all.messages,
        is_lost: all.history_lost,
    }))
}

fn not_ended(EarlierStep { run, step }: &EarlierStep) -> Gap {
    let message = format!("step {step} of run {run} has not ended; retry when it has");
    Gap::Refusal(ToolError::transient(message))
}
