//! What a provider counts of three nodes: never more than the cap, and little less while nothing goes wrong.

use super::world::{Call, LEASE, Lane, World};
use super::*;
use crate::tenant::Priority;

/// Whether more than `burst` + `per_second` x T calls have started in any time T.
fn exceeds_rate(calls: &[Call], per_second: i64, burst: i64) -> bool {
    let (mut level, mut last) = (burst * 1_000, 0);
    calls.iter().any(|call| {
        level = (level + (call.start - last) * per_second).min(burst * 1_000) - 1_000;
        last = call.start;
        level < 0
    })
}

fn most_at_once(calls: &[Call]) -> i64 {
    let ends = calls.iter().flat_map(|one| [(one.start, 1), (one.end, -1)]);
    let mut changes: Vec<(i64, i64)> = ends.collect();
    changes.sort_unstable();
    let counts = changes.iter().scan(0, |count, (_, change)| {
        *count += change;
        Some(*count)
    });
    counts.max().unwrap_or(0)
}

fn calls_of(world: &World, is_meant: impl Fn(&Lane) -> bool) -> Vec<Call> {
    let calls = world.calls.iter().copied();
    let calls = calls.filter(|call| is_meant(&world.lanes[call.lane]));
    calls.collect()
}

fn under(world: &World, cap: &str) -> Vec<Call> {
    calls_of(world, |lane| lane.subject.caps.contains(&cap.into()))
}

/// The caps that were exceeded in half a minute of kills, pauses, takeovers and lost messages.
fn exceeded(seed: u64, weaken: fn(&mut World)) -> Vec<&'static str> {
    let caps = json!({
        "rate": { "rate": "20/1s", "burst": 10 },
        "places": { "parallel": 5 },
        "own": { "parallel": 2, "per": "tenant" },
    });
    let lanes = (0..3).flat_map(|node| {
        [
            Lane::new(node, "a", &["rate"], 10),
            Lane::new(node, "a", &["own", "places", "rate"], 100),
            Lane::new(node, "b", &["places"], LEASE / 2),
        ]
    });
    let mut world = World::new(seed, caps, lanes.collect());
    world.trouble = seed % 3;
    weaken(&mut world);
    world.lanes.iter_mut().for_each(|lane| lane.backlog = 0);
    while world.now < 30_000 {
        let node = usize::try_from(world.draw(3)).unwrap();
        let (fault, millis) = (world.draw(24), world.draw(2 * LEASE));
        match fault {
            0 => world.take_over(),
            1 => world.pause(node, millis),
            2 => world.kill(node, millis),
            3 => {
                world.kill(node, millis);
                world.take_over();
            }
            _ => world.lanes[3 * node + usize::try_from(fault % 3).unwrap()].backlog += 25,
        }
        world.run(millis / 10);
    }
    // Afterwards every node gets its turns again, and no place has leaked.
    world.trouble = 0;
    world.lanes.iter_mut().for_each(|lane| lane.backlog = 0);
    world.run(4 * LEASE);
    let before = world.calls.len();
    (0..3).for_each(|node| world.lanes[3 * node + 2].backlog = 2);
    world.run(LEASE + 500);
    assert_eq!(world.calls.len() - before, 6, "seed {seed}");
    assert!(most_at_once(&world.calls[before..]) >= 5, "seed {seed}");
    let checks = [
        ("rate", exceeds_rate(&under(&world, "rate"), 20, 10)),
        ("places", most_at_once(&under(&world, "places")) > 5),
        ("own", most_at_once(&under(&world, "own")) > 2),
    ];
    let exceeded = checks.into_iter().filter(|(_, is_exceeded)| *is_exceeded);
    exceeded.map(|(cap, _)| cap).collect()
}

#[test]
#[ignore = "slow"]
fn no_cap_is_exceeded_while_nodes_and_owners_fail() {
    let seeds = std::env::var_os("CRANE_CAP_SEEDS");
    let seeds = seeds.map_or(4, |seeds| seeds.to_str().unwrap().parse().unwrap());
    for seed in 0..seeds {
        assert_eq!(exceeded(seed, |_| {}), Vec::<&str>::new(), "seed {seed}");
    }
}

#[test]
fn an_owner_that_ignores_its_past_exceeds_them() {
    let finds = |cap, weaken| (0..40).any(|seed| exceeded(seed, weaken).contains(&cap));
    let forgetful: fn(&mut World) = |world| world.ignores_takeovers = true;
    assert!(finds("rate", forgetful) && finds("places", forgetful));
    assert!(finds("places", |world| world.ignores_losses = true));
}

/// The calls of each lane in ten quiet seconds.
fn starts(caps: Value, lanes: Vec<Lane>) -> Vec<usize> {
    let mut world = World::new(1, caps, lanes);
    world.run(10_000);
    let count = |lane| world.calls.iter().filter(|call| call.lane == lane).count();
    (0..world.lanes.len()).map(count).collect()
}

#[test]
#[ignore = "slow"]
fn a_cap_is_used_almost_fully_wherever_the_calls_are() {
    for nodes in [1, 3] {
        let lanes = || (0..nodes).map(|node| Lane::new(node, "a", &["c"], 100));
        for (cap, possible) in [
            (json!({ "rate": "100/1s", "burst": 5 }), 1_005),
            (json!({ "rate": "2/1s", "burst": 1 }), 20),
            (json!({ "rate": "2000/1s", "burst": 100 }), 20_100),
        ] {
            let starts = starts(json!({ "c": cap }), lanes().collect());
            let all: usize = starts.iter().sum();
            assert!(all * 100 >= possible * 95, "{cap}: {starts:?}");
            assert!(starts.iter().all(|one| one * 4 >= all), "{starts:?}");
        }
        let mut world = World::new(1, json!({ "c": { "parallel": 4 } }), lanes().collect());
        world.run(10_000);
        let busy: i64 = world.calls.iter().map(|call| call.end - call.start).sum();
        assert!(busy >= 4 * 9_500, "{busy}");
    }
}

#[test]
fn tenants_share_a_cap_by_weight_and_runs_by_priority() {
    for cap in [
        json!({ "rate": "50/1s", "burst": 1 }),
        json!({ "parallel": 8 }),
    ] {
        let caps = json!({ "c": cap });
        let lane = |node, tenant| Lane::new(node, tenant, &["c"], 100);
        // Being on more nodes buys no larger share.
        let mut lanes = vec![lane(0, "heavy"), lane(1, "light"), lane(2, "light")];
        lanes[0].weight = 3;
        let got = starts(caps.clone(), lanes);
        let ratio = got[0] * 100 / (got[1] + got[2]);
        assert!((270..=330).contains(&ratio), "{cap}: {got:?}");

        let mut lanes = vec![lane(0, "a"), lane(1, "a")];
        lanes[0].priority = Priority::High;
        let got = starts(caps, lanes);
        assert!((3..5).contains(&(got[0] / got[1])), "{cap}: {got:?}");
    }
}

#[test]
fn a_call_under_two_caps_that_others_keep_full_gets_its_turns() {
    let caps = json!({ "x": { "parallel": 1 }, "y": { "parallel": 1 } });
    let lanes = vec![
        Lane::new(0, "a", &["x"], 50),
        Lane::new(1, "a", &["y"], 70),
        Lane::new(2, "a", &["x", "y"], 50),
    ];
    let got = starts(caps, lanes);
    assert!(got.iter().all(|starts| *starts >= 10), "{got:?}");
}
