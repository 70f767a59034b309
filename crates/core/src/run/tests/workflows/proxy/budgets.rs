//! Reservations, refusals and the fence.

use super::*;
use crate::event::FailureReason;

/// The limit that the last turn has put into its request, and the tokens that it has reserved.
fn terms(flow: &Flow) -> (Option<u64>, u64) {
    let start = starts(&flow.last).next().unwrap();
    (
        start.proxied.unwrap().limit,
        start.model.as_ref().unwrap().estimate.total(),
    )
}

fn approve(step: &str) -> Input {
    answer(step, json!({"approved": true}))
}

#[test]
fn the_limit_of_the_answer_is_set_only_where_it_is_needed() {
    let wide = json!({"tokens": 100_000});
    for (budget, model, max_output, answers, expected) in [
        (json!({}), "any", None, 1, (None, 8_292)),
        (wide.clone(), "any", None, 1, (Some(8_192), 8_292)),
        (json!({}), "smart", None, 1, (Some(1_000), 1_100)),
        (wide.clone(), "smart", Some(2_000), 3, (None, 6_100)),
        (wide, "any", None, 0, (None, 100)),
        (
            json!({"tokens": 700}),
            "smart",
            Some(2_000),
            2,
            (Some(300), 700),
        ),
    ] {
        let mut flow = budgeted(budget);
        let request = flow.request(RequestDigest {
            model: model.into(),
            max_output,
            answers,
            ..question("Hi")
        });
        flow.begin(&request);
        assert_eq!(terms(&flow), expected);
    }
}

#[test]
fn a_request_is_reserved_and_settled_at_the_rates_of_its_tier() {
    let mut flow = budgeted(json!({"usd": 0.005}));
    let request = flow.request(RequestDigest {
        model: "any via tiered".into(),
        input_tokens: 350,
        ..question("Hi")
    });
    let call = flow.begin(&request);
    // The estimate is close to the tier above 400 tokens, in which input costs $2 and output $8.
    assert_eq!(terms(&flow).0, Some((5_000 - 401 * 2) / 8));
    let answer = reply_with("r1", 50, |answer| {
        answer.usage.as_mut().unwrap().input = 500
    });
    flow.report(call.address.as_str(), answer);
    let spent = flow.bench.run.spent(None).unwrap().of(BudgetKind::Usd);
    assert_eq!(spent, Some((500 * 2 + 50 * 8) * 1_000));
}

#[test]
fn a_request_that_continues_a_response_reserves_its_conversation() {
    let mut flow = opened();
    flow.ask(question("Hi"), "r1");
    for (id, reserved) in [("r1", 1_250), ("elsewhere", 33_868)] {
        let request = flow.request(RequestDigest {
            previous_response: Some(id.into()),
            ..question("More")
        });
        flow.begin(&request);
        assert_eq!(terms(&flow).1, reserved);
    }
}

#[test]
fn parallel_requests_wait_for_room_in_their_order_and_never_overshoot() {
    let mut flow = budgeted(json!({"tokens": 5_000}));
    let requests =
        Vec::from_iter((0..64).map(|number| flow.request(question(&number.to_string()))));
    let tickets = Vec::from_iter(requests.iter().map(|request| request.ticket));
    flow.turn(
        requests
            .into_iter()
            .map(|request| Input::Proxy(Box::new(request))),
    );
    assert_eq!(flow.started().len(), 4);
    let (mut answered, mut running) = (Vec::new(), Vec::new());
    loop {
        answered.extend(flow.last.proxied.iter().map(|(ticket, _)| *ticket));
        running.extend(starts(&flow.last).cloned());
        let account = flow.bench.run.facts.ledger.account(None);
        assert!(account.spent.plus(account.reserved)[BudgetKind::Tokens] <= 5_000);
        let Some(call) = running.pop() else { break };
        let output = call.proxied.unwrap().limit.unwrap().min(400);
        flow.report(call.address.as_str(), reply_with("", output, |_| ()));
    }
    assert_eq!(
        (answered, flow.spent(BudgetKind::Tokens)),
        (tickets, Some(5_000))
    );
    assert_eq!(flow.bench.run.failure, Some(FailureReason::Budget));
}

#[test]
fn fail_and_finish_fail_the_run_and_a_retry_with_more_continues() {
    for action in ["fail", "finish"] {
        let mut flow = budgeted(json!({"model_calls": 1, "on_exhausted": action}));
        flow.ask(question("First"), "a");
        let request = flow.request(question("Second"));
        assert_eq!(flow.send(&request), BUDGET);
        assert_eq!(flow.bench.run.failure, Some(FailureReason::Budget));
        flow.turn([retry(json!({"budget": {"model_calls": 1}}))]);
        flow.open(0);
        assert_eq!(
            ["First", "Second"].map(|text| flow.ask(question(text), "")),
            ["a", "new"]
        );
        flow.say(json!({"end": {}}));
        assert_eq!(flow.bench.run.status(), RunStatus::Completed);
    }
}

