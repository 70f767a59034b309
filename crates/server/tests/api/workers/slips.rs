//! Slips in declarations and plans that would give wrong results without a word.

use super::*;

fn declaration(settings: &Value) -> Value {
    json!({ "workflow": settings, "input_schema": { "properties": { "customer": {} } } })
}

/// The message of a run's only warning, which has this kind; empty without any.
#[track_caller]
fn warning<'r>(run: &'r Value, kind: &str) -> &'r str {
    let Some(warnings) = run.get("warnings") else {
        return "";
    };
    assert_eq!(each(warnings, "kind"), json!([kind]), "{run}");
    warnings[0]["message"].as_str().unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_key_that_spells_a_parameter_works_and_warns() {
    for (settings, warns) in [
        (json!({ "thread": { "key": "customer" } }), true),
        (json!({ "concurrency": { "key": "{customer}" } }), true),
        (
            json!({ "thread": { "key": "customer" }, "quiet": ["constant_key"] }),
            false,
        ),
        (json!({ "thread": { "key": "${input.customer}" } }), false),
        (json!({ "thread": { "key": "all" } }), false),
    ] {
        let shop = Shop::open(declaration(&settings)).await;
        let request = json!({ "workflow": "t", "input": { "customer": "customer" } });
        for id in [shop.submit(&request).await, shop.submit(&request).await] {
            let task = shop.take_function("s").await;
            shop.entry(&task["task"], json!({ "end": {} })).await;
            let run = shop.run(&id).await;
            assert_eq!(run["status"], "completed");
            assert_eq!(
                warning(&run, "constant_key").contains("${input.customer}"),
                warns,
                "{settings}"
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_misspelled_key_of_a_thread_is_refused_but_a_stored_one_loads() {
    for key in ["{customer}", "{input.customer}", "input.customer"] {
        let shop = Shop::open(json!({})).await;
        let written = declaration(&json!({ "thread": { "key": key } }));
        let refused = shop.ask("PUT", "/tools/u", &written).await;
        assert_eq!(refused.invalid(), ["workflow.thread.key"]);
        assert!(refused.text.contains("${input.customer}"));
        assert_eq!(
            shop.ask("PUT", "/tools/u?new_runs=false", &written)
                .await
                .status,
            200
        );
        let shop = shop.crash().await;
        let id = shop.submit(&json!({ "workflow": "u" })).await;
        assert!(warning(&shop.run(&id).await, "constant_key").contains(key));
    }
}

#[tokio::test]
async fn the_key_of_a_plan_warns_too() {
    let mut request = one("echo", &json!({}));
    request["plan"]["concurrency"] = json!({ "key": "billing/{customer}" });
    request["input"] = json!({ "customer": "ada" });
    let run = Bench::new().await.ended(&request).await;
    assert!(warning(&run, "constant_key").contains("billing/${input.customer}"));
}

#[tokio::test]
async fn arithmetic_on_text_warns_and_keeps_its_result() {
    let bench = Bench::new().await;
    for (source, result, warns) in [
        ("(input.text * 3) | int", json!(121_212), true),
        ("input.two * input.text", json!("1212"), true),
        ("input.text + input.text", json!("1212"), true),
        ("(input.text | int) * 3 + input.two", json!(38), false),
        ("'0' * input.two", json!("00"), false),
        ("input.word * 2 + input.text", json!("aa12"), false),
        ("input.text ~ input.text", json!("1212"), false),
    ] {
        let value = json!({ "value": format!("${{{source}}}") });
        let step = json!({ "id": "a", "tool": "echo" });
        let wanted = json!({ "when": format!("({source}) != 0"), "input": { "value": result } });
        for plan in [
            json!({ "steps": [merged(step.clone(), json!({ "input": value }))] }),
            json!({ "steps": [merged(step.clone(), wanted)] }),
            json!({ "steps": [step], "output": value }),
        ] {
            let input = json!({ "text": "12", "two": 2, "word": "a" });
            let run = bench.ended(&json!({ "plan": plan, "input": input })).await;
            assert_eq!(run["result"]["value"], result, "{run}");
            assert_eq!(
                warning(&run, "text_arithmetic").contains(source),
                warns,
                "{plan}"
            );
        }
    }
}
