//! Tracks whether each connection waits for its client or for the node, so that the listener can time out slow clients.
//! *Places* are the listener's connection slots. A *guest* is a request from an outside caller, such as a customer's
//! chat page, and guests may take only some of the slots.
//!
//! ```text
//!   accepted ──> first head ──> requests in progress ──> idle ──> requests in progress ...
//!                 header_timeout       no limit           idle_timeout
//! ```
//!
//! In every state a write may be blocked: the client takes nothing of what is ready for it, for up to
//! `write_timeout`. Bodies have a time of their own (see `requests`).
//!
//! The connection notes its changes here, without locks, and the listener looks at all connections
//! now and then, so that a request costs no timer.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;

use super::places::{Guest, Places};

/// How long a client may keep a connection waiting.
#[derive(Clone, Copy, Debug)]
pub(super) struct ClientTimeouts {
    pub(super) head: Duration,
    pub(super) write: Duration,
    pub(super) idle: Duration,
}

/// The state of one connection, shared with the listener.
#[derive(Debug)]
pub(super) struct Activity {
    start: Instant,
    /// When the connection began to wait for its client, in milliseconds after `start`.
    since: AtomicU64,
    /// Requests in progress, streams included.
    requests: AtomicU32,
    /// The requests whose response has begun and has no known end.
    streams: AtomicU32,
    has_served: AtomicBool,
    /// Whether the last write found the client's window full.
    is_blocked: AtomicBool,
    /// How many of the requests in progress come from outside of the installation (*guests*).
    pub(super) guests: AtomicU32,
    /// Whether a worker or a token without a tenant has used the connection.
    is_own: AtomicBool,
    closing: Notify,
}

/// A request in progress, until it is dropped.
#[derive(Debug)]
pub(super) struct InProgress {
    activity: Arc<Activity>,
    is_stream: bool,
}

impl InProgress {
    /// Marks the request as a stream, whose response has begun and has no known end.
    pub(super) fn streams(&mut self) {
        self.is_stream = true;
        self.activity.streams.fetch_add(1, Ordering::Relaxed);
    }
}

/// A handle to a request's connection, kept among the request's extensions. A handler uses it to notice when its client
/// leaves.
#[derive(Clone, Debug)]
pub struct ClientWatch {
    pub(super) activity: Arc<Activity>,
    pub(super) places: Arc<Places>,
}

impl ClientWatch {
    /// As long as the returned value lives, the handler is dropped when the client closes its side.
    pub fn begin(&self) -> impl Send + use<> {
        let mut watched = self.activity.begin();
        watched.streams();
        watched
    }

    /// The places of the connection's listener.
    pub(crate) fn places(&self) -> Arc<Places> {
        Arc::clone(&self.places)
    }

    /// Counts the request as a guest; `None` if there is no room for one.
    pub(crate) fn admit_guest(&self) -> Option<Guest> {
        self.places.admit(&self.activity)
    }

    /// Notes that the installation itself, and not a guest, has used the connection, as a worker or a token without a
    /// tenant does. On a node without tokens, that is any request to a route that is not public.
    pub(crate) fn note_own(&self) {
        self.activity.is_own.store(true, Ordering::Relaxed);
    }
}

impl Drop for InProgress {
    fn drop(&mut self) {
        if self.is_stream {
            self.activity.streams.fetch_sub(1, Ordering::Relaxed);
        }
        self.activity.waits_from_now();
        self.activity.requests.fetch_sub(1, Ordering::Release);
    }
}

impl Activity {
    /// The state of a connection that was just accepted.
    pub(super) fn new() -> Self {
        Self {
            start: Instant::now(),
            since: AtomicU64::new(0),
            requests: AtomicU32::new(0),
            streams: AtomicU32::new(0),
            has_served: AtomicBool::new(false),
            is_blocked: AtomicBool::new(false),
            guests: AtomicU32::new(0),
            is_own: AtomicBool::new(false),
            closing: Notify::new(),
        }
    }

    /// A request has come.
    pub(super) fn begin(self: &Arc<Self>) -> InProgress {
        self.requests.fetch_add(1, Ordering::Relaxed);
        self.has_served.store(true, Ordering::Relaxed);
        InProgress {
            activity: Arc::clone(self),
            is_stream: false,
        }
    }

