//! A run as a message for a thread: its admission, its state, being joined, and its delay.

use super::*;
use crate::concurrency::thread::{Handover, JoinEnd, Opening, Thread, ThreadSpec};
use crate::limits::{THREAD_STATE_BYTES, THREAD_STATE_WARNING_BYTES};
use crate::run::Control;

fn holder() -> RunId {
    RunId::from_bytes([9; 16])
}

fn text(value: Value) -> Option<Json> {
    Some(Json::from_value(&value))
}

fn opened(opening: Opening) -> Flow {
    let mut flow = Flow::on(Bench::empty());
    let submit = submit_plan(&load(&order(json!({}))));
    flow.turn([submit, Input::Open(Box::new(opening)), Input::Start]);
    flow
}

fn message() -> Opening {
    Opening {
        thread: Some(Thread::named("order", "c-7", None)),
        ..Opening::default()
    }
}

fn admit(round: u32, state: Value) -> Input {
    let handover = Handover {
        state: text(state),
        interrupted: text(json!([{"input": {"round": round}}])),
        seen: vec![RunId::from_bytes([1; 16])],
        ..Handover::default()
    };
    Input::AdmitTurn(Round(round), Box::new(handover))
}

fn admitted(state: Value) -> Flow {
    let mut flow = opened(message());
    flow.turn([admit(1, state)]);
    flow
}

impl Flow {
    /// The state and the interrupted messages that the function gets.
    fn handed(&self) -> Value {
        let (_, handover) = self
            .bench
            .run
            .thread_of_function(self.bench.index("order:code"))
            .unwrap();
        let read = |value: &Option<Json>| Some(self.bench.store.read(value.as_ref()?).to_value());
        json!([read(&handover.state), read(&handover.interrupted)])
    }
}

#[test]
fn a_message_starts_only_with_its_turn_and_a_repeated_admission_changes_nothing() {
    let mut flow = opened(message());
    assert_eq!(names(&flow.last), ["run_accepted", "run_addressed"]);
    flow.crash();
    assert!(
        flow.turn([Input::Start, admit(2, json!("late"))])
            .records
            .is_empty()
    );
    assert!(flow.bench.run.queued_for_thread().is_some());
    assert_eq!(starts(flow.turn([admit(1, json!(1))])).count(), 1);
    assert!(flow.turn([admit(1, json!(2))]).records.is_empty());
    assert_eq!(flow.handed(), json!([1, [{"input": {"round": 1}}]]));
}

#[test]
fn a_state_counts_only_if_its_turn_completes() {
    let mut flow = admitted(json!(1));
    flow.say(json!({"end": {"output": "ok", "state": null}}));
    assert_eq!(flow.bench.run.new_state(), Some(&Json::null()));

    let mut flow = admitted(json!(1));
    flow.say(json!({"calls": [tool("a", "orders.find")]}));
    flow.say(json!({"end": {"output": "ok", "state": 2}}));
    assert!(names(&flow.last).contains(&"state_set"));
    flow.turn([Input::Abort]);
    assert_eq!(flow.bench.run.new_state(), None);

    let mut flow = admitted(json!(1));
    flow.say(json!({"end": {"output": "ok"}}));
    assert_eq!(flow.bench.run.status(), RunStatus::Completed);
    assert_eq!(flow.bench.run.new_state(), None);
}

#[test]
#[ignore = "slow"]
fn a_large_state_warns_and_a_larger_one_fails_the_turn() {
    let end = |bytes: usize| {
        let mut flow = admitted(json!(1));
        flow.say(json!({"end": {"output": "ok", "state": "x".repeat(bytes - 2)}}));
        let run = flow.bench.run;
        (
            run.status(),
            run.warnings().count(),
            run.new_state().map(Json::size),
        )
    };
    let (large, most) = (THREAD_STATE_WARNING_BYTES, THREAD_STATE_BYTES);
    assert_eq!(end(large), (RunStatus::Completed, 0, Some(large)));
    assert_eq!(end(large + 1), (RunStatus::Completed, 1, Some(large + 1)));
    assert_eq!(end(most + 1), (RunStatus::Failed, 0, None));

    let mut flow = Flow::new();
    flow.say(json!({"end": {"output": "ok", "state": 1}}));
    assert!(flow.bench.error().contains("this run has no thread"));
}

