//! Converts between the released [`Addition`] and the internal `AddedEvent`. Both list the kinds of events that were
//! added after `Event` was released, and are stored inside an existing kind. Variants of the same name have the same
//! JSON, so the conversion goes through JSON.

use crate::event::{Addition, Event, Fact, read_variant};

impl From<Addition> for Event {
    fn from(addition: Addition) -> Self {
        Self::pack_variant((&addition).into(), &addition)
    }
}

impl From<Addition> for Fact {
    /// An addition about the run as a whole.
    fn from(addition: Addition) -> Self {
        Event::from(addition).into()
    }
}

impl Event {
    /// The addition that it stores, if any.
    #[inline]
    pub fn addition(&self) -> Option<Addition> {
        let (name, data) = self.added_name_and_data()?;
        read_variant(name, data.as_str()).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::event::{AddedEvent, Settled};

    #[test]
    fn every_addition_is_an_added_event() {
        for name in Addition::NAMES {
            assert!(AddedEvent::NAMES.contains(name), "{name}");
        }
    }

    #[test]
    fn an_addition_is_stored_as_the_added_event_of_its_name() {
        let released = Addition::CallSettled {
            how: Settled::Assumed,
            comment: Some("paid".into()),
        };
        let event = Event::from(AddedEvent::CallSettled {
            how: Settled::Assumed,
            comment: Some("paid".into()),
        });
        assert_eq!(Event::from(released.clone()), event);
        assert_eq!(event.addition(), Some(released));
    }
}
