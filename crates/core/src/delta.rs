//! Text that a running step has produced so far, in pieces. It is not an event, and no piece is stored.

use serde::{Deserialize, Serialize};

use crate::ids::{Address, Attempt, StepIndex};

/// No address of a step begins like this.
const REASONING_OF: &str = "reasoning of ";

/// Inside a node, the reasoning of a step is a second text under this index, which no step has.
pub fn reasoning_index(step: StepIndex) -> StepIndex {
    StepIndex(!step.0)
}

/// The address in the pieces of that text.
pub fn reasoning_address(step: &Address) -> Address {
    Address::new(format!("{REASONING_OF}{step}"))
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

    /// That of a piece of reasoning.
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

    /// The address of its step, if it is a piece of reasoning.
    pub fn reasoning_of(&self) -> Option<&str> {
        self.step.as_str().strip_prefix(REASONING_OF)
    }
}
