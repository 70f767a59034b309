//! The code versions that have run one function.

use std::sync::Arc;

use crate::ids::Seq;
use crate::workflow::VersionWish;

/// `None` stands for a worker without a version.
#[derive(Clone, Debug, Default, PartialEq)]
pub(in crate::run) struct Versions {
    pub(in crate::run) wish: VersionWish,
    /// That of the latest attempt that a worker has taken.
    pub(in crate::run) latest: Option<Arc<str>>,
    /// That of the latest one that was not held, with the event that names it.
    pub(in crate::run) own: (Seq, Option<Arc<str>>),
    /// What `own` becomes again if the latest attempt is held.
    before: (Seq, Option<Arc<str>>),
    /// Whether the running attempt is the latest one, which may be recorded several times.
    is_taken: bool,
}

impl Versions {
    pub(in crate::run) fn take(&mut self, version: Option<&Arc<str>>, seq: Seq) {
        if !std::mem::replace(&mut self.is_taken, true) {
            self.latest = version.cloned();
            self.before = std::mem::replace(&mut self.own, (seq, version.cloned()));
            (self.wish.has_begun, self.wish.pinned) = (true, version.cloned());
        }
    }

    pub(in crate::run) fn end_attempt(&mut self) {
        self.is_taken = false;
    }

    /// The function stays pinned to the version that has held it, since a person's answer is about that code.
    pub(in crate::run) fn hold(&mut self) {
        self.own.clone_from(&self.before);
        if !self.wish.was_held_by(self.latest.as_ref()) {
            self.wish.held_by.push(self.latest.clone());
        }
    }

    /// The answer may have removed what any of the versions has met.
    pub(in crate::run) fn answer(&mut self) {
        self.wish.held_by.clear();
    }

    /// The function is to run again. After a hold, its own version comes first, unless that has held it too.
    pub(in crate::run) fn release(&mut self, is_held: bool) {
        let own = self.own.1.clone();
        self.wish.pinned = own.filter(|own| is_held && !self.wish.was_held_by(Some(own)));
    }
}
