//! Replays of plans, case by case. Random plans are in `random/replays.rs`; agents, children and workflows have a file
//! `replays.rs` of their own.

use super::waits::{answer, signal};
use super::*;
use crate::event::FailureReason;
use crate::replay::{self, OnMiss, Options};
use crate::run::Inheritance;

impl Bench {
    /// What `read` makes of a copy of the run, once that has the payloads that it asks for.
    fn read_copy<T>(&mut self, read: impl Fn(&mut Run) -> Result<T, Vec<Json>>) -> T {
        let mut copy = self.replayed();
        loop {
            match read(&mut copy).map_err(|missing| self.store.load(&missing)) {
                Ok(found) => return found,
                Err(Input::Loaded(payloads)) => copy.lend(payloads),
                Err(_) => unreachable!(),
            }
        }
    }

    pub(super) fn replay_inheritance(
        &mut self,
        options: &Options,
        items: Option<&BTreeSet<u32>>,
    ) -> Inheritance {
        self.read_copy(|run| run.replay_inheritance(options, items))
    }

    pub(super) fn replay_submission(&mut self, plan: &Value, options: &Options) -> Submission {
        let plan = load(plan);
        Submission {
            accepted: Accepted {
                worker_group: Some("replay:test".into()),
                ..accepted(None, Some(&plan))
            },
            inheritance: Some(Box::new(self.replay_inheritance(options, None))),
            plan: Some(plan),
        }
    }

    /// A replay with a store of its own, loaded again before it starts: it has nothing but its events.
    pub(super) fn replay(&mut self, plan: &Value, options: &Options) -> (Self, Turn) {
        let mut replay = Self {
            run: Run::empty(RunId::from_time(2, [8; 10])),
            now: self.now.after(Duration::from_secs(86_400)),
            ..Self::limited(self.limits.clone())
        };
        replay.turn([Input::Submit(Box::new(
            self.replay_submission(plan, options),
        ))]);
        replay.crash();
        let turn = replay.turn([Input::Start]);
        (replay, turn)
    }

    pub(super) fn case_record(&mut self) -> replay::Record {
        self.read_copy(Run::case_record).0
    }

    /// What a comparison looks at in each call.
    pub(super) fn outcomes(&mut self) -> Vec<Value> {
        let calls = self
            .case_record()
            .calls
            .into_iter()
            .filter(|call| !call.is_abandoned);
        Vec::from_iter(calls.map(|call| json!([call.tool, call.input, call.output, call.error])))
    }

    /// A replay that has ended without any call.
    #[track_caller]
    pub(super) fn silent_replay(&mut self, plan: &Value, options: &Options) -> Self {
        let (mut replay, turn) = self.replay(plan, options);
        replay.finish_with(&turn, |start| {
            panic!("the replay has called {}", start.address)
        });
        assert!(replay.run.status().is_ended(), "{:?}", replay.run);
        replay
    }
}

pub(super) fn with_next() -> Options {
    Options {
        on_miss: OnMiss::Next,
        ..Options::default()
    }
}

fn get(id: &str, url: &str, after: &[&str]) -> Value {
    json!({"id": id, "tool": "http", "input": {"url": url}, "depends_on": after})
}

/// A run in which each call has returned its address.
fn done(plan: &Value) -> Bench {
    let mut bench = Bench::empty();
    let turn = bench.start(plan);
    bench.finish_with(&turn, |start| ok(&json!(start.address)));
    bench
}

fn result(bench: &Bench) -> Value {
    bench
        .run
        .result
        .as_ref()
        .unwrap_or_else(|| panic!("{}", bench.error()))
        .to_value()
}

#[test]
fn diverges_at_a_call_that_a_fork_would_make() {
    let mut source =
        done(&json!({"steps": [get("a", "/users/1", &[]), get("b", "/orders/1", &["a"])]}));
    let plan = json!({"steps": [get("a", "/users/1", &[]), get("b", "/orders/2", &["a"])]});
    assert_eq!(starts(&source.fork(&plan, &[]).1).count(), 1);
    let replay = source.silent_replay(&plan, &Options::default());
    assert_eq!(replay.run.failure, Some(FailureReason::Diverged));
    assert_eq!(
        replay.error(),
        "b: the source has not called http with this input"
    );
    let miss = json!(replay.run.miss());
    assert_eq!(miss["call"]["input"], json!({"url": "/orders/2"}));
    assert_eq!(
        miss["nearest"],
        json!({"step": "b", "tool": "http", "input": {"url": "/orders/1"}})
    );
}

