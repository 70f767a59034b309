//! Servers that a node starts.

use std::fs;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use super::{assert_has, plan};
use crate::program::Home;
use crate::program::process::eventually;
use crate::program::serving::Serving;
use crate::work::{wait_until_gone, written_pid};

pub(super) const CONFIG: &str = r#"
    [secrets.KEY]
    file = "key"
    [mcp.fake]
    command = "sh fake.sh"
    env = { KEY = "a-secret://KEY" }
    trust_hints = true
"#;

/// A directory with the server, and these files that steer it.
pub(super) fn home(files: &[&str]) -> Home {
    let home = Home::new();
    home.file("fake.sh", include_str!("fake.sh"));
    home.file("crane.toml", CONFIG);
    home.file("key", "s3cret");
    for file in files {
        home.file(file, "");
    }
    home
}

/// How many requests contain this string.
pub(super) fn count(home: &Home, name: &str) -> usize {
    let requests = fs::read_to_string(home.path("requests")).unwrap_or_default();
    requests.matches(&format!("\"{name}\"")).count()
}

pub(super) fn submit(node: &Serving, plan: &Value) -> String {
    node.submit(&json!({ "plan": plan }))
}

/// The events of a run, when it has ended.
pub(super) fn ended(node: &Serving, id: &str) -> String {
    node.follow(id, "").frames().concat()
}

fn wait_until_put_off(node: &Serving, id: &str) {
    let path = format!("/api/v1/runs/{id}/events");
    let events = || node.ask("GET", &path, "accept: application/json\r\n", b"");
    eventually("a step that waits", || {
        events().text().contains("tool_unavailable")
    });
}

fn kill_server(home: &Home) {
    let pid = written_pid(home);
    kill_process(
        Pid::from_raw(pid.parse().expect("a number")).expect("a process id"),
        Signal::KILL,
    )
    .expect("the server runs");
    wait_until_gone(&pid);
}

#[test]
#[ignore = "slow"]
fn commands_know_the_tools_from_the_start() {
    let home = home(&["fragile"]);
    home.file("plan.json", plan("fake.read").to_string());
    assert_has(&home.crane("plan check plan.json").stdout, "is valid");
    let tools = home.crane("tools list -o ids").stdout;
    assert!(
        tools.contains("fake.change") && !tools.contains(['*', ' ']),
        "{tools}"
    );
    assert_has(
        &home.crane("tools call fake.read --input {}").stdout,
        "key=",
    );
    assert_eq!(
        home.json("run plan.json"),
        json!({ "text": "key=a-*** other=" })
    );
    wait_until_gone(&written_pid(&home));
    assert_eq!(home.crane("plans put p plan.json").code, Some(0));
    let starts = count(&home, "initialize");
    assert_eq!(home.crane("runs list").code, Some(0));
    assert_eq!(count(&home, "initialize"), starts);
}

#[test]
fn keeps_environment_secrets_and_names_apart() {
    let home = home(&[]);
    let node = Serving::with(&home, &[("OTHER", "leaked"), ("CRANE_LOG", "trace")]);
    assert_has(
        &ended(&node, &submit(&node, &plan("fake.read"))),
        "key=a-*** other=\"",
    );
    assert_has(&node.said(), "[fake] my key is a-***");
    assert!(!node.said().contains("s3cret"));
    for (name, status) in [
        ("fake.read", 409),
        ("fake.new", 409),
        ("llm", 409),
        ("agent", 409),
        ("faker.a", 200),
    ] {
        assert_eq!(
            node.ask("PUT", &format!("/api/v1/tools/{name}"), "", b"")
                .status,
            status,
            "{name}"
        );
    }
}

#[test]
fn only_failures_of_the_server_open_its_one_breaker() {
    let home = home(&[]);
    let node = Serving::start(&home);
    let call = |node: &Serving, tool: &str| {
        node.post(&format!("/tools/fake.{tool}/test"), &json!({}))
            .text()
    };
    for _ in 0..12 {
        assert_has(
            &ended(&node, &submit(&node, &plan("fake.refuse"))),
            "no such order",
        );
    }
    assert_eq!(count(&home, "refuse"), 12);
    for _ in 0..10 {
        assert_has(&call(&node, "break"), "error -32603: broken");
    }
    assert_has(&call(&node, "read"), "the breaker of fake.* is open");
    node.post("/tools/fake.write/breaker", &json!({ "state": "open" }));
    node.terminate();
    assert!(node.end().success());
    assert_has(&call(&Serving::start(&home), "read"), "forced open");
}

