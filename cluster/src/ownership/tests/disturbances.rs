//! Random disturbances: at every moment at most one node acts for a shard; afterwards all shards are
//! served again.

use std::time::Duration;

use proptest::prelude::*;

use super::TTL;
use super::world::World;
use crate::ownership::protocol::{Event, Phase};
use crane_core::NodeName;

const NAMES: [&str; 4] = ["a", "b", "c", "d"];

/// One thing that goes wrong, or right again.
fn disturb(world: &mut World) {
    let name = NAMES[usize::try_from(world.random.below(4)).unwrap_or(0)];
    let restart = !world.node(name).running;
    match world.random.below(8) {
        0 if !restart => world.kill(name),
        0 | 1 if restart => world.start(name),
        1 | 2 => {
            let paused = &mut world.node(name).paused;
            *paused = !*paused;
        }
        3 => {
            let cut = &mut world.node(name).cut;
            *cut = !*cut;
        }
        4 => {
            let ill = &mut world.node(name).ill;
            *ill = !*ill;
        }
        5 => world.store_down = !world.store_down,
        6 => world.send(Duration::ZERO, NodeName::new(name), Event::Drain),
        _ => {}
    }
}

fn mend(world: &mut World) {
    world.store_down = false;
    world.lost_answers = 0;
    world.lost_messages = 0;
    world.forget_drains();
    for name in NAMES {
        let node = world.node(name);
        node.paused = false;
        node.cut = false;
        node.ill = false;
        let gone = !node.running || node.machine.phase() >= Phase::Draining;
        if gone {
            world.kill(name);
            world.start(name);
        }
    }
}

fn survive(seed: u64, rounds: usize) {
    let mut world = World::new(8, seed);
    world.evidence = seed.is_multiple_of(2);
    world.lost_answers = world.random.below(30);
    world.lost_messages = world.random.below(50);
    for name in NAMES {
        world.start(name);
    }
    for _ in 0..rounds {
        let pause = Duration::from_millis(100 * world.random.below(40));
        world.run(pause);
        disturb(&mut world);
    }
    mend(&mut world);
    world.run_until(TTL * 40, World::settled);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]

    #[test]
    #[ignore = "slow"]
    fn at_most_one_node_acts_for_a_shard(seed in any::<u64>()) {
        survive(seed, 40);
    }
}

#[test]
fn keeps_a_shard_closed_when_the_reply_to_its_handover_is_lost() {
    // Found by the test above: the next owner went away in between.
    survive(6_017_442_251_758_269_560, 40);
}

#[test]
#[should_panic(expected = "acts for")]
fn a_host_that_ignores_its_lease_is_found_out() {
    // The negative control of the check that the world makes at each step.
    let mut world = World::new(8, 5);
    for name in ["a", "b"] {
        world.start(name);
    }
    world.run_until(Duration::from_secs(60), World::settled);
    world.node("a").reckless = true;
    world.node("a").cut = true;
    world.run(TTL * 4);
}
