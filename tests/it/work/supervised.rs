//! `--work` and `[workers.NAME]`.

use rustix::process::Signal;
use serde_json::{Value, json};

use super::{HANGS_ONCE, home_with, plan, wait_until_gone, written_pid};
use crate::program::process::eventually;
use crate::program::serving::Serving;
use crate::program::{Home, Running};

const RUN: [&str; 4] = ["run", "plan.json", "--work", "sh worker.sh"];

/// A directory whose `worker.sh` runs `prelude`, and then serves `script`.
fn home(prelude: &str, script: &str) -> Home {
    let (home, crane) = (home_with(script), env!("CARGO_BIN_EXE_crane"));
    home.file(
        "worker.sh",
        format!("{prelude}\nexec '{crane}' work --tool own -- sh tool.sh"),
    );
    home
}

#[test]
fn prints_only_the_result_and_ends_its_worker() {
    let home = home("echo noise; echo $$ > pid", "cat");
    let ended = home.run(RUN);
    assert!(ended.stderr.contains("[worker.sh] noise"), "{ended:?}");
    let result: Value = serde_json::from_str(&ended.stdout).unwrap();
    assert_eq!(result, json!({ "n": 1 }));
    wait_until_gone(&written_pid(&home));
}

#[test]
fn checks_a_plan_with_the_tools_of_a_worker() {
    let home = home("echo $$ > pid", "cat");
    let ended = home.run(["plan", "check", "plan.json", "--work", "sh worker.sh"]);
    assert_eq!(ended.code, Some(0), "{ended:?}");
    assert!(ended.stdout.starts_with("plan.json is valid"), "{ended:?}");
    wait_until_gone(&written_pid(&home));
    assert!(!home.path("crane-data").exists());
}

#[test]
fn listens_when_a_step_waits_for_a_worker() {
    let home = home("", "cat");
    assert_eq!(home.crane("plan check plan.json").code, Some(2));
    assert_eq!(home.run(RUN).code, Some(0));
    assert_eq!(home.crane("plan check plan.json").code, Some(0));
    let mut run = home.start("run plan.json");
    run.wait_for("no worker serves own; listening on http://127.0.0.1:");
    let _worker = home.start("work --tool own -- echo late");
    assert!(run.end().stdout.contains("late"));
}

#[test]
fn reports_a_worker_that_cannot_start() {
    let home = home("exit 3", "");
    for (command, error) in [
        (
            "sh worker.sh",
            "error: worker worker.sh exited with code 3 before",
        ),
        ("./missing", "cannot start \"./missing\""),
        ("a | b", "needs a shell"),
    ] {
        let ended = home.run(["run", "plan.json", "--work", command]);
        assert!(
            ended.code == Some(2) && ended.stderr.contains(error),
            "{ended:?}"
        );
    }
    home.file("crane.toml", "[workers.a]\ninstances = 0");
    let errors = home.crane("config check").stderr;
    assert!(
        errors.contains("missing command") && errors.contains("workers.a.instances"),
        "{errors}"
    );
}

#[test]
fn leaves_no_process_when_it_is_killed() {
    let home = home("", HANGS_ONCE);
    let run = Running::spawn(home.command(RUN));
    let pid = written_pid(&home);
    run.signal(Signal::KILL);
    wait_until_gone(&pid);
}

#[test]
#[ignore = "slow"]
fn resumes_with_workers_after_an_interrupt() {
    let home = home("", HANGS_ONCE);
    let run = Running::spawn(home.command(RUN));
    written_pid(&home);
    run.signal(Signal::INT);
    let ended = run.end();
    assert!(
        ended.code == Some(130) && ended.stderr.contains("--work 'sh worker.sh'"),
        "{ended:?}"
    );
    let ended = home.run(["run", "--resume", "--work", "sh worker.sh"]);
    assert!(
        ended.stdout.contains("again") && !ended.stderr.contains("lost"),
        "{ended:?}"
    );
}

#[test]
fn a_server_restarts_workers_and_keeps_its_secrets() {
    let prelude = "mkdir one && exit 1; mkdir two && exit 1; env >> env";
    let home = home(
        prelude,
        "echo $PPID > pid; until test -e go; do sleep 0.01; done; echo 7",
    );
    home.file(
        "crane.toml",
        "[workers.shop]\ncommand = ['sh', 'worker.sh']\ninstances = 2\n[secrets.KEY]\nenv = 'KEY'",
    );
    let variables = [
        ("KEY", "s3cret-value"),
        ("CRANE__NODE__NAME", "s3cret"),
        ("CRANE_PROXY", "http://me:s3cret@127.0.0.1:1"),
        ("PLAIN", "1"),
    ];
    let node = Serving::with(&home, &variables);
    let id = node.submit(&json!({ "plan": plan(&json!({})) }));
    eventually("both instances", || {
        node.get("/tools/own").json()["workers"] == 2
    });
    let environment = std::fs::read_to_string(home.path("env")).unwrap();
    assert!(environment.contains("PLAIN=1") && !environment.contains("s3cret"));
    let pid = written_pid(&home);
    node.terminate();
    eventually("the drain", || node.said().contains("for running commands"));
    home.file("go", "");
    assert!(node.end().success());
    wait_until_gone(&pid);
    assert_eq!(
        home.json(&format!("runs show {id} --data d -o json"))["result"],
        7
    );
}

#[test]
#[ignore = "slow"]
fn retries_a_run_with_its_mended_worker() {
    let home = home("", "exit 1");
    let failed = home.run(RUN);
    assert!(
        failed.stderr.contains("--work 'sh worker.sh'"),
        "{failed:?}"
    );
    home.file("tool.sh", "echo 7");
    let retried = home.run(["runs", "retry", "last", "--work", "sh worker.sh"]);
    assert_eq!(retried.stdout.trim(), "7", "{retried:?}");
}

#[test]
fn hides_secrets_in_what_a_worker_prints() {
    let home = home("cat key.txt", "cat");
    home.file("key.txt", "open sesame\n");
    home.file(
        "crane.toml",
        "[secrets]\nkey = { file = \"key.txt\", tools = [\"own\"] }",
    );
    let ended = home.run(RUN);
    assert_eq!(ended.code, Some(0), "{ended:?}");
    assert!(!ended.stderr.contains("sesame"), "{ended:?}");
}
