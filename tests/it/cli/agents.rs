//! Agents on the command line: questions, changed arguments, budgets, conversations.

use crane_models::Wire;
use crane_models::testing::{FakeProvider, Scripted};
use serde_json::json;

use crate::program::Home;
use crate::program::targets::on_both_with;
use crate::program::terminal::Terminal;

/// A model for an agent that needs one approval and two answers, and the configuration with it.
fn model() -> (FakeProvider, String) {
    let provider = FakeProvider::start(|asked| match asked.turn() {
        0 => Scripted::call("echo", json!({ "cents": 900 })).tokens(100, 10),
        _ => Scripted::text("Refunded.").tokens(100, 10),
    });
    let config = provider.toml("m", Wire::OpenAi) + "price = { input = 1000, output = 1000 }";
    (provider, config)
}

/// Writes the plan of that agent, with a budget for one answer.
fn write_plan(home: &Home, on_exhausted: &str) {
    let input = json!({ "model": "m", "prompt": "Refund.", "tools": [{ "name": "echo", "approve": "always" }] });
    let budget = json!({ "model_calls": 1, "on_exhausted": on_exhausted });
    let plan =
        json!({ "budget": budget, "steps": [{ "id": "a", "tool": "agent", "input": input }] });
    home.file("plan.json", plan.to_string());
}

#[test]
#[ignore = "slow"]
fn commands_change_a_call_add_to_the_budget_and_show_both() {
    let (_provider, config) = model();
    on_both_with(&config, |home| {
        write_plan(home, "fail");
        let crane = |line: &str| {
            let ended = home.crane(line);
            assert_eq!(ended.code, Some(0), "{line}: {ended:?}");
            ended
                .stdout
                .split_whitespace()
                .collect::<Vec<_>>()
                .join(" ")
        };
        let mut running = home.start("run plan.json");
        running.wait_for("to answer a.1.1: crane runs approve");
        crane(r#"runs approve last --input {"cents":5}"#);
        running.wait_for(r#"a.1.1: calls echo {"cents":5}"#);
        running.wait_for("--budget model_calls=1");
        assert_eq!(running.end().code, Some(1));
        assert!(crane("runs retry last --budget model_calls=1").contains("Refunded."));
        assert!(crane("runs watch last").contains("Refunded."));
        let shown = crane("runs show last");
        for part in [
            "budget 2 model calls spent $0.22, 220 tokens",
            "a.1.1 echo completed",
            "a m 200 0 20 $0.22",
        ] {
            assert!(shown.contains(part), "{part}: {shown}");
        }
        let messages = crane("runs messages last a");
        assert!(
            messages.starts_with("user Refund. assistant call_1_1: echo"),
            "{messages}"
        );
        assert!(
            messages.contains(r#"result of call_1_1 {"cents":5}"#),
            "{messages}"
        );
    });
}

#[test]
fn approving_a_call_twice_does_not_raise_its_budget() {
    let (_provider, config) = model();
    on_both_with(&config, |home| {
        let input = json!({ "model": "m", "prompt": "Refund.", "tools": [{ "name": "echo", "approve": "always" }] });
        let plan = json!({ "budget": { "tool_calls": 1, "on_exhausted": "ask" }, "steps": [
        { "id": "first", "tool": "echo" },
        { "id": "a", "tool": "agent", "input": input, "depends_on": ["first"] },
    ] });
        home.file("plan.json", plan.to_string());
        let approve = |options: &str| home.crane(&format!("runs approve last a.1.1 {options}"));
        let mut running = home.start("run plan.json");
        running.wait_for("to answer a.1.1");
        let first = home.json("waits -o json")[0]["since"].take();
        assert_eq!(approve("").code, Some(0));
        running.wait_for("budget exhausted");

        let (late, again) = (
            approve(&format!("--since {}", first.as_str().unwrap())),
            approve(""),
        );
        for refused in [&late, &again] {
            assert!(
                refused.code == Some(1) && refused.stderr.contains("a new question"),
                "{refused:?}"
            );
        }
        let (_, option) = again.stderr.rsplit_once("add ").unwrap();
        assert_eq!(approve(option.trim()).code, Some(0));
        assert_eq!(running.end().code, Some(0));
    });
}

#[test]
fn a_terminal_asks_for_a_call_and_for_more_budget() {
    let (_provider, config) = model();
    on_both_with(&config, |home| {
        write_plan(home, "ask");
        let (mut terminal, child) = Terminal::start(home.command(["run", "plan.json"]));
        terminal.wait_for("\r\ncents: 900");
        for line in ["y {cents: 5}", r#"y {"cents": 5}"#] {
            terminal.wait_for("with other arguments: ");
            terminal.enter(line);
        }
        terminal.wait_for("to the budget: ");
        terminal.enter("y");
        assert!(child.wait_with_output().unwrap().status.success());
        assert_eq!(
            home.json("runs show last --step a.1.1"),
            json!({ "cents": 5 })
        );
        let shown = home.crane("runs show last").stdout;
        for (step, has_waited) in [("a ", true), ("a.1.1 ", true), ("a.1 ", false)] {
            let is_marked = |row: &str| row.starts_with(step) && row.contains("s incl. approval");
            assert_eq!(shown.lines().any(is_marked), has_waited, "{step}in {shown}");
        }
    });
}
