//! Removes duplicates from the streamed text of steps. After a reconnection, the server sends the text of each running
//! attempt again from its beginning, and the caller should see only the new part.

use std::collections::HashMap;

use crane_core::delta::StepDelta;

use crate::Event;

/// How many characters of each running step's text were returned.
#[derive(Debug, Default)]
pub(crate) struct SeenText(HashMap<String, usize>);

impl SeenText {
    /// The part of a delta that is new.
    pub(crate) fn fresh(&mut self, mut delta: StepDelta) -> Option<StepDelta> {
        let seen = self.0.entry(delta.step.to_string()).or_default();
        let known = seen.saturating_sub(delta.from);
        let (start, _) = delta.text.char_indices().nth(known)?;
        delta.text.drain(..start);
        delta.from += known;
        *seen = delta.from + delta.text.chars().count();
        Some(delta)
    }

    /// Forgets the text of an attempt if this event ends it.
    pub(crate) fn note(&mut self, json: &str) {
        if !self.0.is_empty()
            && let Ok(Event {
                kind,
                step: Some(step),
                ..
            }) = serde_json::from_str(json)
            && StepDelta::ENDED_BY.contains(&kind.as_str())
        {
            self.0.remove(&step);
        }
    }
}

#[cfg(test)]
mod tests {
    use crane_core::{Address, Attempt};

    use super::*;

    #[test]
    fn returns_only_new_text_after_a_reconnection() {
        let delta = |from, text: &str| StepDelta {
            step: Address::new("a"),
            attempt: Attempt(1),
            from,
            text: text.into(),
        };
        let mut seen = SeenText::default();
        assert_eq!(seen.fresh(delta(0, "é😀")), Some(delta(0, "é😀")));
        assert_eq!(seen.fresh(delta(0, "é😀")), None);
        assert_eq!(seen.fresh(delta(0, "é😀ab")), Some(delta(2, "ab")));
        assert_eq!(seen.fresh(delta(4, "c")), Some(delta(4, "c")));
    }
}
