//! The name of a task: `RUN.STEP.ATTEMPT.TOOL.PROOF`. Every node finds the run by it, and only a worker that was
//! given the task knows the proof, an HMAC with the key of the store.
//!
//! In the time that a rewound store has lost, the same step and attempt may have been another call. So the proof also
//! depends on the latest certain mark.

use std::ops::RangeInclusive;
use std::sync::Arc;

use crane_core::{Attempt, RunId, StepIndex, Timestamp, ToolName};
use hmac::{Hmac, Mac as _};
use sha2::Sha256;

/// An attempt of a step of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct TaskId {
    pub(crate) run: RunId,
    pub(crate) step: StepIndex,
    pub(crate) attempt: Attempt,
}

impl TaskId {
    /// The attempt that a token names, whether or not the token is valid.
    pub(crate) fn of(token: &str) -> Option<Self> {
        let mut parts = token.split('.');
        Some(Self {
            run: parts.next()?.parse().ok()?,
            step: StepIndex(parts.next()?.parse().ok()?),
            attempt: Attempt(parts.next()?.parse().ok()?),
        })
    }

    /// All attempts of a run.
    pub(crate) fn all(run: RunId) -> RangeInclusive<Self> {
        let id = |number| Self {
            run,
            step: StepIndex(number),
            attempt: Attempt(number),
        };
        id(0)..=id(u32::MAX)
    }
}

/// The run and the tool that the name of a task contains, whether or not it is valid.
pub fn parts_of(token: &str) -> Option<(RunId, &str)> {
    let (tool, _) = token.splitn(4, '.').nth(3)?.rsplit_once('.')?;
    Some((TaskId::of(token)?.run, tool))
}

/// Makes the names of tasks, and recognizes its own.
#[derive(Clone, Debug)]
pub(crate) struct TaskSeal {
    mac: Hmac<Sha256>,
    is_rewound: bool,
}

impl TaskSeal {
    pub(crate) fn new(mut mac: Hmac<Sha256>, rewound_at: Option<Timestamp>) -> Self {
        if let Some(at) = rewound_at {
            mac.update(format!("{} ", at.0).as_bytes());
        }
        Self {
            mac,
            is_rewound: rewound_at.is_some(),
        }
    }

    /// Whether a token may have been given out before a rewind.
    pub(crate) fn is_outdated(&self, token: &str) -> bool {
        self.is_rewound && self.open(token).is_none()
    }

    pub(crate) fn token(&self, id: TaskId, tool: &ToolName) -> Arc<str> {
        let text = format!("{}.{}.{}.{tool}", id.run, id.step, id.attempt);
        let mac = self.mac.clone().chain_update(&text).finalize().into_bytes();
        let proof = mac
            .iter()
            .take(16)
            .fold(0, |sum: u128, byte| sum << 8 | u128::from(*byte));
        format!("{text}.{proof:032x}").into()
    }

    /// The attempt of a valid token.
    pub(crate) fn open(&self, token: &str) -> Option<TaskId> {
        let (text, proof) = token
            .rsplit_once('.')
            .filter(|(_, proof)| crate::ports::links::is_proof(proof))?;
        let proof = u128::from_str_radix(proof, 16).ok()?.to_be_bytes();
        self.mac
            .clone()
            .chain_update(text)
            .verify_truncated_left(&proof)
            .ok()?;
        TaskId::of(text)
    }
}
