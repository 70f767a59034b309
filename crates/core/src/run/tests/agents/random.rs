//! Random agents with faults, crashes, cancels and retries. The provider keeps its own bill.

use super::*;
use crate::budget::{Amounts, Budget};
use crate::model::StopReason;
use crate::run::Rest;

/// A run, its provider and its user.
struct Trial {
    bench: Bench,
    seed: u64,
    /// Calls in progress, each with the tokens that the provider charges for it.
    open: Vec<(StartStep, TokenUsage)>,
    bill: Amounts,
}

/// What the provider charges, by a price list of its own.
fn cost(model: &str, usage: &TokenUsage) -> Amounts {
    let factor = match (model, usage.input) {
        ("tiered", 801..) => 3,
        ("tiered", 401..) => 2,
        _ => 1,
    };
    let base = SHOP.1.specs[model].price.map(|price| price.of(usage));
    Amounts::of_call(usage.total(), base.map(|cost| Usd(cost.0 * factor)))
}

impl Trial {
    fn below(&mut self, bound: usize) -> usize {
        self.seed = xxhash_rust::xxh3::xxh3_64(&self.seed.to_le_bytes());
        self.seed as usize % bound
    }

    fn budget(&mut self) -> Value {
        let size = 1 + self.below(12);
        let limits = [
            json!(size as f64 / 500.0),
            json!(size * 800),
            json!(size),
            json!(size),
            json!(format!("{size}s")),
        ];
        let choice = ["fail", "finish", "ask"][self.below(3)];
        let mut budget = json!({ "on_exhausted": choice });
        for kind in [self.below(5), self.below(5)] {
            budget[BudgetKind::ALL[kind].as_str()] = limits[kind].clone();
        }
        budget
    }

    fn plan(&mut self) -> Value {
        let (approve, tolerate) = (["always", "never"][self.below(2)], self.below(2));
        let tools = json!(["*", {"plan": "inner", "approve": approve}]);
        let first = ["smart", "tiered"][self.below(2)];
        let plan = agent(json!({"model": [first, "backup"], "tools": tools, "max_turns": 3}));
        let budget = (self.below(2) == 0).then(|| self.budget());
        let mut plan = with(
            plan,
            &[(
                "a",
                json!({"for_each": [1, 2], "tolerate": tolerate, "budget": budget}),
            )],
        );
        let input = json!({"prompt": "?", "schema": {"required": ["id"]}});
        plan["steps"]
            .as_array_mut()
            .unwrap()
            .push(json!({"id": "q", "tool": "llm", "input": input, "budget": budget}));
        plan["plans"] = json!({"inner": agent(json!({"max_turns": 2}))});
        plan
    }

    /// The provider charges for a request when it arrives, and refunds one that it refuses.
    fn note(&mut self, turn: &Turn) {
        for start in starts(turn) {
            let mut usage = TokenUsage::default();
            if let Some(call) = &start.model {
                let output = self.below(2 * call.request.max_output as usize) as u64;
                usage = TokenUsage {
                    output: output.min(call.request.max_output),
                    ..call.estimate
                };
                self.bill = self.bill.plus(cost(&call.model, &usage));
            }
            self.open.push((start.clone(), usage));
        }
        self.open
            .retain(|(start, _)| self.bench.out.contains(&(start.step, start.attempt)));
    }

