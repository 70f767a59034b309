//! Unpacks a kept store, and runs the program on it with a clock at which the store always has the same age.

#![allow(
    clippy::disallowed_methods,
    reason = "the program's clock is set from the real time and environment"
)]

use std::process::Command;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use std::{env, fs};

use serde_json::json;

use crate::program::serving::Serving;
use crate::program::{Home, end, repository};

const DAY: Duration = Duration::from_secs(24 * 3600);
/// After this time leases have ended and unused files are removed, but no run, thread or wait has expired.
const AGE: Duration = DAY.saturating_mul(2);
const PRELOAD: &str = match cfg!(target_os = "macos") {
    true => "DYLD_INSERT_LIBRARIES",
    false => "LD_PRELOAD",
};

/// A home with the data directory in `tests/stores/STORE.tar.gz`, and the clock for [`command`].
pub(super) fn unpack(store: &str) -> Home {
    unpack_at(store, AGE)
}

fn unpack_at(store: &str, age: Duration) -> Home {
    let home = Home::new();
    let mut tar = Command::new("tar");
    tar.current_dir(home.path("")).arg("-xzf");
    tar.arg(repository(&format!("tests/stores/{store}.tar.gz")));
    assert!(tar.status().unwrap().success(), "{store}");

    let data = fs::read_dir(home.path("")).unwrap().next().unwrap();
    let format = fs::metadata(data.unwrap().path().join("FORMAT")).unwrap();
    let shift = seconds(format.modified().unwrap() + age) - seconds(SystemTime::now());
    let mut cc = Command::new("cc");
    cc.arg(repository("tests/stores/clock.c"));
    cc.args(["-shared", "-fPIC", "-ldl", &format!("-DSHIFT={shift}")]);
    cc.arg("-o").arg(home.path("clock.so"));
    assert!(cc.status().unwrap().success());
    home
}

fn seconds(time: SystemTime) -> i128 {
    time.duration_since(UNIX_EPOCH).unwrap().as_secs().into()
}

/// A command line of the program, with the clock of the unpacked store.
pub(super) fn command(home: &Home, line: &str) -> Command {
    let mut libraries = home.path("clock.so").into_os_string();
    if let Some(others) = env::var_os(PRELOAD) {
        libraries.extend([":".into(), others]);
    }
    let mut command = home.command(line.split_whitespace());
    command.env(PRELOAD, libraries);
    command
}

/// Starts a node on the data directory `d`.
pub(super) fn serve(home: &Home, settings: &[(&str, &str)]) -> Serving {
    let mut command = command(home, "serve --listen 127.0.0.1:0 --data d");
    command.envs(settings.iter().copied());
    Serving::spawn(home, command)
}

/// Asserts that `crane check` finds no damage in the data directory `d`.
#[track_caller]
pub(super) fn assert_sound(home: &Home, store: &str) {
    let checked = end(command(home, "check --data d").into());
    assert_eq!(checked.code, Some(0), "{store}: {checked:?}");
}

#[test]
fn a_store_opens_two_days_after_it_was_written() {
    let home = unpack("console");
    let node = serve(&home, &[]);
    let id = node.submit(&json!({ "plan_name": "kept" }));
    let run = node.get(&format!("/runs/{id}")).json();
    let date = run["created_at"].as_str().unwrap();
    assert!(date.starts_with("2026-12-27"), "{date}");
}

/// The negative control.
#[test]
fn ten_years_later_a_store_has_lost_its_idle_threads() {
    let home = unpack_at("threads", 3650 * DAY);
    let node = serve(&home, &[]);
    let thread = |key: &str| node.get(&format!("/threads/chat?key={key}")).json();
    assert_eq!(thread("first-idle")["turns"], 0);
    assert_eq!(thread("first-busy")["state"], "a");
}
