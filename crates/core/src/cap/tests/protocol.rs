//! One holder and its owner, message by message.

use super::*;
use crate::tenant::Priority;
use crate::{Epoch, NodeName, ShardId};

struct Pair {
    holder: Holder,
    owner: Owner,
}

impl Pair {
    fn new(caps: &Value, is_inherited: bool) -> Self {
        let mut owner = Owner::new(Epoch(1), at(0));
        owner.observe(Surroundings::default());
        owner.define(rules(caps, is_inherited), at(0));
        let holder = Holder::new(1);
        Self { holder, owner }
    }

    fn want(&mut self, subject: &Subject, tokens: u64, millis: i64) -> ClaimId {
        let demand = Demand {
            tokens,
            priority: Priority::Normal,
            weight: 1,
            is_remote: false,
        };
        let claim = self.holder.claim(subject);
        self.holder.want(claim, demand, at(millis));
        claim
    }

    fn exchange(&mut self, millis: i64) {
        let report = self.holder.report(at(millis));
        let reply = self.owner.exchange(report, at(millis));
        self.holder.accept(reply, at(millis));
    }

    /// Asks for a grant and uses it.
    fn start(&mut self, subject: &Subject, tokens: u64, millis: i64) -> Result<Taken, Obstacle> {
        let claim = self.want(subject, tokens, millis);
        self.exchange(millis);
        let taken = self.holder.take(claim, tokens, at(millis));
        self.exchange(millis);
        taken.ok_or_else(|| self.holder.obstacle(subject).unwrap())
    }

    /// How many calls can start at this time.
    fn burst(&mut self, subject: &Subject, millis: i64) -> usize {
        let starts = (0..100).take_while(|_| self.start(subject, 0, millis).is_ok());
        starts.count()
    }
}

#[test]
fn a_new_cap_starts_full_and_an_inherited_one_empty() {
    let caps = json!({ "c": { "rate": "1/1s", "burst": 5, "per": "tenant" } });
    let (a, b) = (subject("a", &["c"]), subject("b", &["c"]));
    let mut new = Pair::new(&caps, false);
    assert_eq!((new.burst(&a, 0), new.burst(&b, 0)), (5, 5));
    let mut inherited = Pair::new(&caps, true);
    let obstacle = inherited.start(&a, 0, 0).unwrap_err();
    assert_eq!(obstacle.to_string(), "the cap \"c\" is at its rate");
    assert_eq!(obstacle.until, Some(at(1_100)));
    assert_eq!(inherited.burst(&b, 3_100), 3);
}

#[test]
fn a_changed_cap_keeps_its_bucket_and_its_places() {
    let a = subject("a", &["c"]);
    let mut pair = Pair::new(&json!({ "c": { "rate": "3/1h", "burst": 3 } }), false);
    assert_eq!(pair.burst(&a, 0), 3);
    let faster = json!({ "c": { "rate": "1/1s", "burst": 50, "parallel": 5 } });
    pair.owner.define(rules(&faster, false), at(0));
    assert_eq!(pair.burst(&a, 0), 0);
    assert_eq!(pair.burst(&a, 9_000), 2);
    assert_eq!(pair.owner.usage()["c"].running, 5);
}

#[test]
fn a_call_that_one_cap_refuses_takes_nothing_from_another() {
    let caps = json!({ "one": { "parallel": 1 }, "rate": { "rate": "1/1h", "burst": 3 } });
    let (both, mut pair) = (subject("a", &["one", "rate"]), Pair::new(&caps, false));
    assert_eq!(pair.burst(&both, 0), 1);
    let obstacle = pair.holder.obstacle(&both).unwrap();
    assert_eq!(
        (&*obstacle.cap, obstacle.shortage),
        ("one", Shortage::Places)
    );
    assert_eq!(pair.burst(&subject("a", &["rate"]), 0), 2);
}

#[test]
fn tokens_go_into_debt_by_one_call_and_are_settled_at_its_end() {
    let a = subject("a", &["c"]);
    let mut pair = Pair::new(&json!({ "c": { "tokens": "100/1s" } }), false);
    let large = pair.start(&a, 1_000, 0).unwrap();
    let obstacle = pair.start(&a, 10, 0).unwrap_err();
    assert_eq!(obstacle.shortage, Shortage::Tokens);
    assert_eq!(obstacle.until, Some(at(9_010)));
    pair.holder.release(large, Some(300));
    assert_eq!(pair.start(&a, 10, 0).unwrap_err().until, Some(at(2_010)));
    let small = pair.start(&a, 10, 2_010).unwrap();
    pair.holder.release(small, Some(500));
    assert_eq!(
        pair.start(&a, 10, 2_010).unwrap_err().until,
        Some(at(7_010))
    );
}

