//! Which tier prices a request, and what is reserved near a threshold.

use super::*;
use crate::model::Receipt;

/// Rates in billionths of a dollar for each token.
fn rates(input: u64, cached: u64, output: u64, cache_write: Option<u64>) -> Price {
    let million = |rate: u64| Usd(rate * 1_000_000);
    Price {
        input: million(input),
        cached: million(cached),
        output: million(output),
        cache_write: cache_write.map(million),
    }
}

fn price() -> TieredPrice {
    let tiers = [
        PriceTier::new(5_000, rates(100, 10, 300, None)),
        PriceTier::new(1_000, rates(20, 2, 75, Some(25))),
    ];
    TieredPrice::new(rates(10, 1, 50, None), &tiers)
}

fn usage(input: u64, cached: u64, output: u64) -> TokenUsage {
    TokenUsage {
        input,
        cached,
        output,
        reasoning: 0,
    }
}

fn cost(price: &TieredPrice, usage: TokenUsage, cache_write: u64) -> u64 {
    let answer = Completion {
        usage: Some(usage),
        receipt: Receipt {
            cache_write,
            ..Receipt::default()
        },
        ..Completion::default()
    };
    price.of_answer(&answer).unwrap().0
}

#[test]
fn the_tier_of_the_whole_input_prices_the_whole_request() {
    let price = price();
    assert_eq!(cost(&price, usage(1_000, 0, 10), 0), 10_000 + 500);
    assert_eq!(cost(&price, usage(1_001, 0, 10), 0), 20_020 + 750);
    assert_eq!(cost(&price, usage(5_000, 0, 10), 0), 100_000 + 750);
    assert_eq!(cost(&price, usage(5_001, 0, 10), 0), 500_100 + 3_000);
    // Input that is read from the cache or written to it counts toward the threshold, and output does not.
    assert_eq!(cost(&price, usage(1_001, 900, 0), 100), 20 + 1_800 + 2_500);
    assert_eq!(cost(&price, usage(10, 0, 9_000), 0), 100 + 450_000);
    assert_eq!(price.of_answer(&Completion::default()), None);
}

#[test]
fn an_estimate_near_a_threshold_reserves_the_tier_above_it() {
    let reserved = |input| price().at_most(&usage(input, 0, 10)).0;
    assert_eq!(reserved(800), 8_000 + 500);
    assert_eq!(reserved(801), 1_001 * 25 + 750);
    assert_eq!(reserved(1_000), 1_001 * 25 + 750);
    assert_eq!(reserved(4_000), 4_000 * 25 + 750);
    assert_eq!(reserved(4_001), 500_100 + 3_000);
    assert_eq!(reserved(u64::MAX), u64::MAX);
}

#[test]
fn a_reservation_covers_every_smaller_request_even_if_a_tier_is_cheaper() {
    let discount = [PriceTier::new(1_000, rates(1, 1, 1, None))];
    for price in [price(), TieredPrice::new(price().base(), &discount)] {
        let mut dearest = 0;
        for input in 0..6_000 {
            dearest = dearest.max(cost(&price, usage(input, 0, 10), input));
            let reserved = price.at_most(&usage(input, 0, 10)).0;
            assert!(reserved >= dearest, "{input}: {reserved} < {dearest}");
        }
    }
}
