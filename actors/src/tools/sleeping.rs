//! Counts the steps that sleep while their tool's circuit breaker is open or the tool is paused. They have left the
//! tool's queue, so that their runs need no slot, but operators should still see them among the waiting calls.
//!
//! This is only in memory: after a start or a handover, a step is counted again when it next asks its tool.

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use crane_core::{Event, Record, RunId, StepIndex, Timestamp};

use crate::admission::gates::Endpoint;
use crate::ports::tool::Origin;
use crate::tools::entry::{PutOff, Refused, ToolEntry};

type Sleepers = HashMap<RunId, BTreeMap<StepIndex, Sleeper>>;

/// The steps of a node that sleep because their tools have refused them, by run.
#[derive(Debug, Default)]
pub(crate) struct SleepingCalls {
    runs: Mutex<Sleepers>,
    /// Lets `note` skip the lock, which it would take for the events of every run, while no step sleeps.
    has_any: AtomicBool,
}

#[derive(Debug)]
struct Sleeper {
    tool: Arc<ToolEntry>,
    endpoint: Endpoint,
    until: Timestamp,
}

impl SleepingCalls {
    /// Notes the step of an attempt if this refusal makes it sleep.
    pub(crate) fn add(
        &self,
        attempt: Option<&Origin>,
        (tool, endpoint): (&Arc<ToolEntry>, &Endpoint),
        refused: &Refused,
        now: Timestamp,
    ) {
        let sleep = refused.error.retry_after;
        let sleep = sleep.filter(|_| refused.put_off == Some(PutOff::Sleep));
        let (Some(attempt), Some(sleep)) = (attempt, sleep) else {
            return;
        };
        let sleeper = Sleeper {
            tool: Arc::clone(tool),
            endpoint: endpoint.clone(),
            until: now.after(sleep),
        };
        self.change(|runs| {
            let steps = runs.entry(attempt.run).or_default();
            steps.insert(attempt.index, sleeper);
        });
    }

    /// Applies a run's durable events. A failed attempt gives the exact end of a step's sleep, and any other event of
    /// the step ends the sleep.
    pub(crate) fn note(&self, run: RunId, records: &[Record]) {
        if !self.has_any.load(Ordering::Relaxed) {
            return;
        }
        self.change(|runs| {
            let Some(steps) = runs.get_mut(&run) else {
                return;
            };
            for record in records {
                match (record.step, &record.event) {
                    (Some((step, _)), Event::StepAttemptFailed { retry_at, .. }) => {
                        if let Some(sleeper) = steps.get_mut(&step) {
                            sleeper.until = *retry_at;
                        }
                    }
                    (Some((step, _)), _) => {
                        steps.remove(&step);
                    }
                    (None, event) if event.is_terminal() => steps.clear(),
                    (None, _) => {}
                }
            }
            if steps.is_empty() {
                runs.remove(&run);
            }
        });
    }

    /// How many steps sleep for each endpoint of a tool.
    pub(crate) fn count(&self, tool: &Arc<ToolEntry>, now: Timestamp) -> HashMap<Endpoint, usize> {
        let mut counts = HashMap::new();
        self.change(|runs| {
            // The events of a run that has moved to another node do not arrive here.
            runs.retain(|_, steps| steps.values().any(|sleeper| sleeper.until > now));
            for sleeper in runs.values().flat_map(BTreeMap::values) {
                if sleeper.until > now && Arc::ptr_eq(&sleeper.tool, tool) {
                    *counts.entry(sleeper.endpoint.clone()).or_insert(0) += 1;
                }
            }
        });
        counts
    }

    fn change(&self, change: impl FnOnce(&mut Sleepers)) {
        let mut runs = self.runs.lock().unwrap_or_else(PoisonError::into_inner);
        change(&mut runs);
        self.has_any.store(!runs.is_empty(), Ordering::Relaxed);
    }
}