    /// Records whether the socket accepted a write.
    pub(super) fn wrote(&self, is_accepted: bool) {
        if self.is_blocked.load(Ordering::Relaxed) == is_accepted {
            self.waits_from_now();
            self.is_blocked.store(!is_accepted, Ordering::Release);
        }
    }

    fn waits_from_now(&self) {
        let now = self.start.elapsed().as_millis();
        let now = u64::try_from(now).unwrap_or(u64::MAX);
        self.since.store(now, Ordering::Relaxed);
    }

    /// Whether a response is sent that has no known end.
    pub(super) fn is_streaming(&self) -> bool {
        self.streams.load(Ordering::Relaxed) > 0
    }

    /// Whether a request has ever come.
    pub(super) fn has_served(&self) -> bool {
        self.has_served.load(Ordering::Relaxed)
    }

    /// Whether requests have come, and none of them from the installation itself.
    pub(super) fn is_foreign(&self) -> bool {
        self.has_served() && !self.is_own.load(Ordering::Relaxed)
    }

    /// How long the client has kept the connection waiting, and how long it may; `None` while the
    /// connection waits for the node.
    fn waits(&self, timeouts: &ClientTimeouts) -> Option<(Duration, Duration)> {
        let allowed = if self.is_blocked.load(Ordering::Acquire) {
            timeouts.write
        } else if self.requests.load(Ordering::Acquire) > 0 {
            return None;
        } else if self.has_served() {
            timeouts.idle
        } else {
            timeouts.head
        };
        let since = Duration::from_millis(self.since.load(Ordering::Relaxed));
        Some((self.start.elapsed().saturating_sub(since), allowed))
    }

    /// Whether the client has taken longer than it may, or than `most`.
    pub(super) fn is_overdue(&self, timeouts: &ClientTimeouts, most: Duration) -> bool {
        let waits = self.waits(timeouts);
        waits.is_some_and(|(waited, allowed)| waited > allowed.min(most))
    }

    /// Makes the connection end after the requests in progress.
    pub(super) fn close(&self) {
        self.closing.notify_one();
    }

    /// Waits until the connection is to end.
    pub(super) async fn closing(&self) {
        self.closing.notified().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUTS: ClientTimeouts = ClientTimeouts {
        head: Duration::from_secs(1),
        write: Duration::from_secs(3),
        idle: Duration::from_secs(10),
    };

    /// Requires that the client is overdue in more than `millis` milliseconds, and not before.
    #[track_caller]
    fn assert_overdue_after(activity: &Activity, millis: u64) -> impl Future<Output = ()> {
        let place = std::panic::Location::caller();
        async move {
            tokio::time::advance(Duration::from_millis(millis)).await;
            assert!(!activity.is_overdue(&TIMEOUTS, Duration::MAX), "{place}");
            tokio::time::advance(Duration::from_millis(1)).await;
            assert!(activity.is_overdue(&TIMEOUTS, Duration::MAX), "{place}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn limits_a_first_head_and_idle_time_but_no_request() {
        let activity = Arc::new(Activity::new());
        assert_overdue_after(&activity, 1_000).await;
        let request = activity.begin();
        tokio::time::advance(Duration::from_secs(86_400)).await;
        assert!(!activity.is_overdue(&TIMEOUTS, Duration::ZERO));
        drop(request);
        assert_overdue_after(&activity, 10_000).await;
    }

    #[tokio::test(start_paused = true)]
    async fn limits_blocked_writes_also_of_streams() {
        let activity = Arc::new(Activity::new());
        let _stream = activity.begin();
        activity.wrote(true);
        tokio::time::advance(Duration::from_secs(86_400)).await;
        activity.wrote(false);
        tokio::time::advance(Duration::from_secs(2)).await;
        activity.wrote(true);
        activity.wrote(false);
        assert_overdue_after(&activity, 3_000).await;
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_may_take_less_time_when_others_wait() {
        let activity = Arc::new(Activity::new());
        tokio::time::advance(Duration::from_millis(200)).await;
        assert!(!activity.is_overdue(&TIMEOUTS, Duration::MAX));
        assert!(activity.is_overdue(&TIMEOUTS, Duration::from_millis(100)));
    }
}
