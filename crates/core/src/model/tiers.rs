//! The price of a model, whose rates can depend on the size of a request's input.
//!
//! Architecture Invariant: every cost of a request comes from a [`TieredPrice`]. The [`Price`] in a model's spec has
//! only the rates below its first tier.

use std::iter;
use std::sync::Arc;

use super::{Completion, Price, TokenUsage};
use crate::money::Usd;

/// A reservation allows for input that exceeds its estimate by this fraction of it: a quarter.
const ESTIMATE_ERROR_DIVISOR: u64 = 4;

/// The rates of the requests whose input exceeds a size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PriceTier {
    /// The most tokens of input, cached ones included, that a request outside this tier has.
    pub above: u64,
    /// The rates for all tokens of a request in this tier.
    pub price: Price,
}

impl PriceTier {
    /// The tier of the requests with more than `above` tokens of input.
    pub fn new(above: u64, price: Price) -> Self {
        Self { above, price }
    }
}

/// The whole price of a model: its base rates, and the tiers that replace them for large requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TieredPrice {
    base: Price,
    /// In ascending order.
    tiers: Arc<[PriceTier]>,
}

impl TieredPrice {
    /// A price with these tiers, which may be in any order. Of two with the same threshold, the later one counts.
    pub fn new(base: Price, tiers: &[PriceTier]) -> Self {
        let mut tiers = tiers.to_vec();
        tiers.sort_by_key(|tier| tier.above);
        let tiers = tiers.into();
        Self { base, tiers }
    }

    /// The rates of a request that is in no tier.
    pub fn base(&self) -> Price {
        self.base
    }

    /// The tiers, in ascending order.
    pub fn tiers(&self) -> &[PriceTier] {
        &self.tiers
    }

    /// The rates for all tokens of a request with this many tokens of input, cached ones included.
    pub fn rates(&self, input: u64) -> Price {
        let tier = self.tiers.iter().rfind(|tier| input > tier.above);
        tier.map_or(self.base, |tier| tier.price)
    }

    /// What an answer costs, if its usage is known.
    #[expect(clippy::disallowed_methods, reason = "the rates are those of its tier")]
    pub fn of_answer(&self, answer: &Completion) -> Option<Usd> {
        self.rates(answer.usage?.input).of_answer(answer)
    }

    /// What a call with this estimate reserves: its cost in the dearest tier into which it may fall.
    ///
    /// A few tokens more can multiply the cost of a request, so this includes the tiers that begin up to a quarter above
    /// the estimated input. The result never falls when the estimate grows.
    #[expect(clippy::disallowed_methods, reason = "the rates are those of a tier")]
    pub fn at_most(&self, estimate: &TokenUsage) -> Usd {
        let error = estimate.input / ESTIMATE_ERROR_DIVISOR;
        let largest = estimate.input.saturating_add(error);
        let reachable = self.tiers.iter().filter(|tier| largest > tier.above);
        let smallest_inputs = iter::once(0).chain(reachable.map(|tier| tier.above + 1));
        let costs = smallest_inputs.map(|smallest| {
            self.rates(smallest).at_most(&TokenUsage {
                input: estimate.input.max(smallest),
                ..*estimate
            })
        });
        costs.max().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests;
