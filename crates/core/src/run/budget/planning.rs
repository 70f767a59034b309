//! Charges the planner's model calls, which turn a prompt into a plan, to the run's budget. These calls have no step.

use crate::budget::{Amounts, BudgetKind};
use crate::event::{Event, Reservation, Settlement};
use crate::limits::Limits;
use crate::run::machine::context::Context;
use crate::run::{Phase, PlannerCall, Rejected, Run};

impl Run {
    /// Records the beginning or the end of one of the planner's model calls. A call that does not fit into the budget
    /// is refused.
    pub(in crate::run) fn planner_call(
        &self,
        cx: &mut Context<'_>,
        call: PlannerCall,
    ) -> Result<(), Rejected> {
        if self.phase != Phase::Pending || self.plan.is_some() {
            return self.refuse("plan");
        }
        cx.note(match call {
            PlannerCall::Begins(request) => {
                self.check_planning(&request, cx.limits)
                    .map_err(|problem| Rejected::OverBudget(problem.into()))?;
                Event::ModelCalled(request)
            }
            PlannerCall::Ends(end) => Event::ModelSettled(end),
        });
        Ok(())
    }

    fn check_planning(&self, request: &Reservation, limits: &Limits) -> Result<(), String> {
        let budget = self.starting_budget(None, limits);
        if budget.limit(BudgetKind::Usd).is_some() && request.reserved_usd.is_none() {
            return Err(format!(
                "the planner's model has no price; set models.{}.price",
                request.model
            ));
        }
        let total = self
            .facts
            .ledger
            .account(None)
            .spent
            .plus(request.amounts());
        BudgetKind::ALL
            .into_iter()
            .try_for_each(|kind| match budget.limit(kind) {
                Some(limit) if total[kind] > limit => Err(format!(
                    "planning needs up to {} of {} ({})",
                    kind.describe(total[kind]),
                    kind.describe(limit),
                    kind.as_str()
                )),
                _ => Ok(()),
            })
    }

    /// The fold of the planner's request. Its estimated cost counts as spent right away, so it stays charged if a
    /// crash loses the end of the request.
    pub(in crate::run) fn reserve_planning(&mut self, request: &Reservation) {
        self.facts.ledger.planning = request.amounts();
        let account = self.facts.ledger.account_mut(None);
        account.spent = account.spent.plus(request.amounts());
        account.is_unpriced |= request.reserved_usd.is_none();
    }

    /// The fold of the end of that request: replaces the reservation with the real cost.
    pub(in crate::run) fn settle_planning(&mut self, end: &Settlement) {
        let reserved: Amounts = std::mem::take(&mut self.facts.ledger.planning);
        let account = self.facts.ledger.account_mut(None);
        account.spent = account.spent.minus(reserved).plus(end.cost(reserved));
    }
}