#[test]
fn takes_the_next_unused_result_if_it_may() {
    let mut source = done(&json!({"steps": [get("a", "/1", &[]), get("b", "/2", &["a"])]}));
    let mut plan = json!({"steps": [get("a", "/1", &[]), get("c", "/3", &["a"])]});
    let mut replay = source.silent_replay(&plan, &with_next());
    assert_eq!(result(&replay), "b");
    let record = replay.case_record();
    assert!(record.is_approximate && !record.calls[0].approximate && record.calls[1].approximate);
    plan["steps"]
        .as_array_mut()
        .unwrap()
        .push(get("d", "/4", &["c"]));
    assert_eq!(
        source
            .silent_replay(&plan, &with_next())
            .run
            .miss()
            .unwrap()
            .step,
        "d"
    );
}

#[test]
fn serves_a_result_twice_and_at_another_place() {
    let mut source = done(&json!({"steps": [get("a", "/1", &[])]}));
    let plan = json!({"steps": [get("x", "/1", &[]), get("y", "/1", &["x"])]});
    assert_eq!(
        result(&source.silent_replay(&plan, &Options::default())),
        "a"
    );
}

#[test]
fn runs_only_the_harmless_tools_whatever_is_declared_pure() {
    let mut source = done(&json!({"steps": [get("a", "/1", &[])]}));
    let plan = |tool| json!({"steps": [{"id": "new", "tool": tool, "pure": true, "input": {}}]});
    assert_eq!(
        starts(&source.replay(&plan("echo"), &Options::default()).1).count(),
        1
    );
    assert!(
        source
            .silent_replay(&plan("lookup"), &Options::default())
            .run
            .miss()
            .is_some()
    );
}

#[test]
fn has_the_id_and_the_time_of_its_source() {
    let plan = json!({"steps": [get("a", "/${run.id}/${run.scheduled_at}", &[])]});
    assert_eq!(
        result(&done(&plan).silent_replay(&plan, &Options::default())),
        "a"
    );
}

#[test]
fn skips_times_and_takes_answers_from_the_source() {
    let plan = |question: &str| {
        json!({"steps": [
            {"id": "pause", "wait": "1s"},
            {"id": "paid", "wait": {"signal": "paid"}, "depends_on": ["pause"]},
            {"id": "ask", "wait": {"ask": question}, "depends_on": ["paid"]},
        ]})
    };
    let mut source = Bench::started(&plan("Which?"));
    source.wait(Duration::from_secs(1));
    source.turn([Input::TimerFired, signal("paid", json!(80))]);
    source.turn([answer("ask", json!("red"))]);
    let longer = with(plan("Which?"), &[("pause", json!({"wait": "300d"}))]);
    let (replay, _) = source.replay(&longer, &Options::default());
    assert_eq!(result(&replay), "red");
    let replay = source.silent_replay(&plan("How many?"), &Options::default());
    assert_eq!(
        replay.error(),
        "ask: the source has no answer to this wait (ask)"
    );
}

#[test]
fn has_the_error_of_its_source_and_undoes_nothing() {
    let undone = json!({"id": "hold", "tool": "echo", "input": {"n": 1}, "undo": {"tool": "http", "input": {}}});
    let plan = json!({"steps": [undone, get("pay", "/pay", &["hold"])]});
    let mut source = Bench::empty();
    let turn = source.start(&plan);
    source.finish_with(&turn, |start| match start.address.as_str() {
        "pay" => failed(ErrorKind::Permanent),
        _ => ok(&json!(1)),
    });
    assert!(source.run.is_undone(StepIndex(0)));
    let (mut replay, turn) = source.replay(
        &with(plan, &[("hold", json!({"input": {"n": 2}}))]),
        &Options::default(),
    );
    let mut called = Vec::new();
    replay.finish_with(&turn, |start| {
        called.push(start.address.to_string());
        ok(&json!(2))
    });
    assert_eq!(
        (called, replay.error()),
        (vec!["hold".to_owned()], source.error())
    );
}

#[test]
fn does_not_replay_a_source_that_has_not_ended() {
    let plan = json!({"steps": [get("a", "/1", &[])]});
    let replay = Bench::started(&plan).silent_replay(&plan, &Options::default());
    assert_eq!(replay.error(), "the source has not ended");
}
