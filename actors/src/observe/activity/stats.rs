//! Statistics of runs and calls over time, counted from durable events. Times are seconds since 1970.
//!
//! Totals are kept by the second for an hour and then by the minute; calls of tools by the minute and then by the hour.
//! A time bucket (*slot*) exists only if something happened in it. Everything can be added up, also across nodes.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use crane_core::tool::ErrorKind;
use crane_core::{Event, Record, Run, Timestamp, ToolName, limits};
use serde::{Deserialize, Serialize};

/// What has happened in a period.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Totals {
    /// Runs that were accepted.
    pub accepted: u64,
    /// Runs that completed.
    pub completed: u64,
    /// Runs that failed.
    pub failed: u64,
    /// Runs that were cancelled.
    pub cancelled: u64,
    /// Attempts that ended with an output or an error.
    pub tool_calls: u64,
    /// Attempts that ended with an error.
    pub tool_failures: u64,
    /// Input and output of models.
    pub tokens: u64,
    /// Their known price, in the unit of [`crane_core::money::Usd`].
    pub cost: u64,
}

/// The calls of one tool in a period.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallStats {
    /// The number of calls that failed.
    pub failures: u64,
    /// A histogram of all calls by their duration in microseconds, rounded to four significant bits.
    durations: BTreeMap<u64, u64>,
}

impl CallStats {
    fn count(&mut self, micros: u64, has_failed: bool) {
        let dropped = micros.checked_ilog2().unwrap_or(0).saturating_sub(3);
        let middle = (micros >> dropped << dropped) + (1 << dropped) / 2;
        *self.durations.entry(middle).or_default() += 1;
        self.failures += u64::from(has_failed);
    }

    /// How many there were.
    pub fn calls(&self) -> u64 {
        self.durations.values().sum()
    }

    /// The milliseconds that this share of them took at most, within 7 %.
    pub fn percentile_ms(&self, percent: u64) -> f64 {
        let (rank, mut seen) = ((self.calls() * percent).div_ceil(100), 0);
        let found = self.durations.iter().find(|(_, count)| {
            seen += **count;
            seen >= rank
        });
        found.map_or(0.0, |(micros, _)| *micros as f64 / 1e3)
    }
}

type ByTool = BTreeMap<ToolName, CallStats>;

trait Additive: Default {
    fn add(&mut self, other: &Self);
}

impl Additive for Totals {
    fn add(&mut self, other: &Self) {
        self.accepted += other.accepted;
        self.completed += other.completed;
        self.failed += other.failed;
        self.cancelled += other.cancelled;
        self.tool_calls += other.tool_calls;
        self.tool_failures += other.tool_failures;
        self.tokens = self.tokens.saturating_add(other.tokens);
        self.cost = self.cost.saturating_add(other.cost);
    }
}

impl Additive for ByTool {
    fn add(&mut self, other: &Self) {
        for (tool, more) in other {
            change_tool(self, tool, |calls| {
                calls.failures += more.failures;
                for (micros, count) in &more.durations {
                    *calls.durations.entry(*micros).or_default() += count;
                }
            });
        }
    }
}

fn change_tool(tools: &mut ByTool, tool: &ToolName, change: impl FnOnce(&mut CallStats)) {
    if let Some(calls) = tools.get_mut(tool) {
        change(calls);
    } else if tools.len() < limits::STATS_TOOLS {
        change(tools.entry(tool.clone()).or_default());
    }
}

/// Slots by their start: `FINE` seconds long at first, `COARSE` when they are old.
#[derive(Debug, Default)]
struct Series<T, const FINE: i64, const COARSE: i64> {
    fine: BTreeMap<i64, T>,
    coarse: BTreeMap<i64, T>,
}

impl<T: Additive, const FINE: i64, const COARSE: i64> Series<T, FINE, COARSE> {
    fn slot(&mut self, now: i64) -> &mut T {
        while let Some(old) = self.fine.first_entry()
            && old.key() + FINE < now - limits::FINE_STATS_SECONDS
        {
            let (start, slot) = old.remove_entry();
            self.coarse
                .entry(start - start % COARSE)
                .or_default()
                .add(&slot);
            self.coarse = self
                .coarse
                .split_off(&(now - limits::STATS_SECONDS - COARSE));
        }
        self.fine.entry(now - now % FINE).or_default()
    }

    /// The slots that end after this time.
    fn since(&self, time: i64) -> impl Iterator<Item = (&i64, &T)> {
        self.coarse
            .range(time - COARSE + 1..)
            .chain(self.fine.range(time - FINE + 1..))
    }
}

