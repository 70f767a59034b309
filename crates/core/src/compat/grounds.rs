//! Carries a model's *grounds* (its reasoning and the sources that it cites) inside the released [`Reply`], which
//! cannot get a field.
//!
//! Released traits, callbacks and [`Outcome::Answered`] pass them in the reply's `opaque`: its source gets the prefix
//! `grounds `, and its parts become `[grounds, own parts]`. No reply is stored or sent in that form.

use std::sync::Arc;

use serde::Deserialize;
use serde_json::{Value, json};

use crate::model::{Completion, Grounded, Grounds, Opaque, Reply};
use crate::run::Outcome;

/// How the source of opaque parts begins while they carry grounds.
const CARRIED: &str = "grounds ";

impl Reply {
    /// Lets the reply carry these grounds.
    pub fn carry(&mut self, grounds: &Grounds) {
        if *grounds != Grounds::default() {
            let own = self.opaque.take().map(|it| (it.source, it.parts));
            let (source, parts) = own.unwrap_or_default();
            self.opaque = Some(Opaque {
                source: format!("{CARRIED}{source}"),
                parts: Value::Array(vec![json!(grounds), parts]),
            });
        }
    }

    /// The grounds that the reply carries. Their reasoning is truncated at the same limit as streamed text.
    pub fn grounds(&self) -> Option<Grounds> {
        self.carried_grounds().map(Grounds::truncated)
    }

    /// Makes the reply what it was without its grounds.
    pub fn drop_grounds(&mut self) {
        if let Some(carrier) = self.opaque.take_if(|it| it.source.starts_with(CARRIED)) {
            self.opaque = (!carrier.parts[1].is_null()).then(|| Opaque {
                source: carrier.source[CARRIED.len()..].to_owned(),
                parts: carrier.parts[1].clone(),
            });
        }
    }

    fn carried_grounds(&self) -> Option<Grounds> {
        let opaque = self.opaque.as_ref();
        let carrier = opaque.filter(|it| it.source.starts_with(CARRIED))?;
        Grounds::deserialize(&carrier.parts[0]).ok()
    }

    fn take_grounds(&mut self) -> Option<Grounds> {
        let grounds = self.carried_grounds()?;
        self.drop_grounds();
        Some(grounds)
    }
}

impl Grounded<Reply> {
    /// Separates a reply that has come through a released interface from its grounds.
    pub fn from_released_reply(mut answer: Reply) -> Self {
        let grounds = answer.take_grounds();
        Self { answer, grounds }
    }

    /// The reply with its grounds, for a released interface.
    pub fn into_released_reply(mut self) -> Reply {
        if let Some(grounds) = &self.grounds {
            self.answer.carry(grounds);
        }
        self.answer
    }
}

impl Grounded<Completion> {
    /// Separates a completion that has come through a released interface from its grounds.
    pub fn from_released_completion(mut answer: Completion) -> Self {
        let grounds = answer.reply.take_grounds();
        Self { answer, grounds }
    }

    /// The completion with its grounds, for a released interface.
    pub fn into_released_completion(mut self) -> Completion {
        if let Some(grounds) = &self.grounds {
            self.answer.reply.carry(grounds);
        }
        self.answer
    }
}

impl Outcome {
    /// The outcome of a call that a model has answered, with the grounds that its run may record.
    #[doc(hidden)]
    pub fn answered(answer: Completion, grounds: Option<Grounds>) -> Self {
        let grounded = Grounded { answer, grounds };
        Self::Answered(Arc::new(grounded.into_released_completion()))
    }

    /// Takes the grounds out of a model's answer. Other outcomes have none.
    pub(crate) fn take_grounds(&mut self) -> Option<Grounds> {
        let Self::Answered(completion) = self else {
            return None;
        };
        // Read first, so that a shared completion without grounds is not copied.
        let grounds = completion.reply.carried_grounds()?;
        Arc::make_mut(completion).reply.drop_grounds();
        Some(grounds)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits;

    fn grounded(reasoning: &str, opaque: Option<Opaque>) -> Grounded<Reply> {
        Grounded {
            answer: Reply {
                opaque,
                ..Reply::default()
            },
            grounds: Some(Grounds {
                reasoning: reasoning.to_owned(),
                ..Grounds::default()
            }),
        }
    }

    #[test]
    fn a_released_reply_has_the_grounds_in_front_of_its_own_parts() {
        let own = Opaque {
            source: "gemini".to_owned(),
            parts: json!(["signature"]),
        };
        let cases = [
            (
                None,
                json!({"source": "grounds ", "parts": [{"reasoning": "Hm."}, null]}),
            ),
            (
                Some(own),
                json!({"source": "grounds gemini", "parts": [{"reasoning": "Hm."}, ["signature"]]}),
            ),
        ];
        for (opaque, packed) in cases {
            let typed = grounded("Hm.", opaque);
            let released = typed.clone().into_released_reply();
            assert_eq!(json!(released.opaque), packed);
            assert_eq!(Grounded::from_released_reply(released), typed);
        }
    }

    #[test]
    fn unpacking_keeps_long_reasoning_whole_for_the_search_for_secrets() {
        let typed = grounded(&"x".repeat(limits::TEXT_BYTES + 1), None);
        let released = typed.clone().into_released_reply();
        let shown = released.grounds().unwrap();
        assert_eq!(shown.reasoning.len(), limits::TEXT_BYTES);
        assert_eq!(Grounded::from_released_reply(released), typed);
    }

    #[test]
    fn an_outcome_gives_its_grounds_once() {
        let grounds = grounded("Hm.", None).grounds;
        let mut outcome = Outcome::answered(Completion::default(), grounds.clone());
        assert_eq!(outcome.take_grounds(), grounds);
        assert_eq!(outcome.take_grounds(), None);
    }
}
