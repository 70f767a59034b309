//! Commands on a data directory that another process has open: they ask the node of that process.

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::program::Home;
use crate::program::process::Process;

const PLAN: &str = "steps: [{id: a, tool: echo, input: {v: 1}}]";

#[test]
fn commands_on_the_data_of_a_serving_node_ask_that_node() {
    let home = Home::new();
    let plan = home.file("p.yaml", PLAN);
    // No command needs to know the token.
    home.file("crane.toml", "[api]\ntokens = [\"open-sesame-4711\"]\n");
    let mut node = Process::serve(&home, "--data d");
    let run = home.json(&format!("run {plan} -o json --data d"));
    let id = run["run_id"].as_str().unwrap();
    assert_eq!(run["result"], json!({"v": 1}));
    let ids = home.crane("runs list -o ids --data d").stdout;
    assert_eq!(ids.trim(), id);
    let shown = home.json(&format!("runs show {id} -o json --data d"));
    assert_eq!(shown["result"], run["result"]);
    let opened = home.json("tools open echo -o json --data d");
    assert_eq!(opened["breaker"]["state"], json!("open"));
    assert!(
        home.crane("plans list --data d")
            .stderr
            .contains("no plans")
    );

    // The files are another matter.
    let checked = home.crane("check --data d");
    assert_eq!(checked.code, Some(1), "{checked:?}");
    assert!(
        checked
            .stderr
            .contains("--server URL (or set CRANE_SERVER)"),
        "{checked:?}"
    );
    node.signal(Signal::TERM);
    assert_eq!(node.end().code(), Some(0));
    assert!(!home.path("d/node.json").exists());
}

#[test]
fn what_a_killed_node_has_left_is_ignored() {
    let home = Home::new();
    let mut node = Process::serve(&home, "--data d");
    let file = std::fs::read(home.path("d/node.json")).unwrap();
    let contact: Value = serde_json::from_slice(&file).unwrap();
    assert_eq!(contact["address"], format!("http://{}", node.address));
    node.kill();
    assert!(home.path("d/node.json").exists());
    let listed = home.crane("runs list --data d");
    assert_eq!(listed.code, Some(0), "{listed:?}");
}