/// Periods of equal length, one after the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StatsRange {
    /// When the first begins.
    pub start: i64,
    /// The length of each.
    pub step: i64,
    /// How many there are.
    pub points: i64,
}

/// The statistics for a [`StatsRange`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StatsReport {
    /// By the number of the period, from 0.
    pub points: BTreeMap<i64, Totals>,
    /// Of all periods together.
    pub tools: BTreeMap<ToolName, CallStats>,
    /// The latest start time among the reporting nodes. What that node did before then is missing.
    #[serde(default)]
    pub since: i64,
}

impl StatsReport {
    /// Adds the statistics of another node.
    pub fn merge(&mut self, other: &Self) {
        for (point, totals) in &other.points {
            self.points.entry(*point).or_default().add(totals);
        }
        self.tools.add(&other.tools);
        self.since = self.since.max(other.since);
    }
}

/// The statistics of a node since its start, for a day at most.
#[derive(Debug, Default)]
pub struct StatsLog(
    Mutex<(Series<Totals, 1, 60>, Series<ByTool, 60, 3_600>)>,
    i64,
);

impl StatsLog {
    pub(super) fn new(start: Timestamp) -> Self {
        Self(Mutex::default(), start.0 / 1_000_000)
    }

    pub(super) fn note(&self, run: &Run, records: &[Record], at: Timestamp) {
        let now = at.0 / 1_000_000;
        let (totals, tools) = &mut *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (totals, tools) = (totals.slot(now), tools.slot(now));
        for record in records {
            match &record.event {
                Event::RunAccepted(_) => totals.accepted += 1,
                Event::RunCompleted { .. } => totals.completed += 1,
                Event::RunFailed { .. } => totals.failed += 1,
                Event::RunCancelled => totals.cancelled += 1,
                Event::ModelSettled(end) => totals.add(&Totals {
                    tokens: end.usage.map_or(0, |usage| usage.total()),
                    cost: end.cost_usd.map_or(0, |cost| cost.0),
                    ..Totals::default()
                }),
                _ => {
                    if let Some((tool, micros, has_failed)) = ended_call(run, record) {
                        totals.tool_calls += 1;
                        totals.tool_failures += u64::from(has_failed);
                        change_tool(tools, tool, |calls| calls.count(micros, has_failed));
                    }
                }
            }
        }
    }

    /// The statistics for these periods.
    pub fn report(&self, range: StatsRange) -> StatsReport {
        let (totals, tools) = &*self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let mut report = StatsReport {
            since: self.1,
            ..StatsReport::default()
        };
        for (start, slot) in totals.since(range.start) {
            // The clock of the node that asks may be behind.
            let point = ((start - range.start).max(0) / range.step.max(1)).min(range.points - 1);
            report.points.entry(point).or_default().add(slot);
        }
        for (_, slot) in tools.since(range.start) {
            report.tools.add(slot);
        }
        report
    }
}

/// The tool and microseconds of the attempt that an event ends, and whether it has failed.
fn ended_call<'a>(run: &'a Run, record: &Record) -> Option<(&'a ToolName, u64, bool)> {
    let (micros, has_failed) = match &record.event {
        Event::StepCompleted { duration_us, .. } => (*duration_us, false),
        Event::StepAttemptFailed {
            error, duration_us, ..
        }
        | Event::StepFailed { error, duration_us }
            if !matches!(error.kind, ErrorKind::Unavailable | ErrorKind::Interrupted) =>
        {
            (*duration_us, true)
        }
        _ => return None,
    };
    let (step, attempt) = record.step?;
    let is_call =
        attempt.0 > 0 && run.definition(step)?.is_call() && !run.executor(step).is_inline();
    is_call.then_some((run.tool(step)?, micros, has_failed))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_a_day_in_a_bounded_number_of_slots() {
        let mut series = Series::<Totals, 1, 60>::default();
        let end = 2 * limits::STATS_SECONDS;
        for second in (0..end).step_by(10) {
            series.slot(second).accepted += 1;
        }
        assert!(series.fine.len() + series.coarse.len() < 360 + 1_440);
        let accepted = |seconds| {
            series
                .since(end - seconds)
                .map(|(_, slot)| slot.accepted)
                .sum::<u64>()
        };
        assert_eq!(
            [30, 3_600, limits::STATS_SECONDS].map(accepted),
            [3, 360, 8_640]
        );
    }

    #[test]
    fn estimates_percentiles_within_seven_percent() {
        let mut calls = CallStats::default();
        (0..=1_000).for_each(|millis| calls.count(millis * 1_000, false));
        for (percent, exact) in [(50, 500.0), (99, 990.0)] {
            assert!((calls.percentile_ms(percent) / exact - 1.0).abs() < 0.07);
        }
    }
}
