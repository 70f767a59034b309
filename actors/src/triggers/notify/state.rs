//! A node's in-memory state for outgoing notifications: the subscriptions, an index of them by label, and the metrics.
//! A *delivery* is a run that sends one notification.

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crane_core::event::{Event, Labels};
use crane_core::run::view::OpenQuestions;
use crane_core::tool::ErrorKind;
use crane_core::{Limits, Record, Run, limits};
use crane_store::RunStore;
use crane_store::tables::SUBSCRIPTIONS as TABLE;
use metrics::{Counter, counter, gauge};
use tokio::sync::Notify;

use super::lanes::Lanes;
use super::subscription::Subscription;
use crate::support::shared_rows::{SharedRows, Values};

/// The subscriptions of a node, and its deliveries in progress.
#[derive(Debug)]
pub(crate) struct Notifier {
    pub(crate) subscriptions: SharedRows<Subscription>,
    index: Mutex<Arc<Index>>,
    pub(super) lanes: Lanes,
    /// The keys of the outbox rows (`Mark`) that a task is handling.
    handed: Mutex<HashSet<String>>,
    /// Wakes the sweeper when there may be outbox rows that no task is handling.
    pub(crate) leftovers: Arc<Notify>,
    pub(super) delivered: Counter,
    pub(super) failed: Counter,
    pub(super) put_off: Counter,
    overdue: Counter,
    /// Deliveries that completed, failed and were cancelled.
    ended: [Counter; 3],
}

/// The active subscriptions by one of their labels, so that a run need not be compared with those of all customers.
#[derive(Debug, Default)]
struct Index {
    of: Values<Subscription>,
    of_all_runs: Vec<Arc<Subscription>>,
    by_label: HashMap<String, HashMap<String, Vec<Arc<Subscription>>>>,
}

impl Index {
    fn new(of: Values<Subscription>) -> Self {
        let mut index = Self::default();
        for one in of.values().filter(|one| one.paused.is_none()) {
            let list = match one.labels.first_key_value() {
                None => &mut index.of_all_runs,
                Some((key, value)) => {
                    let values = index.by_label.entry(key.clone()).or_default();
                    values.entry(value.clone()).or_default()
                }
            };
            list.push(one.clone());
        }
        Self { of, ..index }
    }
}

impl Notifier {
    pub(crate) fn new(store: Arc<dyn RunStore>, limits: &Limits) -> Self {
        let shown = |counter: Counter| {
            counter.increment(0);
            counter
        };
        let attempts = |outcome: &'static str| {
            shown(counter!("crane_delivery_attempts_total", "outcome" => outcome))
        };
        Self {
            subscriptions: SharedRows::new(TABLE, store),
            index: Mutex::default(),
            lanes: Lanes::new(limits.active_runs),
            handed: Mutex::default(),
            leftovers: Arc::default(),
            delivered: attempts("delivered"),
            failed: attempts("failed"),
            put_off: attempts("put_off"),
            overdue: shown(counter!("crane_deliveries_overdue_total")),
            ended: ["completed", "failed", "cancelled"]
                .map(|outcome| shown(counter!("crane_deliveries_total", "outcome" => outcome))),
        }
    }

    /// Captures a run's open questions before a batch of events, to tell later what the batch changed. Returns `None`
    /// if there are no subscriptions, or this kind of run causes no notifications.
    pub(crate) fn watch(&self, run: &Run) -> Option<OpenQuestions> {
        (!self.subscriptions.is_empty() && run.traits().notifies).then(|| OpenQuestions::of(run))
    }

    /// The active subscriptions that a run with these labels concerns.
    pub(super) fn covering(&self, labels: &Labels) -> Vec<Arc<Subscription>> {
        let index = {
            let mut index = self.index.lock().unwrap_or_else(PoisonError::into_inner);
            let current = self.subscriptions.current();
            if !Arc::ptr_eq(&index.of, &current) {
                *index = Arc::new(Index::new(current));
            }
            index.clone()
        };
        let labelled = labels
            .iter()
            .filter_map(|(key, value)| index.by_label.get(key)?.get(value));
        let candidates = index.of_all_runs.iter().chain(labelled.flatten());
        candidates
            .filter(|one| one.covers(labels))
            .cloned()
            .collect()
    }

    pub(crate) fn handed(&self) -> MutexGuard<'_, HashSet<String>> {
        self.handed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts durable events of a delivery.
    pub(crate) fn count(&self, run: &Run, records: &[Record]) {
        for record in records.iter().filter(|_| run.parent().is_none()) {
            match &record.event {
                Event::RunCompleted { .. } => self.ended[0].increment(1),
                Event::RunFailed { .. } => self.ended[1].increment(1),
                Event::RunCancelled => self.ended[2].increment(1),
                Event::StepAttemptFailed { error, .. } => {
                    let state = record.step.and_then(|(step, _)| run.step(step));
                    let is_overdue = state
                        .is_some_and(|state| state.failed_attempts >= limits::OVERDUE_ATTEMPTS);
                    let was_made =
                        !matches!(error.kind, ErrorKind::Unavailable | ErrorKind::Interrupted);
                    self.overdue.increment(u64::from(is_overdue && was_made));
                }
                _ => {}
            }
        }
    }

    /// Updates the gauges of active and paused subscriptions.
    pub(crate) fn show_metrics(&self) {
        let all = self.subscriptions.current();
        let paused = all.values().filter(|one| one.paused.is_some()).count();
        gauge!("crane_subscriptions", "state" => "active").set((all.len() - paused) as f64);
        gauge!("crane_subscriptions", "state" => "paused").set(paused as f64);
    }
}
