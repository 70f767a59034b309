//! Adapts requests to providers that deviate from the wire format they offer. When a provider refuses a request in a
//! known way, the client learns a *lesson*, which is a row of the table `KNOWN`. The *form* of a later request is the
//! set of learned rows that apply to it.
//!
//! ```text
//!   request ── changes that were learned ──> body ──> 400 or 422 ── a row of KNOWN fits ──> learned; the caller asks again
//! ```
//!
//! A row fits if the refusal contains its phrases and its change alters the refused request. So a provider gets the
//! usual request until it has refused one, and its host name plays no part.

mod changes;
mod known;

use std::borrow::Cow;
use std::collections::VecDeque;

use crane_core::limits;
use crane_core::model::{FileContent, ModelRequest};
use serde_json::Value;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::failure::Words;
use crate::provider::{Provider, Wire};
use crate::wire::{files, settings};
use known::{Change, KNOWN, Scope};

/// A difference that was learned about a model: its row in `KNOWN` and, if it holds only for some requests, the hash
/// that identifies those.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Lesson {
    row: usize,
    only_for: Option<u64>,
}

impl Lesson {
    fn new(row: usize, request: &ModelRequest) -> Self {
        let hash = |schema: &Value| xxh3_64(schema.to_string().as_bytes());
        let only_for = match KNOWN[row].scope {
            Scope::All => None,
            Scope::SameSchema => request.schema.as_ref().map(hash),
            Scope::SameReasoning => {
                let level = request.reasoning.map_or("", |level| level.as_str());
                Some(xxh3_64(level.as_bytes()))
            }
            Scope::SameImages => {
                files::of_results(request).fold(None, |hash, file| match &file.content {
                    FileContent::Base64(data) => {
                        Some(xxh3_64_with_seed(data.as_bytes(), hash.unwrap_or(0)))
                    }
                    FileContent::Stored(_) | FileContent::Url(_) => hash.or(Some(0)),
                })
            }
        };
        Self { row, only_for }
    }

    /// Describes what is sent because of this lesson.
    pub(crate) fn name(self) -> &'static str {
        KNOWN[self.row].name
    }
}

/// The lessons learned about one model since the node started.
#[derive(Debug, Default)]
pub(crate) struct Lessons {
    /// The oldest first.
    kept: VecDeque<Lesson>,
    /// How many were learned, forgotten ones included.
    pub(crate) count: u64,
}

impl Lessons {
    /// Keeps a lesson, and returns whether it is new. Lessons about all requests are never forgotten.
    pub(crate) fn learn(&mut self, lesson: Lesson) -> bool {
        if self.kept.contains(&lesson) {
            return false;
        }
        if self.kept.len() >= limits::MODEL_LESSONS
            && let Some(oldest) = self.kept.iter().position(|kept| kept.only_for.is_some())
        {
            self.kept.remove(oldest);
        }
        self.kept.push_back(lesson);
        self.count += 1;
        true
    }

    /// The form in which the model gets any request.
    pub(crate) fn general_form(&self) -> Form {
        let general = self.kept.iter().filter(|kept| kept.only_for.is_none());
        let mut rows = Vec::from_iter(general.map(|kept| kept.row));
        rows.sort_unstable();
        Form(rows)
    }

    /// The form in which the model gets this request.
    pub(crate) fn form(&self, request: &ModelRequest) -> Form {
        if self.kept.is_empty() {
            return Form::default();
        }
        let rows = (0..KNOWN.len()).filter(|row| self.kept.contains(&Lesson::new(*row, request)));
        Form(rows.collect())
    }
}

/// The rows whose changes are made to one request.
#[derive(Debug, Default)]
pub(crate) struct Form(Vec<usize>);

impl Form {
    /// The provider with the wire that the request takes in this form.
    pub(crate) fn provider<'p>(
        &self,
        own: &'p Provider,
        request: &ModelRequest,
    ) -> Cow<'p, Provider> {
        let mut provider = Cow::Borrowed(own);
        for row in &self.0 {
            if let Change::WireForTools(wire) = KNOWN[*row].change
                && !request.tools.is_empty()
            {
                provider.to_mut().wire = wire;
            }
        }
        provider
    }

    /// The body of the request in this form.
    pub(crate) fn body(&self, provider: &Provider, request: &ModelRequest) -> Value {
        let provider = self.provider(provider, request);
        let changes = || self.0.iter().map(|row| &KNOWN[*row].change);
        let mut request = Cow::Borrowed(request);
        for change in changes() {
            if let Change::Request(change) = change {
                change(request.to_mut());
            }
        }
        let mut body = (provider.wire.format().body)(&provider, &request);
        settings::add(provider.wire, &request, &mut body);
        for change in changes() {
            match change {
                Change::Request(_) | Change::WireForTools(_) => {}
                Change::Body(change) => change(&mut body),
                Change::Setting(change) => change(&mut body, &request),
            }
        }
        body
    }

    /// The names of the rows in this form that actually change the request.
    pub(crate) fn changes(&self, provider: &Provider, request: &ModelRequest) -> Vec<&'static str> {
        let with_first = |rows: usize| Self(self.0[..rows].to_vec()).body(provider, request);
        let places = (0..self.0.len()).filter(|place| with_first(*place) != with_first(place + 1));
        places.map(|place| KNOWN[self.0[place]].name).collect()
    }

    /// Applies this form's body changes to these members.
    pub(crate) fn changed(&self, members: &Value) -> Value {
        let mut members = members.clone();
        for row in &self.0 {
            if let Change::Body(change) = KNOWN[*row].change {
                change(&mut members);
            }
        }
        members
    }

    /// The lesson from the refusal of a proxied request, to which Crane only added `members` in this form.
    pub(crate) fn lesson_about(
        &self,
        wire: Wire,
        members: &Value,
        refusal: &str,
    ) -> Option<Lesson> {
        let row = self.row(wire, refusal, |form| form.changed(members))?;
        Some(Lesson {
            row,
            only_for: None,
        })
    }

    /// The lesson from `refusal`, the body of the response that refused the request in this form.
    pub(crate) fn lesson(
        &self,
        provider: &Provider,
        request: &ModelRequest,
        refusal: &str,
    ) -> Option<Lesson> {
        let wire = self.provider(provider, request).wire;
        let row = self.row(wire, refusal, |form| form.body(provider, request))?;
        Some(Lesson::new(row, request))
    }

    /// The first new row whose phrases match the refusal, and whose change alters what is `sent`.
    fn row(&self, wire: Wire, refusal: &str, sent: impl Fn(&Self) -> Value) -> Option<usize> {
        let said = Words::of(refusal);
        let helps = |row: usize| {
            let changed = Self([&self.0[..], &[row]].concat());
            !self.0.contains(&row) && sent(&changed) != sent(self)
        };
        KNOWN.iter().enumerate().position(|(row, known)| {
            known.wires.contains(&wire) && said.have(known.signs) && helps(row)
        })
    }
}
