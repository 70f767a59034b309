//! Test support that makes a supervised background task panic, to check that it is restarted. The state is
//! thread-local, so a test affects only the tasks on its own thread.

use std::cell::Cell;
use std::pin::pin;
use std::time::Duration;

use metrics_util::debugging::{DebugValue, DebuggingRecorder};
use tokio::time::{sleep, timeout};

const POLL: Duration = Duration::from_millis(5);
const PATIENCE: Duration = Duration::from_secs(120);

thread_local! {
    /// The task that panics at its next fail point.
    static ARMED: Cell<Option<&'static str>> = const { Cell::new(None) };
    static ALLOWS_RESTARTS: Cell<bool> = const { Cell::new(true) };
}

pub(super) fn panic_if_armed(name: &'static str) {
    if ARMED.get() == Some(name) {
        ARMED.set(None);
        panic!("injected into {name}");
    }
}

pub(super) async fn until_restarts_are_allowed() {
    while !ALLOWS_RESTARTS.get() {
        sleep(POLL).await;
    }
}

/// Lets a task panic, and asserts that this is counted and that `work`, which depends on the task, ends.
///
/// The restart is withheld at first, as the negative control: until then `work` must not end.
pub(crate) async fn assert_recovers(name: &'static str, work: impl Future<Output = ()>) {
    let recorder = DebuggingRecorder::new();
    let _recording = metrics::set_default_local_recorder(&recorder);
    ARMED.set(Some(name));
    ALLOWS_RESTARTS.set(false);
    let without_restart = async {
        while ARMED.get().is_some() {
            sleep(POLL).await;
        }
        sleep(Duration::from_millis(1500)).await;
    };
    let mut work = pin!(work);
    tokio::select! {
        () = &mut work => panic!("the work does not need {name}"),
        waited = timeout(PATIENCE, without_restart) => waited.expect("the task did not panic"),
    }
    ALLOWS_RESTARTS.set(true);
    let done = timeout(PATIENCE, work).await;
    done.expect("the work was not done after the restart");
    let mut series = recorder.snapshotter().snapshot().into_vec();
    series.retain(|(key, .., value)| {
        key.key().name() == "crane_actor_failures_total" && *value == DebugValue::Counter(1)
    });
    assert_eq!(series.len(), 1, "the failure was not counted");
}
