//! Notifies the service manager, if there is one: ready, stopping, still alive.
//!
//! Without `NOTIFY_SOCKET` in the environment nothing is sent and nothing ticks.

use std::convert::Infallible;
use std::time::Duration;

use sd_notify::NotifyState;
use tokio::time::{MissedTickBehavior, interval};

/// How much more time a node that starts asks for each time.
const EXTENSION_MICROS: u32 = 30_000_000;

/// The node listens and has restored its runs.
pub fn ready(status: &str) {
    notify(&[NotifyState::Ready, NotifyState::Status(status)]);
}

/// What the node is doing, for `systemctl status`.
pub fn status(status: &str) {
    notify(&[NotifyState::Status(status)]);
}

/// Extends the manager's time limit for the start, again and again; does not return. A node may wait
/// for other nodes, or copy their store, for longer than any limit.
pub async fn extend_start() -> Infallible {
    let mut ticks = interval(Duration::from_micros(u64::from(EXTENSION_MICROS / 3)));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        notify(&[NotifyState::ExtendTimeoutUsec(EXTENSION_MICROS)]);
    }
}

/// The node has begun to stop.
pub fn stopping(status: &str) {
    notify(&[NotifyState::Stopping, NotifyState::Status(status)]);
}

/// How often the manager is notified, if it has a watchdog: half of its timeout.
pub fn watchdog_interval() -> Option<Duration> {
    let longest = sd_notify::watchdog_enabled()?;
    (!longest.is_zero()).then(|| longest / 2)
}

/// Notifies the watchdog regularly for as long as `is_well` returns true. Does not return; without a
/// watchdog it waits for ever.
pub async fn watch(is_well: impl AsyncFn() -> bool) {
    let Some(every) = watchdog_interval() else {
        return std::future::pending().await;
    };
    let mut ticks = interval(every);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        if is_well().await {
            notify(&[NotifyState::Watchdog]);
        }
    }
}

fn notify(states: &[NotifyState<'_>]) {
    if let Err(error) = sd_notify::notify(states) {
        tracing::warn!(%error, "cannot notify the service manager");
    }
}
