//! The result of an evaluation: counts, means, costs and thresholds over all its cases.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Case, Finished, Order, Outcome, Side};
use crate::limits;
use crate::money::Usd;

/// Sums of binary fractions are not exact: a mean of ten times 0.9 must reach 0.9.
const ROUNDING: f64 = 1e-9;

/// The result of an evaluation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Report {
    /// Whether it is complete and has met all thresholds.
    pub passed: bool,
    /// Whether it has no errors.
    pub complete: bool,
    /// Why it has not done all that was asked.
    pub errors: Vec<String>,
    /// What else its reader should know.
    pub warnings: Vec<String>,
    /// Its cases by outcome.
    pub counts: Counts,
    /// What they cost.
    pub cost: Cost,
    /// How each score has changed.
    pub scores: BTreeMap<String, ScoreChange>,
    /// The configured thresholds, and whether each was met.
    pub thresholds: Vec<Threshold>,
    /// All cases, in the sequence in which the evaluation's settings list them.
    pub cases: Vec<Case>,
}

/// Cases by [`Outcome`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "each is named after an outcome")]
pub struct Counts {
    pub cases: usize,
    pub same: usize,
    pub changed: usize,
    pub approximate: usize,
    pub diverged: usize,
    pub failed: usize,
}

/// The cost of the answers of models.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Cost {
    /// The cost of the source runs.
    pub before_usd: Usd,
    /// The cost of the replays. A replay that stopped early counts at least as much as its source.
    pub after_usd: Usd,
    /// The second divided by the first; `None` if the first is 0 or a model has no price.
    pub ratio: Option<f64>,
    /// What the evaluation has paid, for replays and scorers.
    pub spent_usd: Usd,
    /// Whether a scorer has asked a model without a price, whose cost that sum lacks.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_unpriced_scorer: bool,
}

/// The means of a score over all cases, where a missing score counts as 0.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct ScoreChange {
    /// The mean score of the source runs.
    pub before: f64,
    /// The mean score of the replays.
    pub after: f64,
    /// The mean score of the baselines, which run the unchanged plan and ask the models again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub baseline: Option<f64>,
    /// Cases whose replay has a higher score than their source.
    pub better: usize,
    /// Cases whose replay has a lower one.
    pub worse: usize,
}

/// A threshold, and whether it was met.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Threshold {
    /// `min.NAME`, `max_cost_ratio` or `max_diverged`.
    pub name: String,
    /// What was asked for.
    pub limit: f64,
    /// What was measured; `None` if nothing was, which never passes.
    pub value: Option<f64>,
    /// Whether the value is within the limit.
    pub passed: bool,
}

impl Report {
    /// Builds the report from the results of all tasks, and checks the thresholds.
    pub fn of(order: &Order, finished: &[Finished]) -> Self {
        let judged = finished
            .iter()
            .filter_map(|task| Some((task.index, task.case.as_ref()?)));
        let judged = BTreeMap::from_iter(judged);
        let cases = Vec::from_iter(order.cases.iter().enumerate().map(|(index, source)| {
            let unpaid = || Case::left_out(*source, "the budget of the evaluation was used up");
            judged
                .get(&index)
                .map_or_else(unpaid, |case| (*case).clone())
        }));
        let spent = sum(finished.iter().map(|task| task.spent));
        let (counts, scores) = (Counts::of(&cases), score_changes(&cases, order.baseline));
        let thresholds = thresholds(order, &cases, &scores);
        let mut errors = problems(finished);
        if let (Some(usd), unpaid @ 1..) = (order.usd, cases.len().saturating_sub(judged.len())) {
            errors.push(format!(
                "the budget of {usd} was not enough for {unpaid} of {} cases; raise usd, or select fewer cases",
                cases.len()
            ));
        }
        if errors.is_empty() {
            errors = idle_settings(order, finished, &cases, &scores);
        }
        let unscored = finished.iter().filter(|task| task.has_failed_scorer);
        let warnings = Vec::from_iter(Some(unscored.count()).filter(|count| *count > 0).map(|count| {
            let all = cases.len();
            format!("a scorer failed in {count} of {all} cases, and its scores count as 0 there; their reasons name its runs")
        }));
        Self {
            passed: errors.is_empty() && thresholds.iter().all(|threshold| threshold.passed),
            complete: errors.is_empty(),
            errors,
            warnings,
            counts,
            cost: Cost {
                has_unpriced_scorer: finished.iter().any(|task| task.has_unpriced_scorer),
                ..Cost::of(cases.iter(), spent)
            },
            scores,
            thresholds,
            cases,
        }
    }
}

impl Counts {
    fn of(cases: &[Case]) -> Self {
        let count = |outcome| cases.iter().filter(|case| case.outcome == outcome).count();
        Self {
            cases: cases.len(),
            same: count(Outcome::Same),
            changed: count(Outcome::Changed),
            approximate: count(Outcome::Approximate),
            diverged: count(Outcome::Diverged),
            failed: count(Outcome::Failed),
        }
    }
}

