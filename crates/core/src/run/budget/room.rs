//! Restarts calls that are *held* (kept from starting) because their budgets had no room. Calls in progress reserve
//! their estimated cost, so room can appear when one of them ends and costs less. A budget's *owner* is the step or the
//! run that has it, and a *place* is one of the run's slots for parallel calls.
//!
//! A child run's calls that wait for the parent's confirmation (see `machine/announce.rs`) are restarted here too.

use std::collections::BTreeSet;

use crate::ids::StepIndex;
use crate::run::machine::context::Context;
use crate::run::state::ledger::BudgetOwner;
use crate::run::{HeldFor, Run};

impl Run {
    /// Starts the calls that have room in their budgets by now. Under the same budgets they keep their order.
    pub(in crate::run) fn start_held(&mut self, cx: &mut Context<'_>) {
        let mut full: BTreeSet<Vec<BudgetOwner>> = BTreeSet::new();
        for step in self.held_for_room().collect::<Vec<_>>() {
            let owners = self
                .budget_owners(step)
                .filter(|owner| self.budget(*owner).is_some())
                .collect();
            let is_next = match self.reason_of_hold(step) {
                Some(HeldFor::Room) => !full.contains(&owners),
                Some(HeldFor::Confirmation) => true,
                None => false,
            };
            if self.has_place(cx.limits, &cx.turn) && is_next {
                self.try_start(cx, step);
                full.extend(self.hold(step).map(|_| owners));
            }
        }
    }

    fn held_for_room(&self) -> impl Iterator<Item = StepIndex> {
        self.facts
            .agenda
            .held
            .iter()
            .copied()
            .filter(|step| match self.reason_of_hold(*step) {
                Some(HeldFor::Room) => true,
                Some(HeldFor::Confirmation) => !self.lacks_confirmation(),
                None => false,
            })
    }

    /// Whether a held call may get room in its budgets without a person or a child run.
    pub(in crate::run) fn may_get_room(&self) -> bool {
        if self.facts.agenda.held.is_empty() {
            return false;
        } else if self.facts.children.are_open() {
            return self.is_confirmed()
                && self.held_for_room().any(|it| self.is_held_for_parent(it));
        }
        let asked: BTreeSet<BudgetOwner> =
            self.budget_questions().map(|(_, owner)| owner).collect();
        self.held_for_room()
            .any(|step| !self.budget_owners(step).any(|owner| asked.contains(&owner)))
    }
}