#[test]
fn a_retry_waits_for_its_turn_and_keeps_what_it_has_recorded() {
    let mut flow = admitted(json!(1));
    flow.say(json!({"end": {"error": {"kind": "permanent", "message": "no"}}}));
    assert_eq!(starts(flow.turn([retry(json!({}))])).count(), 0);
    assert!(flow.turn([Input::Join(holder())]).records.is_empty());
    assert_eq!(starts(flow.turn([admit(2, json!(2))])).count(), 1);
    assert_eq!(flow.handed(), json!([1, [{"input": {"round": 1}}]]));
}

#[test]
fn forks_and_replays_get_the_recorded_state_and_use_no_line() {
    for state in [json!(1), json!("x".repeat(1 << 20))] {
        let mut source = admitted(state);
        source.say(json!({"end": {"output": "ok", "state": 2}}));
        let fork = source.fork(&order(json!({})), &[]);
        for copy in [fork, source.replay(&crate::replay::Options::default())] {
            assert_eq!(starts(&copy.last).count(), 1);
            assert_eq!(copy.handed(), source.handed());
            assert_eq!(copy.bench.run.thread(), None);
        }
    }
}

#[test]
fn the_journal_decides_between_a_join_and_a_cancellation() {
    let mut flow = opened(message());
    flow.turn([Input::Cancel, Input::Join(holder())]);
    assert_eq!(
        (flow.bench.run.status(), flow.bench.run.joined()),
        (RunStatus::Cancelled, None)
    );

    let mut flow = opened(message());
    let orders = [
        Input::Join(holder()),
        Input::Cancel,
        Input::Control(Control::Pause),
    ];
    let refused = Err(Rejected::Joined(holder()));
    assert_eq!(
        flow.try_turn(orders),
        [Ok(()), refused.clone(), refused.clone()]
    );
    let other = Input::JoinEnded(RunId::from_bytes([8; 16]), JoinEnd::Cancelled);
    assert!(flow.turn([other]).records.is_empty());
    flow.turn([Input::JoinEnded(holder(), JoinEnd::Failed("no".into()))]);
    assert_eq!(flow.bench.error(), "no");
    assert_eq!(flow.try_turn([retry(json!({}))]), [refused]);
}

#[test]
fn a_joined_run_ends_as_its_turn_or_gets_one_of_its_own() {
    let ended = |input: Input| {
        let mut flow = opened(message());
        flow.turn([Input::Join(holder())]);
        flow.crash();
        flow.turn([Input::Start, input]);
        let run = flow.bench.run;
        (run.status(), run.joined(), run.result)
    };
    let end = |end| ended(Input::JoinEnded(holder(), end));
    let completed = JoinEnd::Completed(Json::from_trusted("7"));
    assert_eq!(
        end(completed),
        (RunStatus::Completed, Some(holder()), text(json!(7)))
    );
    assert_eq!(
        end(JoinEnd::Cancelled),
        (RunStatus::Cancelled, Some(holder()), None)
    );
    assert_eq!(end(JoinEnd::Released), (RunStatus::Pending, None, None));
    assert_eq!(ended(admit(1, json!(1))), (RunStatus::Running, None, None));
}

#[test]
fn a_turn_that_replaces_the_state_takes_no_interrupted_message() {
    let mut flow = opened(Opening {
        state: text(json!(5)),
        ..message()
    });
    flow.turn([Input::Join(holder()), admit(1, json!(1))]);
    assert!(!names(&flow.last).contains(&"run_joined"));
    assert_eq!(flow.bench.run.seen_messages(), []);
    assert_eq!(admitted(json!(1)).bench.run.seen_messages().len(), 1);
}

