//! Provides the variables that an expression reads from its run (`input`, `steps`, `run` and so on). Values are built
//! lazily, only for the parts that the expression uses.
//!
//! A *word* is a variable that is in scope only in some parts of a plan, such as `item` in a loop. A *document* is a
//! whole `Json` value, such as the output of a step.

use std::borrow::Cow;
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;

use minijinja::value::Value;

use super::lazy::parse;
use super::missing::Missing;
use super::names::Reference;
use super::outline::Excerpt;
use super::path::{Path, Root, Segment, StepName, StepRef, Word};
use super::syntax::slot;
use super::walk::{Found, follow};
use crate::ids::RunId;
use crate::json::Json;
use crate::run::StepStatus;

/// The facts of a run that expressions may use.
pub trait ScopeSource {
    /// `run.id`
    fn run_id(&self) -> RunId;

    /// `run.scheduled_at`
    fn scheduled_at(&self) -> Option<String> {
        None
    }

    /// `run.labels`. They are not a member of `run` as a whole, which would change the inputs of steps that use that.
    fn labels(&self) -> Json {
        Json::from_trusted("{}")
    }

    /// `run.tenant`, which is no member of `run` either; `None` if the node has no tenants.
    fn tenant(&self) -> Option<&str> {
        None
    }

    /// `input`
    fn input(&self) -> &Json;

    /// `steps.X.status`
    fn step_status(&self, step: StepRef) -> StepStatus;

    /// `steps.X.output`; `None` until the step is completed.
    fn step_output(&self, step: StepRef) -> Option<&Json>;

    /// `steps.X.input`; `None` until the step has started.
    fn step_input(&self, _: StepRef) -> Option<&Json> {
        None
    }

    /// `steps.X.error`; `None` for a step that has not failed.
    fn step_error(&self, _: StepRef) -> Option<Json> {
        None
    }

    /// The JSON text of a variable such as `item`; `None` if it is not in scope.
    fn word(&self, _: Word) -> Option<Cow<'_, str>> {
        None
    }

    /// The document for `word`, if the word's JSON text is a whole document. The index of that document is then used.
    fn word_document(&self, _: Word) -> Option<&Json> {
        None
    }

    /// `signals.X.url`
    fn signal_url(&self, _: &str) -> Option<String> {
        None
    }
}

/// The context in which expressions are evaluated. Creating one is free. Short documents are parsed on first use, and
/// cached for the other expressions of the same scope. Long documents are read through an index.
pub struct Scope<'a> {
    source: &'a dyn ScopeSource,
    /// Whole documents that were parsed: the input (`None`) and outputs of steps.
    documents: RefCell<Vec<(Option<StepRef>, Value)>>,
    /// Bytes of JSON text in the variables that are being built.
    bytes: Cell<usize>,
    /// The expressions that have done arithmetic on text.
    pub(crate) text_arithmetic: RefCell<BTreeSet<Box<str>>>,
}

impl std::fmt::Debug for Scope<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Scope")
            .field("run_id", &self.source.run_id())
            .finish_non_exhaustive()
    }
}

