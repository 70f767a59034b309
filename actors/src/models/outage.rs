//! Handles an outage of the store that occurs before a model's request is sent. The call starts over later, and does
//! not use up an attempt.

use crane_core::limits;
use crane_core::tool::{ErrorKind, ToolError};
use crane_store::Error;

use crate::tools::entry::{PutOff, Refused};

/// The error of a call for which the store has failed.
pub(super) fn failure(error: &Error, message: String) -> ToolError {
    match error {
        Error::Unavailable(_) | Error::LeaseLost { .. } => ToolError {
            retry_after: Some(limits::RELOAD_PAUSE),
            ..ToolError::new(ErrorKind::Unavailable, message)
        },
        _ => ToolError::transient(message),
    }
}

/// Lets the call start over as the same attempt if its error is that of an outage.
pub(super) fn refusal(error: ToolError) -> Refused {
    let put_off = (error.kind == ErrorKind::Unavailable).then_some(PutOff::Withdrawn);
    Refused { error, put_off }
}
