//! Conversations that go wrong, get long, or change their provider.

use super::*;

#[test]
fn every_call_gets_its_own_result_on_all_wires() {
    let agency = Agency::start(|asked| match asked.turn() {
        0 => sum()
            .and_call("invented", "{}")
            .and_call("calculator", "{\"expr")
            .and_call("calculator", json!({"expression": "1/0"})),
        1 => sum(),
        _ => Scripted::text("391").tokens(100, 20),
    });
    for wire in Wire::ALL {
        let id = agency.submit(&agent(wire, &json!({})));
        assert_eq!(
            agency.once(&id, "completed")["result"],
            json!({"text": "391"})
        );
        assert!(agency.results()[1].contains("the tools are calculator"));
        let messages = agency.get(&id, "/steps/a/messages");
        assert_eq!(messages[0], json!({"role": "system", "text": "Help."}));
        assert_eq!(
            messages[3],
            json!({"role": "tool", "call_id": messages[2]["calls"][0]["id"], "text": "391.0"})
        );
        assert!(
            (4..7).all(|place| messages[place]["error"] == true),
            "{messages}"
        );
        let last = &agency.get(&id, "/steps?under=a")[0];
        assert_eq!(
            json!([
                last["id"],
                last["model"],
                last["usage"]["input"],
                last["cost_usd"]
            ]),
            json!(["a.3", wire.as_str(), 100, 0.00014])
        );
        let requests = agency.provider.requests();
        let [before, after] = requests.last_chunk().unwrap();
        assert!(
            after.request.messages.starts_with(&before.request.messages)
                && after.request.tools == before.request.tools
        );
    }
}

#[test]
fn four_providers_share_one_conversation() {
    let faults = [
        ProviderFault::OutOfMoney,
        ProviderFault::Limited(600),
        ProviderFault::Cut,
    ];
    let agency = Agency::start(move |asked| {
        let place = Wire::ALL
            .iter()
            .position(|wire| *wire == asked.wire)
            .unwrap();
        match faults.get(place) {
            _ if asked.turn() == place => sum(),
            Some(fault) => Scripted::text("half").with_fault(fault.clone()),
            None => Scripted::text("done"),
        }
    });
    let id = agency.submit(&agent(
        Wire::OpenAi,
        &json!({"model": Wire::ALL.map(Wire::as_str)}),
    ));
    assert_eq!(agency.once(&id, "completed")["result"]["text"], "done");
    let requests = agency.provider.requests();
    assert_eq!(
        Wire::ALL.map(|wire| requests.iter().filter(|asked| asked.wire == wire).count()),
        [2, 2, 3, 2]
    );
}