/// What a plain path leads to.
pub(super) enum Piece<'a> {
    /// A part of a document: its JSON text.
    Json(Cow<'a, str>),
    /// Text that needs no escapes in JSON.
    Plain(&'static str),
    /// One character of a text.
    Character(char),
    /// The id of the run.
    Id(RunId),
    /// A text.
    Text(String),
}

/// The JSON text at the root of a path.
enum RootText<'a> {
    Document(&'a Json),
    /// A document that was made for this expression.
    Made(Json),
    Word(Cow<'a, str>),
}

impl<'a> RootText<'a> {
    fn as_str(&self) -> &str {
        match self {
            Self::Document(document) => document.as_str(),
            Self::Made(document) => document.as_str(),
            Self::Word(text) => text,
        }
    }

    /// All of it, if it has an index.
    fn excerpt(&self) -> Option<Excerpt> {
        match self {
            Self::Document(document) => Excerpt::of(document),
            Self::Made(document) => Excerpt::of(document),
            Self::Word(_) => None,
        }
    }

    fn follow(&self, segments: &[Segment]) -> Found<Cow<'a, str>> {
        let text = match self {
            Self::Document(document) => Some(document.as_str()),
            Self::Word(Cow::Borrowed(text)) => Some(*text),
            Self::Made(_) | Self::Word(Cow::Owned(_)) => None,
        };
        match (self.excerpt(), text) {
            (Some(all), Some(text)) => all.follow(segments).map(|part| text[part.range].into()),
            (Some(all), None) => all
                .follow(segments)
                .map(|part| part.text().to_owned().into()),
            (None, Some(text)) => follow(text, segments).map(Cow::Borrowed),
            (None, None) => follow(self.as_str(), segments).map(|part| part.to_owned().into()),
        }
    }
}

impl<'a> Scope<'a> {
    /// The scope of a run.
    pub fn new(source: &'a dyn ScopeSource) -> Self {
        Self {
            source,
            documents: RefCell::default(),
            bytes: Cell::new(0),
            text_arithmetic: RefCell::default(),
        }
    }

    /// The whole document at `root`, when the run has one.
    pub(super) fn document(&self, root: &Root) -> Option<&'a Json> {
        match root {
            Root::Input => Some(self.source.input()),
            Root::Output(step) => self.source.step_output(step.at),
            Root::StepInput(step) => self.source.step_input(step.at),
            Root::Run
            | Root::RunId
            | Root::ScheduledAt
            | Root::Tenant
            | Root::Labels
            | Root::Step(_)
            | Root::Status(_)
            | Root::StepError(_)
            | Root::Word(_)
            | Root::SignalUrl(_) => None,
        }
    }

    /// The JSON text at `root`, when there is one.
    fn text(&self, root: &Root) -> Option<RootText<'a>> {
        match root {
            Root::StepError(step) => self.source.step_error(step.at).map(RootText::Made),
            Root::Labels => Some(RootText::Made(self.source.labels())),
            Root::Word(word) => match self.source.word_document(*word) {
                Some(document) => Some(RootText::Document(document)),
                None => self.source.word(*word).map(RootText::Word),
            },
            _ => self.document(root).map(RootText::Document),
        }
    }

    /// Follows a plain path; an error names what is undefined.
    ///
    /// `Run` and `Step` have no text of their own and count as `Plain("")` here.
    pub(super) fn find(&self, path: &Path) -> Result<Piece<'a>, Missing> {
        match &path.root {
            Root::Run | Root::Step(_) => return Ok(Piece::Plain("")),
            Root::RunId => return Ok(Piece::Id(self.source.run_id())),
            Root::ScheduledAt => {
                return Ok(Piece::Text(self.source.scheduled_at().unwrap_or_default()));
            }
            Root::Tenant => {
                let tenant = self.source.tenant().ok_or_else(|| Missing {
                    what: "run.tenant (the node has no [tenants] label)".to_owned(),
                    hint: String::new(),
                });
                return Ok(Piece::Text(tenant?.to_owned()));
            }
            Root::Status(step) => {
                return Ok(Piece::Plain(self.source.step_status(step.at).as_str()));
            }
            Root::SignalUrl(name) => {
                let url = self.source.signal_url(name).unwrap_or_default();
                return Ok(Piece::Text(url));
            }
            Root::Input
            | Root::Labels
            | Root::Output(_)
            | Root::StepInput(_)
            | Root::StepError(_)
            | Root::Word(_) => {}
        }
        let Some(document) = self.text(&path.root) else {
            let status = path
                .root
                .step()
                .map(|step| self.source.step_status(step.at).as_str());
            let root = path.prefix(0);
            return Err(Missing {
                what: format!("{root} (step is {})", status.unwrap_or("unknown")),
                hint: String::new(),
            });
        };
        match document.follow(&path.segments) {
            Found::Text(text) => Ok(Piece::Json(text)),
            Found::Character(character) => Ok(Piece::Character(character)),
            Found::Nothing(position) => Err(Missing::at(path, position, document.as_str())),
        }
    }

    /// The variables of a program with these references, and the bytes of their JSON text.
    pub(super) fn variables(
        &self,
        references: &[Reference],
        dynamic: bool,
        visible: &[StepName],
    ) -> (Value, usize) {
        let steps = dynamic.then(|| {
            let steps = visible
                .iter()
                .map(|step| (step.id.as_str(), self.step(step)));
            ("steps", Value::from_pairs(steps))
        });
        let named = references
            .iter()
            .enumerate()
            .filter_map(|(position, reference)| {
                Some((slot(position)?, self.value(&reference.path)?))
            });
        let variables = Value::from_pairs(steps.into_iter().chain(named));
        (variables, self.bytes.take())
    }

    /// What a path leads to; `None` when that is undefined.
    fn value(&self, path: &Path) -> Option<Value> {
        match &path.root {
            Root::Run => {
                let id = self.source.run_id().to_string();
                let tick = self
                    .source
                    .scheduled_at()
                    .map(|tick| ("scheduled_at", tick));
                return Some(Value::from_pairs([("id", id)].into_iter().chain(tick)));
            }
            Root::Step(step) => return Some(self.step(step)),
            root => {
                if path.segments.is_empty()
                    && let Some(document) = self.document(root)
                {
                    return Some(self.whole(root, document));
                }
                if root.is_document() {
                    return self.part(&self.text(root)?, &path.segments);
                }
            }
        }
        match self.find(path).ok()? {
            Piece::Json(text) => {
                self.bytes.update(|bytes| bytes + text.len());
                Some(parse(&text))
            }
            Piece::Plain(text) => Some(Value::from(text)),
            Piece::Character(character) => Some(Value::from(character.to_string())),
            Piece::Id(id) => Some(Value::from(id.to_string())),
            Piece::Text(text) => Some(Value::from(text)),
        }
    }

    /// The value of a part of a text. Unlike [`Scope::find`] it does not search the text for a hint at what is missing.
    fn part(&self, text: &RootText<'_>, segments: &[Segment]) -> Option<Value> {
        let found = match text.excerpt() {
            Some(all) => all
                .follow(segments)
                .map(|part| (part.range.len(), part.into_value())),
            None => follow(text.as_str(), segments).map(|part| (part.len(), parse(part))),
        };
        match found {
            Found::Text((length, value)) => {
                self.bytes.update(|bytes| bytes + length);
                Some(value)
            }
            Found::Character(character) => Some(Value::from(character.to_string())),
            Found::Nothing(_) => None,
        }
    }

    /// A whole document; inputs of the run and outputs are parsed once in the life of the scope.
    fn whole(&self, root: &Root, document: &Json) -> Value {
        self.bytes.update(|bytes| bytes + document.size());
        let place = match root {
            Root::Input => None,
            Root::Output(step) => Some(step.at),
            _ => return value_of(document),
        };
        let mut documents = self.documents.borrow_mut();
        if let Some((_, known)) = documents.iter().find(|(known, _)| *known == place) {
            return known.clone();
        }
        let value = value_of(document);
        documents.push((place, value.clone()));
        value
    }

    /// `steps.X`, with its input, output and error as far as there are any.
    fn step(&self, step: &StepName) -> Value {
        let status = self.source.step_status(step.at).as_str();
        let output = Root::Output(step.clone());
        let output = self
            .document(&output)
            .map(|document| ("output", self.whole(&output, document)));
        let input = self.source.step_input(step.at);
        let input = input.map(|input| ("input", value_of(input)));
        let error = self.source.step_error(step.at);
        let error = error.map(|error| ("error", value_of(&error)));
        let status = [("status", Value::from(status))].into_iter();
        Value::from_pairs(status.chain(output).chain(input).chain(error))
    }
}

fn value_of(document: &Json) -> Value {
    Excerpt::of(document).map_or_else(|| parse(document.as_str()), Excerpt::into_value)
}
