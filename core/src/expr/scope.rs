//! What an expression sees of a run, built only as far as it looks.

use std::borrow::Cow;
use std::cell::{Cell, RefCell};

use minijinja::value::Value;

use super::missing::Missing;
use super::names::Reference;
use super::path::{Path, Root, StepName, StepRef, Word};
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

    /// The JSON text of a name that only some places know.
    fn word(&self, _: Word) -> Option<Cow<'_, str>> {
        None
    }

    /// `signals.X.url`
    fn signal_url(&self, _: &str) -> Option<String> {
        None
    }
}

/// What expressions are evaluated in. Making one costs nothing; documents that an expression looks
/// into are parsed when it does, and kept for the other expressions of the same scope.
pub struct Scope<'a> {
    source: &'a dyn ScopeSource,
    /// Whole documents that were parsed: the input (`None`) and outputs of steps.
    documents: RefCell<Vec<(Option<StepRef>, Value)>>,
    /// Bytes of JSON text in the variables that are being built.
    bytes: Cell<usize>,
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

impl<'a> Scope<'a> {
    /// The scope of a run.
    pub fn new(source: &'a dyn ScopeSource) -> Self {
        Self {
            source,
            documents: RefCell::default(),
            bytes: Cell::new(0),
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
            | Root::Step(_)
            | Root::Status(_)
            | Root::StepError(_)
            | Root::Word(_)
            | Root::SignalUrl(_) => None,
        }
    }

    /// The JSON text at `root`, when there is one.
    fn text(&self, root: &Root) -> Option<Cow<'a, str>> {
        match root {
            Root::StepError(step) => {
                let error = self.source.step_error(step.at)?;
                Some(Cow::Owned(error.as_str().to_owned()))
            }
            Root::Word(word) => self.source.word(*word),
            _ => self.document(root).map(|json| Cow::Borrowed(json.as_str())),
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
            Root::Status(step) => {
                return Ok(Piece::Plain(self.source.step_status(step.at).as_str()));
            }
            Root::SignalUrl(name) => {
                let url = self.source.signal_url(name).unwrap_or_default();
                return Ok(Piece::Text(url));
            }
            Root::Input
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
        let found = match document {
            Cow::Borrowed(text) => follow(text, &path.segments).map(Cow::Borrowed),
            Cow::Owned(ref text) => {
                follow(text, &path.segments).map(|part| Cow::Owned(part.to_owned()))
            }
        };
        match found {
            Found::Text(text) => Ok(Piece::Json(text)),
            Found::Character(character) => Ok(Piece::Character(character)),
            Found::Nothing(position) => Err(Missing::at(path, position, &document)),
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

    /// A whole document; inputs of the run and outputs are parsed once in the life of the scope.
    fn whole(&self, root: &Root, document: &Json) -> Value {
        self.bytes.update(|bytes| bytes + document.size());
        let place = match root {
            Root::Input => None,
            Root::Output(step) => Some(step.at),
            _ => return parse(document.as_str()),
        };
        let mut documents = self.documents.borrow_mut();
        if let Some((_, known)) = documents.iter().find(|(known, _)| *known == place) {
            return known.clone();
        }
        let value = parse(document.as_str());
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
        let input = input.map(|input| ("input", parse(input.as_str())));
        let error = self.source.step_error(step.at);
        let error = error.map(|error| ("error", parse(error.as_str())));
        let status = [("status", Value::from(status))].into_iter();
        Value::from_pairs(status.chain(output).chain(input).chain(error))
    }
}

fn parse(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|_| Value::from(text))
}
