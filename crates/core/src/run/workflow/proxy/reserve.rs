//! Applies budgets to a proxied model call: how much it reserves, how long its answer may be, and what happens if it
//! does not fit.

use super::Serving;
use super::request::continued;
use crate::budget::{Amounts, BudgetKind, OnExhausted};
use crate::event::{Event, Reservation};
use crate::ids::StepIndex;
use crate::json::Json;
use crate::limits;
use crate::model::{ModelCall, ModelRequest, ModelSpec, TokenUsage, entry_of};
use crate::money::Usd;
use crate::proxy::{Forwarding, ProxyAnswer, ProxyInput, Refusal, RequestDigest};
use crate::run::StepStatus;
use crate::run::machine::spending::Shortfall;
use crate::run::state::ledger::BudgetOwner;
use crate::tool::ToolError;

/// A request that fits into its budgets.
#[derive(Clone, Copy)]
pub(super) struct Allowance {
    estimate: TokenUsage,
    reserved_usd: Option<Usd>,
    /// As [`Forwarding::limit`].
    pub(super) limit: Option<u64>,
    is_shortened: bool,
}

/// Why a request does not fit into its budgets.
pub(super) enum Lack {
    Room(Shortfall),
    /// This budget limits money, and the model has no price.
    Price(BudgetOwner),
}

impl Serving<'_, '_> {
    fn spec(&self, model: &str) -> Option<&ModelSpec> {
        self.run
            .live
            .catalog
            .get()?
            .models()
            .specs
            .get(entry_of(model))
    }

    /// The innermost budget around the function that has this limit.
    fn limiting(&self, kind: BudgetKind) -> Option<BudgetOwner> {
        self.run.budget_owners(self.code).find(|owner| {
            let budget = self.run.budget(*owner);
            budget.is_some_and(|budget| budget.limit(kind).is_some())
        })
    }

    /// What the budgets allow a request; `None` if that depends on calls that have not settled.
    pub(super) fn allowance(
        &self,
        request: &ProxyInput,
        digest: &RequestDigest,
    ) -> Option<Result<Allowance, Lack>> {
        let (spec, proxy) = (self.spec(&request.model), self.run.proxy(self.workflow));
        let catalog = self.run.live.catalog.get();
        let price = catalog.and_then(|catalog| catalog.price(entry_of(&request.model)));
        let at_most = |usage: TokenUsage| price.as_ref().map(|price| price.at_most(&usage));
        let of_usd = self.limiting(BudgetKind::Usd);
        if let Some(owner) = of_usd.filter(|_| price.is_none()) {
            return Some(Err(Lack::Price(owner)));
        }
        let earlier = digest.previous_response.as_ref().map_or(0, |_| {
            let known = proxy.and_then(|proxy| continued(proxy, digest));
            let known = known.map(|(_, tokens)| tokens);
            known
                .or(spec.and_then(|spec| spec.context))
                .unwrap_or(limits::PROXY_EARLIER_TOKENS)
        });
        let estimate = |each: u64| TokenUsage {
            input: digest.input_tokens.saturating_add(earlier),
            output: each.saturating_mul(digest.answers),
            ..TokenUsage::default()
        };
        let check = |each| {
            let usage = estimate(each);
            let cost = Amounts::of_call(usage.total(), at_most(usage));
            let need = cost.plus(Amounts::of(BudgetKind::Time, 1));
            self.run
                .shortfall(self.code, need, self.cx.now)
                .map_or(Ok(each), Err)
        };
        let configured = spec.and_then(|spec| spec.max_output);
        let default =
            configured.unwrap_or(limits::PROXY_ANSWER_TOKENS.saturating_add(digest.least_output));
        let wanted = digest
            .max_output
            .unwrap_or(default.max(digest.least_output));
        let least = limits::SHORTEST_ANSWER_TOKENS.max(digest.least_output);
        let each = match check(wanted) {
            Err(short) if short.may_pass => return None,
            // A second answer that is cut off would only use up what is left.
            Err(_) if !proxy.is_some_and(|proxy| proxy.is_cut_off) => longest(least, wanted, check),
            decided => decided,
        };
        let is_bounded =
            configured.is_some() || of_usd.or(self.limiting(BudgetKind::Tokens)).is_some();
        let needs_limit = is_bounded && digest.max_output.is_none();
        match each {
            Ok(each) => Some(Ok(Allowance {
                estimate: estimate(each),
                reserved_usd: at_most(estimate(each)),
                limit: (digest.answers > 0 && (each < wanted || needs_limit)).then_some(each),
                is_shortened: each < wanted,
            })),
            Err(short) => (!short.may_pass).then_some(Err(Lack::Room(short))),
        }
    }

