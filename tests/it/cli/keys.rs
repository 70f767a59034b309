//! `--key`: a repeated command starts no second run.

use rustix::process::Signal;

use super::advice::assert_notes;
use crate::program::targets::on_both;
use crate::program::{Home, Server};

const REPEAT: &str = "already has this key";

#[test]
#[ignore = "slow"]
fn returns_the_same_run_when_the_key_is_repeated() {
    on_both(|home| {
        home.file("p.yaml", "steps: [{id: a, tool: echo, input: {v: 1}}]");
        let crane = |line: &str| home.crane(line);
        assert_eq!(crane("plans put p p.yaml").code, Some(0));
        for line in ["run p.yaml --key one", "plans run p --key two"] {
            let (first, second) = (crane(line), crane(line));
            assert!(!first.stderr.contains(REPEAT), "{first:?}");
            assert_notes(&second, 0, REPEAT);
            assert_eq!(first.stdout, second.stdout);
        }
        assert_notes(&crane("run p.yaml --key two"), 1, "was used before");
        assert_notes(&crane("run p.yaml --key é"), 2, "visible ASCII");
        assert_eq!(crane("runs list -o ids").stdout.lines().count(), 2);
    });
}

#[test]
fn resumes_the_run_when_its_first_command_was_killed() {
    let (home, server) = (Home::new(), Server::start());
    let step = format!("{{id: a, tool: http, input: {{url: '{}'}}}}", server.url);
    home.file("p.yaml", format!("steps: [{step}]"));
    let first = home.start("run p.yaml --key one");
    let _unanswered = server.request();
    first.signal(Signal::KILL);
    first.end();
    let second = home.start("run p.yaml --key one");
    server.request().answer("200 OK", "{}");
    let second = second.end();
    assert_notes(&second, 0, REPEAT);
    assert!(!second.stderr.contains("other unfinished"), "{second:?}");
    assert_eq!(home.crane("runs list -o ids").stdout.lines().count(), 1);
}
