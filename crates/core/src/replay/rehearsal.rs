//! The verdicts and the report of a *rehearsal*, which predicts what a deployment would do to open runs by replaying
//! them with the new code up to the ends of their records. The logic is in `run/workflow/rehearsal.rs`.
//!
//! Architecture Invariant: a report holds no data of the rehearsed runs, since erasing those runs does not erase the
//! report. A [`Forecast`] does hold such data, but it is the result of a run that is erased together with its source.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::concurrency::thread::{Handover, Thread};
use crate::event::ShownCall;
use crate::ids::{Address, RunId, ToolName};
use crate::json::Json;
use crate::money::Usd;

/// What a deployment would do to an open run, from the mildest to the worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Verdict {
    /// The new code reaches the end of the record.
    #[default]
    Continues,
    /// The run or the new code does something that a rehearsal cannot follow.
    CannotTell,
    /// It sends a new request in place of one that a model has answered.
    PaysAgain,
    /// The new code makes a new call in place of a recorded one, and the guard against repeated effects allows that.
    RepeatsAStep,
    /// It asks for an approval, an answer or a signal in place of a recorded one.
    AsksAgain,
    /// The guard against repeated effects would hold the run for a person.
    WouldBeHeld,
    /// The new code lacks a workflow or an undo of the run, or refuses its input.
    CannotStart,
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Continues => "continues",
            Self::CannotTell => "cannot tell",
            Self::PaysAgain => "pays again",
            Self::RepeatsAStep => "repeats a step",
            Self::AsksAgain => "asks again",
            Self::WouldBeHeld => "would be held",
            Self::CannotStart => "cannot start",
        })
    }
}

/// The function of a workflow that will run again.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct OpenFunction {
    /// Its address, such as `order:code`.
    pub step: Address,
    /// The name of its workflow.
    pub workflow: ToolName,
    /// Its whole input.
    pub input: Json,
    /// Its idempotency key, which it may have put into the input of a call.
    pub key: String,
    /// Its thread, and what it has got from that.
    pub(crate) thread: Option<(std::sync::Arc<Thread>, Handover)>,
}

/// The verdict on one function, with the evidence for it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Forecast {
    /// The verdict.
    pub verdict: Verdict,
    /// Why, in words; empty if the run continues.
    pub reason: String,
    /// The new call that it is about.
    pub call: Option<ShownCall>,
    /// The recorded calls that it is about.
    pub recorded: Vec<ShownCall>,
    /// What the answers have cost that the run would leave unused; `None` if it pays nothing again or a model has no price.
    pub cost_usd: Option<Usd>,
}

impl Forecast {
    /// A forecast that refers to no particular call.
    pub fn new(verdict: Verdict, reason: impl Into<String>) -> Self {
        Self {
            verdict,
            reason: reason.into(),
            ..Self::default()
        }
    }
}

/// An open run in a report. With several open functions, it has the worst of their verdicts.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Rehearsed {
    /// The open run.
    pub source: RunId,
    /// The verdict.
    pub verdict: Verdict,
    /// The workflow that it is about.
    pub workflow: Option<ToolName>,
    /// The run whose result is the [`Forecast`], if the function was replayed.
    pub replay: Option<RunId>,
    /// Why it was not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// As [`Forecast::cost_usd`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cost_usd: Option<Usd>,
}

impl Rehearsed {
    /// A run that was not replayed.
    pub fn new(source: RunId, verdict: Verdict, reason: Option<String>) -> Self {
        Self {
            source,
            verdict,
            workflow: None,
            replay: None,
            reason,
            cost_usd: None,
        }
    }
}

/// The result of a rehearsal.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Report {
    /// Whether all runs continue.
    pub passed: bool,
    /// Always true, since each run has a verdict. Readers of evaluations look for it.
    pub complete: bool,
    /// The number of runs with each verdict that occurs.
    pub verdicts: BTreeMap<Verdict, usize>,
    /// The estimate of what would be paid again; `None` if a model has no price.
    pub cost_usd: Option<Usd>,
    /// All runs, the worst first.
    pub cases: Vec<Rehearsed>,
}

impl Report {
    /// The report on these runs.
    pub fn of(mut cases: Vec<Rehearsed>) -> Self {
        cases.sort_by_key(|case| (std::cmp::Reverse(case.verdict), case.source));
        let mut verdicts = BTreeMap::new();
        for case in &cases {
            *verdicts.entry(case.verdict).or_default() += 1;
        }
        let mut paying = cases.iter().filter(|it| it.verdict == Verdict::PaysAgain);
        Self {
            passed: cases.iter().all(|case| case.verdict == Verdict::Continues),
            complete: true,
            verdicts,
            cost_usd: paying.try_fold(Usd(0), |sum, case| {
                Some(Usd(sum.0.saturating_add(case.cost_usd?.0)))
            }),
            cases,
        }
    }
}
