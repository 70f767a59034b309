//! `crane attach`, with the test in the place of the scripts.

#![allow(
    clippy::unwrap_used,
    reason = "a helper of a test may panic like the test"
)]

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Child, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::program::Home;
use crate::program::process::{Process, eventually};
use crate::work::wait_until_gone;

/// A running `crane attach`. Dropping it closes its input, as the death of a script does.
struct Attached {
    child: Child,
    greeting: Value,
}

impl Attached {
    fn spawn(home: &Home, options: &str) -> Self {
        let mut command = home.command(["attach"].into_iter().chain(options.split_whitespace()));
        let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        Self {
            child: child.unwrap(),
            greeting: Value::Null,
        }
    }

    fn greeted(mut self) -> Self {
        let mut lines = BufReader::new(self.child.stdout.take().unwrap()).lines();
        self.greeting = serde_json::from_str(&lines.next().unwrap().unwrap()).unwrap();
        self
    }

    fn start(home: &Home, options: &str) -> Self {
        Self::spawn(home, options).greeted()
    }

    #[track_caller]
    fn text(&self, name: &str) -> String {
        let text = self.greeting[name].as_str();
        text.unwrap_or_else(|| panic!("{}", self.greeting))
            .to_owned()
    }

    /// The exit code of a command that reaches the node as a script does.
    fn request(&self, home: &Home, token: &str) -> Option<i32> {
        let server = self.text("server");
        let mut command = home.command(["runs", "list", "--server", &server]);
        let output = command.env("CRANE_TOKEN", token).output();
        output.unwrap().status.code()
    }

    fn done(mut self) {
        writeln!(self.child.stdin.as_ref().unwrap(), "done").unwrap();
        assert!(self.child.wait().unwrap().success());
    }
}

impl Drop for Attached {
    fn drop(&mut self) {
        let _ = self.child.wait();
    }
}

/// The process of the node that listens.
fn node(home: &Home) -> Option<i32> {
    let file = fs::read(home.path("crane-data/node.json")).ok()?;
    serde_json::from_value(serde_json::from_slice::<Value>(&file).ok()?["process"].take()).ok()
}

#[test]
fn scripts_share_a_node_that_is_restarted_and_ends_after_the_last() {
    let home = Home::new();
    let scripts = ["a.py", "a.py", "b.py"];
    let spawned = scripts.map(|script| Attached::spawn(&home, &format!("--script {script}")));
    let [one, twin, other] = spawned.map(Attached::greeted);
    assert_eq!(one.text("server"), other.text("server"));
    assert_eq!(one.text("group"), twin.text("group"));
    assert_ne!(one.text("group"), other.text("group"));
    assert_ne!(one.text("key"), twin.text("key"));
    assert_eq!(one.request(&home, "another"), Some(1));

    let first = node(&home).unwrap();
    one.done();
    kill_process(Pid::from_raw(first).unwrap(), Signal::KILL).unwrap();
    eventually("another node", || node(&home).is_some_and(|id| id != first));
    assert_eq!(twin.request(&home, &twin.text("token")), Some(0));
    twin.done();
    assert_eq!(other.request(&home, &other.text("token")), Some(0));

    // A command keeps the node, too.
    home.file("plan.yaml", "steps: [{id: go, wait: {approval: Go?}}]");
    let mut run = home.start("run plan.yaml");
    run.wait_for("to answer go");
    let second = node(&home).unwrap();
    other.done();
    assert_eq!(node(&home), Some(second));
    assert_eq!(home.crane("runs approve last").code, Some(0));
    assert_eq!(run.end().code, Some(0));
    assert!(home.crane("runs list").stdout.contains("completed"));
    wait_until_gone(&second.to_string());
}

#[test]
fn the_token_outlasts_a_reload_but_not_a_night() {
    let home = Home::new();
    let visit = || {
        let script = Attached::start(&home, "--script a.py");
        let (address, process) = (script.text("console"), node(&home).unwrap());
        script.done();
        wait_until_gone(&process.to_string());
        address
    };
    let first = visit();
    assert!(first.contains("/#/?token="), "{first}");
    assert_eq!(visit(), first);
    let notes = fs::File::open(home.path("crane-data/attach/notes")).unwrap();
    let left = notes.metadata().unwrap().modified().unwrap();
    let evening = left - std::time::Duration::from_secs(8 * 3_600);
    notes.set_modified(evening).unwrap();
    assert_ne!(visit(), first);
}

#[test]
fn the_next_process_gets_the_key_of_a_killed_one() {
    let home = Home::new();
    let _keeper = Attached::start(&home, "--script other.py");
    let start = |options: &str| Attached::start(&home, &format!("--script a.py {options}"));
    let (red, mut blue) = (start("-- red"), start("-- blue"));
    let (red_key, blue_key, session) = (red.text("key"), blue.text("key"), blue.text("session"));
    assert_eq!(red.greeting["resumed"], false);
    drop(red);

    // The script lives on, and starts the command again.
    blue.child.kill().unwrap();
    drop(blue);
    let blue = start(&format!("--session {session} -- blue"));
    assert_eq!(
        [blue.text("key"), blue.text("session")],
        [&*blue_key, &session]
    );
    drop(blue);

    let (blue, red) = (start("-- blue"), start("-- green"));
    assert_eq!([blue.text("key"), red.text("key")], [&*blue_key, &red_key]);
    assert_ne!(blue.text("session"), session);
    assert_eq!(blue.greeting["resumed"], true);
    blue.done();
    red.done();
    assert_eq!(start("-- blue").greeting["resumed"], false);
}

#[test]
fn a_script_uses_the_server_of_its_directory() {
    let home = Home::new();
    let mut server = Process::serve(&home, "");
    let script = Attached::start(&home, "--script a.py");
    assert_eq!(script.text("server"), format!("http://{}", server.address));
    script.done();
    assert!(server.is_running());
}

#[test]
fn says_why_there_is_no_node() {
    let home = Home::new();
    home.file("file", "");
    fs::create_dir(home.path("newer")).unwrap();
    home.file("newer/FORMAT", "crane store 99\n");
    home.file("wrong.toml", "[nod]\nname = 1");
    for (options, expected) in [
        ("--data-dir file/runs", "cannot keep runs in file/runs"),
        ("--data-dir newer", "has the format \"crane store 99\""),
        ("--config wrong.toml", "wrong.toml"),
    ] {
        let error = Attached::start(&home, &format!("--script a.py {options}")).text("error");
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn tells_the_script_that_its_client_would_use_another_key() {
    let home = Home::new();
    let mut command = home.command(["attach", "--script", "app.py"]);
    command.envs([
        ("CRANE_MODELS_FROM_ENV", "true"),
        ("GEMINI_API_KEY", "the-first-secret"),
        ("GOOGLE_API_KEY", "the-second-secret"),
    ]);
    let piped = command.stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut child = piped.stderr(Stdio::piped()).spawn().unwrap();
    let errors = child.stderr.take().unwrap();
    let greeting = Value::Null;
    Attached { child, greeting }.greeted().done();
    let said = std::io::read_to_string(errors).unwrap();
    let warning =
        "crane: models.from_env: the key in GEMINI_API_KEY is used, but google-genai would use";
    assert_eq!(said.matches(warning).count(), 1, "{said}");
    assert!(!said.contains("-secret"), "{said}");
}