#[test]
fn a_structured_answer_is_repaired_on_all_wires() {
    let agency = Agency::start(|asked| {
        Scripted::text(["billing", r#"{"team":"sales"}"#, r#"{"team":"tech"}"#][asked.turn()])
    });
    for wire in Wire::ALL {
        let schema = json!({"type": "object", "properties": {"team": {"enum": ["billing", "tech"]}}, "required": ["team"]});
        let input = json!({"model": wire.as_str(), "prompt": "Which team?", "schema": schema});
        let run = agency.once(
            &agency.submit(&json!({"steps": [{"id": "a", "tool": "llm", "input": input}]})),
            "completed",
        );
        assert_eq!(
            json!([run["result"], run["execution_log"][0]["attempts"]]),
            json!([{"team": "tech"}, 3])
        );
    }
}

#[test]
fn a_chat_continues_behind_a_cancelled_call() {
    let agency = Agency::start(|asked| match asked.turn() {
        0 => sum().and_call(
            "http",
            json!({"method": "POST", "url": "http://127.0.0.1:9"}),
        ),
        turn => Scripted::text(turn),
    });
    for wire in Wire::ALL {
        let mut id = agency.submit(&agent(wire, &json!({})));
        agency.once(&id, "waiting");
        agency.node.delete(&format!("/runs/{id}"));
        agency.once(&id, "cancelled");
        for turn in ["1", "2"] {
            id = agency.submit(&agent(wire, &json!({"continue": {"run": id, "step": "a"}})));
            assert_eq!(agency.once(&id, "completed")["result"]["text"], turn);
        }
        assert_eq!(
            agency.get(&id, "/steps/a/messages")[4]["text"],
            "cancelled before it was run"
        );
        let wrong = agency.submit(&agent(wire, &json!({"continue": {"run": id, "step": "b"}})));
        assert!(
            agency.once(&wrong, "failed")["error"]
                .as_str()
                .unwrap()
                .ends_with("has no llm or agent step b")
        );
    }
}

#[test]
fn a_full_context_is_summarized_on_all_wires() {
    let agency = Agency::start(|asked| match asked.turn() {
        _ if asked.request.tools.is_empty() => Scripted::text("the gist"),
        _ if asked.prompt().contains("the gist") => Scripted::text("done"),
        0 | 1 => Scripted::call("echo", json!({"text": "x".repeat(30_000)})).reasoning("hm"),
        _ => Scripted::fault(ProviderFault::ContextFull),
    });
    for wire in Wire::ALL {
        let run = agency.once(&agency.submit(&agent(wire, &json!({}))), "completed");
        assert_eq!(
            json!([run["result"]["text"], run["spent"]["model_calls"]]),
            json!(["done", 4])
        );
    }
}

#[test]
fn an_agent_calls_workers_and_stored_plans() {
    let agency = Agency::start(|asked| match (asked.prompt(), asked.turn()) {
        ("Go.", 0) => {
            Scripted::call("orders__refund", "{}").and_call("legal", json!({"question": "May we?"}))
        }
        (prompt, _) => Scripted::text(format!("{prompt} {}", asked.request.messages.len())),
    });
    let put = |path, body: Value| {
        agency
            .node
            .ask(
                "PUT",
                path,
                "content-type: application/json\r\n",
                body.to_string().as_bytes(),
            )
            .status
    };
    assert!(
        put(
            "/api/v1/tools/orders.refund",
            json!({"description": "pays", "idempotent": false})
        ) < 300
    );
    assert!(
        put(
            "/api/v1/plans/legal",
            agent(Wire::Gemini, &json!({"prompt": "${input.question}"}))
        ) < 300
    );
    let id = agency.submit(&agent(
        Wire::Anthropic,
        &json!({"tools": ["orders.*", {"plan": "legal"}]}),
    ));
    assert_eq!(
        agency.once(&id, "waiting")["waiting_for"]["text"],
        "Call orders.refund with {}?"
    );
    assert_eq!(agency.post(&id, "/steps/a.1.1/approve", &json!({})), 200);
    let task = &agency
        .node
        .post("/work", &json!({"tools": ["orders.refund"], "wait": "20s"}))
        .json()["tasks"][0];
    assert_eq!(task["key"], format!("{id}/a.1.1/1"));
    agency.node.post(
        "/work",
        &json!({"results": [{"task": task["task"], "output": "paid"}]}),
    );
    agency.once(&id, "completed");
    assert_eq!(agency.results(), ["paid", r#"{"text":"May we? 1"}"#]);
}

mod long {
    use super::*;

    #[test]
    #[ignore = "long: a large case"]
    fn a_hundred_calls_on_a_long_context_stay_small() {
        let agency = Agency::start(|asked| match asked.turn() {
            100 => Scripted::text(
                asked
                    .results()
                    .iter()
                    .map(|result| result.text.len())
                    .min()
                    .unwrap(),
            ),
            turn => Scripted::call("page", json!({"number": turn})),
        });
        agency.provider.stop_recording();
        // The prompt alone has 200,000 tokens.
        let mut plan = agent(
            Wire::OpenAi,
            &json!({"prompt": "word".repeat(200_000), "tools": [{"plan": "page"}], "max_turns": 101}),
        );
        plan["plans"] = json!({"page": {"steps": [{"id": "read", "tool": "echo"}], "output": "${input.number}${'x' * 4999}"}});
        let id = agency.submit(&plan);
        // The stream has every event with all its values, and so more bytes than the journal.
        let bytes: usize = agency
            .node
            .follow(&id, "")
            .frames()
            .iter()
            .map(String::len)
            .sum();
        assert_eq!(agency.once(&id, "completed")["result"]["text"], "5000");
        assert!((2_100_000..3_000_000).contains(&bytes), "{bytes}");
    }
}
