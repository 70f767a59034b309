//! Restricts ordering comparisons in expressions to values of the same type: numbers, strings, booleans, and lists of
//! these.
//!
//! The engine orders any two values, so that `"3" > 1000` is true there. Here that is an error which
//! names both types and the filter that helps, in every operator, test and filter that compares.

use std::cmp::Ordering;

use minijinja::value::{Kwargs, Rest, Value, ValueKind};
use minijinja::{Environment, Error, ErrorKind, State, filters};

use super::guard;

/// The test for `a < b`.
pub(super) const LESS: &str = "lt";
/// The test for `a <= b`.
pub(super) const LESS_OR_EQUAL: &str = "le";
/// The test for `a > b`.
pub(super) const GREATER: &str = "gt";
/// The test for `a >= b`.
pub(super) const GREATER_OR_EQUAL: &str = "ge";
/// Stands for `not in` between two values of a [`CHAIN`].
pub(super) const NOT_IN: &str = "not in";
/// The function for `a < b <= c`; it gets the name of a test between each two values.
pub(super) const CHAIN: &str = "__chain";

/// Replaces the engine's tests and filters that put values in an order.
pub(super) fn install(engine: &mut Environment<'static>) {
    type Holds = fn(Ordering) -> bool;
    let tests: [(&[&'static str], Holds); 4] = [
        (&[LESS, "lessthan"], Ordering::is_lt),
        (&[LESS_OR_EQUAL], Ordering::is_le),
        (&[GREATER, "greaterthan"], Ordering::is_gt),
        (&[GREATER_OR_EQUAL], Ordering::is_ge),
    ];
    for (names, holds) in tests {
        for name in names {
            engine.add_test(
                *name,
                move |state: &State<'_, '_>, a: &Value, b: &Value| -> Result<bool, Error> {
                    charged(state, a, b).map(holds)
                },
            );
        }
    }
    engine.add_function(CHAIN, chain);
    engine.add_filter("sort", sort);
    engine.add_filter("min", min);
    engine.add_filter("max", max);
    engine.add_filter("dictsort", dictsort);
    engine.add_filter("groupby", groupby);
}

/// Compares two values, after charging fuel for their whole size.
fn charged(state: &State<'_, '_>, a: &Value, b: &Value) -> Result<Ordering, Error> {
    if a.as_object().is_some() && b.as_object().is_some() {
        guard::charge(state, a)?;
        guard::charge(state, b)?;
    }
    compare(a, b)
}

/// The order of two values, which must be alike.
pub(super) fn compare(a: &Value, b: &Value) -> Result<Ordering, Error> {
    use ValueKind::{Bool, Iterable, Number, Seq, String, Undefined};
    match (a.kind(), b.kind()) {
        (Number, Number) | (String, String) | (Bool, Bool) => Ok(a.cmp(b)),
        (Undefined, _) | (_, Undefined) => Err(Error::from(ErrorKind::UndefinedError)),
        (Seq | Iterable, Seq | Iterable) => {
            let (mut a, mut b) = (a.try_iter()?, b.try_iter()?);
            loop {
                match (a.next(), b.next()) {
                    (Some(a), Some(b)) => match compare(&a, &b)? {
                        Ordering::Equal => {}
                        other => return Ok(other),
                    },
                    (a, b) => return Ok(a.is_some().cmp(&b.is_some())),
                }
            }
        }
        (one, other) => Err(unlike(one, other)),
    }
}

/// The error of two values that have no order, with what helps.
fn unlike(one: ValueKind, other: ValueKind) -> Error {
    use ValueKind::{Bool, Iterable, Map, None, Number, Seq, String};
    let either = |kind: ValueKind| one == kind || other == kind;
    let help = if either(None) {
        "replace null with | default(0, true)"
    } else if either(Map) {
        "compare a member of the object"
    } else if either(Seq) || either(Iterable) {
        "compare the number of items with | length"
    } else if either(String) && either(Number) {
        "convert the string with | int or | float"
    } else if either(Bool) && either(Number) {
        "convert the boolean with | int"
    } else {
        "convert one of them with | string"
    };
    let name = |kind| match kind {
        None => "null",
        Bool => "a boolean",
        Number => "a number",
        String => "a string",
        Seq | Iterable => "an array",
        Map => "an object",
        _ => "something else",
    };
    let message = format!("{} and {} have no order: {help}", name(one), name(other));
    Error::new(ErrorKind::InvalidOperation, message)
}

/// The function [`CHAIN`]: whether each test between two neighbors holds.
fn chain(state: &State<'_, '_>, values: Rest<Value>) -> Result<bool, Error> {
    let Rest(values) = values;
    let mut rest = &values[..];
    while let [left, test, right, ..] = rest {
        let holds = match test.as_str().unwrap_or_default() {
            LESS => charged(state, left, right)?.is_lt(),
            LESS_OR_EQUAL => charged(state, left, right)?.is_le(),
            GREATER => charged(state, left, right)?.is_gt(),
            GREATER_OR_EQUAL => charged(state, left, right)?.is_ge(),
            other => {
                if left.is_undefined() || right.is_undefined() {
                    return Err(Error::from(ErrorKind::UndefinedError));
                }
                guard::charge(state, left)?;
                guard::charge(state, right)?;
                match other {
                    "eq" => left == right,
                    "ne" => left != right,
                    "in" => minijinja::tests::is_in(state, left, right)?,
                    _ => !minijinja::tests::is_in(state, left, right)?,
                }
            }
        };
        if !holds {
            return Ok(false);
        }
        rest = &rest[2..];
    }
    Ok(true)
}

fn sort(state: &State<'_, '_>, value: Value, options: Kwargs) -> Result<Value, Error> {
    let attribute = attribute(&options)?;
    let sorted = filters::sort(state, value, options)?;
    check_neighbors(&sorted, attribute.as_deref())?;
    Ok(sorted)
}

fn min(state: &State<'_, '_>, value: Value, options: Kwargs) -> Result<Value, Error> {
    sort(state, value.clone(), options.clone())?;
    filters::min(state, value, options)
}

fn max(state: &State<'_, '_>, value: Value, options: Kwargs) -> Result<Value, Error> {
    sort(state, value.clone(), options.clone())?;
    filters::max(state, value, options)
}

fn dictsort(state: &State<'_, '_>, value: &Value, options: Kwargs) -> Result<Value, Error> {
    pay_for_sorting(state, value)?;
    let by_value = options.peek::<Option<&str>>("by")? == Some("value");
    let sorted = filters::dictsort(value, options)?;
    check_neighbors(&sorted, Some(if by_value { "1" } else { "0" }))?;
    Ok(sorted)
}

fn groupby(
    state: &State<'_, '_>,
    value: Value,
    attribute: Option<&str>,
    options: Kwargs,
) -> Result<Value, Error> {
    pay_for_sorting(state, &value)?;
    let groups = filters::groupby(value, attribute, options)?;
    check_neighbors(&groups, Some("0"))?;
    Ok(groups)
}

/// Pays for all that `value` holds and for putting its items in order.
fn pay_for_sorting(state: &State<'_, '_>, value: &Value) -> Result<(), Error> {
    guard::charge(state, value)?;
    let items = value.len().unwrap_or(0) as u64;
    state.consume_fuel(items * u64::from(items.max(1).ilog2()) / 2)
}

fn attribute(options: &Kwargs) -> Result<Option<String>, Error> {
    Ok(options
        .peek::<Option<&str>>("attribute")?
        .map(str::to_owned))
}

/// Whether the items of a sorted list are alike. Unlike ones may be anywhere in the list that was
/// given; once it is sorted, two of them are neighbors.
fn check_neighbors(sorted: &Value, attribute: Option<&str>) -> Result<(), Error> {
    let mut before: Option<Value> = None;
    for item in sorted.try_iter()? {
        if let Some(before) = &before {
            compare_by(before, &item, attribute)?;
        }
        before = Some(item);
    }
    Ok(())
}

/// Compares two items by their attributes (`"a.b, c"`) until one differs, ignoring case.
fn compare_by(a: &Value, b: &Value, attribute: Option<&str>) -> Result<(), Error> {
    let Some(attribute) = attribute else {
        return compare(a, b).map(drop);
    };
    for path in attribute.split(',').map(str::trim) {
        let (a, b) = (follow(a, path)?, follow(b, path)?);
        let same = match (a.as_str(), b.as_str()) {
            (Some(a), Some(b)) => a.eq_ignore_ascii_case(b),
            _ => compare(&a, &b)?.is_eq(),
        };
        if !same {
            break;
        }
    }
    Ok(())
}

/// The value at `path` (`a.0.b`) in an item.
fn follow(item: &Value, path: &str) -> Result<Value, Error> {
    let mut value = item.clone();
    for key in path.split('.') {
        value = match key.parse::<usize>() {
            Ok(index) => value.get_item_by_index(index)?,
            Err(_) => value.get_attr(key)?,
        };
        if value.is_undefined() {
            let message = format!(
                "an item without \"{path}\" has no place in an order: leave it out with | selectattr('{path}', 'defined')"
            );
            return Err(Error::new(ErrorKind::InvalidOperation, message));
        }
    }
    Ok(value)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::super::engine::eval;

    #[track_caller]
    fn gives(source: &str, wanted: &str) {
        assert_eq!(eval(source).unwrap().to_string(), wanted, "{source}");
    }

    #[track_caller]
    fn refuses(source: &str, with: &str) {
        let error = eval(source).unwrap_err().to_string();
        assert!(error.contains(with), "{source}: {error}");
    }

    #[test]
    fn like_values_are_compared() {
        for (source, wanted) in [
            ("1 < 1.5 and 2 >= 2.0", "True"),
            ("'a' < 'b'", "True"),
            ("false < true", "True"),
            ("[1, 'a'] < [2, 3]", "True"),
            ("[1] < [1, 'a']", "True"),
            ("1 < 2 < 3", "True"),
            ("1 < 2 > 3", "False"),
            ("1 == 1 != 2 in [2] not in [3]", "True"),
            ("'3' == 3", "False"),
            ("[3, 1.5, 2]|sort", "[1.5, 2, 3]"),
            ("['b', 'A']|sort|first", "A"),
            ("[3, 1]|min ~ [3, 1]|max", "13"),
            (
                "[{'n': 2}, {'n': 1}]|sort(attribute='n')|map(attribute='n')|list",
                "[1, 2]",
            ),
            ("{'b': 1, 'a': 'x'}|dictsort|length", "2"),
            ("[3, 4]|select('gt', 3)|list", "[4]"),
        ] {
            gives(source, wanted);
        }
    }

    #[test]
    fn unlike_values_have_no_order() {
        for (source, with) in [
            (
                "'3' > 1000",
                "a string and a number have no order: convert the string with | int",
            ),
            (
                "true < 2",
                "a boolean and a number have no order: convert the boolean with | int",
            ),
            (
                "none < 3",
                "null and a number have no order: replace null with | default(0, true)",
            ),
            ("[1] <= 3", "an array and a number"),
            ("{'a': 1} >= {'a': 1}", "an object and an object"),
            ("[1, 'a'] < [1, 3]", "a string and a number"),
            ("1 < 2 < '3'", "a number and a string"),
            ("'3' is gt(2)", "a string and a number"),
            ("'3' is lessthan 2", "a string and a number"),
            ("['3', 4]|select('ge', 3)|list", "a string and a number"),
            (
                "[{'n': '3'}]|selectattr('n', 'lt', 3)|list",
                "a string and a number",
            ),
            ("[3, 'a', 1]|sort", "a number and a string"),
            ("[3, 'a', 1]|min", "a number and a string"),
            ("[3, none]|max", "null and a number"),
            (
                "[{'n': 2}, {'n': 'x'}]|sort(attribute='n')",
                "a number and a string",
            ),
            (
                "[{'n': 2, 'm': 1}, {'n': 2, 'm': '1'}]|sort(attribute='n, m')",
                "have no order",
            ),
            (
                "[{'n': 2}, {}]|sort(attribute='n')",
                "an item without \"n\"",
            ),
            (
                "{'a': 1, 'b': 'x'}|dictsort(by='value')",
                "a number and a string",
            ),
            (
                "[{'n': 2}, {'n': 'x'}]|groupby('n')",
                "a number and a string",
            ),
            ("[[3, 'a']]|map('sort')|list", "a number and a string"),
        ] {
            refuses(source, with);
        }
    }
}