    /// Starts the next attempt of a call with this request.
    pub(super) fn start(&mut self, step: StepIndex, request: &ProxyInput, allowance: Allowance) {
        let Allowance {
            estimate,
            reserved_usd,
            limit,
            is_shortened,
        } = allowance;
        let reservation = Reservation {
            model: request.model.clone(),
            is_shortened,
            reserved_tokens: estimate.total(),
            reserved_usd,
            ..Reservation::default()
        };
        let terms = Some(Event::ModelCalled(Box::new(reservation)));
        self.run
            .start_call(self.cx, step, Json::null(), terms, |start| {
                let ticket = request.ticket;
                start.proxied = Some(Forwarding { ticket, limit });
                start.model = Some(Box::new(ModelCall {
                    model: entry_of(&request.model).into(),
                    request: ModelRequest::default(),
                    estimate,
                    has_fallback: false,
                }));
            });
        self.commit();
    }

    /// Ends the attempt of the function for a call that does not fit, or that is held already. The call asks for more or
    /// fails, as the budget says.
    pub(super) fn refuse(
        &mut self,
        step: StepIndex,
        request: &ProxyInput,
        lack: Option<Lack>,
    ) -> ProxyAnswer {
        self.close(&self.callers(request));
        match lack.filter(|_| self.run.hold(step).is_none()) {
            Some(Lack::Room(short)) => {
                self.run.refuse_call(self.cx, step, short);
            }
            Some(Lack::Price(owner)) => {
                let model = entry_of(&request.model);
                let rest = format!(
                    "cannot hold; set models.{model}.price in an entry of crane.toml that also has wire, url, model and key, or limit tokens instead"
                );
                let error = ToolError::invalid_input(crate::codec::causes::no_price(model, rest));
                let met = self
                    .run
                    .exhaustion(step, owner, BudgetKind::Usd, OnExhausted::Fail);
                self.cx
                    .decision
                    .events
                    .extend([met, self.run.failure(step, error)]);
            }
            None => {}
        }
        self.commit();
        let failed = self
            .run
            .step(step)
            .filter(|state| state.status == StepStatus::Failed);
        // The budget of an agent further out keeps room for its last answer, and fails nothing but the call.
        match failed.and_then(|state| state.error.clone()) {
            Some(error) if !self.run.part_of(self.code).is_stopped => {
                self.apply(self.run.failure(self.code, error));
            }
            _ => self.end_closed(false),
        }
        ProxyAnswer::Refused(Refusal::Budget)
    }
}

/// Finds by binary search the largest number of tokens that `check` accepts, from `least` to below `too_many`.
fn longest(
    least: u64,
    mut too_many: u64,
    check: impl Fn(u64) -> Result<u64, Shortfall>,
) -> Result<u64, Shortfall> {
    let mut fits = check(least.min(too_many))?;
    while fits + 1 < too_many {
        match check(fits.midpoint(too_many)) {
            Ok(tokens) => fits = tokens,
            Err(_) => too_many = fits.midpoint(too_many),
        }
    }
    Ok(fits)
}