#[test]
fn follows_changes_of_the_tools_and_cancels_calls() {
    let home = home(&["hold"]);
    let node = Serving::start(&home);
    let id = submit(&node, &plan("fake.read"));
    ended(&node, &submit(&node, &plan("fake.change")));
    eventually("the new tool", || {
        node.get("/tools/fake.changed").status == 200
    });
    assert_eq!(node.get("/tools/fake.change").status, 404);
    eventually("the call", || count(&home, "read") == 1);
    node.delete(&format!("/runs/{id}"));
    eventually("its cancellation", || {
        count(&home, "notifications/cancelled") == 1
    });
}

#[test]
#[ignore = "slow"]
fn repeats_only_what_may_be_repeated_after_a_kill() {
    for kills_node in [false, true] {
        let home = home(&["hold"]);
        let mut node = Serving::start(&home);
        let mut again = plan("fake.write");
        again["steps"][0]["delivery"] = json!("at_least_once");
        let [read, write, again] =
            [plan("fake.read"), plan("fake.write"), again].map(|plan| submit(&node, &plan));
        eventually("three calls", || count(&home, "tools/call") == 3);
        home.file("down", "");
        if kills_node {
            node.kill();
            wait_until_gone(&written_pid(&home));
            node = Serving::start(&home);
        } else {
            kill_server(&home);
        }
        wait_until_put_off(&node, &read);
        fs::remove_file(home.path("hold")).unwrap();
        fs::remove_file(home.path("down")).unwrap();
        assert_has(&ended(&node, &read), "run_completed");
        assert_has(&ended(&node, &again), "run_completed");
        assert_has(&ended(&node, &write), "outcome_unknown");
        assert_eq!((count(&home, "read"), count(&home, "write")), (2, 3));
    }
}

#[test]
#[ignore = "slow"]
fn a_step_that_waited_over_a_restart_is_sent_at_most_once() {
    let home = home(&[]);
    // Without trust, a hint allows no repeat.
    home.file("crane.toml", CONFIG.replace("true", "false"));
    let node = Serving::start(&home);
    home.file("down", "");
    kill_server(&home);
    let mut impatient = plan("fake.read");
    impatient["steps"][0]["start_within"] = json!("0s");
    assert_has(
        &ended(&node, &submit(&node, &impatient)),
        "tool_unavailable: MCP server fake",
    );
    let id = submit(&node, &plan("fake.read"));
    wait_until_put_off(&node, &id);
    node.terminate();
    node.end();
    let node = Serving::start(&home);
    home.file("hold", "");
    fs::remove_file(home.path("down")).unwrap();
    eventually("the call", || count(&home, "read") == 1);
    node.kill();
    fs::remove_file(home.path("hold")).unwrap();
    assert_has(&ended(&Serving::start(&home), &id), "outcome_unknown");
    assert_eq!(count(&home, "read"), 1);
}

#[test]
fn starts_although_servers_hang_or_are_missing() {
    let home = Home::new();
    home.file("crane.toml", "[mcp.a]\ncommand = ['./missing']\nenv = {}\n[mcp.b]\ncommand = 'sleep 100'\nstartup_wait = '1ms'");
    let log = Serving::start(&home).said();
    assert_has(&log, "MCP server a cannot be started");
    assert_has(&log, "mcp.b.startup_wait");
}

#[test]
fn reports_wrong_settings_and_shows_no_credentials() {
    let home = Home::new();
    for (settings, error) in [
        ("", "set command or url"),
        ("command = 'a'\nurl = 'http://a'", "only one of them"),
        ("url = 'a'", "invalid URL"),
        ("url = 'http://a'\nenv.A = 'b'", "requires command"),
        ("command = 'a'\nenv.A = 'secret://B'", "unknown secret"),
        ("command = 'a secret://B'", "use env or headers"),
    ] {
        home.file("crane.toml", format!("[mcp.a]\n{settings}"));
        assert_has(&home.crane("config check").stderr, error);
    }
    home.file(
        "crane.toml",
        "[mcp.a]\nurl = 'http://u:s3cret@a/?k=s3cret'\nheaders.X-Key = 's3cret'",
    );
    let shown = home.crane("config show").stdout;
    assert!(
        shown.contains("X-Key") && !shown.contains("s3cret"),
        "{shown}"
    );
}

#[test]
fn tolerates_a_missing_schema_and_a_lone_surrogate() {
    let home = home(&["sloppy"]);
    let node = Serving::start(&home);
    eventually("its tools", || node.get("/tools/fake.read").status == 200);
    let tried = node.post("/tools/fake.cut/test", &json!({})).text();
    assert!(tried.contains("a\u{fffd}"), "{tried}");
}
