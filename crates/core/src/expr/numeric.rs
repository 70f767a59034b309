//! Strict comparisons for the condition of an approval, where a wrong `false` would let a call through without
//! approval.
//!
//! Decimals and long integers are sent as strings, so a numeric string counts as its number. A comparison that has no
//! right answer, such as one with NaN or between a word and a number, fails. If the condition fails, approval is
//! required.

use std::cmp::Ordering;
use std::sync::LazyLock;

use minijinja::machinery::ast::{BinOpKind, Expr};
use minijinja::value::{Kwargs, Rest, Value, ValueKind};
use minijinja::{Environment, Error, ErrorKind, State, filters};

use super::tree::filter;
use super::{engine, guard, order};
use crate::number::Decimal;

/// The filter that turns the texts in a value which spell numbers into these numbers.
const NUMBERS: &str = "__numbers";

/// The filters that calculate with their operand, or put its items in an order.
const CALCULATING: [&str; 8] = [
    "abs", "dictsort", "groupby", "max", "min", "round", "sort", "sum",
];

/// The tests that compare, each with its other names.
const TESTS: [(&str, &[&str]); 7] = [
    ("eq", &["equalto", "=="]),
    ("ne", &["!="]),
    ("in", &[]),
    (order::LESS, &["lessthan", "<"]),
    (order::LESS_OR_EQUAL, &["<="]),
    (order::GREATER, &["greaterthan", ">"]),
    (order::GREATER_OR_EQUAL, &[">="]),
];

/// The usual engine with the comparisons of this module.
pub(super) static ENGINE: LazyLock<Environment<'static>> = LazyLock::new(|| {
    let mut engine = engine::ENGINE.clone();
    for (test, other_names) in TESTS {
        for name in other_names.iter().copied().chain([test]) {
            engine.add_test(name, move |state: &State<'_, '_>, a: &Value, b: &Value| {
                holds(state, a, test, b)
            });
        }
    }
    engine.add_function(order::CHAIN, chain);
    engine.add_filter(NUMBERS, numbers);
    engine.add_filter("int", int);
    engine
});

/// The test that stands for an operator which the engine would otherwise apply by itself.
pub(super) fn test_for(op: BinOpKind) -> Option<&'static str> {
    match op {
        BinOpKind::Eq => Some("eq"),
        BinOpKind::Ne => Some("ne"),
        BinOpKind::In => Some("in"),
        _ => None,
    }
}

/// Whether an operator calculates. On texts, `*` would repeat and `+` would join.
pub(super) fn is_arithmetic(op: BinOpKind) -> bool {
    use BinOpKind::{Add, Div, FloorDiv, Mul, Pow, Rem, Sub};
    matches!(op, Add | Sub | Mul | Div | FloorDiv | Rem | Pow)
}

/// Whether a filter needs numbers in its operand.
pub(super) fn calculates(filter: &str) -> bool {
    CALCULATING.contains(&filter)
}

