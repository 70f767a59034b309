//! Applies budgets to a proxied model call before it is sent.
//!
//! The cost of a call is known only afterwards. To keep a run within its budget, the call therefore reserves the most
//! that it can cost: its estimated input and the longest answer that it may get. If that does not fit, the request
//! waits for running calls, which may cost less than they reserved. If there are none, its answer is limited to what
//! the budget can still pay. If not even a short answer fits, the request is refused, and the budget asks a person for
//! more or fails the workflow.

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
    /// The limit of the answer that is put into the request, as [`Forwarding::limit`] describes it.
    pub(super) limit: Option<u64>,
    /// Whether the budget has lowered that limit.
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

    /// Decides how much a request may use, or why it does not fit. Returns `None` if that depends on the cost of calls
    /// that are still running.
    pub(super) fn allowance(
        &self,
        request: &ProxyInput,
        digest: &RequestDigest,
    ) -> Option<Result<Allowance, Lack>> {
        let (spec, proxy) = (self.spec(&request.model), self.run.proxy(self.workflow));
        let catalog = self.run.live.catalog.get();
        let price = catalog.and_then(|catalog| catalog.price(entry_of(&request.model)));
        let at_most = |usage: TokenUsage| price.as_ref().map(|price| price.at_most(&usage));
        let usd_budget = self.limiting(BudgetKind::Usd);
        if let Some(owner) = usd_budget.filter(|_| price.is_none()) {
            return Some(Err(Lack::Price(owner)));
        }
        // A request that continues a response at the provider is also billed for that earlier conversation, which it
        // does not contain. If the run does not know its size, assume the model's whole context, or else a default.
        let earlier_tokens = digest.previous_response.as_ref().map_or(0, |_| {
            let known = proxy.and_then(|proxy| continued(proxy, digest));
            let known = known.map(|(_, tokens)| tokens);
            known
                .or(spec.and_then(|spec| spec.context))
                .unwrap_or(limits::PROXY_EARLIER_TOKENS)
        });
        let estimate = |answer_tokens: u64| TokenUsage {
            input: digest.input_tokens.saturating_add(earlier_tokens),
            output: answer_tokens.saturating_mul(digest.answers),
            ..TokenUsage::default()
        };
        // This tests whether the budgets have room for answers of this many tokens each, and any time left.
        let check = |answer_tokens| {
            let usage = estimate(answer_tokens);
            let cost = Amounts::of_call(usage.total(), at_most(usage));
            let need = cost.plus(Amounts::of(BudgetKind::Time, 1));
            self.run
                .shortfall(self.code, need, self.cx.now)
                .map_or(Ok(answer_tokens), Err)
        };
        // The limit that is wanted is the client's, or else the model's, or else a default.
        let configured = spec.and_then(|spec| spec.max_output);
        let default =
            configured.unwrap_or(limits::PROXY_ANSWER_TOKENS.saturating_add(digest.least_output));
        let wanted = digest
            .max_output
            .unwrap_or(default.max(digest.least_output));
        let least = limits::SHORTEST_ANSWER_TOKENS.max(digest.least_output);
        let answer_tokens = match check(wanted) {
            Err(short) if short.may_pass => return None,
            // Try a shorter answer, unless the budget has cut the last one off: a second answer that is cut off would
            // only use up what is left.
            Err(_) if !proxy.is_some_and(|proxy| proxy.is_cut_off) => longest(least, wanted, check),
            decided => decided,
        };
        // The reservation is an upper bound only if the provider is told the limit. So the request gets one if it was
        // shortened, or if it names none although a budget or the model's settings need one.
        let is_bounded =
            configured.is_some() || usd_budget.or(self.limiting(BudgetKind::Tokens)).is_some();
        let needs_limit = is_bounded && digest.max_output.is_none();
        match answer_tokens {
            Ok(answer_tokens) => Some(Ok(Allowance {
                estimate: estimate(answer_tokens),
                reserved_usd: at_most(estimate(answer_tokens)),
                limit: (digest.answers > 0 && (answer_tokens < wanted || needs_limit))
                    .then_some(answer_tokens),
                is_shortened: answer_tokens < wanted,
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

    /// Refuses a request that does not fit into a budget, or whose call already waits for a person to raise one, and
    /// fences the function. The call asks for more or fails, as the budget says.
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
        // A budget that fails the call normally stops the workflow too. But the budget of an enclosing agent keeps
        // room for that agent's last answer, and fails only the call. The function then has to be failed here.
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
