//! All disturbances of a cluster in turn, while runs are in progress.

use std::time::{Duration, Instant};

use crate::families::Families;
use crate::fleet::{Fleet, Shape, Store};
use crate::load::{Kind, Load, Observed};
use crate::nemesis::{Act, Nemesis};
use crate::starting::Starters;
use crate::system::{self, Random};
use crate::threads::Threads;
use crate::workflows::Workflows;
use crate::{checker, copies, strangers};

/// Runs that are acknowledged between two acts.
const RUNS_BETWEEN: usize = 8;
/// The acts of a short soak. Its schedules need not tick for a whole minute.
const FEW_ACTS: usize = 3;

/// Disturbs a cluster under load; returns what the checker finds wrong in the end.
fn soak(fleet: &mut Fleet, acts: &[Act], kind: Kind) -> (Vec<String>, Observed) {
    let mut random = Random::from_env();
    let begun = Instant::now();
    let load = Load::start(fleet, &mut random, kind);
    load.progress(fleet, RUNS_BETWEEN);
    let ticks = if acts.len() > FEW_ACTS { 63 } else { 10 };
    let has_starters = !fleet.shape.unfenced && !fleet.shape.has_disks;
    let mut starters = has_starters.then(|| Starters::start(fleet, ticks));
    let mut families = (!fleet.shape.unfenced).then(|| Families::start(&load));
    let mut workflows = (!fleet.shape.unfenced).then(|| Workflows::start(&load));
    let mut threads = (!fleet.shape.unfenced).then(|| Threads::start(fleet, &mut random));
    let mut nemesis = Nemesis::new(random);
    for act in acts {
        let at = begun.elapsed().as_secs_f64();
        nemesis.act(*act, fleet);
        let acted = begun.elapsed().as_secs_f64();
        fleet.calm();
        load.progress(fleet, RUNS_BETWEEN);
        println!(
            "{at:6.1} s {act:?}: {:.1} s, calm after {:.1} s, {} runs so far",
            acted - at,
            begun.elapsed().as_secs_f64() - acted,
            load.info()
        );
    }
    threads.iter().for_each(Threads::stop);
    if let Some(starters) = &mut starters {
        starters.stop(fleet);
    }
    if let Some(families) = &mut families {
        families.stop();
    }
    if let Some(workflows) = &mut workflows {
        workflows.stop();
    }
    threads.iter_mut().for_each(Threads::finish);
    println!("{:6.1} s: stopping the load", begun.elapsed().as_secs_f64());
    let mut seen = load.finish(fleet);
    println!("{:6.1} s: checking", begun.elapsed().as_secs_f64());
    if let Some(threads) = threads {
        threads.check(&mut seen);
    }
    if let Some(families) = families {
        families.check(fleet, &mut seen);
    }
    if let Some(workflows) = workflows {
        workflows.check(&mut seen);
    }
    if let Some(starters) = starters {
        starters.check(&mut seen);
    }
    let (wrong, tally) = checker::check(fleet, &seen, &nemesis.disturbances);
    println!(
        "{:6.1} s: {} runs, {} streams, {} repeated tries, {tally}; {} findings",
        begun.elapsed().as_secs_f64(),
        seen.info.len(),
        seen.histories.len(),
        seen.repeated,
        wrong.len()
    );
    (wrong, seen)
}

fn rounds(acts: &[Act]) -> Vec<Act> {
    (0..system::rounds()).flat_map(|_| acts).copied().collect()
}

/// A soak on the replicated store, after which all nodes must have the same valid copy.
fn soak_copies(fleet: &mut Fleet, acts: &[Act]) {
    let (mut wrong, seen) = soak(fleet, &rounds(acts), Kind::MIXED);
    assert!(wrong.is_empty(), "{}\n{wrong:#?}", fleet.tails());
    wrong.extend(copies::verify(fleet));
    wrong.extend(copies::compare(
        fleet,
        seen.events.iter().map(|(id, _)| &**id),
    ));
    assert!(wrong.is_empty(), "{}\n{wrong:#?}", fleet.tails());
}

