//! A function that ends after a failed request warns, or waits for its provider. So do answers that pass a limit.

use super::*;
use crate::event::WaitKind;
use crate::run::tests::agents::{completion, refusal};

type Act = fn(&mut Flow);

fn returns() -> Value {
    json!({"end": {"output": "half"}})
}

fn raises() -> Value {
    json!({"end": {"error": {"kind": "permanent"}}})
}

/// A run whose workflow waits 15 minutes for a provider.
fn patient() -> Flow {
    let mut flow = Flow::of(&order(json!({"workflow": "patient"})), Limits::default());
    flow.open(0);
    flow
}

impl Flow {
    /// Lets time pass until the next attempt of a step is due, and returns that pause.
    #[track_caller]
    fn wait_out(&mut self, step: &str) -> Duration {
        assert_eq!(self.status(step), StepStatus::Waiting);
        let due = self.bench.run.wake_at().unwrap();
        let pause = due.since(self.bench.now);
        self.bench.now = due;
        self.turn([Input::TimerFired]);
        pause
    }

    fn has_ended(&self) -> bool {
        self.bench.run.status().is_ended()
    }
}

#[test]
fn a_function_that_returns_after_a_failed_request_warns() {
    let after: [(Act, &[&str]); 5] = [
        (|_| (), &["model_failed"]),
        (|flow| flow.run_local(once("a", "mail")), &["model_failed"]),
        (|flow| flow.meet(question("Hi"), reply("")), &[]),
        (|flow| flow.meet(of_second(question("Hi")), reply("")), &[]),
        // The new code does not ask at all.
        (|flow| flow.restart(0), &[]),
    ];
    for (act, warnings) in after {
        let mut flow = opened();
        flow.ask(question("Before"), "");
        flow.meet(question("Hi"), down());
        act(&mut flow);
        flow.say(returns());
        assert_eq!(flow.bench.run.status(), RunStatus::Completed);
        assert_eq!(flow.warned("kind"), warnings);
    }
}

#[test]
fn a_failure_among_requests_side_by_side_warns_whichever_ends_first() {
    for first in [1, 2] {
        let mut flow = opened();
        for text in ["Fails", "Works"] {
            let request = flow.request(question(text));
            flow.begin(&request);
        }
        for number in [first, 3 - first] {
            let outcome = if number == 1 { down() } else { reply("") };
            flow.report(&format!("order.model.{number}"), outcome);
        }
        flow.say(returns());
        assert_eq!(flow.warned("kind"), ["model_failed"]);
    }
}

#[test]
fn a_failure_among_calls_of_llm_warns_although_it_ends_first() {
    let mut flow = opened();
    let call = |id: &str| json!({"id": id, "tool": "llm", "input": {"prompt": id}});
    flow.say(json!({"calls": [call("a"), call("b")]}));
    flow.report("order.llm.1", refusal(ErrorKind::OutOfMoney, None));
    flow.report(
        "order.llm.2",
        Outcome::Answered(completion("ok", &[]).into()),
    );
    flow.say(returns());
    assert_eq!(flow.warned("kind"), ["model_failed"]);
}

#[test]
fn a_step_that_swallows_an_error_warns_once() {
    let mut flow = opened();
    flow.say(json!({"calls": [once("a", "agent")]}));
    let request = flow.request_in("a", question("Hi"));
    flow.exchange(&request, down());
    flow.say(json!({"results": [done("a")]}));
    flow.say(returns());
    assert_eq!(flow.warned("step"), ["order.agent.1"]);
    assert_eq!(flow.warned("count"), [1]);
}

#[test]
fn a_patient_function_is_replayed_until_its_provider_is_back() {
    for end in [returns(), raises()] {
        let mut flow = patient();
        flow.ask(question("Before"), "paid");
        for _ in 0..8 {
            flow.meet(question("Hi"), down());
            flow.say(end.clone());
            flow.wait_out("order:code");
            flow.open(0);
            assert_eq!(flow.ask(question("Before"), ""), "paid");
        }
        flow.meet(question("Hi"), reply(""));
        flow.say(returns());
        assert_eq!(flow.bench.run.status(), RunStatus::Completed);
        assert_eq!(flow.warned("kind"), [""; 0]);
    }
}

