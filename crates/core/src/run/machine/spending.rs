//! Checks whether a call or a child run fits into the budgets around it. `run/budget.rs` decides what happens if it
//! does not.
//!
//! A budget's *owner* is the step that has it, or `None` for the run. A model call reserves its estimated cost, and
//! *settles* when it ends and the real cost is known. `kept` is what agents set aside so that they can give a last
//! answer when the budget runs out.

use crate::budget::{Amounts, Budget, BudgetKind, OnExhausted};
use crate::event::{Event, Fact, Settlement};
use crate::ids::StepIndex;
use crate::limits::Limits;
use crate::model::{StopReason, entry_of};
use crate::money::Usd;
use crate::run::Run;
use crate::run::state::ledger::BudgetOwner;
use crate::time::Timestamp;
use crate::warning::{Warning, WarningKind};

/// A budget limit that a call would exceed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::run) struct Shortfall {
    pub(in crate::run) owner: BudgetOwner,
    pub(in crate::run) kind: BudgetKind,
    /// What the call needs of it.
    pub(in crate::run) need: u64,
    /// Whether the shortfall may go away: calls in progress have reserved a part of the limit, and may cost less in the
    /// end.
    pub(in crate::run) may_pass: bool,
}

impl Run {
    /// The innermost limit around a step that has no room for `need`.
    pub(in crate::run) fn shortfall(
        &self,
        step: StepIndex,
        need: Amounts,
        now: Timestamp,
    ) -> Option<Shortfall> {
        self.budget_owners(step).find_map(|owner| {
            let (budget, account) = (self.budget(owner)?, self.facts.ledger.account(owner));
            let mut total = account
                .spent_at(self.budget_time(now))
                .plus(account.reserved)
                .plus(need);
            if budget.on_exhausted() == OnExhausted::Finish {
                let own = self
                    .added_by(step)
                    .and_then(|around| self.facts.ledger.kept.get(&around));
                total = total.plus(account.kept.minus(own.copied().unwrap_or_default()));
            }
            let is_short = |kind: &BudgetKind| {
                need[*kind] > 0
                    && budget
                        .limit(*kind)
                        .is_some_and(|limit| total[*kind] > limit)
            };
            let kind = BudgetKind::ALL.into_iter().find(is_short)?;
            Some(Shortfall {
                owner,
                kind,
                need: need[kind],
                may_pass: account.reserved[kind] > 0,
            })
        })
    }

    /// The warnings for a model call that is about to settle. `limit` is the limit of its answer, if Crane has chosen it.
    pub(in crate::run) fn warnings_of_answer(
        &self,
        step: StepIndex,
        end: &Settlement,
        limit: Option<u64>,
    ) -> Option<Fact> {
        let request = self.facts.models.request(step)?;
        let model = entry_of(&request.model);
        // A much shorter answer has met another limit, such as the context. Providers do not all count reasoning.
        let is_near = |limit: u64| end.usage.is_none_or(|usage| usage.output >= limit / 2);
        let cut = (end.stop == Some(StopReason::Length) && limit.is_some_and(is_near)).then(|| {
            let length = end.usage.map(|usage| format!(" after {} tokens, reasoning included", usage.output));
            let message = format!(
                "an answer of model {model} was cut off by Crane's limit{}; set a higher max_output for that model in \
                 crane.toml, or a limit in the request",
                length.unwrap_or_default()
            );
            Warning::new(WarningKind::AnswerCut, &message)
        });
        let over = self.overrun(step, end.cost(request.amounts())).map(|overrun| {
            let message = format!(
                "a call of model {model} took the run to {overrun}; providers bill for more than a request shows, for \
                 example for their own web search, so limit such tools in the request"
            );
            Warning::new(WarningKind::OverBudget, &message)
        });
        self.warnings_of(step, &Vec::from_iter(cut.into_iter().chain(over)), None)
    }

    /// The innermost limit around a step that this cost passes, in words.
    fn overrun(&self, step: StepIndex, cost: Amounts) -> Option<String> {
        self.budget_owners(step).find_map(|owner| {
            let (budget, before) = (self.budget(owner)?, self.facts.ledger.account(owner).spent);
            let passed = |kind: BudgetKind| {
                let (limit, after) = (budget.limit(kind)?, before.plus(cost)[kind]);
                (before[kind] <= limit && limit < after).then_some((after, limit))
            };
            let tokens = passed(BudgetKind::Tokens)
                .map(|(after, limit)| format!("{after} tokens, past a budget of {limit}"));
            let usd = || {
                passed(BudgetKind::Usd).map(|(after, limit)| {
                    format!("{}, past a budget of {}", Usd(after), Usd(limit))
                })
            };
            tokens.or_else(usd)
        })
    }

    /// What happens when this budget is used up.
    pub(in crate::run) fn on_exhausted(&self, owner: BudgetOwner) -> OnExhausted {
        self.budget(owner).unwrap_or_default().on_exhausted()
    }

    /// The event that says that a step has reached the limit of a budget.
    pub(in crate::run) fn exhaustion(
        &self,
        step: StepIndex,
        owner: BudgetOwner,
        kind: BudgetKind,
        action: OnExhausted,
    ) -> Fact {
        let levels_up = self
            .outward_steps(step)
            .position(|step| Some(step) == owner);
        self.about(
            step,
            Event::BudgetExhausted {
                kind,
                action,
                levels_up,
            },
        )
    }

    /// The record of a new budget.
    pub(in crate::run) fn budget_set(
        &self,
        owner: BudgetOwner,
        budget: Budget,
        limits: &Limits,
    ) -> Fact {
        let event = Event::BudgetSet {
            budget: Box::new(budget),
            max_time_us: limits.max_budget.limit(BudgetKind::Time),
        };
        match owner {
            Some(step) => self.about(step, event),
            None => event.into(),
        }
    }
}
