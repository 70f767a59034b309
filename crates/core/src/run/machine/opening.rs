//! Records the settings of a new run that are not part of its request.
//!
//! The first event of a run has the request. A delay, a thread, the people on whose behalf it runs, and a rewind that
//! it inherits arrive separately, as an `Opening`. They are recorded in the same turn, before the run can start.

use super::context::Context;
use super::messages::Decision;
use crate::approvers::People;
use crate::concurrency::thread::Opening;
use crate::event::{AddedEvent, Event};
use crate::ids::StepIndex;
use crate::run::Run;

impl Decision {
    /// Adds the events for a new run's `Opening`.
    fn open(&mut self, opening: Opening) {
        if let hash @ Some(_) = opening.request_hash {
            self.note(AddedEvent::RequestHashed { hash });
        }
        if let Some(rewound) = opening.rewound {
            self.note(AddedEvent::RunRewound(rewound));
        }
        self.name_people(opening.people.unwrap_or_default());
        if let Some(until) = opening.at {
            self.note(Event::RunDelayed { until });
        }
        if let Some(thread) = opening.thread {
            self.address_to(thread, opening.sent, opening.state);
        }
    }

    /// Records that these people have asked for the run too.
    pub(in crate::run) fn name_people(&mut self, people: People) {
        if !people.is_empty() {
            self.note(AddedEvent::PeopleNamed(people));
        }
    }
}

impl Run {
    /// Records a new run's `Opening`.
    pub(super) fn take_opening(&self, cx: &mut Context<'_>, opening: Opening) {
        if let Some(event) = self.value_changed(StepIndex(0), opening.changed_value.as_deref()) {
            cx.note(event);
        }
        cx.decision.open(opening);
    }

    /// Whether the run was created by a request with this hash, and not by another one with the same idempotency key.
    #[doc(hidden)]
    pub fn was_created_by(&self, hash: Option<u128>) -> bool {
        match (&self.facts.origin.request_hash, &self.accepted) {
            // The first event has room for only a part of the hash if it also stores a seed for references. The whole
            // hash is then in an event of its own.
            (Some(whole), _) => hash == Some(whole.0),
            (None, Some(accepted)) => accepted.is_of_request(hash),
            (None, None) => hash.is_none(),
        }
    }
}
