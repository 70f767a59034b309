//! The pure logic of evaluations. An evaluation replays recorded runs with a change, such as another plan or model, and
//! scores the results. Its settings are an `Order`. Each recorded run is a *source*, and a *case* is a source together
//! with its replay.
//!
//! ```text
//!   Order ──> waves: which cases are next, with how much money ──> case: outcome and scores ──> report: thresholds
//! ```
//!
//! Architecture Invariant: a case and a report hold no value of the evaluated runs, since erasing those runs does not
//! erase their evaluations.

mod case;
mod report;
#[cfg(test)]
mod tests;
mod waves;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::ids::RunId;
use crate::limits;
use crate::money::Usd;
use crate::plan::Finding;
use crate::replay::{GROUP_PREFIX, OnMiss};
use crate::run::RunKind;

pub use case::{Case, Finished, Outcome, Scores, Side, add_scores, first_difference, scorer_input};
pub use report::{Cost, Counts, Report, ScoreChange, Threshold};
pub use waves::{Task, Waves};

/// The tool of the steps of an evaluation. It is in no catalog, so plans of users cannot call it.
pub const TOOL: &str = RunKind::EVALUATION_TOOL;
/// The label of the run of an evaluation.
pub const LABEL: (&str, &str) = (RunKind::EVALUATION_KEY, "run");
/// The label of a scorer's run with the id of the run that it scores.
pub const SCORED_LABEL: &str = RunKind::SCORED_LABEL;

/// Bytes 6 and 7 of the id of a scorer's run: the UUID version for custom formats (RFC 9562), and twelve fixed bits.
const SCORER_MARK: [u8; 2] = [0x85, 0xc0];

impl RunId {
    /// This derived id, marked as that of a scorer's run.
    #[must_use]
    pub fn as_scorer(self) -> Self {
        let mut bytes = self.to_bytes();
        [bytes[6], bytes[7]] = SCORER_MARK;
        Self::from_bytes(bytes)
    }

    /// Whether the run is that of a scorer, or was started by one.
    pub fn is_scorer(self) -> bool {
        let bytes = self.to_bytes();
        [bytes[6], bytes[7]] == SCORER_MARK
    }
}

/// The settings of an evaluation. They are stored as JSON, in the input of its run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Order {
    /// The plan that replaces the plans of the source runs.
    pub plan: Option<Value>,
    /// Names of models, each with the model that is asked in its place.
    pub models: BTreeMap<String, String>,
    /// The scorers, as plans. Until the order is checked, they may also be names of stored plans and workflows.
    pub scorers: Vec<Value>,
    /// What replays and scorers may spend together.
    pub usd: Option<Usd>,
    /// The lowest means of scores that pass.
    pub min: BTreeMap<String, f64>,
    /// The highest ratio of the new cost to the old one that passes.
    pub max_cost_ratio: Option<f64>,
    /// The highest share of cases that may diverge or fail.
    pub max_diverged: Option<f64>,
    /// What a replay does at a call that its source has not made.
    pub on_miss: OnMiss,
    /// Whether each case is also replayed with the unchanged plan and fresh model answers, for comparison.
    pub baseline: bool,
    /// The group of the replay worker.
    pub worker_group: Option<String>,
    /// The sources.
    pub cases: Vec<RunId>,
}

impl Order {
    /// The problems with the settings that can be found without a node.
    pub fn findings(&self) -> Vec<Finding> {
        let mut findings = Vec::new();
        let mut check = |is_wrong: bool, path: &str, message: String| {
            if is_wrong {
                let path = path.to_owned();
                findings.push(Finding { path, message });
            }
        };
        let (scorers, scores) = (limits::SCORERS, limits::CASE_SCORES);
        check(
            self.scorers.len() > scorers,
            "scorers",
            format!("has more than {scorers} scorers; one scorer can return several scores"),
        );
        check(
            !self.min.is_empty() && self.scorers.is_empty(),
            "min",
            "sets a threshold on a score, but there is no scorer; add one".to_owned(),
        );
        check(
            self.min.len() > scores,
            "min",
            format!("names more than {scores} scores"),
        );
        check(
            self.max_cost_ratio.is_some_and(|ratio| ratio < 0.0),
            "max_cost_ratio",
            "must not be negative; 1.1 allows 10% more".to_owned(),
        );
        check(
            self.max_diverged
                .is_some_and(|share| !(0.0..=1.0).contains(&share)),
            "max_diverged",
            "must be a share from 0 to 1, such as 0.05".to_owned(),
        );
        let most = limits::WORKER_NAME_BYTES;
        let is_valid = |group: &String| group.starts_with(GROUP_PREFIX) && group.len() <= most;
        check(
            !self.worker_group.iter().all(is_valid),
            "worker_group",
            format!("must begin with \"{GROUP_PREFIX}\" and have at most {most} bytes"),
        );
        findings
    }
}