#[test]
fn ask_suspends_the_function_until_a_person_has_answered() {
    let mut flow = budgeted(json!({"model_calls": 1, "on_exhausted": "ask"}));
    flow.ask(question("First"), "a");
    flow.say(json!({"calls": [local("a", "agent"), local("b", "slow")]}));
    let request = flow.request_in("a", question("Second"));
    assert_eq!(flow.send(&request), BUDGET);
    flow.crash();
    assert_eq!(flow.bench.run.running_calls().count(), 0);
    assert_eq!(flow.view()["waiting_for"]["kind"], "budget");
    flow.turn([approve("order.agent.1.model.1")]);
    assert_eq!(flow.started(), ["order:code"]);
    flow.open(0);
    flow.say(json!({"calls": [local("a", "agent")]}));
    let request = flow.request_in("a", question("Second"));
    assert_eq!(
        flow.begin(&request).address.as_str(),
        "order.agent.1.model.1"
    );
}

#[test]
fn the_fence_takes_nothing_but_the_results_of_payments_in_progress() {
    let mut flow = budgeted(json!({"model_calls": 0, "tool_calls": 9, "on_exhausted": "fail"}));
    flow.say(json!({"calls": [local("a", "agent"), local("b", "agent"), once("c", "pay")]}));
    let [first, second] = ["a", "b"].map(|parent| flow.request_in(parent, question("Hi")));
    assert_eq!(flow.send(&first), BUDGET);
    flow.crash();
    assert_eq!(flow.send(&second), BUDGET);
    let said = flow.say(json!({"results": [done("a"), done("b")], "calls": [once("d", "mail")]}));
    assert_eq!(
        (&said["status"], flow.last.records.len()),
        (&json!("ok"), 0)
    );
    flow.say(json!({"results": [done("c")], "end": {"output": "made up"}}));
    let statuses =
        ["agent.1", "agent.2", "pay.1"].map(|step| flow.status(&format!("order.{step}")));
    assert_eq!(
        statuses,
        [
            StepStatus::Cancelled,
            StepStatus::Cancelled,
            StepStatus::Completed
        ]
    );
    assert_eq!(flow.bench.run.failure, Some(FailureReason::Budget));
}

#[test]
fn a_request_behind_the_question_of_another_call_waits_for_the_same_answer() {
    let mut flow = budgeted(json!({"model_calls": 1, "on_exhausted": "ask"}));
    flow.ask(question("First"), "a");
    flow.say(json!({"calls": [{"id": "a", "tool": "llm", "input": {"prompt": "Hi"}}]}));
    let request = flow.request(question("Second"));
    assert_eq!(flow.send(&request), BUDGET);
    assert_eq!(
        (flow.bench.run.open_waits().count(), flow.started().len()),
        (1, 0)
    );
    flow.turn([approve("order.llm.1")]);
    assert!(flow.started().contains(&"order:code"), "{}", flow.story());
}

#[test]
fn an_answer_that_a_budget_has_cut_off_is_not_used() {
    let mut flow = budgeted(json!({"tokens": 900, "on_exhausted": "ask"}));
    let request = flow.request(question("Hi"));
    // The provider reports less than was reserved, which leaves room for another short answer.
    flow.exchange(
        &request,
        reply_with("Hel", 500, |answer| answer.stop = StopReason::Length),
    );
    assert_eq!(flow.started(), ["order:code"]);
    flow.open(0);
    let request = flow.request(question("Hi"));
    assert_eq!(flow.send(&request), BUDGET);
    flow.turn([approve("order.model.1")]);
    flow.open(0);
    let request = flow.request(question("Hi"));
    flow.exchange(
        &request,
        reply_with("Hello", 1_000, |answer| answer.stop = StopReason::Length),
    );
    flow.restart(0);
    assert_eq!(flow.ask(question("Hi"), ""), "Hello");
}

#[test]
fn a_model_without_a_price_has_an_unknown_cost_and_cannot_keep_a_usd_budget() {
    let unpriced = RequestDigest {
        model: "small".into(),
        ..question("Hi")
    };
    let mut flow = opened();
    flow.ask(unpriced.clone(), "");
    assert_eq!(flow.spent(BudgetKind::Usd), None);
    let mut flow = budgeted(json!({"usd": 1, "on_exhausted": "ask"}));
    let request = flow.request(unpriced);
    assert_eq!(flow.send(&request), BUDGET);
    assert!(
        flow.bench.error().contains("set models.small.price"),
        "{}",
        flow.story()
    );
}

#[test]
fn the_budget_of_a_label_fails_the_run() {
    let mut flow = opened();
    let request = flow.request(question("Hi"));
    let error = ToolError::new(ErrorKind::Budget, "the daily budget of team is used up");
    flow.exchange(
        &request,
        Outcome::Unanswered(ModelFailure {
            error,
            is_billed: false,
        }),
    );
    assert_eq!(flow.bench.run.failure, Some(FailureReason::Budget));
}
