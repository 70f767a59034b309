//! Creates the URLs (*links*) through which a person or a service answers a waiting run. A `LinkPlace` says which wait
//! a link answers.
//!
//! An expression gives a placeholder, and nothing else is ever recorded. Only the call of a tool gets the
//! real link:
//!
//! ```text
//!   written    {"text": "Refund? ${signals.answer.url}"}
//!   recorded   {"text":"Refund? answer://answer@page.3"}      the name, and the item it was made in
//!   sent       {"text":"Refund? https://crane.example/answer/..."}
//! ```
//!
//! Only an expression of the plan makes a link, as for secrets: `answer://answer` in the input of the run,
//! in an answer or in the output of a tool is an ordinary string. Otherwise a customer who writes that into
//! a form would be sent the link that approves his refund. To find the placeholders, the input is resolved
//! once more with marks of the same length in their places, and the two texts are compared.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::scope::Inside;
use crate::expr::{Scope, ScopeSource, StepRef, Template, Word};
use crate::ids::{Address, Attempt, BodyIndex, PartIndex, RunId, StepIndex};
use crate::json::Json;
use crate::plan::{BodyKind, Plan, Repeat, Step, StepKind};
use crate::run::machine::advance::with_defaults;
use crate::run::{Run, StepStatus};

/// What a link begins with as long as it is only a placeholder.
pub const LINK: &str = "answer://";
/// The character that stands for each character of a placeholder in the second evaluation. No placeholder contains it,
/// so the two results differ in every byte of a placeholder.
const MARK: &str = "~";

/// Identifies the wait that a link answers by its position in the plan. The link therefore stays valid in every
/// iteration of an `until` loop, and after retries of the run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkPlace {
    /// The name of the signal, or the id of the step that asks.
    pub name: Arc<str>,
    /// The beginning of the addresses of the waits that the link answers, with `*` for any iteration of an `until`
    /// loop. It is the item of a `for_each` in which the link was made, such as `page.3`, or it singles out one of
    /// several waits with this name. With `None`, the link answers any wait with the name.
    pub item: Option<Arc<str>>,
}

impl LinkPlace {
    /// The place of this name anywhere in a run.
    pub fn anywhere(name: impl Into<Arc<str>>) -> Self {
        let name = name.into();
        Self { name, item: None }
    }

    /// Whether a step with this address, or one inside of it, can be at this place; `*` stands for any number.
    pub(in crate::run) fn overlaps(&self, address: &str) -> bool {
        let own = self.item.iter().flat_map(|item| item.split('.'));
        own.zip(address.split('.'))
            .all(|(own, word)| own == word || own == "*" || word == "*")
    }

    /// The place that a text such as `answer` or `answer@page.3` names; `None` if it names none.
    pub fn read(text: &str) -> Option<Self> {
        let (name, item) = match text.split_once('@') {
            Some((name, item)) => (name, Some(item)),
            None => (text, None),
        };
        let is_name = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-');
        let is_item = |byte: u8| is_name(byte) || matches!(byte, b'.' | b'*');
        let is_valid = !name.is_empty()
            && name.bytes().all(is_name)
            && item.is_none_or(|item| !item.is_empty() && item.bytes().all(is_item));
        is_valid.then(|| Self {
            name: name.into(),
            item: item.map(Arc::from),
        })
    }
}

impl fmt::Display for LinkPlace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.item {
            Some(item) => write!(f, "{}@{item}", self.name),
            None => f.write_str(&self.name),
        }
    }
}

/// The wait that somebody answers through a link.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkTarget {
    /// What the link names.
    pub place: LinkPlace,
    /// The step, where the sender names one of several.
    pub step: Option<Address>,
    /// The attempt in which that step asked, where the sender answers a question that it was shown: the step
    /// may have asked again since.
    pub attempt: Option<Attempt>,
}

/// A place in the text of a resolved input that a link replaces: all of the placeholder, in bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LinkRef(pub Range<usize>);

impl LinkRef {
    /// What the link leads to; `input` is the text that contains the placeholder.
    pub fn place(&self, input: &Json) -> Option<LinkPlace> {
        let text = input.as_str().get(self.0.clone())?;
        LinkPlace::read(text.strip_prefix(LINK)?)
    }
}

/// The scope of a step's expressions, in which each link evaluates to a row of `MARK` characters.
struct Marked<'a> {
    inside: Inside<'a>,
    /// The input of the plan that the step is in, if links were handed to that.
    input: Option<Json>,
}

