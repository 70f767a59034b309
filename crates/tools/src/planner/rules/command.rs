//! The part of the rules planner that recognizes a command, such as "add a todo" or "calculate", by the first words of
//! a segment. A *segment* is the part of a prompt between separators such as "and", "then" and punctuation.

use super::super::PlanError;
use super::arithmetic::{self, Arithmetic};
use super::cursor::Cursor;
use super::operation::Operation;
use super::tokens::Token;
use super::{excerpt, results};

/// One command of a prompt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Command {
    Calculate(String),
    Add(String),
    List,
    Get(String),
    Complete(String),
    Delete(String),
}

impl Command {
    /// Whether it reads or changes the todos.
    pub(super) fn is_on_todos(&self) -> bool {
        match self {
            Self::Calculate(_) => false,
            Self::Add(_) | Self::List | Self::Get(_) | Self::Complete(_) | Self::Delete(_) => true,
        }
    }

    /// Whether the command uses the previous calculation's result, for which its text has a placeholder character (a
    /// *mark*).
    pub(super) fn uses_result(&self) -> bool {
        match self {
            Self::Calculate(text)
            | Self::Add(text)
            | Self::Get(text)
            | Self::Complete(text)
            | Self::Delete(text) => text.contains(results::is_mark),
            Self::List => false,
        }
    }
}

/// The beginning of a segment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Start {
    /// A whole command. `sure` if it is certainly a command, even after the text of a todo.
    Whole { command: Command, sure: bool },
    /// Arithmetic without a verb.
    Bare(Arithmetic),
    /// One todo. Its text begins at this token of the segment and may continue in the following
    /// segments.
    AddOne(usize),
    /// Several todos. The first begins at this token of the segment.
    AddSeveral(usize),
    /// A todo whose text begins at this token of the segment, if "as a todo" follows; otherwise an
    /// addition.
    AddAs(usize),
    /// An operation whose operands begin at this token of the segment. `sure` if they are all there.
    Operate {
        operation: Operation,
        operands: usize,
        sure: bool,
    },
    /// Only "please", "thanks", "finally": neither a command nor an error.
    Nothing,
    /// An incomplete command.
    Lacking(PlanError),
    /// Not a command.
    Unknown,
}

const FILLERS: [&str; 7] = ["please", "also", "finally", "next", "first", "now", "just"];
const TODO: [&str; 3] = ["todo", "task", "to-do"];
const TODOS: [&str; 3] = ["todos", "tasks", "to-dos"];
const DONE: [&str; 4] = ["done", "complete", "completed", "finished"];
const MINE: [&str; 3] = ["my", "the", "our"];

