//! Cheap timers for the case in which all have the same delay, and most are cancelled before they are due.
//!
//! Nearly every run sets an alarm to flush its buffered events, and ends long before it rings. A timer for each would
//! cost a task and two wake-ups. With one delay the alarms are due in the order in which they were set, so they form a
//! queue, and one task sleeps until the first that is still wanted.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use crate::support::supervised::{contained, fail_point, supervised};

type Ring = dyn Fn() + Send + Sync;

/// An alarm that is set. Dropping it cancels it.
pub(crate) struct Alarm {
    _ring: Arc<Ring>,
}

impl std::fmt::Debug for Alarm {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Alarm")
    }
}

/// The alarms with one delay.
#[derive(Debug)]
pub(crate) struct Alarms {
    delay: Duration,
    /// A task rings them as long as this is not empty.
    queue: Mutex<VecDeque<(Instant, Weak<Ring>)>>,
}

impl Alarms {
    pub(crate) fn new(delay: Duration) -> Arc<Self> {
        let queue = Mutex::default();
        Arc::new(Self { delay, queue })
    }

    /// Calls `ring` after the delay, unless the result was dropped by then.
    pub(crate) fn set(self: &Arc<Self>, ring: impl Fn() + Send + Sync + 'static) -> Alarm {
        let ring: Arc<Ring> = Arc::new(ring);
        let due = Instant::now() + self.delay;
        let mut queue = self.lock();
        queue.push_back((due, Arc::downgrade(&ring)));
        let is_first = queue.len() == 1;
        drop(queue);
        if is_first {
            let alarms = self.clone();
            supervised("alarms", move || alarms.clone().ring_all(due));
        }
        Alarm { _ring: ring }
    }

    async fn ring_all(self: Arc<Self>, first: Instant) {
        let mut next = Some(first);
        while let Some(due) = next {
            sleep_until(due).await;
            let (now, mut queue) = (Instant::now(), self.lock());
            fail_point("alarms");
            let is_over =
                |(due, ring): &mut (Instant, Weak<Ring>)| *due <= now || ring.strong_count() == 0;
            let over = std::iter::from_fn(|| queue.pop_front_if(is_over));
            let wanted: Vec<_> = over.filter_map(|(_, ring)| ring.upgrade()).collect();
            next = queue.front().map(|(due, _)| *due);
            drop(queue);
            for ring in wanted {
                contained("alarms", &*ring);
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<(Instant, Weak<Ring>)>> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn each_alarm_that_is_kept_rings_once_after_its_delay() {
        let (alarms, start) = (Alarms::new(Duration::from_millis(50)), Instant::now());
        let rung = Arc::new(Mutex::new(Vec::new()));
        let set = |name: &'static str| {
            let rung = rung.clone();
            alarms.set(move || {
                rung.lock()
                    .unwrap()
                    .push((name, start.elapsed().as_millis()))
            })
        };
        let _first = set("first");
        sleep(Duration::from_millis(10)).await;
        drop(set("dropped"));
        sleep(Duration::from_millis(10)).await;
        let _second = set("second");
        sleep(Duration::from_millis(180)).await;
        assert!(alarms.lock().is_empty());
        let _late = set("after a pause");
        sleep(Duration::from_millis(200)).await;
        let expected = [("first", 50), ("second", 70), ("after a pause", 250)];
        assert_eq!(*rung.lock().unwrap(), expected);
    }
}
