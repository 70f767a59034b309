//! Metrics of planning: how many prompts got a plan, from which source, and at what cost.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use metrics::{Counter, counter};

use crate::ports::planner::NoPlan;

/// Where a plan comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PlanSource {
    Rules,
    Model,
    Cache,
}

/// What a node has planned since it started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PlannerFigures {
    /// Plans of the rules.
    pub by_rules: u64,
    /// Plans that a model was asked for.
    pub by_model: u64,
    /// Plans that a model had made before.
    pub from_cache: u64,
    /// Prompts without a plan.
    pub not_understood: u64,
    /// Prompts whose plan was invalid.
    pub refused: u64,
    /// Tokens of all calls, also of those that gave no plan.
    pub tokens: u64,
    /// Time for all prompts.
    pub took: Duration,
}

#[derive(Debug)]
pub(crate) struct PlannerCounts {
    figures: Mutex<PlannerFigures>,
    /// By [`PlanSource`].
    plans: [Counter; 3],
}

impl PlannerCounts {
    pub(crate) fn new() -> Self {
        let plans = ["rules", "model", "cache"]
            .map(|source| counter!("crane_planner_plans_total", "source" => source));
        plans.iter().for_each(|plans| plans.increment(0));
        Self {
            figures: Mutex::default(),
            plans,
        }
    }

    pub(crate) fn count(&self, outcome: Result<PlanSource, &NoPlan>, took: Duration) {
        let mut figures = self.figures();
        figures.took += took;
        match outcome {
            Ok(PlanSource::Rules) => figures.by_rules += 1,
            Ok(PlanSource::Model) => figures.by_model += 1,
            Ok(PlanSource::Cache) => figures.from_cache += 1,
            Err(NoPlan::NotUnderstood(_) | NoPlan::Unanswered(_)) => figures.not_understood += 1,
            Err(NoPlan::Invalid(_)) => figures.refused += 1,
        }
        if let Ok(source) = outcome {
            self.plans[source as usize].increment(1);
        }
    }

    pub(crate) fn used(&self, tokens: u64) {
        let mut figures = self.figures();
        figures.tokens = figures.tokens.saturating_add(tokens);
    }

    pub(crate) fn figures(&self) -> MutexGuard<'_, PlannerFigures> {
        self.figures.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