    fn outcome(&mut self, start: &StartStep, usage: TokenUsage) -> Outcome {
        use ErrorKind::{
            ContextFull, Disconnected, OutOfMoney, RateLimited, Transient, Unavailable,
        };
        match (&start.model, self.below(12)) {
            (_, 0) => Outcome::Interrupted,
            (None, 1) => failed(Transient),
            (None, _) => ok(&json!("x".repeat(self.below(600)))),
            (Some(_), 1) => refusal(Disconnected, None),
            (Some(call), 2 | 3) => {
                self.bill = self.bill.minus(cost(&call.model, &usage));
                refusal(
                    [ContextFull, OutOfMoney, RateLimited, Transient, Unavailable][self.below(5)],
                    None,
                )
            }
            (Some(_), luck) => {
                let known = [FIND, REFUND, MAIL, ("inner", "{}"), ("what", "{")];
                let calls: Vec<_> = (0..self.below(3)).map(|_| known[self.below(5)]).collect();
                let stop = if luck == 4 {
                    StopReason::Length
                } else {
                    StopReason::End
                };
                let text = if luck == 5 { "" } else { FIND.1 };
                Outcome::Answered(
                    Completion {
                        usage: (luck != 6).then_some(usage),
                        stop,
                        ..completion(text, &calls)
                    }
                    .into(),
                )
            }
        }
    }

    fn act(&mut self) -> Turn {
        self.bench.wait(Duration::from_millis(300));
        let asking = self
            .bench
            .run
            .open_waits()
            .next()
            .map(|(step, _)| self.bench.run.name_of(step));
        match (self.below(40), asking) {
            (0, _) => self.bench.turn([Input::Cancel]),
            (1 | 2, _) => self.bench.crash_with(false),
            (luck, Some(step)) if luck < 12 || self.open.is_empty() => self
                .bench
                .turn([decision(&step, json!({"approved": luck % 4 > 0}))]),
            _ if self.open.is_empty() => {
                assert!(
                    matches!(self.bench.run.rest(), Rest::Until(_)),
                    "the run is stuck"
                );
                self.bench.ring()
            }
            (luck, _) => {
                let (start, usage) = self.open.remove(luck % self.open.len());
                let outcome = self.outcome(&start, usage);
                self.bench.end_call(start.address.as_str(), outcome)
            }
        }
    }
}

/// Whether the bill of a random run ever passes its budget, of which the run knows only if it `is_enforced`.
fn overshoots(seed: u64, is_enforced: bool) -> bool {
    let inline_bytes = if seed.is_multiple_of(4) { 20 } else { 1 << 20 };
    let bench = Bench::limited(Limits {
        inline_bytes,
        ..Limits::default()
    });
    let mut trial = Trial {
        bench,
        seed,
        open: Vec::new(),
        bill: Amounts::default(),
    };
    let (mut plan, written) = (trial.plan(), trial.budget());
    plan["budget"] = json!(is_enforced.then_some(&written));
    let mut turn = trial.bench.start(&plan);
    loop {
        trial.note(&turn);
        trial.bill[BudgetKind::ToolCalls] = trial.bench.used(BudgetKind::ToolCalls);
        let run = &trial.bench.run;
        let budget = run
            .budget(None)
            .unwrap_or_else(|| Budget::read(&written).unwrap());
        if BudgetKind::ALL.into_iter().any(|kind| {
            budget
                .limit(kind)
                .is_some_and(|limit| trial.bill[kind] > limit)
        }) {
            return true;
        }
        turn = if !run.status().is_ended() {
            trial.act()
        } else if run.status().is_reopenable() && run.round.0 < 2 {
            let repeat: Vec<_> = run.unknown_outcomes().collect();
            trial
                .bench
                .turn([retry(json!({"repeat": repeat, "budget": plan["budget"]}))])
        } else {
            assert_eq!(run.facts.ledger.account(None).reserved, Amounts::default());
            assert_eq!(trial.bench.read_back(), *run);
            return false;
        };
    }
}

#[test]
#[ignore = "slow"]
fn never_spends_more_than_the_budget() {
    assert_eq!((0..200).find(|seed| overshoots(*seed, true)), None);
}

#[test]
fn finds_an_overshoot_when_the_run_has_no_budget() {
    assert!((0..20).any(|seed| overshoots(seed, false)));
}

mod long {
    use super::*;

    #[test]
    #[ignore = "long: takes a minute"]
    fn many_runs_keep_their_budgets() {
        assert_eq!((200..2_000).find(|seed| overshoots(*seed, true)), None);
    }
}
