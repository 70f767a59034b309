//! What is counted for each tool.

use crane_core::breaker::State;
use metrics::{Counter, Gauge, Histogram, counter, gauge, histogram};

use super::count::Count;
use crate::admission::gates::Load;
use crate::ports::tool::Usage;

/// How the steps of one tool ended.
#[derive(Debug)]
pub(crate) struct StepCounts {
    pub(crate) completed: Count,
    pub(crate) failed: Count,
    pub(crate) skipped: Count,
    pub(crate) cancelled: Count,
}

impl StepCounts {
    pub(crate) fn new(tool: &str) -> Self {
        let count = |outcome: &'static str| {
            let labels = [("tool", tool.to_owned()), ("outcome", outcome.to_owned())];
            Count::new(counter!("crane_steps_total", &labels))
        };
        Self {
            completed: count("completed"),
            failed: count("failed"),
            skipped: count("skipped"),
            cancelled: count("cancelled"),
        }
    }

    /// Steps that were executed to their end.
    pub(crate) fn executed(&self) -> u64 {
        self.completed.get() + self.failed.get()
    }

    pub(crate) fn show(&self) {
        for count in [
            &self.completed,
            &self.failed,
            &self.skipped,
            &self.cancelled,
        ] {
            count.show();
        }
    }
}

/// How a call of a tool ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CallEnd {
    /// With an output.
    Success,
    /// With an error, a timeout or a panic.
    Failure,
    /// The caller went away: the run was cancelled.
    Cancelled,
}

/// Why a call did not reach its tool.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    /// The input does not fit the schema.
    InvalidInput,
    /// The breaker is open.
    BreakerOpen,
    /// Too many calls wait for a permit.
    QueueFull,
    /// It has waited for a permit for longer than it may.
    WaitedTooLong,
}

/// Handles of one tool.
#[derive(Debug)]
pub(crate) struct ToolMetrics {
    pub(crate) steps: StepCounts,
    pub(crate) duration: Histogram,
    calls: [Count; 3],
    usage: [Count; 2],
    refusals: [Counter; 4],
    transitions: [Counter; 3],
    inflight: Gauge,
    waiting: Gauge,
    oldest: Gauge,
    state: Gauge,
}

impl ToolMetrics {
    /// Registers the metrics of a tool that may run `limit` calls at once.
    pub(crate) fn new(tool: &str, limit: usize) -> Self {
        let tool = tool.to_owned();
        let one = |metric: &'static str, label: &'static str, value: &'static str| {
            let labels = [("tool", tool.clone()), (label, value.to_owned())];
            let counter = counter!(metric, &labels);
            counter.increment(0);
            counter
        };
        let state = gauge!("crane_tool_breaker_state", "tool" => tool.clone());
        state.set(0.0);
        gauge!("crane_tool_limit", "tool" => tool.clone()).set(limit as f64);
        let inflight = gauge!("crane_tool_inflight", "tool" => tool.clone());
        inflight.set(0.0);
        let waiting = gauge!("crane_tool_waiting", "tool" => tool.clone());
        waiting.set(0.0);
        let oldest = gauge!("crane_tool_oldest_call_seconds", "tool" => tool.clone());
        oldest.set(0.0);
        Self {
            steps: StepCounts::new(&tool),
            usage: ["request_bytes", "response_bytes"]
                .map(|unit| Count::new(one("crane_tool_usage_total", "unit", unit))),
            duration: histogram!("crane_step_duration_seconds", "tool" => tool.clone()),
            calls: ["success", "failure", "cancelled"]
                .map(|outcome| Count::new(one("crane_tool_calls_total", "outcome", outcome))),
            refusals: [
                "invalid_input",
                "breaker_open",
                "queue_full",
                "waited_too_long",
            ]
            .map(|reason| one("crane_tool_rejected_total", "reason", reason)),
            transitions: ["closed", "half_open", "open"]
                .map(|to| one("crane_tool_breaker_transitions_total", "to", to)),
            inflight,
            waiting,
            oldest,
            state,
        }
    }

    pub(crate) fn called(&self, end: CallEnd) {
        self.calls[end as usize].one();
    }

    /// Calls that reached the tool and have ended.
    pub(crate) fn calls(&self) -> u64 {
        self.calls.iter().map(Count::get).sum()
    }

    /// Counts what a call has used up.
    pub(crate) fn used(&self, usage: &Usage) {
        let amounts = [usage.request_bytes, usage.response_bytes];
        for (count, amount) in self.usage.iter().zip(amounts) {
            if amount > 0 {
                count.add(amount);
            }
        }
    }

    pub(crate) fn refused(&self, why: Refusal) {
        self.refusals[why as usize].increment(1);
    }

    pub(crate) fn transition(&self, to: State) {
        let place = match to {
            State::Closed => 0,
            State::HalfOpen => 1,
            State::Open => 2,
        };
        self.transitions[place].increment(1);
    }

    /// Shows where the breaker stands: 0 closed, 1 half-open, 2 open.
    pub(crate) fn show_state(&self, state: State) {
        self.state.set(match state {
            State::Closed => 0.0,
            State::HalfOpen => 1.0,
            State::Open => 2.0,
        });
    }

    /// Brings the recorder up to date.
    pub(crate) fn show(&self, load: Load) {
        self.steps.show();
        for count in self.calls.iter().chain(&self.usage) {
            count.show();
        }
        self.inflight.set(load.running as f64);
        self.waiting.set(load.waiting as f64);
        self.oldest.set(load.oldest.as_secs_f64());
    }
}