impl Cost {
    fn of<'a>(cases: impl Iterator<Item = &'a Case> + Clone, spent_usd: Usd) -> Self {
        let cost = |side: &Side| side.cost_usd.unwrap_or_default();
        let before_usd = sum(cases.clone().map(|case| cost(&case.before)));
        let after_usd = sum(cases.clone().map(|case| match case.outcome.is_completed() {
            true => cost(&case.after),
            false => cost(&case.after).max(cost(&case.before)),
        }));
        let mut sides = cases.flat_map(|case| [&case.before, &case.after]);
        let has_ratio = before_usd.0 > 0 && sides.all(Side::has_known_cost);
        Self {
            before_usd,
            after_usd,
            ratio: has_ratio.then(|| after_usd.0 as f64 / before_usd.0 as f64),
            spent_usd,
            has_unpriced_scorer: false,
        }
    }
}

fn sum(amounts: impl Iterator<Item = Usd>) -> Usd {
    Usd(amounts.fold(0, |sum, amount| sum.saturating_add(amount.0)))
}

fn score_changes(cases: &[Case], has_baseline: bool) -> BTreeMap<String, ScoreChange> {
    let mut changes = BTreeMap::new();
    let count = cases.len() as f64;
    // A scorer may give each case other names, so each case adds only its own.
    for case in cases {
        let sides = [&case.before, &case.after]
            .into_iter()
            .chain(&case.baseline);
        for name in BTreeSet::from_iter(sides.flat_map(|side| side.scores.keys())) {
            let change = changes.entry(name.clone()).or_insert(ScoreChange {
                before: 0.0,
                after: 0.0,
                baseline: has_baseline.then_some(0.0),
                better: 0,
                worse: 0,
            });
            let (before, after) = (case.before.score(name), case.after.score(name));
            change.before += before / count;
            change.after += after / count;
            if let Some((mean, side)) = change.baseline.as_mut().zip(case.baseline.as_ref()) {
                *mean += side.score(name) / count;
            }
            change.better += usize::from(after > before);
            change.worse += usize::from(after < before);
        }
    }
    for change in changes.values_mut() {
        let means = [&mut change.before, &mut change.after].into_iter();
        for mean in means.chain(&mut change.baseline) {
            *mean = format!("{mean:.11e}").parse().unwrap_or(*mean);
        }
    }
    changes
}

fn thresholds(
    order: &Order,
    cases: &[Case],
    scores: &BTreeMap<String, ScoreChange>,
) -> Vec<Threshold> {
    let lowest = order.min.iter().map(|(name, limit)| {
        let value = scores.get(name).map(|change| change.after);
        Threshold {
            name: format!("min.{name}"),
            limit: *limit,
            value,
            passed: value.is_some_and(|value| value >= limit - ROUNDING),
        }
    });
    let completed = cases.iter().filter(|case| case.outcome.is_completed());
    let lost = (cases.len() - completed.clone().count()) as f64 / cases.len() as f64;
    // Cases that stopped early must neither be left out nor water down what the others cost.
    let ratios = Cost::of(completed, Usd(0)).ratio;
    let ratios = ratios.zip(Cost::of(cases.iter(), Usd(0)).ratio);
    let highest = [
        (
            "max_cost_ratio",
            order.max_cost_ratio,
            ratios.map(|(one, other)| one.max(other)),
        ),
        ("max_diverged", order.max_diverged, Some(lost)),
    ];
    let highest = highest.into_iter().filter_map(|(name, limit, value)| {
        limit.map(|limit| Threshold {
            name: name.to_owned(),
            limit,
            value,
            passed: value.is_some_and(|value| value <= limit + ROUNDING),
        })
    });
    lowest.chain(highest).collect()
}

/// The first different problems of cases, each with the number of cases that have it.
fn problems(finished: &[Finished]) -> Vec<String> {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for problem in finished.iter().filter_map(|task| task.problem.as_deref()) {
        *counts.entry(problem).or_default() += 1;
    }
    let first = counts.into_iter().take(limits::REPORTED_PROBLEMS);
    let line = |(problem, count)| match count {
        1 => format!("in 1 case, {problem}"),
        count => format!("in {count} cases, {problem}"),
    };
    first.map(line).collect()
}

/// Errors for settings that matched nothing. Otherwise a typo in one of them would let the evaluation pass.
fn idle_settings(
    order: &Order,
    finished: &[Finished],
    cases: &[Case],
    scores: &BTreeMap<String, ScoreChange>,
) -> Vec<String> {
    let mut errors = Vec::new();
    if cases.is_empty() {
        errors.push("there are no cases".to_owned());
    }
    let swapped = BTreeSet::from_iter(finished.iter().flat_map(|task| &task.swapped));
    for name in order.models.keys().filter(|name| !swapped.contains(name)) {
        errors.push(format!(
            "models: no case uses the model {name:?}, so nothing was swapped; check its name"
        ));
    }
    if scores.is_empty() && !order.scorers.is_empty() {
        errors.push("scorers: no run got a score; the reasons of the cases say why".to_owned());
    }
    let given = Vec::from_iter(scores.keys().take(limits::CASE_SCORES).map(String::as_str));
    let is_unknown = |name: &&String| !scores.is_empty() && !scores.contains_key(*name);
    for name in order.min.keys().filter(is_unknown) {
        errors.push(format!(
            "min: no scorer gave the score {name:?}; they gave {}",
            given.join(", ")
        ));
    }
    if order.max_cost_ratio.is_some() && Cost::of(cases.iter(), Usd(0)).ratio.is_none() {
        errors.push(
            "max_cost_ratio: the recorded runs cost nothing, or a model has no price".to_owned(),
        );
    }
    errors
}
