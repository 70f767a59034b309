//! Why a command failed, and its exit code.

use std::io;

use crate::config::Refused;
use crate::node::OpenError;

/// The command failed.
pub(super) const FAILED: u8 = 1;
/// Wrong usage, or an invalid argument, plan or setting.
pub(super) const USAGE: u8 = 2;
/// A node does not start because its store is damaged (EX_DATAERR of sysexits.h).
const DAMAGED: u8 = 65;
/// The store failed while the command ran (EX_SOFTWARE of sysexits.h).
pub(super) const BROKEN: u8 = 70;
/// Interrupted (128 + SIGINT, as shells have it).
pub(super) const INTERRUPTED: u8 = 130;

/// Why a command failed.
#[derive(Debug)]
pub(super) enum Failure {
    /// The user gave something invalid; the message is complete and may have several lines.
    Usage(String),
    /// The command failed for another reason.
    Failed(String),
    /// The store is damaged, so another start would fail in the same way.
    Damaged(String),
    /// The store failed and the process must end.
    Broken(String),
    /// The user or the system asked the process to stop.
    Interrupted,
}

impl Failure {
    pub(super) fn usage(message: impl Into<String>) -> Self {
        Self::Usage(message.into())
    }

    pub(super) fn failed(message: impl Into<String>) -> Self {
        Self::Failed(message.into())
    }

    /// The message for the user; `None` if it was printed already.
    pub(super) fn message(&self) -> Option<String> {
        match self {
            Self::Usage(message) | Self::Failed(message) | Self::Damaged(message) => {
                Some(format!("error: {message}"))
            }
            Self::Broken(reason) => Some(format!(
                "error: the store failed, so nothing more can be recorded: {reason}\n\
                 everything acknowledged so far is on disk; fix the cause, then start again"
            )),
            Self::Interrupted => None,
        }
    }

    pub(super) fn code(&self) -> u8 {
        match self {
            Self::Usage(_) => USAGE,
            Self::Failed(_) => FAILED,
            Self::Damaged(_) => DAMAGED,
            Self::Broken(_) => BROKEN,
            Self::Interrupted => INTERRUPTED,
        }
    }
}

impl From<io::Error> for Failure {
    /// An error of standard output, the only stream that commands write to directly.
    fn from(error: io::Error) -> Self {
        Self::failed(format!("cannot write to standard output: {error}"))
    }
}

impl From<OpenError> for Failure {
    fn from(error: OpenError) -> Self {
        Self::failed(error.to_string())
    }
}

impl From<Refused> for Failure {
    fn from(refused: Refused) -> Self {
        // Each finding is an error of its own.
        Self::usage(refused.to_string().replace('\n', "\nerror: "))
    }
}

impl From<crane_store::Error> for Failure {
    fn from(error: crane_store::Error) -> Self {
        match error {
            crane_store::Error::Fatal(reason) => Self::Broken(reason.to_string()),
            other => Self::failed(other.to_string()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_store_has_its_own_exit_code_and_a_refusal_has_not() {
        let stopped: Failure = crane_store::Error::Fatal("fdatasync failed".into()).into();
        assert_eq!(stopped.code(), BROKEN);
        let message = stopped.message().unwrap();
        assert!(message.contains("fdatasync failed"), "{message}");
        assert!(message.contains("everything acknowledged so far is on disk"));
        let refused: Failure = crane_store::Error::DiskReserve {
            free: 1,
            reserve: 2,
        }
        .into();
        assert_eq!(refused.code(), FAILED);
    }
}
