//! The value that an event carries, which may be stored apart, and the size of the event.

use super::Event;
use crate::json::Json;

/// One list of the events with a value, for both kinds of borrow.
macro_rules! value_of {
    ($event:expr $(, $mut:tt)?) => {
        match $event {
            Event::RunAccepted(accepted) => Some(& $($mut)? accepted.input),
            Event::StepStarted { input: value }
            | Event::StepCompleted { output: value, .. }
            | Event::StepCancelled { late: Some(value) }
            | Event::StepReleased { input: Some(value) }
            | Event::RunCompleted { result: value }
            | Event::SignalReceived { data: value, .. } => Some(value),
            Event::StepKept { input, .. } => Some(input),
            Event::RunRemembered(step) => Some(& $($mut)? step.output),
            Event::RunReopened { restart: Some(restart), .. } => Some(& $($mut)? restart.input),
            Event::ModelSettled(end) => (& $($mut)? end.rejected).into(),
            _ => None,
        }
    };
}

impl Event {
    /// The input, output, result or data in it; a reference if that is stored apart.
    pub fn value(&self) -> Option<&Json> {
        value_of!(self)
    }

    /// As [`Event::value`], to exchange a value for its reference or the reverse.
    pub fn value_mut(&mut self) -> Option<&mut Json> {
        value_of!(self, mut)
    }

    /// Bytes of the strings and values in the event, without payloads that are stored apart.
    pub fn content_bytes(&self) -> usize {
        let strings = match self {
            Self::RunAccepted(accepted) => {
                let prompt = accepted.prompt.as_ref().map_or(0, |prompt| prompt.len());
                let label = |(key, value): (&String, &String)| key.len() + value.len();
                prompt + accepted.labels.iter().map(label).sum::<usize>()
            }
            Self::StepAttemptFailed { error, .. } | Self::StepFailed { error, .. } => {
                error.message.len()
            }
            Self::RunFailed { error: text, .. }
            | Self::StepWaiting {
                text: Some(text), ..
            }
            | Self::SignalReceived { name: text, .. } => text.len(),
            Self::StepsAdded { calls, .. } => {
                calls.iter().map(|call| call.name.as_str().len()).sum()
            }
            Self::ChildEnded(end) => end.failures.iter().map(|item| item.message.len()).sum(),
            _ => 0,
        };
        let length = |json: Option<&Json>| json.map_or(0, |json| json.as_str().len());
        strings + length(self.plan()) + length(self.value())
    }
}
