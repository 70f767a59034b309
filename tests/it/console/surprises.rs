//! The console shows what is true also when data is odd, somebody else acts, or a file does not load.

use crane_models::Wire;
use crane_models::testing::{FakeProvider, Scripted};

use super::*;

#[test]
#[ignore = "needs Chromium"]
fn survives_a_lost_file_odd_questions_and_an_old_dialog() {
    let console = Console::start("");
    console.devtools("Network.enable", &json!({}));
    console.devtools("Network.setBlockedURLs", &json!({"urls": ["*/model.js"]}));
    console.visit("/waiting");
    console.see("main", "did not load");
    console.devtools("Network.setBlockedURLs", &json!({"urls": []}));

    let run = console.submit("pay\u{202e}", &approval("Pay \u{202e}9001"));
    console.see(".asked", r"Pay \u202e9001");
    let properties = json!({
        "id": {"type": "integer", "default": 9_007_199_254_740_993_u64},
        "name": {"type": "string", "default": {"toString": 1}},
    });
    let wait = json!({"ask": "Who?", "schema": {"properties": properties}});
    console.submit("odd", &json!([{"id": "a", "wait": wait}]));
    console.see("input[value='9007199254740993']", "");

    console.click("button", "Approve with comment");
    for order in ["steps/ok/reject", "retry"] {
        console.node.post(&format!("{run}/{order}"), &json!({}));
        console.see("article", "Rejected");
    }
    console.see("article:nth-of-type(3)", "Pay");
    console.click("dialog [type=submit]", "");
    console.see("dialog .error", "a new question");

    console.visit("/runs?status=failed,waiting&retrying=false");
    console.see(".runs", "odd");
    console.see(".runs", r"pay\u202e");
    follow_the_active_step(&console);
}

fn follow_the_active_step(console: &Console) {
    let mut steps = vec![json!({"id": "s0", "wait": {"signal": "go"}})];
    for number in 1..=40 {
        let (before, wait) = (
            format!("s{}", number - 1),
            if number < 40 { "1ms" } else { "1h" },
        );
        steps.push(json!({"id": format!("s{number}"), "wait": wait, "depends_on": [before]}));
    }
    let run = console.submit("chain", &json!(steps));
    // Nothing scrolls under the pointer.
    console.click("h1", "Runs");
    console.visit(&run);
    console.see(".graph .box", "s0");
    console.node.post(&format!("{run}/signals/go"), &json!({}));
    console.see(".step", "s40");
    console.until("document.querySelector('.graph').scrollLeft > 0");
}

#[test]
#[ignore = "needs Chromium"]
fn shows_an_edit_raises_a_budget_and_blocks_models() {
    let mut answers = [
        Scripted::call("refund", r#"{"amount":41}"#),
        Scripted::pieces(["Done"]),
    ]
    .into_iter();
    let provider = FakeProvider::start(move |_| answers.next().unwrap().tokens(1_000, 100));
    let settings = provider.toml("m", Wire::OpenAi) + "price = { input = 1, output = 10 }\n";
    let console = Console::start(&settings);
    let input = json!({"prompt": "Refund it.", "tools": [{"plan": "refund", "approve": "always"}]});
    let plan = json!({
        "budget": {"model_calls": 1},
        "plans": {"refund": {"input": {"amount": 0}, "steps": [{"id": "pay", "tool": "echo", "input": {}}]}},
        "steps": [{"id": "solve", "tool": "agent", "input": input}],
    });
    let run = format!("/runs/{}", console.node.submit(&json!({"plan": plan})));
    let start = || console.node.get(&format!("{run}/steps/solve.1.1")).json()["started_at"].take();
    console.visit("/waiting");
    console.click("button", "Edit and approve");
    let asked = start();
    console.fill("dialog textarea", r#"{"amount":20}"#);
    console.confirm();
    console.see("article", "Approved with changes");
    console.see("article dd", "20");

    console.visit(&format!("{run}?step=-"));
    console.see(".step", "refund · edited");
    console.see(".graph .box", "refund");
    console.click("button", "Retry with more budget");
    console.fill("dialog [value='1']", "");
    console.click("dialog [type=submit]", "");
    console.see("dialog .error", "how much");
    console.fill("dialog [value='1']", "1");
    console.confirm();
    console.see(".title", "completed");
    console.see("summary", r#"edited: refund {"amount":20}"#);
    assert_eq!(start(), asked, "the approval is part of its time");

    let stats = console.node.get("/stats").json();
    let points = stats["points"].as_array().unwrap();
    let sum = |name: &str| {
        points
            .iter()
            .filter_map(|point| point[name].as_f64())
            .sum::<f64>()
    };
    assert_eq!([sum("tokens"), sum("cost_usd")], [2_200.0, 0.004]);

    block_the_models(&console);
    assert_eq!(provider.requests().len(), 2);
    console.assert_no_errors();
}

fn block_the_models(console: &Console) {
    console.visit("/tools");
    console.click("[data-key=agent] button", "Breaker");
    console.fill("dialog select", "open");
    console.confirm();
    console.see("[data-key=m]", "blocked");
    let step = json!({"id": "a", "tool": "llm", "input": {"prompt": "Hi"}, "start_within": "0s"});
    console.visit(&console.submit("blocked", &json!([step])));
    console.see(".callout", "crane tools reset llm");
}
