//! Streamed output: the pieces of text that a step produces while it runs. They are not events, and are never stored.

use serde::{Deserialize, Serialize};

pub use crate::compat::reasoning::{reasoning_address, reasoning_index};
use crate::ids::{Address, Attempt};

/// Which of the two live texts of an attempt is meant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[doc(hidden)]
pub enum Channel {
    /// The answer of a model, or the text that a tool streams.
    Text,
    /// The reasoning of a model before the first word of its answer. Only turns of threads stream it.
    Reasoning,
}

impl Channel {
    /// Both channels, the text first.
    pub const ALL: [Self; 2] = [Self::Text, Self::Reasoning];

    /// The name of its pieces in an event stream.
    pub fn event_name(self) -> &'static str {
        match self {
            Self::Text => StepDelta::NAME,
            Self::Reasoning => StepDelta::REASONING,
        }
    }

    /// The channel whose pieces have this name in an event stream.
    pub fn of_event(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|it| it.event_name() == name)
    }
}

/// A piece of either live text of an attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub struct LivePiece {
    /// The text to which it belongs.
    pub channel: Channel,
    /// The piece, and its place in that text.
    pub delta: StepDelta,
}

/// A piece of the text of an attempt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepDelta {
    /// The step.
    pub step: Address,
    /// The attempt; its text replaces that of earlier ones.
    pub attempt: Attempt,
    /// How many Unicode characters of the attempt's text come before this piece.
    pub from: usize,
    /// The piece.
    pub text: String,
}

impl StepDelta {
    /// Its name in an event stream.
    pub const NAME: &str = "step_delta";

    /// The name of a piece of reasoning in an event stream.
    pub const REASONING: &str = "step_reasoning";

    /// The types of the events after which an attempt has no more text. It continues after `step_waiting`.
    pub const ENDED_BY: [&str; 6] = [
        "step_completed",
        "step_failed",
        "step_attempt_failed",
        "step_attempt_lost",
        "step_cancelled",
        "step_repeats",
    ];
}
