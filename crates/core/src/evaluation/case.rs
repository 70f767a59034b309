//! One case of an evaluation: compares a replay with the recorded run that it repeats (its *source*), and defines the
//! input and output of scorers.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::event::FailureReason;
use crate::ids::RunId;
use crate::json::{Json, kind};
use crate::limits;
use crate::money::Usd;
use crate::names::named;
use crate::replay::{Call, CallKind, Record};
use crate::run::RunStatus;

/// Scores by name.
pub type Scores = BTreeMap<String, f64>;

/// How a replay compares with its source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It has the same result, and the same calls apart from those of models.
    Same,
    /// It has completed with another result or other calls.
    Changed,
    /// It has completed with the result of a call that had another input.
    Approximate,
    /// It needed a call that the source has not made.
    Diverged,
    /// It has not completed for another reason.
    Failed,
}

named!(Outcome);

impl Outcome {
    /// All outcomes.
    pub const ALL: [Self; 5] = [
        Self::Same,
        Self::Changed,
        Self::Approximate,
        Self::Diverged,
        Self::Failed,
    ];

    /// The outcome as users read it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Same => "same",
            Self::Changed => "changed",
            Self::Approximate => "approximate",
            Self::Diverged => "diverged",
            Self::Failed => "failed",
        }
    }

    /// The outcome of comparing `replay` with its `source`.
    pub fn of(source: &Record, replay: &Record) -> Self {
        let outside = |record| Vec::from_iter(outside_calls(record));
        match (&source.result, &replay.result) {
            _ if replay.reason == Some(FailureReason::Diverged) => Self::Diverged,
            _ if replay.status != RunStatus::Completed => Self::Failed,
            _ if replay.is_approximate => Self::Approximate,
            (Some(before), Some(after))
                if is_equal(before, after)
                    && difference(&outside(source), &outside(replay)).is_none() =>
            {
                Self::Same
            }
            _ => Self::Changed,
        }
    }

    /// Whether the replay has a result.
    pub fn is_completed(self) -> bool {
        !matches!(self, Self::Diverged | Self::Failed)
    }
}

fn outside_calls(record: &Record) -> impl Iterator<Item = &Call> {
    let calls = record.calls.iter();
    calls.filter(|call| call.kind != CallKind::Model && !call.is_abandoned)
}

/// The place of the first call in which a replay differs from its source, or at which it has diverged.
pub fn first_difference(source: &Record, replay: &Record) -> Option<usize> {
    let (before, after) = (Vec::from_iter(&source.calls), Vec::from_iter(&replay.calls));
    difference(&before, &after).or(replay.miss.as_ref().map(|_| after.len()))
}

fn difference(before: &[&Call], after: &[&Call]) -> Option<usize> {
    let differs = |(one, other): (&&Call, &&Call)| {
        one.tool != other.tool
            || one.error.is_some() != other.error.is_some()
            || !is_equal(&one.input, &other.input)
            || !is_equal(&one.output, &other.output)
    };
    let shorter = (before.len() != after.len()).then(|| before.len().min(after.len()));
    before.iter().zip(after).position(differs).or(shorter)
}

/// Whether two values are equal, in whichever order their members are.
fn is_equal(one: &Json, other: &Json) -> bool {
    one.as_str() == other.as_str() || one.to_value() == other.to_value()
}

/// What a scorer gets of a run. Nothing in it tells a replay from its source.
pub fn scorer_input(record: &Record) -> Value {
    let calls = record.calls.iter().map(|call| {
        json!({
            "step": call.step, "tool": call.tool, "kind": call.kind,
            "input": call.input, "output": call.output, "error": call.error,
        })
    });
    json!({ "input": record.input, "result": record.result, "calls": Vec::from_iter(calls) })
}