/// Reads the beginning of a segment; `text` is the prompt that contains the tokens.
pub(super) fn start(text: &str, segment: &[Token<'_>]) -> Start {
    let segment = without_thanks(segment);
    let mut cursor = Cursor::new(segment);
    skip_fillers(&mut cursor);
    if cursor.is_at_end() {
        return Start::Nothing;
    }
    let begin = cursor;
    if cursor.word(&["add", "create"]).is_some() {
        return add(cursor);
    }
    if let Some(verb) = cursor.word(&["list", "show", "get", "display"]) {
        return look(verb, cursor, text);
    }
    if let Some(verb) = cursor.word(&["complete", "finish", "delete", "remove"]) {
        cursor.word(&MINE);
        if cursor.word(&TODO).is_none() {
            return Start::Unknown;
        }
        return on_todo(verb, id(cursor, text));
    }
    if cursor.word(&["mark"]).is_some() {
        return mark(cursor, text);
    }
    let mut use_result = cursor;
    if use_result.word(&["use", "using", "take", "with"]).is_some()
        && let [token] = use_result.rest()
        && (token.text == "it" || token.text.starts_with(results::is_mark))
    {
        // "use the result and subtract 15": the next command continues from it anyway.
        return Start::Nothing;
    }
    if let Some(operate) = operate(cursor, text) {
        return operate;
    }
    if cursor
        .word(&["calculate", "compute", "evaluate", "math", "solve"])
        .is_some()
    {
        return calculate(cursor, text);
    }
    if cursor.phrase(&["what", "is"]) || cursor.word(&["what's", "what’s", "whats"]).is_some() {
        return match calculate(cursor, text) {
            // "what is love" is not a calculation at all.
            Start::Whole { sure: false, .. } if !is_arithmetic(cursor, text) => Start::Unknown,
            start => start,
        };
    }
    let arithmetic = arithmetic::read(slice(text, begin.rest()));
    if arithmetic.is_pure && arithmetic.has_operator {
        return Start::Bare(arithmetic);
    }
    Start::Unknown
}

/// Where the closing words of `add TEXT as a todo` begin, if the segment ends in them, and whether
/// they are plural.
pub(super) fn closing(segment: &[Token<'_>]) -> Option<(usize, bool)> {
    const LONGEST: usize = 5;
    let segment = without_thanks(segment);
    let from = segment.len().saturating_sub(LONGEST);
    (from..segment.len()).find_map(|at| {
        let mut cursor = Cursor::new(&segment[at..]);
        let several = if cursor.word(&["as"]).is_some() {
            cursor.words(&["a", "an", "another", "new"]);
            if cursor.word(&TODO).is_some() {
                cursor.word(&["item"]);
                false
            } else {
                cursor.word(&TODOS)?;
                true
            }
        } else {
            cursor.word(&["to"])?;
            cursor.word(&MINE);
            if cursor.word(&TODOS).is_none() {
                cursor.word(&TODO)?;
                cursor.word(&["list"])?;
            } else {
                cursor.word(&["list"]);
            }
            false
        };
        cursor.is_at_end().then_some((at, several))
    })
}

/// The part of the prompt that the tokens cover.
pub(super) fn slice<'a>(text: &'a str, tokens: &[Token<'_>]) -> &'a str {
    match (tokens.first(), tokens.last()) {
        (Some(first), Some(last)) => &text[first.start..last.end],
        _ => "",
    }
}

/// The tokens without "please" and "thanks" at their end.
pub(super) fn without_thanks<'t, 'a>(mut tokens: &'t [Token<'a>]) -> &'t [Token<'a>] {
    while let [rest @ .., last] = tokens
        && !last.quoted
        && matches!(last.text, "please" | "thanks")
    {
        tokens = rest;
    }
    tokens
}

fn skip_fillers(cursor: &mut Cursor<'_, '_>) {
    loop {
        let before = cursor.read();
        cursor.words(&FILLERS);
        for verb in ["can", "could", "would", "will"] {
            cursor.phrase(&[verb, "you"]);
        }
        if cursor.read() == before {
            return;
        }
    }
}

fn add(mut cursor: Cursor<'_, '_>) -> Start {
    let after_verb = cursor.read();
    cursor.words(&[
        "me",
        "a",
        "an",
        "another",
        "new",
        "the",
        "my",
        "these",
        "some",
        "following",
    ]);
    if let [count, noun, ..] = cursor.rest()
        && count.text.bytes().all(|b| b.is_ascii_digit())
        && TODOS.contains(&noun.text)
    {
        // "add 3 tasks: ...": the number is ignored, the items are counted.
        cursor.word(&[count.text]);
    }
    let several = if cursor.word(&TODO).is_some() {
        cursor.word(&["items"]).is_some() || {
            cursor.word(&["item"]);
            false
        }
    } else if cursor.word(&TODOS).is_some() {
        true
    } else {
        return Start::AddAs(after_verb);
    };
    if !cursor.phrase(&["that", "says"]) {
        cursor.word(&["to", "for", "saying", "called", "named", "titled"]);
    }
    cursor.word(&[":"]);
    if several {
        Start::AddSeveral(cursor.read())
    } else {
        Start::AddOne(cursor.read())
    }
}

/// `list`, `show`, `get` and `display`: all todos, or one.
fn look(verb: &str, mut cursor: Cursor<'_, '_>, text: &str) -> Start {
    cursor.words(&["me", "all", "of", "my", "the", "our"]);
    let list = Start::Whole {
        command: Command::List,
        sure: true,
    };
    if cursor.word(&TODOS).is_some() {
        cursor.word(&["list"]);
        return if cursor.is_at_end() {
            list
        } else {
            Start::Unknown
        };
    }
    if cursor.word(&TODO).is_none() {
        return Start::Unknown;
    }
    let mut lists = cursor;
    if lists.word(&["list", "lists", "items"]).is_some() && lists.is_at_end() {
        return list;
    }
    if verb == "list" {
        return Start::Unknown;
    }
    on_todo("get", id(cursor, text))
}

/// `mark done todo ID`, `mark todo ID as done`.
fn mark(mut cursor: Cursor<'_, '_>, text: &str) -> Start {
    let mut done_first = cursor;
    done_first.word(&["as"]);
    if done_first.word(&DONE).is_some() {
        done_first.word(&MINE);
        if done_first.word(&TODO).is_none() {
            return Start::Unknown;
        }
        return on_todo("mark done", id(done_first, text));
    }
    cursor.word(&MINE);
    if cursor.word(&TODO).is_none() {
        return Start::Unknown;
    }
    let rest = cursor.rest();
    let Some((_, rest)) = rest
        .split_last()
        .filter(|(last, _)| DONE.contains(&last.text))
    else {
        return Start::Unknown;
    };
    let rest = match rest.split_last() {
        Some((last, rest)) if last.text == "as" => rest,
        _ => rest,
    };
    on_todo("mark done", id(Cursor::new(rest), text))
}

/// The rest as the id of a todo.
fn id(mut cursor: Cursor<'_, '_>, text: &str) -> Option<String> {
    cursor.words(&["with", "id", "number", ":", "#"]);
    let id = unquoted(slice(text, cursor.rest()));
    let id = id.strip_prefix('#').unwrap_or(id);
    let one = !id.is_empty() && !id.contains(char::is_whitespace);
    one.then(|| id.to_owned())
}

fn on_todo(verb: &str, id: Option<String>) -> Start {
    let Some(id) = id else {
        return Start::Lacking(PlanError::MissingId(format!("{verb} todo")));
    };
    // Ids are UUIDs: a word without a digit is probably part of a sentence.
    let sure = id.contains(|c: char| c.is_ascii_digit());
    let command = match verb {
        "get" => Command::Get(id),
        "delete" | "remove" => Command::Delete(id),
        _ => Command::Complete(id),
    };
    Start::Whole { command, sure }
}

fn calculate(mut cursor: Cursor<'_, '_>, text: &str) -> Start {
    skip_preamble(&mut cursor);
    if cursor.is_at_end() {
        return Start::Lacking(PlanError::MissingExpression);
    }
    if let Some(operate) = operate(cursor, text) {
        return operate;
    }
    let arithmetic = arithmetic::read(slice(text, cursor.rest()));
    Start::Whole {
        sure: arithmetic.is_pure && arithmetic.has_operator,
        command: Command::Calculate(arithmetic.expression),
    }
}

fn operate(mut cursor: Cursor<'_, '_>, text: &str) -> Option<Start> {
    let operation = Operation::read(&mut cursor)?;
    let expression = operation.expression(text, cursor.rest());
    Some(Start::Operate {
        operation,
        operands: cursor.read(),
        sure: expression.is_some_and(|expression| expression.is_whole),
    })
}

fn is_arithmetic(mut cursor: Cursor<'_, '_>, text: &str) -> bool {
    skip_preamble(&mut cursor);
    arithmetic::read(slice(text, cursor.rest())).is_pure
}

fn skip_preamble(cursor: &mut Cursor<'_, '_>) {
    cursor.word(&[":"]);
    for noun in ["result", "value", "answer"] {
        cursor.phrase(&["the", noun, "of"]);
    }
}

/// A todo's text: without the quotes around it.
pub(super) fn unquoted(text: &str) -> &str {
    let text = text.trim();
    for (open, close) in [('"', '"'), ('\'', '\''), ('“', '”'), ('‘', '’'), ('`', '`')] {
        if let Some(inside) = text
            .strip_prefix(open)
            .and_then(|text| text.strip_suffix(close))
            && !inside.contains([open, close])
        {
            return inside.trim();
        }
    }
    text
}

/// The error for a segment that is not a command.
pub(super) fn unknown(text: &str, segment: &[Token<'_>]) -> PlanError {
    PlanError::NotUnderstood(excerpt(&results::restore(slice(text, segment))))
}
