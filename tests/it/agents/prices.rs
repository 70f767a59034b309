//! A price with tiers, from `crane.toml` to budgets, metrics and the lists of models.

use super::*;

const PRICE: &str =
    "price = { input = 1, output = 2, tiers = [{ above = 1000, input = 10, output = 30 }] }\n";

#[test]
fn a_tier_counts_wherever_a_price_does() {
    let provider = FakeProvider::start(|_| Scripted::text("done").tokens(2_000, 100));
    let settings = provider.toml("tiered", Wire::Anthropic)
        + PRICE
        + "[budgets.labels.customer]\nusd_per_day = 0.03\n";
    let agency = Agency::with(&settings, |_| Scripted::text(""));
    let submit = |prompt_bytes: usize| {
        let input =
            json!({"model": "tiered", "prompt": "x".repeat(prompt_bytes), "max_output": 100});
        let plan = json!({"steps": [{"id": "a", "tool": "llm", "input": input}]});
        let labels = json!({"customer": "acme"});
        agency.node.submit(&json!({"plan": plan, "labels": labels}))
    };
    assert_eq!(agency.once(&submit(10), "completed")["spent"]["usd"], 0.023);
    // The customer has $0.007 left. An estimate just below the threshold needs $0.013, and $0.001 at the base rates.
    let refused = agency.once(&submit(1_700), "failed");
    assert_eq!(refused["reason"], "budget_exhausted");
    assert_eq!(provider.count(), 1);

    let tried = agency.node.post("/models/tiered/try", &json!({})).json();
    assert_eq!(tried["cost_usd"], 0.023);
    let metrics = agency.node.ask("GET", "/metrics", "", b"");
    let metrics = metrics.text();
    let is_cost = |line: &&str| line.contains("cost") && line.contains("model=\"tiered\"");
    let cost = metrics.lines().find(is_cost).unwrap();
    assert!(cost.ends_with(" 0.046"), "{cost}");

    let tiers = json!([{"above": 1000, "price": {"input": 10.0, "cached": 10.0, "output": 30.0}}]);
    let listed = agency.node.get("/models").json();
    assert_eq!(listed[0]["price_tiers"], json!([]));
    assert_eq!(listed[4]["price_tiers"], tiers);
    let reset = agency.node.post("/models/tiered/reset", &json!({})).json();
    assert_eq!(reset["price_tiers"], tiers);
}

#[test]
fn the_command_line_lists_tiers() {
    let (home, provider) = (Home::new(), FakeProvider::start(|_| Scripted::text("")));
    home.file("crane.toml", provider.toml("tiered", Wire::OpenAi) + PRICE);
    let table = home.crane("models").stdout;
    let shown = "$1.00/$2.00, $10.00/$30.00 above 1000 tokens";
    assert!(table.contains(shown), "{table}");
    let listed: Value = serde_json::from_str(&home.crane("models -o json").stdout).unwrap();
    assert_eq!(listed[0]["price_tiers"][0]["above"], 1000);
}
