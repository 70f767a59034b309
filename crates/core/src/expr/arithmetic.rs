//! Notices numbers that are text. The engine's `*` repeats a text and its `+` joins two, while all other arithmetic fails.
//!
//! The operands pass through filters that change nothing. A text that the expression spells out itself is meant as one.

use minijinja::machinery::ast::{BinOpKind, Expr};
use minijinja::value::Value;
use minijinja::{Environment, State};

use super::tree::filter;

const FACTOR: &str = "__factor";
const LEFT: &str = "__left";
const RIGHT: &str = "__right";

/// What one evaluation has met.
#[derive(Default)]
struct Seen {
    has_used_text: bool,
    /// For each open sum, whether its left side is a number in a text.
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

/// The operands of an operator, with the filters that look at them.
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

/// Whether the evaluation that has ended in this state has repeated or joined such texts.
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