/// An operand with numbers in place of the texts that spell them.
pub(super) fn with_numbers(operand: Expr<'static>) -> Expr<'static> {
    filter(NUMBERS, operand, [])
}

/// Whether a test holds between two values.
fn holds(state: &State<'_, '_>, a: &Value, test: &str, b: &Value) -> Result<bool, Error> {
    if a.is_undefined() || b.is_undefined() {
        return Err(Error::from(ErrorKind::UndefinedError));
    }
    guard::charge(state, a)?;
    guard::charge(state, b)?;
    Ok(match test {
        "eq" => is_equal(a, b)?,
        "ne" => !is_equal(a, b)?,
        "in" => is_in(state, a, b)?,
        order::NOT_IN => !is_in(state, a, b)?,
        order::LESS => compare(a, b)?.is_lt(),
        order::LESS_OR_EQUAL => compare(a, b)?.is_le(),
        order::GREATER => compare(a, b)?.is_gt(),
        _ => compare(a, b)?.is_ge(),
    })
}

/// The function [`order::CHAIN`].
fn chain(state: &State<'_, '_>, values: Rest<Value>) -> Result<bool, Error> {
    let Rest(values) = values;
    let mut rest = &values[..];
    while let [left, test, right, ..] = rest {
        if !holds(state, left, test.as_str().unwrap_or_default(), right)? {
            return Ok(false);
        }
        rest = &rest[2..];
    }
    Ok(true)
}

fn is_equal(a: &Value, b: &Value) -> Result<bool, Error> {
    use ValueKind::{Iterable, Map, Number, Seq, String};
    match (a.kind(), b.kind()) {
        (String, String) if !is_nan(a) && !is_nan(b) => are_equal_texts(a, b),
        (Number | String, Number | String) => Ok(compare(a, b)?.is_eq()),
        (Seq | Iterable, Seq | Iterable) => {
            let (a, b) = (Vec::from_iter(a.try_iter()?), Vec::from_iter(b.try_iter()?));
            Ok(a.len() == b.len() && are_equal(a.into_iter().zip(b))?)
        }
        (Map, Map) => {
            let member = |of: &Value, name: &Value| of.get_item(name).unwrap_or_default();
            let pairs = a
                .try_iter()?
                .map(|name| (member(a, &name), member(b, &name)));
            Ok(a.len() == b.len() && are_equal(pairs)?)
        }
        _ => Ok(a == b),
    }
}

/// Two spellings of one number may be one amount, as "1.10" and "1.1" are, or two accounts, as "007" and "7" are.
fn are_equal_texts(a: &Value, b: &Value) -> Result<bool, Error> {
    let is_one_number = decimal(a).is_some_and(|number| Some(number) == decimal(b));
    if a != b && is_one_number {
        return Err(invalid("two different texts spell the same number"));
    }
    Ok(a == b)
}

fn are_equal(pairs: impl Iterator<Item = (Value, Value)>) -> Result<bool, Error> {
    for (a, b) in pairs {
        if !is_equal(&a, &b)? {
            return Ok(false);
        }
    }
    Ok(true)
}

fn is_in(state: &State<'_, '_>, value: &Value, container: &Value) -> Result<bool, Error> {
    if container.kind() == ValueKind::String {
        return minijinja::tests::is_in(state, value, container);
    }
    if container.as_object().is_none() {
        return Err(invalid("only a list, an object or a text can hold a value"));
    }
    for item in container.try_iter()? {
        guard::charge(state, value)?;
        if is_equal(value, &item)? {
            return Ok(true);
        }
    }
    Ok(false)
}

fn compare(a: &Value, b: &Value) -> Result<Ordering, Error> {
    let is_number = |value: &Value| value.kind() == ValueKind::Number;
    match (decimal(a), decimal(b)) {
        (Some(a), Some(b)) => Ok(a.cmp(&b)),
        // Lists have an order too, by the numbers in them.
        (None, None) if !is_number(a) && !is_number(b) => {
            order::compare(&numbers(a)?, &numbers(b)?)
        }
        _ => Err(invalid("a number is compared with something that is none")),
    }
}

/// The finite number that a value is or spells.
fn decimal(value: &Value) -> Option<Decimal> {
    match value.kind() {
        ValueKind::Number => Decimal::read(&value.to_string()),
        _ => Decimal::read(value.as_str()?),
    }
}

/// Whether a value is NaN, or the text that stands for it in JSON.
fn is_nan(value: &Value) -> bool {
    match value.as_str() {
        Some(text) => text == "NaN",
        None => value.kind() == ValueKind::Number && value.to_string().eq_ignore_ascii_case("nan"),
    }
}

/// The filter [`NUMBERS`]. Its operand has been weighed.
fn numbers(value: &Value) -> Result<Value, Error> {
    if is_nan(value) {
        return Err(invalid("NaN is no number"));
    }
    Ok(match value.kind() {
        ValueKind::Seq | ValueKind::Iterable => {
            let items = value.try_iter()?.map(|item| numbers(&item));
            Value::from(items.collect::<Result<Vec<_>, _>>()?)
        }
        ValueKind::Map => {
            let member = |name: Value| Ok((name.clone(), numbers(&value.get_item(&name)?)?));
            let members: Result<Vec<_>, Error> = value.try_iter()?.map(member).collect();
            Value::from_pairs(members?)
        }
        ValueKind::String if decimal(value).is_some() => {
            let text = value.as_str().unwrap_or_default().trim();
            let whole = text.parse::<i128>().map(Value::from);
            whole.unwrap_or_else(|_| Value::from(text.parse().unwrap_or(f64::NAN)))
        }
        _ => value.clone(),
    })
}

/// The filter `int`, which would otherwise make 0 of NaN.
fn int(
    state: &State<'_, '_>,
    value: &Value,
    default: Option<Value>,
    base: Option<u32>,
    options: Kwargs,
) -> Result<Value, Error> {
    if value.to_string().parse().is_ok_and(f64::is_nan) {
        return Err(invalid("NaN is no number"));
    }
    filters::int(state, value, default, base, options)
}

fn invalid(message: &'static str) -> Error {
    Error::new(ErrorKind::InvalidOperation, message)
}
