//! Finds the phrases in a prompt that refer to the previous calculation's result, such as "the result" or "the final
//! number".
//!
//! Before the prompt is split, each such phrase is replaced by one placeholder character, its *mark*. The mark passes
//! through arithmetic like a number, and through the text of a todo like a word. At the end it becomes a plan
//! expression, or its original words again.

use std::fmt::Write;

use super::tokens;

/// The phrases. The mark of a phrase is [`FIRST`] plus its index, so new ones come last.
const PHRASES: [&[&str]; 17] = [
    &["the", "final", "result"],
    &["the", "final", "number"],
    &["the", "final", "answer"],
    &["the", "final", "value"],
    &["the", "previous", "result"],
    &["the", "resulting", "number"],
    &["the", "resulting", "value"],
    &["that", "result"],
    &["that", "number"],
    &["the", "result"],
    &["the", "answer"],
    &["the", "sum"],
    &["the", "total"],
    &["the", "product"],
    &["the", "difference"],
    &["the", "quotient"],
    &["the", "number"],
];

/// Phrases from this index on can also begin longer ones, such as "the answer key" and "the sum of 2 and 3". They count
/// only at the end of a sentence, before an operator, or before one of [`FOLLOWING`].
const OPEN: usize = 10;

/// Phrases from this index on can also name things, as in "ship the product to mom". They count in arithmetic, and
/// where they are the whole text of a todo.
const VAGUE: usize = 12;

/// The words that may follow a phrase from [`OPEN`] on.
const FOLLOWING: [&str; 17] = [
    "and",
    "as",
    "by",
    "cubed",
    "divided",
    "doubled",
    "from",
    "in",
    "into",
    "minus",
    "multiplied",
    "over",
    "plus",
    "squared",
    "then",
    "times",
    "to",
];

/// The first character of Unicode's private use area, which no prompt needs.
const FIRST: u32 = 0xe000;

/// The mark of "it" and other words that mean the last result only in arithmetic.
pub(super) const MARK: char = '\u{e009}';

/// The phrase of a mark.
fn phrase(mark: char) -> Option<&'static [&'static str]> {
    PHRASES.get(place(mark)?).copied()
}

fn place(mark: char) -> Option<usize> {
    let place = u32::from(mark).checked_sub(FIRST)?;
    usize::try_from(place).ok()
}

/// Whether the character is a mark.
pub(super) fn is_mark(character: char) -> bool {
    phrase(character).is_some()
}

/// Replaces the phrases in a prompt in lower case, except inside quotes and where the next word shows that
/// they mean something else, as in "the result of the match".
pub(super) fn mark(text: &str) -> String {
    let text = text.replace(is_mark, " ");
    let tokens = tokens::cut(&text);
    let mut output = String::with_capacity(text.len());
    let (mut copied, mut at) = (0, 0);
    while let Some(token) = tokens.get(at) {
        let is_next = |(place, words): (usize, &&[&str])| {
            let mut rest = tokens[at..].iter();
            let begins = words
                .iter()
                .all(|word| rest.next().is_some_and(|t| !t.quoted && t.text == *word));
            begins && rest.next().is_none_or(|next| may_follow(place, next.text))
        };
        let mut phrases = PHRASES.iter().enumerate();
        let Some(place) = phrases.position(is_next) else {
            at += 1;
            continue;
        };
        output.push_str(&text[copied..token.start]);
        output.extend(
            u32::try_from(place)
                .ok()
                .and_then(|p| char::from_u32(FIRST + p)),
        );
        at += PHRASES[place].len();
        copied = tokens[at - 1].end;
    }
    output.push_str(&text[copied..]);
    output
}

/// Whether the phrase at `place` means the last result in front of this word or punctuation.
fn may_follow(place: usize, next: &str) -> bool {
    match place {
        ..OPEN => next != "of",
        _ => FOLLOWING.contains(&next) || !next.contains(|c: char| c == ':' || c.is_alphanumeric()),
    }
}

/// The text of a todo, with the phrases from [`VAGUE`] on as words again, unless one is all of it.
pub(super) fn in_todo(text: &str) -> String {
    if text.chars().nth(1).is_none() {
        return text.to_owned();
    }
    let vague = |mark| phrase(mark).filter(|_| place(mark) >= Some(VAGUE));
    replace(text, vague, |words| words.join(" "))
}

/// The text with each mark as its phrase again.
pub(super) fn restore(text: &str) -> String {
    replace(text, phrase, |words| words.join(" "))
}

/// The text as a template, in which each mark stands for the output of `step`. The template gives a
/// string, also where it is nothing but a mark.
pub(super) fn template(text: &str, step: &str) -> String {
    let mut characters = text.chars();
    let is_alone = characters.next().is_some_and(is_mark) && characters.next().is_none();
    let filter = if is_alone { " | string" } else { "" };
    replace(&escape(text), phrase, |_| {
        format!("${{steps.{step}.output{filter}}}")
    })
}

/// Escapes the text, so that an expression in a prompt stays text.
pub(super) fn escape(text: &str) -> String {
    text.replace("${", "$${")
}

/// Replaces the marks for which there is a phrase.
fn replace(
    text: &str,
    phrase: impl Fn(char) -> Option<&'static [&'static str]>,
    with: impl Fn(&[&str]) -> String,
) -> String {
    let mut output = String::with_capacity(text.len());
    for character in text.chars() {
        // Writing to a string cannot fail.
        let _ = match phrase(character) {
            Some(words) => output.write_str(&with(words)),
            None => output.write_char(character),
        };
    }
    output
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marks_phrases_and_restores_them() {
        for (text, marks) in [
            ("use the result and add the final number", 2),
            ("the results of the result, today", 1),
            ("the result of the match", 0),
            ("read \"the result\" aloud", 0),
            ("the result", 1),
            ("the answer, the sum * 2 and the total squared", 3),
            ("the answer key, the number 42 and the sum: 2 + 3", 0),
            ("the difference between the sum of 1 and 2 and 3", 0),
        ] {
            let marked = mark(text);
            assert_eq!(
                marked.chars().filter(|c| is_mark(*c)).count(),
                marks,
                "{text}"
            );
            assert_eq!(restore(&marked), text);
        }
        assert_eq!(phrase(MARK), Some(&["the", "result"][..]));
        assert_eq!(mark("a\u{e000}b"), "a b");
    }

    #[test]
    fn a_template_of_a_mark_alone_gives_a_string() {
        let step = "step_1";
        let alone = template(&mark("the result"), step);
        assert_eq!(alone, "${steps.step_1.output | string}");
        let text = template(&mark("pay the result ${x}"), step);
        assert_eq!(text, "pay ${steps.step_1.output} $${x}");
    }
}
