//! Conversations over several runs: each names the one that it continues, and none is stored twice.

use std::sync::Arc;

use crane_core::limits;
use crane_core::model::{Conversation, EarlierStep, Message};
use crane_core::tool::ToolError;

use crate::runs::{Runs, Unreached};

/// The conversation of a step behind those that it continues, as far as their runs are still stored. It begins at the
/// last summary unless it `is_whole`.
///
/// # Errors
/// When an earlier run cannot be reached at the moment.
pub async fn with_earlier(
    runs: &dyn Runs,
    mut conversation: Conversation,
    is_whole: bool,
) -> Result<Conversation, Unreached> {
    let mut seen = Vec::new();
    let mut bytes = 0;
    while let Some(step) = conversation.earlier.take()
        && !seen.contains(&step)
        && seen.len() < limits::CONTINUED_STEPS
        && bytes < limits::CONTINUED_BYTES
    {
        match runs.conversation(&step, is_whole).await {
            Ok(earlier) if earlier.has_ended => {
                bytes += earlier.bytes();
                conversation.prepend(earlier);
            }
            Err(error) if error.is_retryable => return Err(error),
            Ok(_) | Err(_) => break,
        }
        seen.push(step);
    }
    Ok(conversation)
}

/// The messages that an agent continues.
pub(crate) async fn recall(
    runs: &dyn Runs,
    step: &EarlierStep,
) -> Result<Arc<[Message]>, ToolError> {
    let failure = |error: Unreached| match error.is_retryable {
        true => ToolError::transient(format!("continue: {error}")),
        false => ToolError::invalid_input(format!("continue: {error}")),
    };
    let last = runs.conversation(step, false).await.map_err(failure)?;
    if !last.has_ended {
        let EarlierStep { run, step } = step;
        return Err(ToolError::transient(format!(
            "continue: step {step} of run {run} has not ended; retry when it has"
        )));
    }
    Ok(with_earlier(runs, last, false)
        .await
        .map_err(failure)?
        .messages
        .into())
}
