//! Backups of a single node.

use serde_json::json;

use super::{complete_run, crane, has_run};
use crate::program::Home;
use crate::program::serving::Serving;

#[test]
#[ignore = "slow"]
fn restores_the_backup_of_a_stopped_directory() {
    let home = Home::new();
    let before = complete_run(&home, "--data d");
    let written = crane(&home, "store backup saved --data d", 0);
    assert!(
        written.stdout.contains("crane store restore /"),
        "{written:?}"
    );
    let after = complete_run(&home, "--data d");
    crane(&home, "check --data saved", 0);
    crane(&home, "store restore saved --data new", 0);
    has_run(&home, &before, "--data new");
    crane(&home, &format!("runs show {after} --data new"), 1);
    has_run(&home, &after, "--data d");
}

#[test]
fn refuses_a_backup_with_a_shortened_file() {
    let home = Home::new();
    complete_run(&home, "--data d");
    for part in ["history", "journal"] {
        crane(&home, &format!("store backup {part} --data d"), 0);
        for file in std::fs::read_dir(home.path(part).join(part)).unwrap() {
            std::fs::write(file.unwrap().path(), "").unwrap();
        }
        let refused = crane(&home, &format!("store restore {part} --data new"), 1);
        assert!(refused.stderr.contains("it has 0 bytes"), "{refused:?}");
    }
    // In any other store, the snapshots show what the journal lacks.
    std::fs::remove_file(home.path("journal/FILES")).unwrap();
    let findings = crane(&home, "check --data journal", 1).stdout;
    assert!(
        findings.contains("which the snapshots rely on"),
        "{findings}"
    );
}

#[test]
#[ignore = "slow"]
fn restores_the_backup_of_a_running_node() {
    let home = Home::new();
    let node = Serving::start(&home);
    let server = format!("--server http://{}", node.address);
    let ended = complete_run(&home, &server);
    let waits = json!({ "plan": { "steps": [{ "id": "a", "wait": { "signal": "go" } }] } });
    let waiting = node.submit(&waits);
    for (name, place) in [("first", "--data d"), ("second", server.as_str())] {
        crane(&home, &format!("store backup {name} {place}"), 0);
        crane(&home, &format!("store restore {name} --data {name}-new"), 0);
        has_run(&home, &ended, &format!("--data {name}-new"));
        crane(&home, &format!("runs show {waiting} --data {name}-new"), 0);
    }
    let backups = node.get("/admin/backups").json();
    assert_eq!(backups[0]["status"], "completed", "{backups}");
    assert!(backups[1]["path"].as_str().unwrap().ends_with("/first"));
    let in_use = crane(&home, "store restore first --data d", 1);
    assert!(in_use.stderr.contains("is in use"), "{in_use:?}");
    let audit = node.get("/audit?kind=order").json();
    assert_eq!(audit[0]["action"], "backup", "{audit}");
}

#[test]
fn refuses_directories_that_a_backup_would_harm() {
    let home = Home::new();
    complete_run(&home, "--data d");
    crane(&home, "store backup saved --data d", 0);
    let refuses = |line: &str, code, reason: &str| {
        let ended = crane(&home, line, code);
        assert!(ended.stderr.contains(reason), "{line}: {ended:?}");
    };
    refuses("store restore saved --data d", 1, "already holds a store");
    refuses("store restore nothing --data new", 2, "is not a backup");
    refuses("store recover --data d", 1, "does not belong to a cluster");
    let refuses_targets = || {
        refuses("store backup d/in --data d", 2, "inside the data directory");
        refuses("store backup saved --data d", 2, "is not empty");
    };
    refuses_targets();
    let node = Serving::start(&home);
    refuses_targets();
    let relative = node.post("/admin/backups", &json!({ "path": "relative" }));
    relative.refused(422, "validation_error");
    assert!(!home.path("d/in").exists() && !home.path("new").exists());
}
