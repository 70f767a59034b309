//! The part of the rules planner that turns arithmetic with verbs into an expression for the calculator: "multiply 5 by
//! 3", "subtract 2 from 10", "then divide by 4".
//!
//! The operands stand on both sides of a preposition, or are separated by "and". With one operand alone, the operation
//! continues from the previous calculation's result. A placeholder character, the *mark*, stands for that result.

use super::arithmetic;
use super::command::slice;
use super::cursor::Cursor;
use super::results::{MARK, is_mark};
use super::tokens::Token;

/// What a verb does with its operands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Operation {
    /// Puts this operator between the operands.
    Join(&'static str),
    /// Puts this text after the only operand.
    Apply(&'static str),
}

/// An operation with its operands.
#[derive(Debug)]
pub(super) struct Expression {
    pub(super) text: String,
    /// Whether all operands are given, none of them as the last result.
    pub(super) is_whole: bool,
}

/// Verbs, and nouns in front of "of" or "between". "add" is not among them: it may begin a todo.
const OPERATIONS: [(&str, &str, Operation); 9] = [
    ("sum", "sum", Operation::ADD),
    ("subtract", "difference", Operation::Join(" - ")),
    ("multiply", "product", Operation::Join(" * ")),
    ("divide", "quotient", Operation::Join(" / ")),
    ("double", "double", Operation::Apply("* 2")),
    ("triple", "triple", Operation::Apply("* 3")),
    ("halve", "half", Operation::Apply("/ 2")),
    ("square", "square", Operation::Apply("** 2")),
    ("cube", "cube", Operation::Apply("** 3")),
];

const PREPOSITIONS: [&str; 4] = ["by", "from", "to", "with"];

impl Operation {
    /// "add 5 and 3"
    pub(super) const ADD: Self = Self::Join(" + ");

    /// Reads a verb ("multiply") or a noun with its preposition ("the product of").
    pub(super) fn read(cursor: &mut Cursor<'_, '_>) -> Option<Self> {
        let mut noun = *cursor;
        noun.word(&["the"]);
        for (verb, name, operation) in OPERATIONS {
            let mut named = noun;
            if named.word(&[name]).is_some() && named.word(&["of", "between"]).is_some() {
                *cursor = named;
                return Some(operation);
            }
            if cursor.word(&[verb]).is_some() {
                cursor.word(&["up"]);
                return Some(operation);
            }
        }
        None
    }

    /// The expression for the operands in `tokens`; `text` is the prompt that contains them. `None`
    /// when something is not an operand.
    pub(super) fn expression(self, text: &str, tokens: &[Token<'_>]) -> Option<Expression> {
        let sign = match self {
            Self::Join(sign) => sign,
            Self::Apply(operator) => {
                let operand = operand(text, tokens)?;
                return Some(Expression {
                    is_whole: !operand.contains(is_mark),
                    text: applied(&operand, operator),
                });
            }
        };
        let mut operands = Vec::new();
        // The preposition, and how many operands stand in front of it.
        let mut turn = None;
        for (group, separator) in groups(tokens) {
            if !group.is_empty() {
                operands.push(operand(text, group)?);
            }
            if PREPOSITIONS.contains(&separator)
                && turn.replace((separator, operands.len())).is_some()
            {
                return None;
            }
        }
        let is_whole = operands.len() > 1 && !operands.iter().any(|o| o.contains(is_mark));
        let result = (operands.len() == 1).then(|| MARK.to_string());
        // "subtract 5 from 20" begins with the 20, and "subtract from 20" ends with the result.
        if let Some(("from" | "to", before)) = turn {
            operands.rotate_left(before);
            operands.extend(result);
        } else {
            operands.splice(0..0, result);
        }
        (!operands.is_empty()).then(|| Expression {
            text: operands.join(sign),
            is_whole,
        })
    }
}

/// Whether the tokens are operands and nothing else: numbers, with or without a preposition.
pub(super) fn are_operands(text: &str, tokens: &[Token<'_>]) -> bool {
    groups(tokens).all(|(group, _)| {
        let read = arithmetic::read(slice(text, group));
        group.is_empty() || (read.is_pure && !read.has_operator)
    })
}

/// The expression that continues from the last result, for one such as "* 2" or "** 2".
pub(super) fn continued(expression: &str) -> String {
    applied(&MARK.to_string(), expression)
}

fn applied(operand: &str, operator: &str) -> String {
    // A result may be negative, and -2.0 ** 2 is -(2.0 ** 2).
    if operator.starts_with("**") && operand.starts_with(is_mark) {
        return format!("({operand}) {operator}");
    }
    format!("{operand} {operator}")
}

/// The tokens between separators, each group with the separator behind it.
fn groups<'t, 'a>(tokens: &'t [Token<'a>]) -> impl Iterator<Item = (&'t [Token<'a>], &'a str)> {
    tokens
        .split_inclusive(separates)
        .map(|group| match group.split_last() {
            Some((last, group)) if separates(last) => (group, last.text),
            _ => (group, ""),
        })
}

fn separates(token: &Token<'_>) -> bool {
    !token.quoted
        && (matches!(token.text, "and" | "," | "together") || PREPOSITIONS.contains(&token.text))
}

fn operand(text: &str, tokens: &[Token<'_>]) -> Option<String> {
    let read = arithmetic::read(slice(text, tokens));
    let expression = read.is_pure.then_some(read.expression)?;
    Some(match read.has_operator {
        true => format!("({expression})"),
        false => expression,
    })
}
