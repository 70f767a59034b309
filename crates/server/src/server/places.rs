//! Counts the listener's connection slots (*places*), and reserves (*keeps*) some of them so that outside callers
//! cannot take all.
//!
//! A *guest* is a request that anybody outside of the installation can send: one with a chat page's token, a link for
//! following a run, or a token that is bound to a tenant, or one that needs no token. The API decides which requests
//! are guests.
//!
//! ```text
//!   0 ─────────────── streams of guests ───────────────┤ other guests ┤ no guests ┤ api.max_connections
//!                                                      └────────── kept ──────────┘
//! ```
//!
//! A connection counts once while it has any guests in progress, however many of them HTTP/2 carries. A connection
//! without a request is not counted, since the listener closes it when another client waits.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use crane_core::limits;

use super::activity::Activity;

/// The places of a listener.
#[derive(Debug)]
pub(crate) struct Places {
    all: usize,
    /// The connections that have a guest in progress.
    of_guests: AtomicUsize,
}

/// A guest in progress, until it is dropped.
#[derive(Debug)]
pub(crate) struct Guest {
    places: Arc<Places>,
    activity: Arc<Activity>,
}

impl Places {
    pub(crate) fn new(all: usize) -> Self {
        let of_guests = AtomicUsize::new(0);
        Self { all, of_guests }
    }

    pub(super) fn all(&self) -> usize {
        self.all
    }

    fn kept(&self) -> usize {
        (self.all / 4).min(limits::KEPT_CONNECTIONS)
    }

    /// How many connections may carry streams of guests.
    pub(crate) fn for_streams(&self) -> usize {
        self.all - self.kept()
    }

    /// Whether there is room for a guest request in progress to become a stream.
    pub(crate) fn have_room_for_stream(&self) -> bool {
        self.of_guests.load(Ordering::Relaxed) <= self.for_streams()
    }

    /// Counts a guest on this connection; `None` if guests have all the places that they may have.
    pub(super) fn admit(self: &Arc<Self>, activity: &Arc<Activity>) -> Option<Guest> {
        if activity.guests.fetch_add(1, Ordering::AcqRel) == 0 {
            self.of_guests.fetch_add(1, Ordering::Relaxed);
        }
        let guest = Guest {
            places: Arc::clone(self),
            activity: Arc::clone(activity),
        };
        // Streams leave room for short requests, so that customers can still cancel, and webhooks still arrive.
        let most = self.for_streams() + self.kept() / 2;
        (self.of_guests.load(Ordering::Relaxed) <= most).then_some(guest)
    }
}

impl Drop for Guest {
    fn drop(&mut self) {
        if self.activity.guests.fetch_sub(1, Ordering::AcqRel) == 1 {
            self.places.of_guests.fetch_sub(1, Ordering::Relaxed);
        }
    }
}