#[test]
#[ignore = "needs root, iptables and PostgreSQL"]
fn replicas_survive_a_few_disturbances() {
    let _turn = system::turn();
    let acts: [_; FEW_ACTS] = [Act::KillLeader, Act::CutLeader, Act::Wipe];
    soak_copies(&mut Fleet::start(Shape::replicated()), &acts);
}

#[test]
#[ignore = "needs root, iptables and PostgreSQL"]
fn replicas_lose_nothing_when_all_lose_their_power() {
    let _turn = system::turn();
    let mut fleet = Fleet::start(Shape {
        has_disks: true,
        ..Shape::replicated()
    });
    soak_copies(&mut fleet, &[Act::KillAll, Act::PowerLoss]);
}

/// Old and new nodes forward requests to each other, and continue each other's runs after kills.
/// If the old program has workflows, their runs are among these.
#[test]
#[ignore = "upgrade: needs the program of a release, in CRANE_OLD_BIN"]
fn a_rolling_upgrade_loses_nothing_and_repeats_nothing() {
    upgrade(Shape::replicated());
    // Both have the default lease. With a shorter one, a busy machine ends leases, and effects are repeated.
    upgrade(Shape {
        store: Store::Postgres,
        ..Shape::replicated()
    });
}

fn upgrade(shape: Shape) {
    let _turn = system::turn();
    let mut fleet = Fleet::prepare(shape);
    for node in &mut fleet.nodes {
        node.program = std::env::var_os("CRANE_OLD_BIN")
            .expect("CRANE_OLD_BIN is set")
            .into();
        node.start();
    }
    fleet.calm();
    let mut random = Random::from_env();
    let load = Load::start(&fleet, &mut random, Kind::MIXED);
    let mut workflows = has_workflows(&fleet).then(|| Workflows::start(&load));
    let mut nemesis = Nemesis::new(random);
    for node in 0..3 {
        load.progress(&fleet, 4 * RUNS_BETWEEN);
        nemesis.act(Act::Kill, &mut fleet);
        fleet.calm();
        fleet.nodes[node].program = system::crane();
        crate::nemesis::restart(&mut fleet, &[node]);
    }
    assert!(has_workflows(&fleet), "the probe misses workflows");
    if let Some(workflows) = &mut workflows {
        workflows.stop();
    }
    let mut seen = load.finish(&fleet);
    if let Some(workflows) = workflows {
        workflows.check(&mut seen);
    }
    let (wrong, tally) = checker::check(&fleet, &seen, &nemesis.disturbances);
    println!("{} runs, {tally}", seen.info.len());
    assert!(wrong.is_empty(), "{}\n{wrong:#?}", fleet.tails());
}

/// Whether the API has the route by which workflows make their calls.
fn has_workflows(fleet: &Fleet) -> bool {
    let answer = fleet.any_ready().ask("/api/v1/openapi.json").unwrap();
    assert_eq!(answer.status, 200, "{answer:?}");
    answer.json()["paths"]["/api/v1/work/calls"].is_object()
}

#[test]
#[ignore = "needs root, iptables and PostgreSQL"]
fn the_checker_finds_deleted_events_and_nothing_else() {
    let _turn = system::turn();
    let fleet = Fleet::start(Shape {
        nodes: 2,
        ..Shape::default()
    });
    let load = Load::start(&fleet, &mut Random::from_env(), Kind::MIXED);
    load.progress(&fleet, RUNS_BETWEEN);
    let seen = load.finish(&fleet);
    let run = &seen.info[0].1;
    let sql = format!("DELETE FROM journal WHERE run_id = '{run}' AND after = 0");
    fleet.database().sql(&sql);
    let server = format!("http://{}", fleet.any_ready().api());
    for place in [
        ["--store", &*fleet.database().url()],
        ["--server", &*server],
    ] {
        let found = checker::findings(&fleet, &place);
        assert!(!found.is_empty(), "{place:?}");
        assert!(found.iter().all(|what| what.contains(run)), "{found:?}");
    }
}

