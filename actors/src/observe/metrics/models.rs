//! What is counted for each model.

use crane_core::model::{Completion, ModelFailure, TieredPrice};
use crane_core::tool::ErrorKind;
use metrics::{Counter, Gauge, Histogram, counter, gauge, histogram};

/// The outcomes of requests, as labels.
const OUTCOMES: [&str; 9] = [
    "success",
    "limited",
    "overloaded",
    "out_of_money",
    "context_full",
    "refused",
    "broken",
    "invalid",
    "cancelled",
];

/// Handles of one model.
#[derive(Debug)]
pub(crate) struct ModelMetrics {
    calls: [(&'static str, Counter); OUTCOMES.len()],
    tokens: [Counter; 4],
    /// The recorder's counters have no fractions.
    cost: Gauge,
    pub(crate) first_token: Histogram,
}

/// Counts a request when it ends, also when it is dropped.
pub(crate) struct CountedRequest<'a> {
    metrics: &'a ModelMetrics,
    outcome: &'static str,
}

impl ModelMetrics {
    pub(crate) fn new(model: &str) -> Self {
        let one = |metric: &'static str, label: &'static str, value: &'static str| {
            let counter = counter!(
                metric,
                &[("model", model.to_owned()), (label, value.to_owned())]
            );
            counter.increment(0);
            counter
        };
        let cost = gauge!("crane_model_cost_usd_total", "model" => model.to_owned());
        cost.increment(0.0);
        Self {
            calls: OUTCOMES
                .map(|outcome| (outcome, one("crane_model_calls_total", "outcome", outcome))),
            tokens: ["input", "cached", "output", "reasoning"]
                .map(|kind| one("crane_model_tokens_total", "kind", kind)),
            cost,
            first_token: histogram!("crane_model_first_token_seconds", "model" => model.to_owned()),
        }
    }

    pub(crate) fn begin(&self) -> CountedRequest<'_> {
        CountedRequest {
            metrics: self,
            outcome: "cancelled",
        }
    }
}

impl CountedRequest<'_> {
    pub(crate) fn end(
        mut self,
        result: &Result<Completion, ModelFailure>,
        price: Option<&TieredPrice>,
    ) {
        self.outcome = match result.as_ref().map_err(|failure| failure.error.kind) {
            Ok(_) => "success",
            Err(ErrorKind::RateLimited) => "limited",
            Err(ErrorKind::Transient) => "overloaded",
            Err(ErrorKind::OutOfMoney) => "out_of_money",
            Err(ErrorKind::ContextFull) => "context_full",
            Err(ErrorKind::Permanent) => "refused",
            Err(ErrorKind::InvalidAnswer) => "invalid",
            Err(_) => "broken",
        };
        let Ok(
            answer @ Completion {
                usage: Some(usage), ..
            },
        ) = result
        else {
            return;
        };
        let tokens = [usage.input, usage.cached, usage.output, usage.reasoning];
        for (counter, tokens) in self.metrics.tokens.iter().zip(tokens) {
            counter.increment(tokens);
        }
        if let Some(cost) = price.and_then(|price| price.of_answer(answer)) {
            self.metrics.cost.increment(cost.dollars());
        }
    }
}

impl Drop for CountedRequest<'_> {
    fn drop(&mut self) {
        let mut calls = self.metrics.calls.iter();
        if let Some((_, counter)) = calls.find(|(outcome, _)| *outcome == self.outcome) {
            counter.increment(1);
        }
    }
}
