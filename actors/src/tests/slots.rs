//! The node's queue for slots, with a recipient that only keeps what it gets.

use std::sync::Mutex;

use crane_core::Timestamp;
use crane_core::tenant::{Share, Tenant};

use super::*;
use crate::admission::slots::{Need, Rank, Recipient, RunPermit, Slots, Wish};

/// The slots of a node without runs, and who has got them.
pub(crate) struct Granted {
    pub(crate) slots: Arc<Slots>,
    permits: Arc<Mutex<Vec<(RunId, RunPermit)>>>,
}

impl Granted {
    pub(crate) async fn of(active_runs: usize, has_tenants: bool) -> Self {
        let node = super::fairness::node(active_runs, 0, has_tenants).await;
        Self {
            slots: node.runtime.services().admission.slots.clone(),
            permits: Arc::default(),
        }
    }

    pub(crate) fn recipient(&self) -> Recipient {
        let permits = self.permits.clone();
        Arc::new(move |run, permit| permits.lock().unwrap().push((run, permit)))
    }

    /// The runs that have a slot, in the order in which they got it.
    pub(crate) fn runs(&self) -> Vec<RunId> {
        let permits = self.permits.lock().unwrap();
        permits.iter().map(|(run, _)| *run).collect()
    }

    fn wait(&self, number: u64, wish: Wish) {
        self.slots.wait(run(number), wish, &self.recipient());
    }

    fn end_oldest(&self) {
        let permit = self.permits.lock().unwrap().remove(0);
        drop(permit);
    }
}

pub(crate) fn run(number: u64) -> RunId {
    RunId::from_time(number, [0; 10])
}

pub(crate) fn wish(rank: Rank, since: i64) -> Wish {
    Wish {
        need: Need::Resume,
        share: Share::default(),
        rank,
        since: Timestamp(since),
    }
}

fn wish_of(tenant: &str) -> Wish {
    let mut wish = wish(Rank::Usual, 0);
    wish.share.tenant = Tenant::new(tenant);
    wish
}

#[tokio::test]
async fn slots_go_to_runs_that_were_under_way_and_then_by_age() {
    let granted = Granted::of(4, false).await;
    let held_back = granted.slots.hold_back();
    for age in (0..10).rev() {
        let need = Need::Start;
        let wish = wish(Rank::Usual, age);
        granted.wait(age.unsigned_abs(), Wish { need, ..wish });
    }
    granted.wait(50, wish(Rank::UnderWay, 50));
    granted.wait(60, wish(Rank::UnderWay, 60));
    drop(held_back);
    assert_eq!(granted.runs(), [50, 60, 0, 1].map(run));
    assert!(granted.slots.is_full());
}

#[tokio::test]
async fn more_slots_than_runs_leave_the_rest_free() {
    let granted = Granted::of(9, false).await;
    granted.wait(1, wish(Rank::UnderWay, 2));
    assert_eq!((granted.runs(), granted.slots.taken()), (vec![run(1)], 1));
}

#[tokio::test]
async fn keeps_a_tenth_from_a_flood_only_on_a_node_with_tenants() {
    for (has_tenants, most) in [(false, 200), (true, 180)] {
        let granted = Granted::of(200, has_tenants).await;
        let flood = if has_tenants {
            wish_of("flood")
        } else {
            wish(Rank::Usual, 0)
        };
        (0..300).for_each(|number| granted.wait(number, flood.clone()));
        assert_eq!(granted.slots.taken(), most);
        assert!(granted.slots.is_short());
        granted.end_oldest();
        assert_eq!(granted.runs().last(), Some(&run(most as u64)));
        let take = || granted.slots.try_take(Need::Start, &wish_of("other").share);
        let taken = [take(), take(), take()];
        let expected = [has_tenants, has_tenants, false];
        assert_eq!(taken.each_ref().map(Option::is_some), expected);
    }
}

#[tokio::test]
async fn counts_a_slot_for_the_tenant_that_its_run_turns_out_to_have() {
    let granted = Granted::of(9, true).await;
    let mut permit = granted.slots.try_take(Need::Resume, &Share::default());
    permit.as_mut().unwrap().assign(&Tenant::new("acme"));
    let active = || {
        let mut loads = crate::admission::Loads::new(START);
        granted.slots.add_load(&mut loads);
        let loads = loads.by_tenant.into_iter();
        Vec::from_iter(loads.map(|(tenant, load)| (tenant, load.active_runs)))
    };
    assert_eq!(active(), [(Tenant::new("acme"), 1)]);
    drop(permit);
    assert_eq!((active(), granted.slots.taken()), (Vec::new(), 0));
}

#[tokio::test]
async fn passes_a_slot_along_any_number_of_runs_whose_shard_is_gone() {
    let granted = Granted::of(1, false).await;
    granted.wait(0, wish(Rank::Usual, 0));
    let gone: Recipient = Arc::new(|_, permit| drop(permit));
    for number in 1..20_000 {
        granted.slots.wait(run(number), wish(Rank::Usual, 0), &gone);
    }
    granted.wait(20_000, wish(Rank::Usual, 0));
    granted.end_oldest();
    assert_eq!(granted.runs(), [run(20_000)]);
}