#[test]
fn a_grant_that_arrives_late_is_not_used_and_goes_back() {
    let a = subject("a", &["c"]);
    for (arrival, is_used) in [(99, true), (100, false)] {
        let mut pair = Pair::new(&json!({ "c": { "rate": "1/1h" } }), false);
        let claim = pair.want(&a, 0, 0);
        let reply = pair.owner.exchange(pair.holder.report(at(0)), at(1));
        pair.holder.accept(reply, at(arrival));
        assert_eq!(pair.holder.take(claim, 0, at(arrival)).is_some(), is_used);
        assert_eq!(pair.start(&a, 0, 101).is_ok(), !is_used);
    }
}

#[test]
fn a_bucket_does_not_fill_up_behind_a_grant_that_is_still_open() {
    let mut pair = Pair::new(&json!({ "c": { "rate": "1000/1s", "burst": 1 } }), false);
    let held = pair.want(&subject("a", &["c"]), 0, 0);
    pair.exchange(0);
    assert!(pair.start(&subject("b", &["c"]), 0, 90).is_err());
    assert!(pair.holder.take(held, 0, at(90)).is_some());
}

#[test]
fn an_adopted_call_counts_until_some_time_after_its_hand_over() {
    let a = subject("a", &["c"]);
    let mut pair = Pair::new(&json!({ "c": { "parallel": 1 } }), false);
    let adopted = pair.holder.adopt(&a);
    pair.holder.hand_over(adopted, at(0));
    assert_eq!((pair.burst(&a, 4_999), pair.burst(&a, 5_000)), (0, 1));
}

#[test]
#[ignore = "slow"]
fn ten_thousand_tenants_wait_at_their_own_caps_without_delaying_another() {
    let caps = json!({ "own": { "parallel": 1, "per": "tenant" }, "all": { "parallel": 10_001 } });
    let mut pair = Pair::new(&caps, false);
    for tenant in 0..10_000 {
        let subject = subject(&tenant.to_string(), &["all", "own"]);
        pair.holder.adopt(&subject);
        pair.want(&subject, 0, 0);
    }
    assert_eq!(pair.burst(&subject("late", &["all", "own"]), 0), 1);
    assert_eq!(pair.owner.usage()["own"].waiting_tenants, 10_001);
}

#[test]
fn a_call_with_a_lent_place_passes_those_that_wait_for_one_and_keeps_to_the_rate() {
    let caps =
        json!({ "c": { "parallel": 1, "rate": "1/1s", "burst": 2 }, "d": { "parallel": 1 } });
    let (mut pair, own) = (Pair::new(&caps, false), subject("a", &["c"]));
    let borrow = |pair: &mut Pair, caps: &[&str], millis| {
        let borrower = pair.holder.borrowing(subject("a", caps), &["c".into()]);
        let started = pair.start(&borrower, 0, millis);
        started.map(drop).map_err(|obstacle| obstacle.to_string())
    };
    pair.start(&own, 0, 0).unwrap();
    assert_eq!(
        pair.start(&own, 0, 0).unwrap_err().shortage,
        Shortage::Places
    );
    assert_eq!(borrow(&mut pair, &["c", "d"], 0), Ok(()));
    let slow = borrow(&mut pair, &["c"], 0).unwrap_err();
    assert_eq!(slow, "the cap \"c\" is at its rate");
    assert_eq!(borrow(&mut pair, &["c"], 1_000), Ok(()));
    let full = borrow(&mut pair, &["c", "d"], 9_000).unwrap_err();
    assert_eq!(full, "the cap \"d\" is at its limit of parallel calls");
    assert_eq!(pair.owner.usage()["c"].running, 1);
}

#[test]
fn the_place_of_a_dead_node_is_granted_once_its_shard_is_counted_again() {
    // A node of an earlier release names no shards, so nothing waits for them.
    for is_mixed in [false, true] {
        let a = subject("a", &["c"]);
        let mut pair = Pair::new(&json!({ "c": { "parallel": 1 } }), false);
        for shard in (1..crate::ids::SHARD_COUNT).filter(|_| !is_mixed) {
            pair.holder.count_shard(ShardId(shard), Epoch(1));
        }
        let mut dead = Holder::of_shards(2);
        dead.count_shard(ShardId(0), Epoch(1));
        dead.adopt(&a);
        let mut report = dead.report(at(0));
        report.node = Some(NodeName::new("dead"));
        pair.owner.exchange(report, at(0));
        assert_eq!(pair.burst(&a, 0), 0);
        pair.exchange(9_000);
        assert_eq!(pair.burst(&a, 9_001), usize::from(is_mixed));
        pair.holder.count_shard(ShardId(0), Epoch(2));
        assert_eq!(pair.burst(&a, 9_002), usize::from(!is_mixed));
    }
}
