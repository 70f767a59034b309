//! Records the settings of a new run that are not part of its request (its `Opening`): an inherited rewind, the people
//! who asked for it, its delay, and its thread.

use super::messages::Decision;
use crate::approvers::People;
use crate::concurrency::thread::Opening;
use crate::event::{AddedEvent, Event};

impl Decision {
    /// Adds the events for a new run's `Opening`.
    pub(super) fn open(&mut self, opening: Opening) {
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
