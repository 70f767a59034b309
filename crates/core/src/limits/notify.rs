//! Bounds of subscriptions and their deliveries.

use std::time::Duration;

/// Limit: subscriptions of a cluster.
///
/// Every node has all of them in memory.
pub const SUBSCRIPTIONS: usize = 10_000;
/// Longest URL of a subscription, in bytes.
pub const SUBSCRIPTION_URL_BYTES: usize = 2_048;
/// How long a secret keeps signing after a rotation.
pub const OLD_SECRET_TIME: Duration = Duration::from_secs(24 * 3_600);
/// Old secrets that sign beside the current one.
pub const OLD_SECRETS: usize = 3;
/// Longest `text` of a message, in bytes; the rest is cut off.
pub const MESSAGE_TEXT_BYTES: usize = 32 << 10;
/// The pauses between the attempts of a delivery, in seconds.
pub const DELIVERY_PAUSES: [u64; 9] =
    [5, 300, 1_800, 7_200, 18_000, 36_000, 50_400, 72_000, 86_400];
/// Failed attempts from which on a delivery counts as overdue.
pub const OVERDUE_ATTEMPTS: u32 = 3;
/// Limit: how long the receiver of a notification may take to respond.
pub const DELIVERY_TIME: Duration = Duration::from_secs(15);
/// Longest pause that a receiver may ask for with `Retry-After`.
pub const DELIVERY_RETRY_AFTER: Duration = Duration::from_secs(24 * 3_600);
/// Bytes that are read of the body of a refusal.
pub const REFUSAL_BYTES: usize = 4_096;
/// Characters of it that the error of the attempt quotes.
pub const REFUSAL_CHARS: usize = 200;
/// Requests of one subscription that a node has in progress.
pub const PARALLEL_DELIVERIES: usize = 64;
/// A node with few slots makes at most one such request for this many slots.
pub const SLOTS_PER_DELIVERY: usize = 16;
/// Deliveries that keep their slots while they wait, for each request that may be in progress.
pub const WAITING_DELIVERIES: usize = 3;
/// How long they wait like that.
pub const DELIVERY_WAIT: Duration = Duration::from_secs(2);
/// Shortest sleep of a delivery that has found its subscription busy.
pub const PUT_OFF_PAUSE: Duration = Duration::from_secs(1);
/// Its longest sleep.
pub const PUT_OFF_PAUSE_MAX: Duration = Duration::from_secs(300);
/// Turns whose messages a node holds in memory; those of further ones are read from the journal.
pub const HANDED_TURNS: usize = 10_000;
/// Deliveries of one turn that are created at a time, and marks that are resolved at a time.
pub const PARALLEL_HANDOVERS: usize = 16;
/// Marks that are read at a time.
pub const MARK_PAGE: usize = 1_000;
/// First pause before marks that are left over are read again.
pub const MARK_PAUSE: Duration = Duration::from_millis(250);
/// The longest such pause.
pub const MARK_PAUSE_MAX: Duration = Duration::from_secs(10);
/// After this time an append whose outcome the store could not tell is left to the shard's next owner.
pub const MARK_DOUBT: Duration = Duration::from_secs(600);
/// How far the clocks of nodes may differ when a mark is compared with the age of a subscription.
pub const MARK_SKEW: Duration = Duration::from_secs(60);
