//! `kill -9` at each place of an agent, with a provider and a service that count.

use super::*;

#[test]
#[ignore = "slow"]
fn only_the_lost_model_call_is_made_again() {
    for wire in Wire::ALL {
        let never = Hold::default();
        let agency = Agency::start(move |asked| match asked.number {
            0 => sum().and_call("invented", "{}"),
            1 => Scripted::pieces(["It ", "is"])
                .and_call("echo", "{}")
                .held_after(1, &never),
            _ => Scripted::text("done"),
        });
        let id = agency.submit(&agent(wire, &json!({})));
        agency.provider.wait_for(2);
        let agency = agency.crash();
        let spent = &agency.once(&id, "completed")["spent"];
        assert!(
            spent["tokens"].as_u64().unwrap()
                > agency
                    .provider
                    .requests()
                    .iter()
                    .map(|asked| asked.tokens())
                    .sum::<u64>()
                    + 4_000
        );
        let requests = agency.provider.requests();
        assert_eq!((requests.len(), &requests[1].body), (3, &requests[2].body));
        assert_eq!(
            json!([spent["model_calls"], spent["tool_calls"]]),
            json!([3, 1])
        );
    }
}

#[test]
#[ignore = "slow"]
fn only_unfinished_calls_that_may_be_repeated_run_again() {
    for (wire, delivery) in Wire::ALL
        .into_iter()
        .zip(["at_least_once", "at_most_once"].repeat(2))
    {
        let service = Server::start();
        let call = json!({"method": "GET", "url": service.url});
        let agency = Agency::start(move |asked| match asked.turn() {
            0 => Scripted::call("http", &call)
                .and_call("http", &call)
                .reasoning("hm"),
            _ => Scripted::text("done"),
        });
        let id = agency.submit(&agent(
            wire,
            &json!({"tools": [{"name": "http", "delivery": delivery}]}),
        ));
        let (answered, lost) = (service.request(), service.request());
        answered.answer_json(&json!("first"));
        eventually("one call has ended", || {
            agency.get(&id, "/steps?status=completed")[1].is_object()
        });
        let agency = agency.crash();
        if delivery == "at_least_once" {
            let again = service.request();
            assert_eq!(
                again.header("idempotency-key"),
                lost.header("idempotency-key")
            );
            again.answer_json(&json!("second"));
        }
        // Any further request would wait for its answer.
        agency.once(&id, "completed");
        let results = agency.results().concat();
        assert_eq!(
            (
                results.contains("first"),
                results.contains("outcome unknown")
            ),
            (true, delivery == "at_most_once")
        );
        assert_eq!(agency.provider.count(), 2);
    }
}

#[test]
#[ignore = "slow"]
fn approvals_count_once_and_for_their_own_call() {
    for wire in Wire::ALL {
        let service = Server::start();
        let refund =
            |amount: u32| json!({"method": "POST", "url": service.url, "json": {"amount": amount}});
        let calls = Scripted::call("http", refund(80))
            .and_call("http", refund(90))
            .reasoning("hm");
        let agency = Agency::start(move |asked| {
            if asked.turn() == 0 {
                calls.clone()
            } else {
                Scripted::text("done")
            }
        });
        let id = agency.submit(&agent(wire, &json!({})));
        agency.once(&id, "waiting");
        let agency = agency.crash();
        assert_eq!(agency.node.get("/waits").json()[1]["step"], "a.1.2");
        assert_eq!(
            agency.post(&id, "/steps/a.1.2/reject", &json!({"comment": "too much"})),
            200
        );
        let agency = agency.crash();
        let approve = |step, input| {
            agency.post(
                &id,
                &format!("/steps/{step}/approve"),
                &json!({ "input": input }),
            )
        };
        let tries = [
            ("a.1.2", Value::Null),
            ("a.1.1", json!({"url": 1})),
            ("a.1.1", refund(40)),
            ("a.1.1", refund(40)),
        ];
        assert_eq!(
            tries.map(|(step, input)| approve(step, input)),
            [409, 422, 200, 200]
        );
        let paid = service.request();
        assert_eq!(paid.json(), json!({"amount": 40}));
        paid.answer_json(&json!("paid"));
        agency.once(&id, "completed");
        assert!(agency.results()[1].contains("too much"));
        assert_eq!(agency.provider.count(), 2);
    }
}

#[test]
fn the_pause_of_a_provider_outlives_the_node() {
    let agency = Agency::start(|_| Scripted::fault(ProviderFault::Limited(100)));
    let ids = Wire::ALL.map(|wire| agency.submit(&agent(wire, &json!({}))));
    let pauses = |agency: &Agency| {
        ids.each_ref()
            .map(|id| agency.once(id, "waiting")["waiting_for"]["until"].clone())
    };
    let before = pauses(&agency);
    let agency = agency.crash();
    assert_eq!((pauses(&agency), agency.provider.count()), (before, 4));
}

#[test]
fn a_shortened_conversation_stays_short() {
    let never = Hold::default();
    let agency = Agency::start(move |asked| match asked.number {
        0 | 1 => Scripted::call("echo", json!({"text": "x".repeat(30_000)})),
        2 => Scripted::fault(ProviderFault::ContextFull),
        _ => Scripted::text("done").held(&never),
    });
    let id = agency.submit(&agent(Wire::Anthropic, &json!({})));
    agency.provider.wait_for(4);
    let agency = agency.crash();
    agency.provider.wait_for(5);
    let requests = agency.provider.requests();
    assert!(requests[3].body == requests[4].body && agency.results()[0].contains("left out"));
    agency.node.delete(&format!("/runs/{id}"));
    let agency = agency.crash();
    assert_eq!(agency.once(&id, "cancelled")["spent"]["model_calls"], 4);
}

#[test]
#[ignore = "slow"]
fn a_saved_answer_and_an_empty_account_are_remembered() {
    for (empty, wire) in Wire::ALL.into_iter().zip(Wire::ALL.into_iter().rev()) {
        let agency = Agency::start(move |asked| match asked.number {
            _ if asked.wire == empty => Scripted::fault(ProviderFault::OutOfMoney),
            1 => Scripted::fault(ProviderFault::Overloaded),
            2 => sum(),
            _ => Scripted::text("done"),
        });
        // The open breaker keeps the run between the answer and its tool.
        assert_eq!(
            agency.home.crane("tools open calculator --data d").code,
            Some(0)
        );
        let id = agency.submit(&agent(
            wire,
            &json!({"model": [empty.as_str(), wire.as_str()]}),
        ));
        eventually("the answer is saved", || {
            agency.get(&id, "/steps")[0]["id"] == "a.1.1"
        });
        let agency = agency.crash();
        agency.home.crane("tools reset calculator --data d");
        assert_eq!(agency.once(&id, "completed")["spent"]["tool_calls"], 1);
        assert_eq!(agency.provider.count(), 4);
    }
}
