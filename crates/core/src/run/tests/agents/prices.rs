//! The calls of a model whose price has tiers.

use super::*;

/// Starts a run that asks the model `tiered` a question of about this many estimated tokens.
fn ask(tokens: usize, budget: &Value) -> (Bench, TokenUsage) {
    let input = json!({"model": "tiered", "prompt": "xx".repeat(tokens)});
    let plan = json!({"budget": budget, "steps": [{"id": "q", "tool": "llm", "input": input}]});
    let mut bench = Bench::empty();
    let estimate = asked(&bench.start(&plan)).estimate;
    (bench, estimate)
}

#[test]
fn an_answer_costs_the_rates_of_the_reported_input() {
    for (estimated, input, microdollars) in [(900, 400, 400 + 40), (10, 401, 802 + 80)] {
        let (mut bench, _) = ask(estimated, &json!({}));
        let mut answer = completion("yes", &[]);
        answer.usage.as_mut().unwrap().input = input;
        bench.end_call("q", Outcome::Answered(answer.into()));
        assert_eq!(bench.used(BudgetKind::Usd), microdollars * 1_000);
    }
}

#[test]
fn a_lost_call_costs_the_tier_that_its_estimate_is_close_to() {
    let (mut bench, estimate) = ask(330, &json!({}));
    assert!((321..=400).contains(&estimate.input), "{estimate:?}");
    bench.end_call("q", refusal(ErrorKind::Disconnected, None));
    assert_eq!(bench.used(BudgetKind::Usd), (401 * 2 + 1_000 * 8) * 1_000);
}

#[test]
fn the_room_for_an_answer_is_counted_at_the_rates_of_its_tier() {
    let budget = json!({"usd": 0.01});
    assert_eq!(ask(10, &budget).1.output, 1_000);
    let (_, estimate) = ask(900, &budget);
    assert_eq!(estimate.output, (10_000 - estimate.input * 3) / 12);
}
