//! `crane work` at a server.

use rustix::process::Signal;
use serde_json::{Value, json};

use super::{HANGS_ONCE, home_with, plan, wait_until_gone, written_pid};
use crate::program::process::{Process, eventually};
use crate::program::serving::Serving;
use crate::program::{Ended, Home, Running};

fn worker(home: &Home, node: &Serving, options: &str) -> Running {
    let line = format!("work --data d --tool own {options} -- sh tool.sh");
    let mut command = home.command(line.split_whitespace());
    command.env("NAMED", "yes").env("OTHER", "no");
    let worker = Running::spawn(command);
    eventually("a worker", || node.get("/tools/own").json()["workers"] == 1);
    worker
}

fn run(home: &Home, plan: &Value) -> Ended {
    home.file("plan.json", plan.to_string());
    home.crane("run plan.json --data d")
}

#[test]
#[ignore = "slow"]
fn maps_streams_and_exit_codes_to_results() {
    let home = home_with("");
    let node = Serving::start(&home);
    let _worker = worker(&home, &node, "--env NAMED --env CRANE_TASK_KEY");
    for (script, result) in [
        ("cat", json!({ "n": 1 })),
        ("printf '[\\n1\\n]\\n'", json!([1])),
        ("echo $NAMED-$OTHER-${CRANE_TASK_KEY#*/}", json!("yes--a/1")),
        ("sleep 1000 & echo 2", json!(2)),
        (r#"printf %s '["ok \ud83d"]'"#, json!(["ok \u{fffd}"])),
        ("echo 12e4567", json!("12e4567")),
        (r#"printf %s '["ok \ud83d"]'"#, json!(["ok \u{fffd}"])),
        (r"printf %s 'C:\ud83d'", json!(r"C:\ud83d")),
        // The signal ends the child, and does not reach the worker.
        ("sleep 100 & trap '' TERM; kill 0; wait; echo 4", json!(4)),
        (
            "test -e tried && exec echo 3; touch tried; exit 75",
            json!(3),
        ),
    ] {
        home.file("tool.sh", script);
        assert_eq!(
            home.json("run plan.json --data d -o json")["result"],
            result
        );
    }
    for (script, error) in [
        ("echo bad >&2; exit 64", "sh exited with code 64: bad"),
        ("exit 65", "sh exited with code 65"),
        (
            r"printf 'Error: no\n  [cause]: no bank\n}\n' >&2; exit 64",
            "code 64: Error: no | [cause]: no bank",
        ),
        ("yes", "invalid output: sh printed more than 64 MiB"),
    ] {
        home.file("tool.sh", script);
        let ended = home.crane("run plan.json --data d");
        assert_eq!(ended.code, Some(1));
        assert!(
            ended.stderr.contains(error) && !ended.stderr.contains("attempt 2"),
            "{ended:?}"
        );
    }
}

#[test]
fn passes_large_inputs_and_outputs() {
    let home =
        home_with("test -e big && exec wc -c; touch big; head -c 2000000 /dev/zero | tr '\\0' x");
    let node = Serving::start(&home);
    let _worker = worker(&home, &node, "");
    let steps = json!({ "steps": [
        { "id": "a", "tool": "own", "input": {} },
        { "id": "b", "tool": "own", "input": { "t": "${steps.a.output}" } },
    ] });
    let ended = run(&home, &steps);
    assert_eq!(ended.stdout.trim(), "2000009", "{ended:?}");
}

#[test]
fn declares_its_schema_and_fills_its_slots() {
    let home = home_with("echo >> begun; until test $(wc -l < begun) -ge 3; do sleep 0.01; done");
    home.file("schema.json", r#"{"type": "object", "required": ["n"]}"#);
    let node = Serving::start(&home);
    let _worker = worker(&home, &node, "--parallel 3 --schema schema.json");
    assert_eq!(home.json("workers --data d -o json")[0]["slots"], 3);
    assert!(home.crane("workers --data d").stdout.contains("idle"));
    let shown = home.crane("tools show own --data d").stdout;
    assert!(
        shown.contains("workers      1\nslots        3 free"),
        "{shown}"
    );
    assert_eq!(run(&home, &plan(&json!({ "input": {} }))).code, Some(2));
    let step = |n| json!({ "id": format!("s{n}"), "tool": "own", "input": { "n": n } });
    let steps: Vec<_> = (0..40).map(step).collect();
    assert_eq!(run(&home, &json!({ "steps": steps })).code, Some(0));
    assert_eq!(std::fs::read(home.path("begun")).unwrap().len(), 40);
    assert_eq!(
        home.crane("work --data d --tool x -- ./missing").code,
        Some(2)
    );
    let refused = home.crane("work --data d --tool echo -- cat");
    assert_eq!(refused.code, Some(1));
    assert!(!refused.stderr.contains("serving the tool"), "{refused:?}");
}

#[test]
fn labels_itself_with_host_and_process_id() {
    let home = home_with("cat");
    let node = Serving::start(&home);
    let _worker = worker(&home, &node, "");
    let workers = home.json("workers --data d -o json");
    let label = workers[0]["worker"].as_str().unwrap();
    let (name, pid) = label.rsplit_once(':').unwrap();
    assert!(name.starts_with("own@"), "{label}");
    assert!(pid.parse::<u32>().is_ok(), "{label}");
}

#[test]
fn kills_the_group_at_the_deadline_and_on_cancel() {
    let home = home_with(HANGS_ONCE);
    let node = Serving::start(&home);
    let _worker = worker(&home, &node, "");
    let ended = run(&home, &plan(&json!({ "timeout": "1s" })));
    assert!(ended.stdout.contains("again"), "{ended:?}");
    wait_until_gone(&written_pid(&home));
    std::fs::remove_file(home.path("pid")).unwrap();
    let id = node.submit(&json!({ "plan": plan(&json!({})) }));
    let pid = written_pid(&home);
    home.crane(&format!("runs cancel {id} --data d"));
    wait_until_gone(&pid);
}

#[test]
fn releases_its_task_at_the_second_signal() {
    let home = home_with(HANGS_ONCE);
    let node = Serving::start(&home);
    let mut first = worker(&home, &node, "");
    let run = home.start("run plan.json --data d");
    let pid = written_pid(&home);
    first.signal(Signal::TERM);
    first.wait_for("waiting up to");
    first.signal(Signal::TERM);
    assert_eq!(first.end().code, Some(0));
    wait_until_gone(&pid);
    let _second = worker(&home, &node, "");
    let ended = run.end();
    assert!(
        ended.stdout.contains("again") && ended.stderr.contains("cut off"),
        "{ended:?}"
    );
}

#[test]
fn keeps_its_result_when_the_node_restarts() {
    let home = home_with("echo >> begun; until test -e go; do sleep 0.01; done");
    let node = Serving::start(&home);
    let mut worker = worker(&home, &node, "");
    let mut run = home.start("run plan.json --data d");
    run.wait_for("taken by own");
    let address = node.address.to_string();
    node.kill();
    worker.wait_for("trying again");
    home.file("go", "");
    let _node = Process::spawn(
        &home,
        home.command(["serve", "--data", "d", "--listen", &address]),
    );
    assert_eq!(run.end().code, Some(0));
    assert_eq!(std::fs::read(home.path("begun")).unwrap().len(), 1);
}

#[test]
fn does_not_repeat_a_command_that_is_not_idempotent() {
    let home = home_with("sleep 100");
    let node = Serving::start(&home);
    let _worker = worker(&home, &node, "--not-idempotent --timeout 1s");
    let id = node.submit(&json!({ "plan": plan(&json!({})) }));
    let events = node.follow(&id, "").frames().concat();
    assert!(events.contains("outcome_unknown"), "{events}");
    assert!(!events.contains("step_attempt_failed"), "{events}");
}

#[test]
#[ignore = "slow"]
fn undoes_a_command_that_may_have_had_its_effect() {
    for (script, may_have_acted) in [
        (r"head -c 3000000 /dev/zero | tr '\0' x", true),
        ("kill -9 $$", true),
        ("timeout 0.01 sleep 100", true),
        ("echo 'outcome unknown: no receipt' >&2; exit 1", true),
        ("exit 1", false),
    ] {
        // On one node, the failures of all cases would open the tool's breaker.
        let home = home_with("");
        home.file("crane.toml", "[limits]\npayload_bytes = '2MiB'\n");
        let node = Serving::start(&home);
        let _worker = worker(&home, &node, "--not-idempotent");
        let undone = plan(&json!({ "undo": { "tool": "echo", "input": { "message": "back" } } }));
        let retry = |plan: &Value| {
            let id = node.submit(&json!({ "plan": plan }));
            let events = node.follow(&id, "").frames().concat();
            (events, home.crane(&format!("runs retry {id} --data d")))
        };
        home.file("tool.sh", script);
        let (events, _) = retry(&undone);
        assert_eq!(events.contains("a:undo"), may_have_acted, "{events}");
        let (_, retried) = retry(&plan(&json!({})));
        assert_eq!(
            retried.stderr.contains("--repeat"),
            may_have_acted,
            "{script}: {retried:?}"
        );
    }
}

#[test]
fn declares_the_tool_with_its_lease() {
    let home = home_with("");
    let node = Serving::start(&home);
    let _worker = worker(&home, &node, "--lease 6s");
    let tool = node.get("/tools/own").json();
    assert_eq!(tool["lease_ms"].as_f64(), Some(6_000.0));
}
