//! Splits a prompt into commands for the rules planner. The prompt is first cut into *segments* at "and", "then" and
//! punctuation. A segment then either starts a command, or continues the previous one, such as the text of a todo.

use std::ops::Range;

use super::super::PlanError;
use super::command::{self, Command, Start};
use super::operation::{self, Operation};
use super::results;
use super::tokens::{self, Token};

/// The tokens between two separators.
#[derive(Debug)]
struct Segment {
    tokens: Range<usize>,
    /// Whether "and" or "then" stands in front of it, not only punctuation.
    after_word: bool,
    start: Start,
    /// Whether it is a separate command, even after the text of a todo.
    cuts: bool,
}

/// The commands of the prompt (in lower case), in order.
pub(super) fn commands(text: &str) -> Result<Vec<Command>, PlanError> {
    let tokens = tokens::cut(text);
    let mut prompt = Prompt {
        text,
        segments: cut(text, &tokens),
        tokens,
        commands: Vec::new(),
        has_result: false,
    };
    prompt.find_cuts();
    let mut at = 0;
    while at < prompt.segments.len() {
        at = prompt.read(at)?;
    }
    Ok(prompt.commands)
}

fn cut(text: &str, tokens: &[Token<'_>]) -> Vec<Segment> {
    let mut segments = Vec::new();
    let mut begin = 0;
    let mut after_word = false;
    for at in 0..=tokens.len() {
        let separator = tokens.get(at).map_or(Some(false), separates);
        let Some(is_word) = separator else {
            continue;
        };
        if begin < at {
            segments.push(Segment {
                start: command::start(text, &tokens[begin..at]),
                tokens: begin..at,
                after_word,
                cuts: false,
            });
            after_word = false;
        }
        after_word |= is_word;
        begin = at + 1;
    }
    segments
}

/// Whether the token separates segments: `Some(true)` for a word, `Some(false)` for punctuation.
fn separates(token: &Token<'_>) -> Option<bool> {
    match token.text {
        _ if token.quoted => None,
        "and" | "then" => Some(true),
        "," | ";" | "." | "!" | "?" | "\n" => Some(false),
        _ => None,
    }
}

struct Prompt<'a> {
    text: &'a str,
    tokens: Vec<Token<'a>>,
    segments: Vec<Segment>,
    commands: Vec<Command>,
    /// Whether one of the commands is a calculation.
    has_result: bool,
}