/// Adds the result of a scorer to the scores of a run.
///
/// # Errors
/// What is wrong with the result, as the predicate of a sentence about the scorer. It quotes nothing of the result,
/// because a report outlasts the erasure of its cases.
pub fn add_scores(scores: &mut Scores, result: &Value) -> Result<(), String> {
    const ADVICE: &str = r#"a scorer returns numbers by name, such as {"helpful": 0.8}"#;
    let Some(members) = result.as_object() else {
        return Err(format!("returned {}; {ADVICE}", kind(result)));
    };
    for (name, value) in members {
        let (most, longest) = (limits::CASE_SCORES, limits::CASE_SCORE_NAME_BYTES);
        if name.is_empty() || name.len() > longest {
            return Err(format!("returned a name that is not 1 to {longest} bytes"));
        }
        let Some(number) = value.as_f64() else {
            return Err(format!("returned {} as a score; {ADVICE}", kind(value)));
        };
        if !(0.0..=limits::SCORE_VALUE).contains(&number) {
            return Err(format!(
                "returned a number that is not from 0 to {:e}; a case without a score counts as 0, so 0 must be the worst",
                limits::SCORE_VALUE
            ));
        }
        if scores.contains_key(name) {
            return Err(
                "returned the same name as another scorer did; rename one of them".to_owned(),
            );
        }
        if scores.len() == most {
            return Err(format!("returned more than {most} scores"));
        }
        scores.insert(name.clone(), number);
    }
    Ok(())
}

/// The scores, model usage and cost of one run in a case: the source, the replay or the baseline.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Side {
    /// What the scorers gave it; nothing unless it has completed.
    pub scores: Scores,
    /// How many answers of models it has used.
    pub turns: u32,
    /// Their price; `None` if that is unknown.
    pub cost_usd: Option<Usd>,
}

impl Side {
    /// The usage and cost of this run, without scores yet.
    pub fn of(record: &Record) -> Self {
        Self {
            scores: Scores::new(),
            turns: record.turns,
            cost_usd: record.cost_usd,
        }
    }

    /// Whether its cost is known, which it is if it has asked no model.
    pub fn has_known_cost(&self) -> bool {
        self.turns == 0 || self.cost_usd.is_some()
    }

    /// One of its scores; a missing one counts as 0.
    pub fn score(&self, name: &str) -> f64 {
        self.scores.get(name).copied().unwrap_or_default()
    }
}

/// A source run, and the outcome of replaying it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Case {
    /// The recorded run.
    pub source: RunId,
    /// Its replay, if it has one.
    pub replay: Option<RunId>,
    /// How they compare.
    pub outcome: Outcome,
    /// Why it has no result or lacks a score.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The figures of the source.
    pub before: Side,
    /// The figures of the replay.
    pub after: Side,
    /// The figures of the baseline, which runs the unchanged plan and asks the models again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub baseline: Option<Side>,
}

impl Case {
    /// The case of this replay, before it is scored.
    pub fn of(source: &Record, replay: &Record) -> Self {
        let reason = match (&replay.miss, replay.reason) {
            (Some(miss), _) if miss.step.is_empty() => {
                Some("the source cannot be replayed".to_owned())
            }
            (Some(miss), _) => Some(format!("the replay diverged at step {:.200}", miss.step)),
            (None, Some(reason)) => Some(format!("the replay failed: {}", reason.as_str())),
            (None, None) => None,
        };
        Self {
            source: source.run_id,
            replay: Some(replay.run_id),
            outcome: Outcome::of(source, replay),
            reason,
            before: Side::of(source),
            after: Side::of(replay),
            baseline: None,
        }
    }

    /// A case that was not replayed.
    pub fn left_out(source: RunId, reason: &str) -> Self {
        Self {
            source,
            replay: None,
            outcome: Outcome::Failed,
            reason: Some(format!("{reason:.0$}", limits::CASE_REASON_CHARS)),
            before: Side::default(),
            after: Side::default(),
            baseline: None,
        }
    }
}

/// The result of a [`Task`](super::Task).
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Finished {
    /// The index of its source run in `Order::cases`.
    pub index: usize,
    /// What the runs that it has started have paid.
    pub spent: Usd,
    /// The case; `None` if the money of the task was not enough.
    pub case: Option<Case>,
    /// What keeps the evaluation from being complete.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// Whether the run of a scorer has failed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_failed_scorer: bool,
    /// Whether a scorer has asked a model without a price.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_unpriced_scorer: bool,
    /// The keys of the order's `models` that made a difference to it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub swapped: Vec<String>,
}
