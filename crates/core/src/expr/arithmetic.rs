//! Detects arithmetic on numbers that are actually strings. The engine's `*` repeats a string and its `+` concatenates
//! two, so these mistakes go unnoticed, whereas all other arithmetic on strings fails.
//!
//! The operands are wrapped in filters that observe them without changing them. String literals in the expression are
//! assumed to be intended.

use minijinja::machinery::ast::{BinOpKind, Expr};
use minijinja::value::Value;
use minijinja::{Environment, State};

use super::tree::filter;

const FACTOR: &str = "__factor";
const LEFT: &str = "__left";
const RIGHT: &str = "__right";

/// What the filters observed during one evaluation.
#[derive(Default)]
struct Seen {
    has_used_text: bool,
    /// For each `+` that is being evaluated, whether its left operand is a numeric string.
    sums: Vec<bool>,
}

pub(super) fn install(engine: &mut Environment<'static>) {
    engine.add_filter(FACTOR, |state: &mut State<'_, '_>, value: Value| {
        if is_number_in_text(&value) {
            seen(state).has_used_text = true;
        }
        value
    });
    engine.add_filter(LEFT, |state: &mut State<'_, '_>, value: Value| {
        seen(state).sums.push(is_number_in_text(&value));
        value
    });
    engine.add_filter(RIGHT, |state: &mut State<'_, '_>, value: Value| {
        let seen = seen(state);
        seen.has_used_text |= seen.sums.pop() == Some(true) && is_number_in_text(&value);
        value
    });
}

/// Wraps the operands of an operator in the observing filters.
pub(super) fn watched(
    op: BinOpKind,
    left: Expr<'static>,
    right: Expr<'static>,
) -> (Expr<'static>, Expr<'static>) {
    let is_given = |operand: &Expr<'_>| !matches!(operand, Expr::Const(_) | Expr::List(_));
    let factor = |operand| match is_given(&operand) {
        true => filter(FACTOR, operand, []),
        false => operand,
    };
    match op {
        BinOpKind::Mul => (factor(left), factor(right)),
        BinOpKind::Add if is_given(&left) && is_given(&right) => {
            (filter(LEFT, left, []), filter(RIGHT, right, []))
        }
        _ => (left, right),
    }
}

/// Whether the finished evaluation repeated or concatenated numeric strings.
pub(super) fn has_used_text(state: &State<'_, '_>) -> bool {
    state
        .get_extension::<Seen>()
        .is_some_and(|seen| seen.has_used_text)
}

fn seen<'s>(state: &'s mut State<'_, '_>) -> &'s mut Seen {
    state.get_or_insert_extension_with(Seen::default)
}

fn is_number_in_text(value: &Value) -> bool {
    let text = value
        .as_str()
        .unwrap_or_default()
        .trim()
        .trim_start_matches(['-', '+']);
    text.bytes()
        .all(|byte| matches!(byte, b'0'..=b'9' | b'.' | b','))
        && text.ends_with(|last: char| last.is_ascii_digit())
}