impl Prompt<'_> {
    /// Works from right to left, because only its end shows that "add milk and bread as a todo" is
    /// a command.
    fn find_cuts(&mut self) {
        let mut closing_follows = false;
        for segment in self.segments.iter_mut().rev() {
            let tokens = &self.tokens[segment.tokens.clone()];
            closing_follows |= command::closing(tokens).is_some();
            segment.cuts = match &segment.start {
                Start::Whole { sure, .. } => *sure,
                Start::Bare(arithmetic) => segment.after_word && arithmetic.has_clear_operator,
                Start::AddOne(text) | Start::AddSeveral(text) => *text < tokens.len(),
                Start::AddAs(_) => closing_follows,
                Start::Operate { sure, .. } => *sure,
                Start::Nothing | Start::Lacking(_) | Start::Unknown => false,
            };
            closing_follows &= !segment.cuts;
        }
    }

    /// Reads the command that begins at a segment. Returns the segment of the next command.
    fn read(&mut self, at: usize) -> Result<usize, PlanError> {
        let segment = &self.segments[at];
        let tokens = segment.tokens.clone();
        match segment.start.clone() {
            Start::Whole { command, .. } => match command {
                Command::Calculate(expression) => self.calculate(at, expression)?,
                command => self.commands.push(command),
            },
            Start::Bare(arithmetic) if arithmetic.continues && self.has_result => {
                self.calculate(at, operation::continued(&arithmetic.expression))?;
            }
            Start::Bare(arithmetic) => self.calculate(at, arithmetic.expression)?,
            Start::Operate {
                operation,
                operands,
                ..
            } => return self.operate(at, operation, operands),
            Start::AddOne(text) => {
                let next = self.next_cut(at);
                let end = self.segments[next - 1].tokens.end;
                self.add(tokens.start + text..end)?;
                return Ok(next);
            }
            Start::AddSeveral(text) => {
                let next = self.next_cut(at);
                return self.add_several(at, tokens.start + text, next);
            }
            Start::AddAs(text) if segment.cuts => return self.add_as(at, tokens.start + text),
            Start::AddAs(text) => return self.operate(at, Operation::ADD, text),
            Start::Nothing => {}
            Start::Lacking(error) => return Err(error),
            Start::Unknown => return Err(self.unknown(at)),
        }
        Ok(at + 1)
    }

    /// An operation whose operands begin at a token of the segment, and may continue in the next
    /// segments: "add 5 and 3".
    fn operate(
        &mut self,
        at: usize,
        operation: Operation,
        operands: usize,
    ) -> Result<usize, PlanError> {
        let mut next = at + 1;
        while self.continues_operands(next) {
            next += 1;
        }
        let start = self.segments[at].tokens.start + operands;
        let tokens = &self.tokens[start..self.segments[next - 1].tokens.end];
        let expression = operation
            .expression(self.text, command::without_thanks(tokens))
            .ok_or_else(|| self.unknown(at))?;
        self.calculate(at, expression.text)?;
        Ok(next)
    }

    /// Whether a segment has only operands, and "and" or a comma stands in front of it.
    fn continues_operands(&self, at: usize) -> bool {
        let Some(segment) = self.segments.get(at) else {
            return false;
        };
        let between = self.segments[at - 1].tokens.end..segment.tokens.start;
        let is_joined = |token: &Token<'_>| matches!(token.text, "and" | ",");
        let tokens = command::without_thanks(&self.tokens[segment.tokens.clone()]);
        self.tokens[between].iter().all(is_joined) && operation::are_operands(self.text, tokens)
    }

    fn calculate(&mut self, at: usize, expression: String) -> Result<(), PlanError> {
        if expression.contains(results::is_mark) && !self.has_result {
            return Err(self.unknown(at));
        }
        self.has_result = true;
        self.commands.push(Command::Calculate(expression));
        Ok(())
    }

    /// The next segment that begins a command of its own.
    fn next_cut(&self, at: usize) -> usize {
        let behind = &self.segments[at + 1..];
        at + 1 + behind.iter().take_while(|segment| !segment.cuts).count()
    }

    fn add_several(&mut self, at: usize, text: usize, next: usize) -> Result<usize, PlanError> {
        let before = self.commands.len();
        for index in at..next {
            let mut item = self.segments[index].tokens.clone();
            item.start = item.start.max(text);
            if !item.is_empty() {
                self.add(item)?;
            }
        }
        if self.commands.len() == before {
            return Err(PlanError::MissingText);
        }
        Ok(next)
    }

    /// `add TEXT as a todo`: the text ends at the closing words.
    fn add_as(&mut self, at: usize, text: usize) -> Result<usize, PlanError> {
        for index in at..self.next_cut(at) {
            let tokens = self.segments[index].tokens.clone();
            let Some((closing, several)) = command::closing(&self.tokens[tokens.clone()]) else {
                continue;
            };
            let end = tokens.start + closing;
            if !several {
                self.add(text..end.max(text))?;
                return Ok(index + 1);
            }
            self.segments[index].tokens.end = end;
            return self.add_several(at, text, index + 1);
        }
        Err(self.unknown(at))
    }

    fn add(&mut self, tokens: Range<usize>) -> Result<(), PlanError> {
        let mut end = tokens.end;
        let mut tokens = command::without_thanks(&self.tokens[tokens]);
        // A list marker.
        if let [first, rest @ ..] = tokens
            && matches!(first.text, "-" | "*" | "•")
        {
            tokens = rest;
        }
        let mut slice = command::slice(self.text, tokens);
        // "why?" keeps its mark, "milk." does not.
        if let Some(last) = tokens.last() {
            let mut stop = last.end;
            while let Some(mark) = self.tokens.get(end)
                && mark.start == stop
                && matches!(mark.text, "!" | "?")
            {
                stop = mark.end;
                end += 1;
            }
            slice = &self.text[tokens[0].start..stop];
        }
        let text = command::unquoted(slice).trim_end_matches([':', ';', ',']);
        if text.is_empty() {
            return Err(PlanError::MissingText);
        }
        let text = match text {
            "it" | "that" | "this" if self.has_result => results::MARK.to_string(),
            text => results::in_todo(text),
        };
        self.commands.push(Command::Add(text));
        Ok(())
    }

    fn unknown(&self, at: usize) -> PlanError {
        command::unknown(self.text, &self.tokens[self.segments[at].tokens.clone()])
    }
}
