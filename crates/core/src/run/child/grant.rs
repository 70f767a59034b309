//! Computes the budget that a parent gives a child run, its *grant*. The grant is a fixed share of what the parent has
//! left. The parent reserves it until the child ends, and then gets back what the child did not spend.
//!
//! A budget's *owner* is the step that has it, or `None` for the run. A *slice* is a range of a loop's items that one
//! child executes.

use std::collections::BTreeSet;

use crate::budget::{Amounts, Budget, BudgetKind, OnExhausted};
use crate::event::Fact;
use crate::ids::StepIndex;
use crate::run::Run;
use crate::run::machine::spending::Shortfall;
use crate::run::state::children::Grant;
use crate::time::Timestamp;

/// Children run side by side, so their times do not add up.
fn without_time(mut amounts: Amounts) -> Amounts {
    amounts[BudgetKind::Time] = 0;
    amounts
}

impl Run {
    /// The budget for the child of a step. `spent` is what that child had spent before it was retried.
    pub(super) fn grant(
        &self,
        step: StepIndex,
        spent: Amounts,
        now: Timestamp,
    ) -> Result<Budget, Shortfall> {
        let Some(innermost) = self
            .budget_owners(step)
            .find_map(|owner| self.budget(owner))
        else {
            return Ok(Budget::default());
        };
        let on_exhausted = innermost.on_exhausted();
        // A child with a budget of zero could not ask for more, so the parent asks first.
        let least = u64::from(on_exhausted == OnExhausted::Ask);
        let share = |kind| self.share(step, kind, now).map(|share| share.max(least));
        let need =
            without_time(Budget::of(share, None).amounts()).plus(Amounts::of(BudgetKind::Time, 1));
        match self.shortfall(step, need, now) {
            Some(short) => Err(short),
            None => Ok(Budget::of(
                |kind| Some(share(kind)?.saturating_add(spent[kind])),
                Some(on_exhausted),
            )),
        }
    }

    /// The child's share of one limit. All steps in progress get equal shares, unless the step has a limit of its own.
    fn share(&self, step: StepIndex, kind: BudgetKind, now: Timestamp) -> Option<u64> {
        let limit = |owner| self.budget(owner)?.limit(kind);
        let is_whole = kind == BudgetKind::Time || limit(Some(step)).is_some();
        let shares = self.budget_owners(step).filter_map(|owner| {
            let left = limit(owner)?.saturating_sub(
                self.facts
                    .ledger
                    .account(owner)
                    .spent_at(self.budget_time(now))[kind],
            );
            let share = if is_whole {
                left
            } else {
                self.part_of_rest(step, owner, left)
            };
            Some(share.max(left.min(1)))
        });
        shares.min()
    }

    /// Divides what is `left` among the steps under a budget that work, wait or are about to start. Slices count by
    /// their items.
    fn part_of_rest(&self, step: StepIndex, owner: Option<StepIndex>, left: u64) -> u64 {
        let timed = self
            .facts
            .agenda
            .timers
            .iter()
            .chain(&self.facts.agenda.deadlines)
            .map(|(_, step)| step);
        let starting = self
            .facts
            .agenda
            .unsettled
            .iter()
            .chain(&self.facts.agenda.ready)
            .chain(&self.facts.agenda.held);
        let steps: BTreeSet<_> = starting
            .chain(timed)
            .chain(self.facts.agenda.asking.keys())
            .chain(&self.facts.children.open)
            .copied()
            .collect();
        let inside = steps.into_iter().filter(|step| {
            !self.facts.groups.contains_key(step)
                && owner.is_none_or(|owner| self.facts.graph.is_inside(*step, owner))
        });
        let items = |step| {
            self.items_in(self.facts.graph.part_of(step))
                .map(|(items, _)| u128::from(items.max(1)))
        };
        let own = items(step).unwrap_or(1);
        let calls = if owner.is_none() {
            self.facts.calls.running as u128
        } else {
            0
        };
        let all = inside.map(|step| items(step).unwrap_or(own)).sum::<u128>() + calls * own;
        u64::try_from(u128::from(left) * own / all.max(own)).unwrap_or(left)
    }

    /// The fold of a new grant.
    pub(super) fn reserve_grant(
        &mut self,
        step: StepIndex,
        budget: Budget,
        spent: Amounts,
        at: Timestamp,
    ) -> Grant {
        let reserved = without_time(budget.amounts().minus(spent));
        self.charge(step, at, |account| {
            account.reserved = account.reserved.plus(reserved)
        });
        let clocks = self
            .budget_owners(step)
            .map(|owner| self.facts.ledger.account(owner).spent[BudgetKind::Time])
            .collect();
        Grant {
            budget,
            spent,
            clocks,
        }
    }

    /// The fold of the end of a child. Where it has not `reported` an amount, the whole grant is spent.
    pub(super) fn settle_grant(
        &mut self,
        step: StepIndex,
        grant: &mut Grant,
        reported: Budget,
        at: Timestamp,
    ) {
        let total = reported.or(&grant.budget);
        let (reserved, more) = (
            without_time(grant.budget.amounts().minus(grant.spent)),
            total.amounts().minus(grant.spent),
        );
        let owners: Vec<_> = self.budget_owners(step).zip(&grant.clocks).collect();
        for (owner, clock) in owners {
            self.charge_account(owner, at, |account| {
                account.reserved = account.reserved.minus(reserved);
                account.spent = account.spent.plus(without_time(more));
                let time = &mut account.spent[BudgetKind::Time];
                *time = clock.saturating_add(more[BudgetKind::Time]).max(*time);
                account.is_unpriced |= total.limit(BudgetKind::Usd).is_none();
            });
        }
        grant.spent = grant.spent.plus(more);
    }

    /// The `budget_exhausted` event for a child that failed because its grant ran out. It names the limit of which the
    /// child `spent` the largest share.
    pub(super) fn grant_exhausted(
        &self,
        step: StepIndex,
        grant: &Grant,
        spent: Budget,
    ) -> Option<Fact> {
        let used = |kind| {
            Some((
                kind,
                (u128::from(spent.amounts()[kind]) + 1) * 1_000
                    / (u128::from(grant.budget.limit(kind)?) + 1),
            ))
        };
        let (kind, _) = BudgetKind::ALL
            .into_iter()
            .filter_map(used)
            .max_by_key(|(_, used)| *used)?;
        let left = |owner| {
            Some((
                owner,
                self.budget(owner)?
                    .limit(kind)?
                    .saturating_sub(self.facts.ledger.account(owner).spent[kind]),
            ))
        };
        let (owner, _) = self
            .budget_owners(step)
            .filter_map(left)
            .min_by_key(|(_, left)| *left)?;
        Some(self.exhaustion(step, owner, kind, OnExhausted::Fail))
    }
}
