//! A shard's runs that wait for one of the node's slots for active runs. Their order is that of the node's [`Slots`]. A
//! `Wish` is a run's request for a slot, and a `Ticket` finds that request in the node's queue.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;

use crane_core::RunId;

use crate::admission::places::Place;
use crate::admission::slots::{Rank, Recipient, Slots, Ticket, Wish};

/// The runs that wait for a slot of this shard. They leave the node's queue when this is dropped.
pub(super) struct Queue {
    slots: Arc<Slots>,
    recipient: Recipient,
    /// The waiting runs. A `Place` counts against the limit on pending runs, and runs that were woken have none.
    members: HashMap<RunId, (Ticket, Option<Place>)>,
}

impl Queue {
    pub(super) fn new(slots: Arc<Slots>, recipient: Recipient) -> Self {
        Self {
            slots,
            recipient,
            members: HashMap::new(),
        }
    }

    /// Adds a run. A run that is already waiting keeps its position.
    pub(super) fn push(&mut self, run: RunId, wish: Wish, place: Option<Place>) {
        let join = || (self.slots.wait(run, wish, &self.recipient), place);
        self.members.entry(run).or_insert_with(join);
    }

    /// Removes a run from the queue, and returns its request for a slot.
    pub(super) fn remove(&mut self, run: RunId) -> Option<Wish> {
        let (ticket, _) = self.members.remove(&run)?;
        self.slots.withdraw(&ticket);
        Some(ticket.wish)
    }

    /// Takes out every run for which `leaves` is true, and returns those of them that had begun.
    pub(super) fn remove_all(&mut self, leaves: impl Fn(RunId) -> bool) -> Vec<RunId> {
        let mut hot = Vec::new();
        for (run, (ticket, _)) in self.members.extract_if(|run, _| leaves(*run)) {
            self.slots.withdraw(&ticket);
            hot.extend((ticket.wish.rank < Rank::Usual).then_some(run));
        }
        hot
    }

    pub(super) fn contains(&self, run: RunId) -> bool {
        self.members.contains_key(&run)
    }

    pub(super) fn len(&self) -> usize {
        self.members.len()
    }
}

impl Drop for Queue {
    fn drop(&mut self) {
        self.remove_all(|_| true);
    }
}

impl fmt::Debug for Queue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Queue({} runs)", self.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::slots::{Granted, run, wish};

    fn queue(granted: &Granted) -> Queue {
        Queue::new(granted.slots.clone(), granted.recipient())
    }

    #[tokio::test]
    async fn hot_runs_come_first_and_each_run_once() {
        let granted = Granted::of(9, false).await;
        let (held_back, mut queue) = (granted.slots.hold_back(), queue(&granted));
        queue.push(run(1), wish(Rank::Usual, 0), None);
        queue.push(run(2), wish(Rank::Usual, 0), None);
        queue.push(run(3), wish(Rank::Hot, 0), None);
        queue.push(run(4), wish(Rank::UnderWay, 0), None);
        queue.push(run(3), wish(Rank::Usual, 0), None);
        queue.push(run(1), wish(Rank::Usual, 0), None);
        queue.remove(run(2));
        assert!(!queue.contains(run(2)));
        assert_eq!(queue.len(), 3);
        drop(held_back);
        assert_eq!(granted.runs(), [run(3), run(4), run(1)]);
    }

    #[tokio::test]
    async fn all_that_leave_are_gone_and_those_that_had_begun_are_named() {
        let granted = Granted::of(9, false).await;
        let (held_back, mut queue) = (granted.slots.hold_back(), queue(&granted));
        queue.push(run(1), wish(Rank::Usual, 0), None);
        queue.push(run(2), wish(Rank::Hot, 0), None);
        queue.push(run(3), wish(Rank::Hot, 0), None);
        queue.push(run(4), wish(Rank::UnderWay, 0), None);
        let mut begun = queue.remove_all(|id| id != run(3));
        begun.sort();
        assert_eq!(begun, [run(2), run(4)]);
        drop(held_back);
        assert_eq!((granted.runs(), queue.len()), (vec![run(3)], 1));
    }
}