impl ScopeSource for Marked<'_> {
    fn run_id(&self) -> RunId {
        self.inside.run_id()
    }

    fn scheduled_at(&self) -> Option<String> {
        self.inside.scheduled_at()
    }

    fn tenant(&self) -> Option<&str> {
        self.inside.tenant()
    }

    fn labels(&self) -> Json {
        self.inside.labels()
    }

    fn input(&self) -> &Json {
        match &self.input {
            Some(input) => input,
            None => self.inside.input(),
        }
    }

    fn step_status(&self, step: StepRef) -> StepStatus {
        self.inside.step_status(step)
    }

    fn step_output(&self, step: StepRef) -> Option<&Json> {
        self.inside.step_output(step)
    }

    fn step_input(&self, step: StepRef) -> Option<&Json> {
        self.inside.step_input(step)
    }

    fn step_error(&self, step: StepRef) -> Option<Json> {
        self.inside.step_error(step)
    }

    fn word(&self, word: Word) -> Option<Cow<'_, str>> {
        self.inside.word(word)
    }

    fn word_document(&self, word: Word) -> Option<&Json> {
        self.inside.word_document(word)
    }

    fn signal_url(&self, name: &str) -> Option<String> {
        let placeholder = self.inside.signal_url(name)?;
        Some(MARK.repeat(placeholder.len()))
    }
}

impl Run {
    /// The placeholder that `${signals.NAME.url}` gives in this part (one instance of a list of steps). The call of a
    /// tool later gets the real link instead.
    pub(super) fn link_to(&self, part: PartIndex, name: &str) -> String {
        let item = self.reach_of_link(part, name);
        let place = LinkPlace {
            name: name.into(),
            item: item.map(Arc::from),
        };
        format!("{LINK}{place}")
    }

    /// The waits of this name that a link made in this part answers, as [`LinkPlace::item`]: those in the nearest
    /// enclosing item or plan that has any. Among questions with the same id, the link answers the nearest.
    fn reach_of_link(&self, mut part: PartIndex, name: &str) -> Option<String> {
        let plan = self.plan.as_deref()?;
        // Several waits in the plan may have this name. If it is the name of a question, the link must single one out.
        let has_namesakes = self.planned_addresses(name).len() > 1;
        let is_ambiguous = has_namesakes && plan.answers.questions.contains(name);
        // Walk outward from the part in which the link is made. Reaching the top level gives `None`, so that the link
        // is not restricted.
        loop {
            let here = self.facts.graph.part(part)?;
            let (body, prefix) = (plan.body(here.body), self.facts.graph.prefix(plan, part));
            let asks = |step: &Step| step.id.as_str() == name && plan.kind(step) == StepKind::Wait;
            // The question is in this very list of steps, so the link gets its whole address.
            if is_ambiguous && !matches!(body.kind, BodyKind::Single) && body.steps.iter().any(asks)
            {
                return Some(
                    prefix.map_or_else(|| name.to_owned(), |prefix| format!("{prefix}.{name}")),
                );
            }
            // Otherwise the link is confined to this part if the wait is somewhere inside it, and the same name may
            // also be waited for outside: in another item of the `for_each`, or by a namesake. The link for `page.3`
            // must not answer the wait of `page.4`.
            let repeat = self.definition(here.parent?)?.repeat.as_deref();
            let is_boundary = is_ambiguous
                || matches!(repeat, Some(Repeat::Each { .. }))
                || has_namesakes && matches!(body.kind, BodyKind::Plan(_));
            if is_boundary && answers_inside(plan, here.body, name) {
                return prefix;
            }
            part = self.facts.graph.around(part)?;
        }
    }

    /// The placeholders of links in the resolved input of a step, in order.
    pub(in crate::run) fn links(&self, step: StepIndex, input: &Json) -> Vec<LinkRef> {
        // Few inputs have any, and a search is much faster than an evaluation.
        // A planner's plan gets none: it could approve its own steps with them.
        let may_have = self.plan.as_ref().is_some_and(|plan| plan.uses().links)
            || self.traits().carries_message;
        if !may_have
            || !self.mode().makes_links()
            || !input.as_str().contains(LINK)
            || !self.is_written()
        {
            return Vec::new();
        }
        let Some(definition) = self.definition(step) else {
            return Vec::new();
        };
        // No link goes to a model, or comes from one or from a function.
        if !definition.is_call() || definition.is_model_call() || self.added_by(step).is_some() {
            return Vec::new();
        }
        // Evaluate the input again with marks in place of links. Text that only looks like a placeholder comes out the
        // same both times, and so gets no link.
        let marked = self.marked(step, &definition.input);
        let mut links = marked.map_or_else(Vec::new, |marked| placeholders(input, &marked));
        links.retain(|link| self.may_give(link, input));
        links
    }

    /// Whether the last attempt of a step may have been given a link. It errs toward true: an input that is stored as a
    /// payload is not searched, for example.
    pub fn may_have_given_links(&self, step: StepIndex) -> bool {
        let input = self.step(step).and_then(|state| state.input.as_ref());
        self.plan.as_ref().is_some_and(|plan| plan.uses().links)
            && input
                .is_none_or(|input| input.reference().is_some() || input.as_str().contains(LINK))
    }

