//! The shares that a queue gives, counted over many turns.

use std::collections::{BTreeMap, BTreeSet};

use super::{FairQueue, Scarce, has_room};
use crate::tenant::{Priority, Share, Tenant};

fn share(tenant: &str, priority: Priority) -> Share {
    let tenant = Tenant::new(tenant);
    Share { tenant, priority }
}

fn normal(tenant: &str) -> Share {
    share(tenant, Priority::Normal)
}

/// A queue in front of some places. The value of an entry is the time that it holds its place, and also its cost.
#[derive(Default)]
struct Rig {
    queue: FairQueue<u8, u64, u64>,
    weights: BTreeMap<Tenant, u32>,
    arrivals: u64,
    /// The calls in progress, by their end.
    running: BTreeSet<(u64, u64, u8, Tenant)>,
    now: u64,
    counts_cost: bool,
}

impl Rig {
    fn weight(&self, share: &Share) -> u32 {
        self.weights.get(&share.tenant).copied().unwrap_or(1)
    }

    fn add(&mut self, lane: u8, share: &Share, count: usize, length: u64) {
        for _ in 0..count {
            self.arrivals += 1;
            let weight = self.weight(share);
            self.queue.push(&lane, share, weight, self.arrivals, length);
        }
    }

    /// Gives out so many turns, each as soon as one of the places is free.
    fn serve(&mut self, places: usize, turns: usize) -> Vec<Share> {
        let mut served = Vec::new();
        for _ in 0..turns {
            if self.running.len() == places {
                let (end, _, lane, tenant) = self.running.pop_first().unwrap();
                self.now = end;
                self.queue.release(&lane, &tenant);
            }
            let turn = self.queue.next().unwrap();
            let (lane, share) = (turn.lane, turn.share);
            let length = self.queue.remove(&lane, &share, &turn.key).unwrap();
            let cost = if self.counts_cost { length } else { 1 };
            self.queue.charge(&lane, &share, self.weight(&share), cost);
            self.queue.hold(&lane, &share.tenant);
            let call = (self.now + length, turn.key, lane, share.tenant.clone());
            self.running.insert(call);
            served.push(share);
        }
        served
    }
}

fn count(served: &[Share], share: &Share) -> usize {
    served.iter().filter(|other| *other == share).count()
}

#[track_caller]
fn assert_ratio(served: &[Share], (one, other): (&Share, &Share), expected: f64) {
    let ratio = count(served, one) as f64 / count(served, other) as f64;
    assert!((ratio / expected - 1.0).abs() < 0.1, "{ratio}");
}

#[test]
fn serves_one_share_in_the_order_of_its_keys_across_lanes() {
    let mut queue = FairQueue::default();
    let share = Share::default();
    for (lane, key) in [(1, 3), (0, 2), (1, 1), (0, 4)] {
        queue.push(&lane, &share, 1, key, ());
    }
    for key in 1..=4 {
        let turn = queue.next().unwrap();
        assert_eq!(turn.key, key);
        queue.remove(&turn.lane, &share, &key).unwrap();
        queue.charge(&turn.lane, &share, 1, 1);
    }
    assert!(queue.is_empty() && queue.next().is_none());
}

#[test]
fn gives_another_tenant_one_of_the_next_two_places_behind_a_flood() {
    let (flood, other) = (normal("flood"), normal("other"));
    for (places, backlog) in [(1, 1_000), (8, 100_000)] {
        let mut rig = Rig::default();
        rig.add(0, &flood, backlog, 10);
        for lane in [0, 1, 0, 1] {
            rig.serve(places, 50);
            rig.add(lane, &other, 1, 10);
            assert!(rig.serve(places, 2).contains(&other), "{places} {lane}");
        }
    }
}

#[test]
fn divides_any_number_of_places_by_weight() {
    let (heavy, light) = (normal("heavy"), normal("light"));
    for places in [1, 2, 3, 5, 8, 10, 33, 101] {
        for lane in [0, 1] {
            let mut rig = Rig::default();
            rig.weights.insert(heavy.tenant.clone(), 3);
            rig.add(0, &light, 500, 10);
            rig.add(lane, &heavy, 500, 10);
            assert_ratio(&rig.serve(places, 500), (&heavy, &light), 3.0);
        }
    }
}

#[test]
fn gives_long_calls_no_more_places_than_short_ones() {
    let (long, short) = (normal("long"), normal("short"));
    let mut rig = Rig::default();
    rig.add(0, &long, 1_000, 100);
    rig.add(0, &short, 2_000, 10);
    assert_ratio(&rig.serve(8, 1_100), (&short, &long), 10.0);
}

#[test]
fn divides_a_rate_by_cost() {
    let (large, small) = (normal("large"), normal("small"));
    let mut rig = Rig {
        counts_cost: true,
        ..Rig::default()
    };
    rig.add(0, &large, 1_000, 5_000);
    rig.add(0, &small, 1_000, 1_000);
    rig.queue.set_scarce(&0, Scarce::Rate);
    assert_ratio(&rig.serve(usize::MAX, 600), (&small, &large), 5.0);
}

