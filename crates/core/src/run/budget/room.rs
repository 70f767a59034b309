//! Tries again to start the calls that are waiting for room in a budget. Suppose that a budget has $1 left, and a
//! model call in progress has reserved $0.80 of it. A second call that needs $0.50 is *held*: it waits before it
//! starts. If the first one ends up costing $0.10, the second now fits, and is started here.
//!
//! A child run's calls that wait for the parent's confirmation (see `machine/announce.rs`) are started here too.

use std::collections::BTreeSet;

use crate::ids::StepIndex;
use crate::run::machine::context::Context;
use crate::run::state::ledger::BudgetOwner;
use crate::run::{HeldFor, Run};

impl Run {
    /// Tries to start each held call that is not waiting for a person, as far as the run's limit on parallel calls
    /// allows.
    pub(in crate::run) fn start_held(&mut self, cx: &mut Context<'_>) {
        // Calls under the same budgets start in the order of their steps. Once one of them does not fit, the later
        // ones are skipped, or small calls could keep taking the room that a large one is waiting for.
        let mut blocked: BTreeSet<Vec<BudgetOwner>> = BTreeSet::new();
        for step in self.held_for_room().collect::<Vec<_>>() {
            let owners = self
                .budget_owners(step)
                .filter(|owner| self.budget(*owner).is_some())
                .collect();
            let is_next = match self.reason_of_hold(step) {
                Some(HeldFor::Room) => !blocked.contains(&owners),
                Some(HeldFor::Confirmation) => true,
                None => false,
            };
            if self.has_place(cx.limits, &cx.turn) && is_next {
                self.try_start(cx, step);
                // If the call is still held, it did not fit.
                blocked.extend(self.hold(step).map(|_| owners));
            }
        }
    }

    /// The held calls that are worth trying: those that wait for room, and those whose confirmation is no longer
    /// missing.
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

    /// Whether a held call may be able to start without a person's answer or the end of a child run. While that is so,
    /// the run is not idle.
    pub(in crate::run) fn may_get_room(&self) -> bool {
        if self.facts.agenda.held.is_empty() {
            return false;
        } else if self.facts.children.are_open() {
            // Children may have reserved the room, and their reports will wake the run. So only a call whose
            // confirmation has arrived counts.
            return self.is_confirmed()
                && self.held_for_room().any(|it| self.is_held_for_parent(it));
        }
        // A call under a budget about which a person is being asked has to wait for the answer.
        let asked: BTreeSet<BudgetOwner> =
            self.budget_questions().map(|(_, owner)| owner).collect();
        self.held_for_room()
            .any(|step| !self.budget_owners(step).any(|owner| asked.contains(&owner)))
    }
}