#[test]
fn a_delayed_run_rests_until_its_time_also_after_a_crash() {
    let at = Timestamp(61_000_000);
    for thread in [None, message().thread] {
        let has_thread = thread.is_some();
        let mut flow = opened(Opening {
            at: Some(at),
            thread,
            ..Opening::default()
        });
        assert_eq!(timer(&flow.last), Some(at));
        assert_eq!(timer(flow.crash()), Some(at));
        flow.turn([Input::Start, admit(1, json!(1))]);
        assert!(flow.pass(59).records.is_empty());
        let run = &flow.bench.run;
        assert_eq!(
            (run.status(), run.restore_at()),
            (RunStatus::Waiting, Some(at))
        );
        assert!(!run.is_queued());
        assert_eq!(starts(flow.pass(1)).count(), usize::from(!has_thread));
        assert_eq!(flow.bench.run.is_queued(), has_thread);
        assert!(flow.turn([Input::Join(holder())]).records.is_empty());
    }
}

#[test]
fn a_delay_can_be_skipped_or_cancelled_and_a_prompt_is_planned_after_it() {
    let delay = || Opening {
        at: Some(Timestamp(61_000_000)),
        ..Opening::default()
    };
    assert_eq!(starts(opened(delay()).turn([Input::SkipTimer])).count(), 1);
    let mut flow = opened(delay());
    flow.turn([Input::Cancel]);
    assert_eq!(flow.bench.run.status(), RunStatus::Cancelled);
    assert!(flow.bench.run.was_never_due());
    assert_eq!(starts(flow.turn([retry(json!({}))])).count(), 0);
    assert_eq!(timer(&flow.last), delay().at);
    assert_eq!(timer(flow.crash()), delay().at);
    let run = &flow.bench.run;
    assert_eq!((run.status(), run.started_at), (RunStatus::Waiting, None));
    assert_eq!(starts(flow.pass(60)).count(), 1);
    assert_eq!(flow.bench.run.started_at, delay().at);

    let asks = |turn: &Turn| {
        turn.effects
            .iter()
            .any(|effect| matches!(effect, Effect::MakePlan { .. }))
    };
    let mut flow = Flow::on(Bench::empty());
    assert!(!asks(flow.turn([
        submit_prompt("go"),
        Input::Open(Box::new(delay())),
        Input::Start
    ])));
    assert!(!asks(flow.crash()));
    assert!(asks(flow.pass(60)));
}

#[test]
fn a_run_that_ends_after_its_time_was_due_although_it_had_not_woken() {
    for thread in [None, message().thread] {
        for end in [Input::Cancel, Input::Abort, Input::Poison("fails".into())] {
            let mut flow = opened(Opening {
                at: Some(Timestamp(61_000_000)),
                thread: thread.clone(),
                ..Opening::default()
            });
            flow.bench.wait(Duration::from_secs(60));
            assert_eq!(starts(flow.turn([end])).count(), 0);
            let run = &flow.bench.run;
            assert!(run.status().is_ended() && !run.was_never_due());
        }
    }
}

#[test]
fn a_declaration_names_what_is_wrong_with_its_thread() {
    let wrong = |written: Value| {
        ThreadSpec::read("order", &written)
            .unwrap_err()
            .remove(0)
            .path
    };
    for (written, path) in [
        (json!("chat"), "thread"),
        (json!({}), "thread.key"),
        (json!({"key": "${run.id}"}), "thread.key"),
        (json!({"key": "k", "limit": 2}), "thread.limit"),
        (json!({"key": "k", "name": "a/b"}), "thread.name"),
        (json!({"key": "k", "keep": "long"}), "thread.keep"),
        (json!({"key": "k", "overflow": "drop"}), "thread.overflow"),
        (json!({"key": "k", "confirm": "refund"}), "thread.confirm"),
    ] {
        assert_eq!(wrong(written), path);
    }
    let spec = ThreadSpec::read("order", &json!({"key": "${input.chat}", "name": "desk"})).unwrap();
    let of =
        |chat: Value, tenant| spec.thread_of(&Json::from_value(&json!({"chat": chat})), tenant);
    assert_eq!(of(json!(7), Some("")), Ok(Thread::named("desk", "7", None)));
    assert_ne!(
        of(json!(7), Some("acme")).unwrap().line(),
        of(json!(7), None).unwrap().line()
    );
    for key in [
        json!(""),
        json!("a\nb"),
        json!(null),
        json!("x".repeat(257)),
    ] {
        assert!(of(key, None).is_err());
    }
}