#[test]
fn remembers_the_use_of_a_tenant_between_its_calls() {
    let (large, small) = (normal("large"), normal("small"));
    let mut rig = Rig {
        counts_cost: true,
        ..Rig::default()
    };
    rig.add(0, &small, 1_000, 1_000);
    rig.queue.set_scarce(&0, Scarce::Rate);
    let mut served = Vec::new();
    for _ in 0..600 {
        let missing = 1 - rig.queue.waiting(&large.tenant);
        rig.add(0, &large, missing, 5_000);
        served.extend(rig.serve(1, 1));
    }
    assert_ratio(&served, (&small, &large), 5.0);
}

#[test]
fn gives_nothing_for_idle_time() {
    let (early, late) = (normal("early"), normal("late"));
    let mut rig = Rig::default();
    rig.add(0, &late, 1, 1);
    rig.add(0, &early, 2_000, 1);
    rig.queue.set_scarce(&0, Scarce::Rate);
    rig.serve(1, 1_000);
    rig.add(0, &late, 100, 1);
    assert_eq!(count(&rig.serve(1, 20), &late), 10);
}

#[test]
fn applies_a_new_weight_to_the_backlog() {
    let (raised, other) = (normal("raised"), normal("other"));
    let mut rig = Rig::default();
    rig.add(0, &raised, 1_000, 10);
    rig.add(0, &other, 1_000, 10);
    assert_ratio(&rig.serve(4, 200), (&raised, &other), 1.0);
    rig.weights.insert(raised.tenant.clone(), 3);
    assert_ratio(&rig.serve(4, 400), (&raised, &other), 3.0);
}

#[test]
fn gives_priorities_their_turns_within_a_tenant_only() {
    let shares = Priority::ALL.map(|priority| share("mixed", priority));
    for lanes in [[0, 0, 0], [0, 1, 2]] {
        let mut rig = Rig::default();
        for (share, lane) in shares.iter().zip(lanes).rev() {
            rig.add(lane, share, 500, 1);
        }
        let served = rig.serve(1, 210);
        assert_eq!(count(&served[..4], &shares[0]), 4);
        let counts = shares.each_ref().map(|share| count(&served, share));
        assert_eq!(counts, [160, 40, 10]);
        let other = share("other", Priority::Low);
        rig.add(3, &other, 100, 1);
        assert_eq!(count(&rig.serve(1, 100), &other), 50);
    }
}

#[test]
fn gives_turns_to_a_tenant_that_is_busy_in_other_lanes() {
    let (flood, busy) = (normal("flood"), normal("busy"));
    let mut rig = Rig::default();
    rig.add(0, &flood, 1_000, 1);
    rig.add(1, &busy, 1_000, 1);
    let mut served = Vec::new();
    for _ in 0..200 {
        rig.queue.hold(&2, &busy.tenant);
        (0..3).for_each(|_| rig.queue.charge(&2, &busy, 1, 1));
        served.extend(rig.serve(4, 1));
    }
    assert_ratio(&served, (&busy, &flood), 1.0);
}

#[test]
fn skips_parked_tenants_other_lanes_and_refused_entries() {
    let (first, second) = (normal("first"), normal("second"));
    let mut rig = Rig::default();
    rig.add(0, &first, 2, 1);
    rig.add(0, &second, 1, 1);
    rig.add(1, &first, 1, 1);
    let next = |rig: &Rig, lane: u8, above: u64| {
        let turn = rig.queue.next_in([&lane], |_, key, _| *key > above);
        turn.map(|turn| turn.key)
    };
    assert_eq!(
        [0, 1, 2, 3].map(|above| next(&rig, 0, above)),
        [Some(1), Some(2), Some(3), None]
    );
    rig.queue.park(&0, &first.tenant);
    assert_eq!((next(&rig, 0, 0), next(&rig, 1, 0)), (Some(3), Some(4)));
    rig.queue.unpark(&0, &first.tenant);
    assert_eq!(next(&rig, 0, 0), Some(1));
}

#[test]
fn looks_at_few_entries_among_many_tenants_and_serves_each_once() {
    let mut rig = Rig::default();
    for number in 0..10_000 {
        rig.add(0, &normal(&number.to_string()), 2, 1);
    }
    let mut looks = 0;
    rig.queue.next_in([&0], |_, _, _| {
        looks += 1;
        true
    });
    assert_eq!(looks, 1);
    let served: BTreeSet<_> = rig.serve(8, 10_000).into_iter().collect();
    assert_eq!(served.len(), 10_000);
}

#[test]
fn keeps_the_last_tenth_for_tenants_with_less_than_a_hundredth() {
    assert!(has_room(1_000, 899, 899) && !has_room(1_000, 900, 900));
    assert!(has_room(1_000, 999, 9) && !has_room(1_000, 999, 10));
    assert!(!has_room(1_000, 1_000, 0));
    assert!(has_room(50, 45, 0) && !has_room(50, 45, 1));
    assert!(has_room(9, 8, 8) && !has_room(9, 9, 0));
}