#[test]
fn the_time_counts_from_the_first_failure_and_then_the_run_ends_as_it_would_have() {
    for (end, status) in [
        (returns(), RunStatus::Completed),
        (raises(), RunStatus::Failed),
    ] {
        let (mut flow, mut pauses) = (patient(), Vec::new());
        loop {
            // A prompt that differs in each attempt must not begin a new outage.
            flow.ask(question(&format!("Before {}", pauses.len())), "");
            flow.meet(question(&format!("Hi {}", pauses.len())), down());
            flow.say(end.clone());
            if flow.has_ended() {
                break;
            }
            flow.crash();
            pauses.push(flow.wait_out("order:code"));
            flow.open(0);
        }
        assert_eq!(pauses.iter().sum::<Duration>(), Duration::from_secs(900));
        assert!(
            pauses[0] <= Duration::from_secs(1) && pauses.len() < 35,
            "{pauses:?}"
        );
        assert_eq!(flow.bench.run.status(), status);
        let has_warned = flow.warned("kind").contains(&json!("model_failed"));
        assert_eq!(has_warned, status == RunStatus::Completed);
    }
}

#[test]
fn an_answer_and_a_retry_of_the_run_each_begin_the_time_anew() {
    let renewals: [Act; 2] = [
        |flow| flow.meet(question("Hi"), reply("")),
        |flow| {
            flow.say(raises());
            flow.turn([retry(json!({}))]);
            flow.open(0);
        },
    ];
    for renew in renewals {
        let mut flow = patient();
        flow.meet(question("Hi"), down());
        flow.pass(1_000);
        renew(&mut flow);
        flow.meet(question("Next"), down());
        flow.say(returns());
        assert_eq!(flow.status("order:code"), StepStatus::Waiting);
    }
}

#[test]
fn a_patient_function_waits_only_for_a_request_that_would_be_sent_anew_after_an_outage() {
    let broke = |flow: &mut Flow| flow.meet(question("Hi"), refusal(ErrorKind::OutOfMoney, None));
    let cases: [Act; 4] = [
        broke,
        |flow| flow.meet(question("Hi"), error(401)),
        |flow| {
            flow.meet(question("Hi"), down());
            flow.meet(of_second(question("Hi")), reply(""));
        },
        |flow| {
            flow.meet(question("Hi"), down());
            flow.run_local(once("a", "mail"));
        },
    ];
    for (number, act) in cases.into_iter().enumerate() {
        for end in [returns(), raises()] {
            let mut flow = patient();
            act(&mut flow);
            flow.say(end);
            assert!(flow.has_ended(), "{number}");
        }
    }
}

#[test]
fn a_patient_function_that_raises_waits_although_another_branch_got_an_answer() {
    let mut flow = patient();
    flow.meet(question("Hi"), down());
    flow.ask(question("Other"), "");
    flow.say(raises());
    flow.wait_out("order:code");
    flow.open(0);
    assert_eq!(flow.ask(question("Hi"), ""), "new");
}

#[test]
fn a_repeatable_step_waits_for_its_provider_and_one_that_is_at_most_once_does_not() {
    for (call, status) in [
        (local("a", "agent"), StepStatus::Waiting),
        (once("a", "agent"), StepStatus::Completed),
    ] {
        let mut flow = patient();
        flow.say(json!({"calls": [call]}));
        let request = flow.request_in("a", question("Hi"));
        flow.exchange(&request, down());
        flow.say(json!({"results": [done("a")]}));
        assert_eq!(flow.status("order.agent.1"), status);
        if status == StepStatus::Waiting {
            flow.wait_out("order.agent.1");
            assert_eq!(flow.say(json!({"calls": [call]}))["start"][0]["attempt"], 2);
        }
    }
}

