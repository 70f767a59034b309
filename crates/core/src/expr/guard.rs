//! Keeps an expression from building a huge value for very little *fuel*, the engine's unit of evaluation cost.
//!
//! The engine charges for the items that an operation creates, not for what those items contain. Lists that contain the
//! same list many times are cheap to create, but take forever to compare, sort or print: `([[[1]*999]*999]*99) ==
//! ([[[1]*999]*999]*99)` ran for 53 s within its cost limit, and one more level would take hours. So every value that
//! becomes part of another one, leaves a filter, or results from a `*` is first *weighed*, that is, charged for its
//! whole nested size:
//!
//! ```text
//!   [[1]*999] == x|map('f', y)   ──syntax──>   [([1]*999)|__guard] == x|map('f', y|__guard)|__guard
//! ```
//!
//! This module computes the weight and charges it as fuel; [`super::syntax`] inserts the guards.

use minijinja::value::{Value, ValueKind};
use minijinja::{Error, State};

use super::outline::Excerpt;
use crate::json;

/// The filter that weighs a value and gives it back.
pub(super) const FILTER: &str = "__guard";

/// Values that one unit of fuel pays for.
const VALUES_PER_FUEL: u64 = 4;
/// Bytes of text that count as one value.
const TEXT_BYTES: u64 = 64;

/// The filter [`FILTER`]: pays for the value and all that it holds.
pub(super) fn charge(state: &State<'_, '_>, value: &Value) -> Result<Value, Error> {
    let mut open = vec![value.clone()];
    let mut seen = 1;
    while let Some(next) = open.pop() {
        if let Some(excerpt) = next.downcast_object_ref::<Excerpt>() {
            let weigh = || weight(excerpt.text());
            let outline = excerpt.outline.as_ref();
            pay(
                state,
                &mut seen,
                outline.map_or_else(weigh, |outline| *outline.weight.get_or_init(weigh)),
            )?;
            continue;
        }
        match next.kind() {
            ValueKind::String => {
                let bytes = next.as_str().unwrap_or_default().len() as u64;
                pay(state, &mut seen, bytes / TEXT_BYTES)?;
            }
            ValueKind::Seq | ValueKind::Iterable => {
                for item in next.try_iter()? {
                    pay(state, &mut seen, 1)?;
                    open.push(item);
                }
            }
            ValueKind::Map => {
                for key in next.try_iter()? {
                    pay(state, &mut seen, 2)?;
                    open.push(next.get_item(&key)?);
                    open.push(key);
                }
            }
            _ => {}
        }
    }
    Ok(value.clone())
}

/// The weight of all that the list or object with this JSON text holds.
fn weight(text: &str) -> u64 {
    #[cfg(test)]
    super::walk::count_scanned(text.len());
    let weigh = |(_, token): (usize, &str)| match token {
        "," | ":" | "]" | "}" => 0,
        _ => 1 + json::content(token).map_or(0, |text| text.len() as u64 / TEXT_BYTES),
    };
    json::tokens(text).skip(1).map(weigh).sum()
}

/// Pays for `weight` more values after `seen` ones.
fn pay(state: &State<'_, '_>, seen: &mut u64, weight: u64) -> Result<(), Error> {
    let before = *seen / VALUES_PER_FUEL;
    *seen += weight;
    match *seen / VALUES_PER_FUEL - before {
        0 => Ok(()),
        fuel => state.consume_fuel(fuel),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::super::engine::{ENGINE, eval};

    #[test]
    #[ignore = "slow"]
    fn stops_what_the_engine_lets_pass() {
        let source = "([[1]*999]*2000) == ([[1]*999]*2000)";
        let unguarded = ENGINE.compile_expression(source).unwrap();
        assert!(unguarded.eval(()).unwrap().is_true());
        let error = eval(source).unwrap_err();
        assert_eq!(error.kind(), minijinja::ErrorKind::OutOfFuel);
    }

    #[test]
    fn a_rebuilt_expression_means_the_same() {
        for source in [
            "1 + 2 * 3 - 4 // 2 ** 2 % 5",
            "-2 * -3 + - 4 * (1 + 1)",
            "[1, 2, [3, {'a': (4, 5)}]][2][1].a",
            "not 2 * 3 == 6 or 'a' * 3 == 'aaa'",
            "'x' ~ 2 * 3 ~ [1]*2",
            "1 in [1] * 3 and 2 not in [1, 3]",
            "range(2, 2 * 5)|map('string')|join(', ')|upper",
            "[{'a': 1}, {'a': 2}]|sum(attribute='a') * 2",
            "(1, 2, 3)[1:][0] if [] is sequence else 'n'",
            "[3, 1, 2]|sort|list|first + 1",
            "{1 * 2: 'x'}[2]",
            "5 is odd and 4 is divisibleby(2) and 3 is in [3]",
            "'a' 'b' * 2",
            "[1, 2, 3][::-1]|list == [3, 2, 1]",
            "true and not false or none is defined",
            "[][0]|default(1) * 2",
            "([][0])|default('x')",
            "1 if false",
            "[1,2]|batch(3, 0)|list",
            "3 - -2 - (1)",
            "1 < 2 < 3 != 4",
        ] {
            let plain = ENGINE.compile_expression(source).unwrap().eval(()).unwrap();
            assert_eq!(
                format!("{:?}", eval(source).unwrap()),
                format!("{plain:?}"),
                "{source}"
            );
        }
    }
}