    /// Evaluates a template of the step with marks in place of links.
    fn marked(&self, step: StepIndex, template: &Template) -> Option<Json> {
        let part = self.facts.graph.part_of(step);
        let marked = Marked {
            inside: Inside::part(self, part),
            input: self.marked_input(part),
        };
        template.resolve_json(&Scope::new(&marked)).ok()
    }

    /// The `input` that expressions in this part see, with marks in place of links; `None` if it has no links. The
    /// run's own input has a link only if it is a notification that the run delivers.
    fn marked_input(&self, mut part: PartIndex) -> Option<Json> {
        let plan = self.plan.as_deref()?;
        loop {
            let Some(parent) = self.facts.graph.part(part)?.parent else {
                return self.marked_message(MARK);
            };
            let (_, body) = self.facts.graph.steps_of(plan, part)?;
            if let BodyKind::Plan(called) = &body.kind {
                // A link can be passed to a nested plan in its input. To tell it from ordinary text, the input of the
                // step that called the plan is evaluated with marks too. An input that a model wrote has no links.
                let input = self.payload(self.step(parent)?.input.as_ref()?)?;
                let has_links =
                    input.as_str().contains(LINK) && self.facts.graph.call(parent).is_none();
                let template = &self.definition(parent).filter(|_| has_links)?.input;
                let given = self.marked(parent, template)?;
                return Some(with_defaults(&called.input, &given));
            }
            part = self.facts.graph.part_of(parent);
        }
    }
}

/// Whether a step of this list, at any depth, can be answered under the name.
fn answers_inside(plan: &Plan, body: BodyIndex, name: &str) -> bool {
    let (mut seen, mut open) = (BTreeSet::from([body]), vec![body]);
    while let Some(body) = open.pop() {
        let steps = &plan.body(body).steps;
        if steps.iter().any(|step| step.answers_to() == Some(name)) {
            return true;
        }
        // Several steps may carry out the same plan.
        let inner = steps.iter().filter_map(Step::body);
        open.extend(inner.filter(|inner| seen.insert(*inner)));
    }
    false
}

/// The placeholders in `input` where `marked`, the same input, has marks. If the two differ in length, the
/// expressions gave something else this time, and nothing is a placeholder.
fn placeholders(input: &Json, marked: &Json) -> Vec<LinkRef> {
    let (text, marked) = (input.as_str(), marked.as_str());
    if text.len() != marked.len() {
        return Vec::new();
    }
    // Collect the stretches of bytes that have turned into marks. A `~` that is in both texts is just data.
    let mut ranges: Vec<Range<usize>> = Vec::new();
    for (at, (byte, mark)) in text.bytes().zip(marked.bytes()).enumerate() {
        if byte == mark || !MARK.as_bytes().contains(&mark) {
            continue;
        }
        match ranges.last_mut() {
            Some(last) if last.end == at => last.end += 1,
            Some(_) | None => ranges.push(at..at + 1),
        }
    }
    let mut found = Vec::new();
    for range in ranges {
        let text = text.get(range.clone()).unwrap_or_default();
        // Links that stand side by side are one range.
        let starts = text.match_indices(LINK).map(|(start, _)| start);
        let ends = starts.clone().skip(1).chain([text.len()]);
        let links = starts.zip(ends);
        found.extend(links.map(|(start, end)| LinkRef(range.start + start..range.start + end)));
    }
    // An expression may have cut or changed a placeholder, which then leads nowhere.
    found.retain(|link| link.place(input).is_some());
    found
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    fn found(input: &str, marked: &str) -> Vec<String> {
        let input = Json::from_trusted(input);
        let links = placeholders(&input, &Json::from_trusted(marked));
        let place = |link: &LinkRef| link.place(&input).unwrap().to_string();
        links.iter().map(place).collect()
    }

    #[test]
    fn finds_placeholders_where_the_marks_are() {
        let input = r#"["answer://a","answer://b@page.3, answer://a.","answer://banswer://c"]"#;
        let marked = r#"["answer://a","~~~~~~~~~~~~~~~~~, answer://a.","~~~~~~~~~~~~~~~~~~~~"]"#;
        assert_eq!(found(input, marked), ["b@page.3", "b", "c"]);
        assert_eq!(found(input, input), [""; 0]);
        assert_eq!(found(input, "[]"), [""; 0]);
        // What an expression has cut off leads nowhere.
        assert_eq!(found(r#""wer://a""#, r#""~~~~~~~""#), [""; 0]);
    }

    #[test]
    fn a_place_prints_as_it_is_read() {
        for text in ["paid", "my-answer_2", "answer@page.3", "w@chat.*.page.3"] {
            assert_eq!(LinkPlace::read(text).unwrap().to_string(), text);
        }
        for wrong in ["", "@page.3", "a@", "a b", "a.b", "a@b/c", "a@b@c"] {
            assert_eq!(LinkPlace::read(wrong), None, "{wrong}");
        }
    }
}