#[test]
fn a_client_that_gives_up_on_a_request_in_an_outage_ends_no_patient_function() {
    // Whether the request has failed before, what it waits for, and whether that is an outage.
    for (has_failed, wait, is_outage) in [
        (true, None, true),
        (false, Some(WaitKind::Breaker), true),
        (false, Some(WaitKind::AllBusy), false),
        (false, None, false),
    ] {
        for (mut flow, is_patient) in [(patient(), true), (opened(), false)] {
            if has_failed {
                flow.meet(question("Hi"), down());
            }
            let request = flow.request(question("Hi"));
            let call = flow.begin(&request);
            let step = flow.bench.index(call.address.as_str());
            if let Some(kind) = wait {
                let attempt = flow.bench.run.last_attempt(step);
                flow.turn([Input::CallQueued {
                    step,
                    attempt,
                    kind,
                    next_call_at: None,
                }]);
            }
            flow.say(returns());
            let waits = flow.status("order:code") == StepStatus::Waiting;
            assert_eq!(waits, is_outage && is_patient, "{wait:?}");
            let has_warned = flow.warned("kind").contains(&json!("model_failed"));
            assert_eq!(has_warned, is_outage && !is_patient, "{wait:?}");
        }
    }
}

#[test]
fn the_error_of_a_request_that_a_replay_has_joined_is_its_own() {
    for (mut flow, is_patient) in [(patient(), true), (opened(), false)] {
        let request = flow.request(question("Hi"));
        flow.begin(&request);
        flow.restart(0);
        flow.pass(1);
        flow.meet(question("Hi"), down());
        flow.say(returns());
        assert_eq!(flow.has_ended(), !is_patient);
        assert_eq!(flow.warned("kind").is_empty(), is_patient);
    }
}

#[test]
fn a_cancel_ends_the_wait_for_a_provider() {
    let mut flow = patient();
    flow.meet(question("Hi"), down());
    flow.say(returns());
    flow.turn([Input::Cancel]);
    assert_eq!(flow.bench.run.status(), RunStatus::Cancelled);
}

#[test]
fn the_models_of_the_node_wait_as_long_as_their_workflow() {
    for (tool, step) in [("llm", "order.llm.1"), ("agent", "order.agent.1.1")] {
        for (mut flow, is_patient) in [(patient(), true), (opened(), false)] {
            flow.say(json!({"calls": [{"id": "a", "tool": tool, "input": {"prompt": "Hi"}}]}));
            let began = flow.bench.now;
            loop {
                flow.report(step, refusal(ErrorKind::Transient, None));
                if flow.status(step) == StepStatus::Failed {
                    break;
                }
                flow.wait_out(step);
            }
            let waited = flow.bench.now.since(began);
            assert_eq!(waited == Duration::from_secs(900), is_patient, "{waited:?}");
            flow.say(returns());
            assert_eq!(flow.warned("kind"), ["model_failed"]);
        }
    }
}

#[test]
fn an_answer_that_reaches_a_limit_warns_unless_the_request_has_set_that_limit() {
    for (max_output, warnings) in [(None, &["answer_cut"][..]), (Some(1_000), &[])] {
        let mut flow = opened();
        let cut = reply_with("half", 1_000, |answer| answer.stop = StopReason::Length);
        flow.meet(
            RequestDigest {
                max_output,
                ..question("Hi")
            },
            cut,
        );
        assert_eq!(flow.warned("kind"), warnings);

        let mut flow = opened();
        let mut input = json!({"prompt": "Hi"});
        if let Some(limit) = max_output {
            input["max_output"] = json!(limit);
        }
        flow.say(json!({"calls": [{"id": "a", "tool": "llm", "input": input}]}));
        let cut = Completion {
            stop: StopReason::Length,
            usage: None,
            ..completion("half", &[])
        };
        flow.report("order.llm.1", Outcome::Answered(Arc::new(cut)));
        assert_eq!(flow.warned("kind"), warnings);
        assert!(
            flow.warned("message")
                .iter()
                .all(|it| it.to_string().contains("max_output"))
        );
    }
}

#[test]
fn an_answer_that_ends_far_below_the_limit_has_met_another_one() {
    let mut flow = opened();
    let cut = reply_with("half", 100, |answer| answer.stop = StopReason::Length);
    flow.meet(question("Hi"), cut);
    assert_eq!(flow.warned("kind"), [""; 0]);
}

#[test]
fn a_call_that_is_billed_past_the_budget_warns() {
    for (output, warnings) in [(4_900, &[][..]), (4_901, &["over_budget"])] {
        let mut flow = budgeted(json!({"tokens": 5_000}));
        flow.meet(question("Search the web"), reply_with("", output, |_| ()));
        assert_eq!(flow.warned("kind"), warnings);
    }
}
