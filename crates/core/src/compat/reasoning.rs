//! Passes a model's streamed reasoning through the released types and functions, which have no [`Channel`] to tell it
//! from the text of the answer.
//!
//! There, the reasoning of a step is the text of a step that does not exist. Its index has all bits flipped, and its
//! address has the prefix `reasoning of `.

use crate::delta::{Channel, LivePiece, StepDelta};
use crate::ids::{Address, StepIndex};
use crate::run::Run;
use crate::run::view::chat::TurnMessages;

/// No address of a step begins like this.
const REASONING_OF: &str = "reasoning of ";

/// The index under which [`Run::add_streamed`] asks for the reasoning of a step. No step has it.
pub fn reasoning_index(step: StepIndex) -> StepIndex {
    StepIndex(!step.0)
}

/// The address in a [`StepDelta`] that is a piece of this step's reasoning.
pub fn reasoning_address(step: &Address) -> Address {
    Address::new(format!("{REASONING_OF}{step}"))
}

impl StepDelta {
    /// The address of its step, if it is a piece of reasoning.
    pub fn reasoning_of(&self) -> Option<&str> {
        self.step.as_str().strip_prefix(REASONING_OF)
    }
}

impl LivePiece {
    /// Reads a piece that has come through a released interface.
    pub fn from_released(mut delta: StepDelta) -> Self {
        let mut channel = Channel::Text;
        if let Some(step) = delta.reasoning_of() {
            delta.step = Address::new(step);
            channel = Channel::Reasoning;
        }
        Self { channel, delta }
    }

    /// The piece for a released interface.
    pub fn into_released(mut self) -> StepDelta {
        if self.channel == Channel::Reasoning {
            self.delta.step = reasoning_address(&self.delta.step);
        }
        self.delta
    }
}

impl TurnMessages {
    /// Takes a piece of live text. If the run has events that no update has seen, it appears with the next one.
    pub fn add_text(&mut self, run: &Run, piece: &StepDelta) {
        self.add_piece(run, &LivePiece::from_released(piece.clone()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::Attempt;

    #[test]
    fn a_released_piece_has_its_channel_in_its_address() {
        let cases = [
            (Channel::Text, "draft"),
            (Channel::Reasoning, "reasoning of draft"),
        ];
        for (channel, address) in cases {
            let delta = StepDelta {
                step: Address::new("draft"),
                attempt: Attempt(1),
                from: 0,
                text: "Hm.".to_owned(),
            };
            let piece = LivePiece { channel, delta };
            let released = piece.clone().into_released();
            assert_eq!(released.step.as_str(), address);
            assert_eq!(LivePiece::from_released(released), piece);
        }
    }
}
