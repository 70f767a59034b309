//! kill -9 at random instants, again and again.

use std::time::Duration;

use super::child::{NO_BARRIER, NO_KEYS};
use super::{Notes, Random, Task, checker, kill, rounds, spawn_child};
use crate::program::process::eventually;

/// Rounds by default; CI asks for more.
const ROUNDS: u32 = 8;

/// Kills a loaded node `rounds` times, lets it finish, and returns all violations.
fn soak(rounds: u32, sabotage: Option<&str>) -> Vec<String> {
    let notes = Notes::new();
    let data = notes.path("data");
    let mut random = Random::from_env();
    for generation in 0..rounds {
        let before = notes.lines("accepted").len();
        let child = spawn_child(&data, &notes, generation, Task::Load, sabotage);
        // On a slow machine all kills would hit the start otherwise.
        if generation % 3 == 0 {
            eventually("a run is accepted", || {
                notes.lines("accepted").len() > before
            });
        }
        // Not a wait for anything: the instant of the kill, from the middle of recovery to the
        // middle of full load.
        std::thread::sleep(Duration::from_millis(5 + random.below(400)));
        kill(child);
    }
    let finished = spawn_child(&data, &notes, rounds, Task::Finish, sabotage)
        .wait()
        .expect("the child is reaped");
    let mut wrong = checker::check(&data, &notes);
    if !finished.success() {
        wrong.push(format!("the last process did not finish: {finished}"));
    }
    println!(
        "{rounds} kills, {} runs, {} effects, {} findings",
        notes.lines("accepted").len(),
        notes.lines("effects").len(),
        wrong.len()
    );
    wrong
}

#[test]
fn nothing_accepted_is_lost_and_nothing_finished_runs_again() {
    let wrong = soak(rounds(ROUNDS), None);
    assert_eq!(wrong, Vec::<String>::new());
}

#[test]
fn the_checker_goes_red_without_a_journal() {
    let wrong = soak(4, Some("journal.write=skip"));
    assert!(
        !wrong.is_empty(),
        "a journal that writes nothing was not noticed"
    );
}

#[test]
fn the_checker_goes_red_without_the_barrier() {
    // A kill must fall between an effect and the next sync, and on a busy machine most kills do not.
    let is_noticed = (0..60).any(|_| {
        let wrong = soak(ROUNDS, Some(NO_BARRIER));
        wrong.iter().any(|wrong| wrong.contains("taken back"))
    });
    assert!(
        is_noticed,
        "effects made with results that were never stored were not noticed"
    );
}

#[test]
fn the_checker_goes_red_when_signals_have_no_keys() {
    let notes = Notes::new();
    let data = notes.path("data");
    let child = spawn_child(&data, &notes, 0, Task::Load, Some(NO_KEYS));
    eventually("signals are sent", || notes.lines("sent").len() > 10);
    kill(child);
    let finished = spawn_child(&data, &notes, 1, Task::Finish, Some(NO_KEYS))
        .wait()
        .expect("the child is reaped");
    assert!(finished.success(), "{finished}");
    let wrong = checker::check(&data, &notes);
    assert!(
        wrong.iter().any(|wrong| wrong.contains("counts twice")),
        "signals that were repeated and counted again were not noticed: {wrong:#?}"
    );
}

#[test]
fn the_checker_goes_red_when_payloads_are_lost() {
    let notes = Notes::new();
    let data = notes.path("data");
    let child = spawn_child(&data, &notes, 0, Task::Load, None);
    eventually("runs are accepted", || notes.lines("accepted").len() > 20);
    kill(child);
    std::fs::remove_dir_all(data.join("payloads")).expect("there are payloads");
    let wrong = checker::check(&data, &notes);
    assert!(
        wrong.iter().any(|wrong| wrong.contains("is lost")),
        "{wrong:#?}"
    );
}