fn unfenced(store: Store) {
    let _turn = system::turn();
    if !cfg!(debug_assertions) {
        panic!("a build for use is always fenced; use the dev profile");
    }
    let shape = Shape {
        store,
        nodes: 3,
        lease: Duration::from_secs(1),
        unfenced: true,
        ..Shape::default()
    };
    let mut fleet = Fleet::start(shape);
    let (wrong, _) = soak(&mut fleet, &[Act::LongPause; 2], Kind::LONG);
    let has = |part: &str| wrong.iter().filter(|what| what.contains(part)).count();
    // Only steps that another effect has completed: one that is still in progress proves nothing.
    let doubled = has("is not what was journaled (Some(");
    let two_writers = has("which is that of incarnation");
    println!("{doubled} effects done twice, {two_writers} epochs with two writers");
    assert!(doubled > 0, "{wrong:#?}");
    // Only the database records the writer of each event.
    assert!(two_writers > 0 || store == Store::Replicated, "{wrong:#?}");
}

mod long {
    use super::*;

    #[test]
    #[ignore = "long: the simulation has the short form"]
    fn nodes_on_postgres_survive_a_few_disturbances() {
        let _turn = system::turn();
        let mut fleet = Fleet::start(Shape {
            nodes: 3,
            ..Shape::default()
        });
        let acts: [_; FEW_ACTS] = [Act::Kill, Act::LongPause, Act::LongOutage];
        let (wrong, _) = soak(&mut fleet, &rounds(&acts), Kind::MIXED);
        assert!(wrong.is_empty(), "{}\n{wrong:#?}", fleet.tails());
    }

    #[test]
    #[ignore = "long: takes minutes"]
    fn three_disturbed_replicas_lose_nothing_and_repeat_nothing() {
        let _turn = system::turn();
        let mut fleet = Fleet::start(Shape {
            spare: 2,
            ..Shape::replicated()
        });
        // They try to join throughout. The cluster is only calm without further members.
        let strangers = strangers::applicants(&fleet);
        soak_copies(&mut fleet, &Act::REPLICATED);
        for stranger in strangers {
            assert!(stranger.cluster().is_none(), "{}", stranger.tail());
        }
    }

    #[test]
    #[ignore = "long: takes minutes"]
    fn five_disturbed_nodes_lose_nothing_and_repeat_nothing() {
        let _turn = system::turn();
        // The strangers have the spare ones.
        let mut fleet = Fleet::start(Shape {
            spare: 2,
            ..Shape::default()
        });
        let (wrong, _) = soak(&mut fleet, &rounds(&Act::POSTGRES), Kind::MIXED);
        assert!(wrong.is_empty(), "{}\n{wrong:#?}", fleet.tails());
    }

    #[test]
    #[ignore = "long: takes several minutes on a small machine"]
    fn ten_disturbed_nodes_lose_nothing_and_repeat_nothing() {
        let _turn = system::turn();
        let mut fleet = Fleet::start(Shape {
            nodes: 10,
            spare: 2,
            // So many nodes on few cores must not lose their leases without a disturbance.
            lease: Duration::from_secs(3),
            ..Shape::default()
        });
        let (wrong, _) = soak(&mut fleet, &rounds(&Act::POSTGRES), Kind::MIXED);
        assert!(wrong.is_empty(), "{}\n{wrong:#?}", fleet.tails());
    }

    #[test]
    #[ignore = "long: the same on the other store"]
    fn without_fences_the_checker_turns_red() {
        unfenced(Store::Replicated);
    }

    #[test]
    #[ignore = "long: the simulation has the short form"]
    fn without_fences_the_checker_turns_red_on_postgres() {
        unfenced(Store::Postgres);
    }
}
