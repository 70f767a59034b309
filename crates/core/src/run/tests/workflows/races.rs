//! Replays and forks of runs whose calls have raced.

use super::*;
use crate::evaluation::Outcome as CaseOutcome;
use crate::replay::Options;

const FIRST: &str = "order.child.1";

fn inner(id: &str) -> Value {
    json!({"id": id, "workflow": "child", "input": {"id": id}})
}

fn timer() -> Value {
    json!({"id": "t", "wait": {"for": "1m"}})
}

fn wait() -> Value {
    json!({"id": "w", "wait": {"signal": "paid"}})
}

fn returns() -> Value {
    json!({"end": {"output": 1}})
}

impl Flow {
    fn replayed(&mut self) -> Self {
        Self {
            rules: self.rules,
            ..self.replay(&Options::default())
        }
    }

    fn forked(&mut self) -> Self {
        Self {
            rules: self.rules,
            ..self.fork(&order(json!({})), &[])
        }
    }

    /// The ids of the calls whose ends the function of `order` can see, in the order in which it gets them.
    fn visible_ends(&mut self) -> Vec<String> {
        self.read.clear();
        let answer = self.say(json!({}));
        let items = answer["record"].as_array().into_iter().flatten();
        let ends = items.filter_map(|it| Some((it["seq"].as_u64()?, it["id"].as_str()?.into())));
        BTreeMap::from_iter(ends).into_values().collect()
    }
}

#[test]
fn a_replay_goes_through_a_loser_that_had_ended_before_it_shows_the_winner() {
    let mut source = Flow::dropping();
    source.say(json!({"calls": [inner("a"), timer()]}));
    source.pass(60);
    source.say_as(FIRST, returns());
    source.say(json!({"drop": ["a"]}));
    source.run_local(local("b", "pack"));
    source.say(returns());

    let mut replay = source.replayed();
    assert_eq!(replay.visible_ends(), [""; 0]);
    replay.say(json!({"calls": [inner("a")]}));
    replay.say_as(FIRST, returns());
    assert_eq!(replay.visible_ends(), ["t", "a", "b"]);
}

#[test]
fn a_loser_that_was_cut_off_neither_wins_nor_counts_in_a_replay() {
    let mut source = Flow::dropping();
    source.say(json!({"calls": [inner("a"), inner("b")]}));
    source.say_as(FIRST, json!({"calls": [local("s", "search")]}));
    source.say_as("order.child.2", returns());
    source.say(json!({"drop": ["a"]}));
    source.say_as(FIRST, json!({"results": [done("s")]}));
    source.say(returns());
    assert_eq!(source.status(FIRST), StepStatus::Cancelled);

    // The loser may not be made, may end first, or may get to a call that its source has not made.
    let further = json!({"calls": [local("p", "pay")]});
    for of_loser in [None, Some(returns()), Some(further)] {
        let mut replay = source.replayed();
        replay.say(json!({"calls": [inner("b")]}));
        if let Some(entry) = of_loser {
            replay.say(json!({"calls": [inner("a")]}));
            replay.say_as("order.child.2", entry);
        }
        assert_eq!(replay.visible_ends(), [""; 0]);
        replay.say_as(FIRST, returns());
        assert_eq!(replay.visible_ends()[0], "b");
        replay.say(json!({"drop": ["a"], "end": {"output": 1}}));
        let (before, after) = (source.bench.case_record(), replay.bench.case_record());
        assert_eq!(CaseOutcome::of(&before, &after), CaseOutcome::Same);
    }
}

#[test]
fn a_slow_winner_wins_in_a_replay_whose_function_is_suspended() {
    let mut source = Flow::dropping();
    source.say(json!({"calls": [inner("a"), local("b", "search"), timer()]}));
    source.say_as(FIRST, returns());
    source.say(json!({"drop": ["t"]}));
    source.say(json!({"results": [done("b")]}));
    source.say(returns());

    let mut replay = source.replayed();
    replay.say(json!({"calls": [inner("a"), timer()], "suspend": true}));
    replay.pass(60);
    assert_eq!(replay.visible_ends(), [""; 0]);
    replay.say_as(FIRST, returns());
    assert_eq!(replay.visible_ends(), ["a", "b", "t"]);

    // Code that no longer makes the call is not kept waiting for it.
    let mut changed = source.replayed();
    changed.say(json!({}));
    changed.say(json!({"suspend": true}));
    assert_eq!(changed.visible_ends(), ["b"]);
}

/// A run whose function has seen a wait end, as with `ctx.first`, and gives it up without reading its signal.
fn with_unread_signal() -> Flow {
    let mut flow = Flow::dropping();
    flow.turn([send(
        SignalTo::Name("paid".into()),
        json!(7),
        SignalKind::Data,
    )]);
    flow.say(json!({"calls": [wait(), inner("a")], "blocked": true}));
    flow.say_as(FIRST, returns());
    flow.say(json!({"cancel": ["w"]}));
    flow
}

#[test]
fn forks_and_replays_see_the_end_of_a_wait_whose_signal_went_back() {
    let mut source = with_unread_signal();
    source.say(returns());
    let mut replay = source.replayed();
    replay.say(json!({"calls": [inner("a")]}));
    replay.say_as(FIRST, returns());
    for mut flow in [source.forked(), source.forked().forked(), replay] {
        assert_eq!(flow.visible_ends(), ["w", "a"]);
        assert_eq!(flow.item(":returned.w")["value"], flow.item("w")["seq"]);
        // Code that wants the signal after all has to wait for a new one.
        flow.say(json!({"calls": [wait()], "blocked": true}));
        assert_eq!(flow.visible_ends(), ["a"]);
    }
}

#[test]
fn an_earlier_sdk_cannot_read_a_signal_that_went_back_twice() {
    let mut flow = with_unread_signal();
    flow.kill();
    flow.rules = 0;
    assert_eq!(flow.visible_ends(), ["a"]);
    assert_eq!(flow.item("w")["again"], true);
    flow.say(json!({"calls": [wait()]}));
    assert_eq!(flow.item("w")["output"], 7);
    assert!(flow.bench.run.unused_signals().is_empty());
}

#[test]
fn a_fork_acquires_and_releases_anew_and_keeps_the_other_steps() {
    let release = json!({"tool": "orders.refund", "with": ["output"]});
    let rent = option(local("r", "rent"), "clean_up", release);
    let mut source = Flow::dropping();
    source.say(json!({"calls": [inner("a")]}));
    source.say_as(FIRST, json!({"calls": [rent, once("p", "pay")]}));
    source.say_as(FIRST, json!({"results": [done("r"), done("p")], "end": {}}));
    source.say(returns());
    source.report("order.child.1.rent.1:undo", ok(&json!(null)));

    let mut fork = source.forked();
    fork.say(json!({"calls": [inner("a")]}));
    let answer = fork.say_as(FIRST, json!({"calls": [rent, once("p", "pay")]}));
    let started = answer["start"].as_array().into_iter().flatten();
    assert_eq!(Vec::from_iter(started.map(|it| &it["id"])), ["r"]);
    let result = json!({"id": "r", "attempt": 1, "output": "second machine"});
    fork.say_as(FIRST, json!({"results": [result], "end": {}}));
    fork.say(returns());
    let release = starts(&fork.last).next().unwrap();
    assert_eq!(release.input.to_value()["output"], "second machine");
}
