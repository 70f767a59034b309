//! The warnings about skipped clean-up calls, which a function sends when its attempt is over.

use super::*;
use crate::warning::{Warning, WarningKind};

fn skips(messages: &[&str]) -> Vec<Warning> {
    let warning = |message: &&str| Warning::new(WarningKind::SkippedCleanUp, message);
    messages.iter().map(warning).collect()
}

impl Flow {
    /// The function waits for a signal, and is suspended.
    fn suspend_for(&mut self, signal: &str) {
        let wait = json!({"id": signal, "wait": {"signal": signal}});
        self.say(json!({"calls": [wait]}));
        assert_eq!(self.say(json!({"suspend": true}))["reason"], "suspended");
    }

    /// Sends the signal, which starts the function's next attempt.
    fn wake_by(&mut self, signal: &str) {
        let to = SignalTo::Name(signal.into());
        self.turn([send(to, json!(1), SignalKind::Any)]);
    }

    /// Sends the last entry of this attempt of the function.
    fn leave(&mut self, attempt: u32, messages: &[&str]) {
        let code = self.bench.index("order:code");
        let input = entry_input(code, Attempt(attempt), Entry::default(), usize::MAX);
        let mut command = Command::from(input);
        if let Command::Entry(sent) = &mut command {
            self.n += 1;
            (sent.entry.n, sent.entry.if_cancelled) = (self.n, skips(messages));
        }
        assert_eq!(self.try_commands(vec![command]), [Ok(())]);
    }

    fn messages_after_cancel(&mut self) -> Vec<Value> {
        self.turn([Input::Cancel]);
        if self.status("order:code") == StepStatus::Running {
            self.report("order:code", Outcome::Aborted);
        }
        assert_eq!(self.bench.run.status(), RunStatus::Cancelled);
        self.warned("message")
    }
}

/// A run whose function is suspended, and has left a warning.
fn suspended(more: Value) -> Flow {
    let mut flow = Flow::of(&order(more), Limits::default());
    flow.suspend_for("a");
    flow.leave(1, &["release"]);
    assert!(flow.warned("kind").is_empty());
    flow
}

#[test]
fn a_suspended_function_warns_when_it_is_cancelled_or_times_out() {
    let mut flow = suspended(json!({}));
    flow.crash();
    assert_eq!(flow.messages_after_cancel(), ["release"]);
    assert_eq!(flow.warned("kind"), ["skipped_clean_up"]);

    let mut flow = suspended(json!({"timeout": "1m"}));
    flow.pass(60);
    assert_eq!(flow.bench.run.status(), RunStatus::Failed);
    assert_eq!(flow.warned("message"), ["release"]);

    let mut quiet = suspended(json!({"workflow": "hushed"}));
    assert!(quiet.messages_after_cancel().is_empty());
}

#[test]
fn what_a_function_has_left_holds_until_its_next_attempt_speaks() {
    let mut flow = suspended(json!({}));
    flow.wake_by("a");
    assert_eq!(flow.messages_after_cancel(), ["release"]);

    let mut flow = suspended(json!({}));
    flow.wake_by("a");
    flow.suspend_for("b");
    // A delayed copy of the earlier entry changes nothing.
    flow.leave(1, &["release"]);
    assert!(flow.messages_after_cancel().is_empty());
    let code = flow.bench.index("order:code");
    let late = (flow.bench.run).late_warnings(code, Attempt(1), &skips(&["release"]));
    assert_eq!(late, []);
}

#[test]
fn a_loop_stores_each_warning_once() {
    let mut flow = Flow::new();
    for (turn, message) in (1..).zip(["unlock", "release", "unlock", "release"]) {
        flow.suspend_for(&format!("s{turn}"));
        flow.leave(turn, &[message]);
        flow.leave(turn, &[message]);
        assert_eq!(flow.last.records, []);
        flow.wake_by(&format!("s{turn}"));
    }
    let stored = format!("{:?}", flow.bench.records);
    assert_eq!(stored.matches("unlock").count(), 1);
    assert_eq!(flow.messages_after_cancel(), ["release"]);
}

#[test]
fn an_entry_that_follows_the_cancel_warns_an_open_run_once() {
    let mut flow = Flow::new();
    flow.say(json!({"calls": [tool("t", "http")]}));
    flow.turn([Input::Cancel]);
    flow.leave(1, &["release"]);
    flow.leave(1, &["release"]);
    assert_eq!(flow.bench.run.phase, Phase::Cancelling);
    assert_eq!(flow.warned("count"), [1]);
}

#[test]
fn an_ended_run_has_late_warnings_only_if_its_function_was_cancelled() {
    let sent = skips(&["release"]);
    let mut flow = Flow::new();
    let code = flow.bench.index("order:code");
    flow.say(json!({"end": {}}));
    assert!(!flow.bench.run.may_have_late_warnings());
    assert_eq!(flow.bench.run.late_warnings(code, Attempt(1), &sent), []);

    let mut flow = Flow::new();
    flow.suspend_for("a");
    assert!(flow.messages_after_cancel().is_empty());
    flow.leave(1, &["release"]);
    assert_eq!(flow.last.records, []);
    let run = &mut flow.bench.run;
    assert!(run.may_have_late_warnings());
    run.show_late_warnings(run.late_warnings(code, Attempt(1), &sent));
    assert_eq!(run.late_warnings(code, Attempt(1), &sent), []);
    assert_eq!(flow.warned("step"), ["order:code"]);
}
