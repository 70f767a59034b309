//! The money of an evaluation, against what the provider was asked.

use super::*;

/// A scorer that asks the model `smart` once.
fn judge() -> Value {
    let step = json!({"id": "a", "tool": "llm", "input": {"model": "smart", "prompt": "Judge."}});
    json!({"steps": [step], "output": {"good": 1}})
}

#[test]
#[ignore = "slow"]
fn replays_and_scorers_together_stay_within_the_budget() {
    let desk = Desk::new();
    let (node, _) = desk.serve(8);
    desk.home.file("judge.json", judge().to_string());
    // A case has two answers of its replay and one of each scorer's run.
    for (answers, code, judged) in [(0, 2, 0), (3, 2, 0), (14, 2, 3), (32, 0, 8), (999, 0, 8)] {
        let (before, usd) = (desk.requests().0, f64::from(answers) * PRICE + 0.001);
        let options = format!("--last 8 --plan rude.json --score judge.json --usd {usd}");
        let report = desk.report(&node, &options, code);
        let asked = desk.requests().0 - before;
        assert_eq!(asked, answers.min(32) as usize);
        let spent = report["cost"]["spent_usd"].as_f64().unwrap();
        assert_eq!((spent / PRICE).round() as usize, asked);
        assert_eq!(report["counts"]["failed"], 8 - judged);
        assert_eq!(report["complete"], code == 0);
    }
}

#[test]
fn a_scorer_without_a_price_makes_the_sum_unknown() {
    let free = FakeProvider::start(|_| Scripted::text("a verdict").tokens(0, 100));
    let desk = Desk::with(&free.toml("free", Wire::OpenAi));
    let (node, _) = desk.serve(1);
    for (model, sum) in [("free", "spent unknown"), ("smart", "spent $0.02")] {
        let mut judge = judge();
        judge["steps"][0]["input"]["model"] = json!(model);
        desk.home.file("judge.json", judge.to_string());
        assert_says(&desk.eval(&node, "--last 1 --score judge.json"), 0, &[sum]);
    }
}

#[test]
fn a_case_whose_share_is_too_small_gets_all_that_is_left() {
    let desk = Desk::new();
    let (node, runs) = desk.serve(5);
    // Only ticket 1 pays for its scores, so the first case says nothing about its cost.
    let mut judge = judge();
    judge["steps"][0]["when"] = json!("input.input.ticket == 1");
    desk.home.file("judge.json", judge.to_string());
    let report = desk.report(&node, "--last 5 --score judge.json --usd 0.041", 0);
    assert_eq!(report["cases"][3]["source"], runs[1]);
    assert_eq!(report["scores"]["good"]["after"], 1.0);
    // The run of the scorer that has completed is not paid for again.
    assert_eq!(desk.requests().0, 10 + 2);
}

#[test]
fn a_plan_that_exhausts_its_own_budget_has_only_failed() {
    let desk = Desk::new();
    let (node, _) = desk.serve(2);
    for budget in [json!({"model_calls": 1}), json!({"usd": PRICE})] {
        let mut plan = plan("rude");
        plan["budget"] = budget;
        desk.home.file("tight.json", plan.to_string());
        let report = desk.report(&node, "--last 2 --plan tight.json --usd 1", 0);
        assert_eq!(report["counts"]["failed"], 2);
    }
}

#[test]
fn the_daily_budget_of_a_customer_pays_for_nothing() {
    let desk = Desk::with("[budgets.labels.customer]\nusd_per_day = 0.041\nrequired = true\n");
    let (node, _) = desk.serve(1);
    desk.home.file("judge.json", judge().to_string());
    let options = "--last 1 --plan rude.json --score judge.json --min good=1";
    assert_eq!(desk.report(&node, options, 0)["cost"]["spent_usd"], 0.04);
    let run = json!({"plan": plan("kind"), "labels": {"customer": "acme"}});
    for status in ["completed", "failed"] {
        assert_eq!(node.post("/runs?wait=60s", &run).json()["status"], status);
    }
}

#[test]
fn a_model_without_a_price_cannot_have_a_budget() {
    let free =
        "[models.free]\nwire = \"openai\"\nmodel = \"free\"\nurl = \"http://127.0.0.1:1/v1\"\n";
    let desk = Desk::with(free);
    let (node, _) = desk.serve(1);
    let ended = desk.eval(&node, "--last 1 --model smart=free --usd 1");
    assert_says(&ended, 2, &["uses a model without a price"]);
}

#[test]
fn replays_are_among_the_costs_of_a_tenant() {
    let desk = Desk::with("[tenants]\nlabel = \"customer\"\n");
    let (node, _) = desk.serve(1);
    let report = desk.report(&node, "--last 1 --plan rude.json", 0);
    assert_eq!(report["cost"]["spent_usd"], 2.0 * PRICE);
    let run = json!({"plan": plan("kind"), "labels": {"customer": "last"}});
    node.post("/runs?wait=60s", &run);
    let cost = |tenant| node.get(&format!("/tenants/{tenant}")).json()["cost_today_usd"].take();
    eventually("the costs are written", || cost("last") == 2.0 * PRICE);
    assert_eq!(cost("acme"), 4.0 * PRICE);
}
