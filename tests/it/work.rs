//! `crane work`, and the workers that a node starts, as real processes.

mod commands;
mod supervised;

use std::fs;

use serde_json::{Value, json};

use crate::program::Home;
use crate::program::process::eventually;

/// A script that hangs in a grandchild the first time, and succeeds after that.
const HANGS_ONCE: &str = "test -e pid && exec echo again; sleep 100 & echo $! > pid; wait";

/// A directory with a script in `tool.sh`, and a plan for the tool `own` in `plan.json`.
fn home_with(script: &str) -> Home {
    let home = Home::new();
    home.file("tool.sh", script);
    home.file("plan.json", plan(&json!({})).to_string());
    home
}

/// A plan whose only step has these further fields.
fn plan(fields: &Value) -> Value {
    let mut step = json!({ "id": "a", "tool": "own", "input": { "n": 1 } });
    for (name, value) in fields.as_object().into_iter().flatten() {
        step[name] = value.clone();
    }
    json!({ "steps": [step] })
}

/// Waits until a script has written a process id, and returns it.
pub(crate) fn written_pid(home: &Home) -> String {
    let read = || fs::read_to_string(home.path("pid")).unwrap_or_default();
    eventually("a process id", || read().ends_with('\n'));
    read().trim().to_owned()
}

/// Waits for the end of a process, for less time than the scripts sleep.
pub(crate) fn wait_until_gone(pid: &str) {
    let process = pid.parse().ok().and_then(rustix::process::Pid::from_raw);
    let process = process.expect("it is the id of a process");
    let begun = tokio::time::Instant::now();
    eventually("the end of the process", || {
        assert!(begun.elapsed().as_secs() < 20, "process {pid} still runs");
        rustix::process::test_kill_process(process).is_err()
            || fs::read_to_string(format!("/proc/{pid}/stat"))
                .is_ok_and(|stat| stat.contains(") Z "))
    });
}
