//! Refusals of a server, addresses without a server, and options that exclude each other.

use crate::program::targets::on_both;
use crate::program::{Ended, Home};

/// The command prints one error with these words, and ends with this code.
#[track_caller]
fn refused(ended: &Ended, code: i32, expected: &str) {
    assert_eq!(ended.code, Some(code), "{ended:?}");
    assert!(ended.stderr.contains(expected), "{expected}: {ended:?}");
    let errors = ended
        .stderr
        .lines()
        .filter(|line| line.starts_with("error:"));
    assert_eq!(errors.count(), 1, "{ended:?}");
    assert_eq!(ended.stdout, "");
}

#[test]
#[ignore = "slow"]
fn a_refusal_is_one_error_with_the_code_of_its_kind() {
    on_both(|home| {
        home.file("good.yaml", "steps: [{id: a, tool: echo, input: {}}]");
        home.file("broken.yaml", "steps: [");
        assert_eq!(home.crane("run good.yaml").code, Some(0));
        let id = "00000000-0000-7000-8000-000000000000";
        let label = "x".repeat(300);
        for (line, expected) in [
            ("run broken.yaml", "broken.yaml:1"),
            ("run none.yaml", "no such file"),
            (&format!("run good.yaml --label a={label}"), "labels.a"),
        ] {
            refused(&home.crane(line), 2, expected);
        }
        refused(&home.run(["run", "--prompt", " "]), 2, "prompt");
        for verb in [
            "show",
            "show -o json",
            "events",
            "events --follow -o ids",
            "cancel",
            "retry",
            "result",
        ] {
            refused(
                &home.crane(&format!("runs {verb} {id}")),
                1,
                "run not found",
            );
        }
        assert_eq!(home.path("crane-data").exists(), !home.is_served());
    });
}

#[test]
fn options_of_a_data_directory_are_refused_with_a_server() {
    let home = Home::new();
    for (line, expected) in [
        ("run --resume", "--resume"),
        ("runs list --data x", "--server cannot be used with --data"),
        (
            "runs list --config c.toml",
            "--server cannot be used with --data or --config",
        ),
        ("bench --data x", "--server cannot be used with"),
    ] {
        let ended = home.crane(&format!("{line} --server http://127.0.0.1:1"));
        refused(&ended, 2, expected);
    }
    assert!(!home.path("x").exists() && !home.path("crane-data").exists());
}

#[test]
fn prints_one_error_when_the_server_cannot_be_used() {
    let home = Home::new();
    home.file("good.yaml", "steps: [{id: a, tool: echo, input: {}}]");
    let nobody = "--server http://127.0.0.1:1";
    for line in ["run good.yaml", "runs list", "tools list", "bench --runs 1"] {
        let expected =
            "cannot reach http://127.0.0.1:1: connection refused; is `crane serve` running";
        refused(&home.crane(&format!("{line} {nobody}")), 1, expected);
    }
    for url in ["ftp://x", "http://x?y", "http://me:secret@x"] {
        let ended = home.crane(&format!("runs list --server {url}"));
        refused(&ended, 2, "invalid server address");
        assert!(!ended.stderr.contains("secret"), "{ended:?}");
    }
    refused(&home.crane("runs list --token-file none"), 2, "--server");
    let ended = home.crane(&format!("runs list --token-file none {nobody}"));
    refused(&ended, 2, "none");
    home.file("token", "two words\n");
    let ended = home.crane(&format!("runs list --token-file token {nobody}"));
    refused(&ended, 2, "invalid token");
    assert!(!ended.stderr.contains("two words"), "{ended:?}");
}

#[test]
fn a_data_directory_takes_precedence_over_crane_server() {
    let home = Home::new();
    let crane = |line: &str| {
        let mut command = home.command(line.split_whitespace());
        command.env("CRANE_SERVER", "http://127.0.0.1:1");
        crate::program::end(assert_cmd::Command::from_std(command))
    };
    home.file("good.yaml", "steps: [{id: a, tool: echo, input: {}}]");
    assert_eq!(crane("run good.yaml --data here").code, Some(0));
    refused(
        &crane("run good.yaml"),
        1,
        "cannot reach http://127.0.0.1:1",
    );
    refused(
        &crane("run --resume"),
        2,
        "--resume works on a data directory",
    );
}
