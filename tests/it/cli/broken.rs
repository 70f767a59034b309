//! A disk that refuses a write under the program: it ends with a code of its own, and a restart
//! recovers.
//!
//! The kernel refuses the writes for real: the process may not write files of any size from some
//! moment on (`RLIMIT_FSIZE`). The signal that comes with it is ignored from the start, as a service
//! manager would do it; without that it ends the process before the write can fail.

use std::process::Command;

use rustix::process::{Resource, Rlimit, prlimit};

use super::{answer, held_plan, starts};
use crate::program::{Home, Running, Server, repository};

/// Starts the program with the signal for files that are too large ignored.
fn start_deaf(home: &Home, line: &str) -> Running {
    let program = home.command(line.split_whitespace());
    let mut shell = Command::new("sh");
    shell
        .args(["-c", "trap '' XFSZ; exec \"$0\" \"$@\""])
        .arg(program.get_program())
        .args(program.get_args());
    for (name, value) in program.get_envs() {
        match value {
            Some(value) => shell.env(name, value),
            None => shell.env_remove(name),
        };
    }
    if let Some(directory) = program.get_current_dir() {
        shell.current_dir(directory);
    }
    Running::spawn(shell)
}

#[test]
fn exits_with_70_when_the_journal_cannot_write_and_recovers() {
    let (home, server) = (Home::new(), Server::start());
    let plan = held_plan(&home, &server);
    let running = start_deaf(&home, &format!("run {plan}"));
    let request = server.request();
    let nothing = Rlimit {
        current: Some(0),
        maximum: Some(0),
    };
    prlimit(Some(running.pid()), Resource::Fsize, nothing).unwrap();
    answer(request);
    let ended = running.end();
    assert_eq!(ended.code, Some(70), "{ended:?}");
    assert!(ended.stdout.is_empty(), "{ended:?}");
    assert!(ended.stderr.contains("the store failed"), "{ended:?}");
    assert!(ended.stderr.contains("File too large"), "{ended:?}");

    let resumed = home.start("run --resume");
    answer(server.request());
    let ended = resumed.end();
    assert_eq!(ended.code, Some(0), "{ended:?}");
    let id = home.crane("runs list -o ids").stdout.trim().to_owned();
    assert_eq!(starts(&home, &id, "add"), 1);
    assert_eq!(
        starts(&home, &id, "ask"),
        2,
        "its answer could not be recorded"
    );
}

#[test]
fn serve_exits_with_65_when_the_journal_is_damaged() {
    let home = Home::new();
    let plan = home.file("p.yaml", "steps: [{id: a, tool: echo}]\n");
    for name in ["a", "b", "c"] {
        home.json(&format!("plans put {name} {plan} -o json"));
    }
    let segment = home.path("crane-data/journal/00000001.segment");
    let file = std::fs::File::options().write(true).open(segment).unwrap();
    std::os::unix::fs::FileExt::write_all_at(&file, b"damage", 100).unwrap();
    let ended = home.crane("serve --listen 127.0.0.1:0");
    assert_eq!(ended.code, Some(65), "{ended:?}");
    assert!(ended.stderr.contains("is damaged at offset"), "{ended:?}");
    let unit = std::fs::read_to_string(repository("docker/systemd/crane.service")).unwrap();
    assert!(unit.contains("\nRestartPreventExitStatus=2 65\n"));
}
