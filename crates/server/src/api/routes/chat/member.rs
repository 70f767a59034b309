//! A lazy JSON reader for chat requests, which parses one level at a time. A client may post its whole history, of
//! which little is used, so values that nobody asks for are only skipped. Each value knows its path, for error
//! messages.

use std::collections::BTreeMap;

use axum::extract::Request;
use bytes::Bytes;
use crane_api_types::ErrorType;
use serde::Deserialize;
use serde_json::json;
use serde_json::value::RawValue;

use super::refusal;
use crate::api::http::body::{self, BodyLimit};
use crate::api::http::error::ApiError;
use crate::api::state::Api;
use crate::plan_file::Grammar;

/// The bytes of a body in JSON.
pub(super) async fn read(api: &Api, request: Request) -> Result<Bytes, ApiError> {
    let (parts, content) = request.into_parts();
    let limit = BodyLimit::of_payload(api.limits.payload_bytes);
    let read = body::read_unparsed(&parts.headers, content, &[Grammar::Json], limit);
    Ok(read.await?.1)
}

/// A value in a body.
#[derive(Clone)]
pub(super) struct Member<'a> {
    path: String,
    text: &'a RawValue,
}

/// An object in a body.
pub(super) struct Object<'a> {
    path: String,
    members: BTreeMap<String, &'a RawValue>,
}

/// A list in a body.
pub(super) struct List<'a> {
    path: String,
    items: Vec<&'a RawValue>,
}

impl<'a> Member<'a> {
    pub(super) fn refuse(&self, message: impl Into<String>) -> ApiError {
        refusal::invalid(&self.path, message)
    }

    fn parse<T: Deserialize<'a>>(&self, wanted: &str) -> Result<T, ApiError> {
        let parsed = serde_json::from_str(self.text.get());
        parsed.map_err(|_| self.refuse(format!("must be {wanted}")))
    }

    pub(super) fn is_string(&self) -> bool {
        self.text.get().starts_with('"')
    }

    pub(super) fn string(&self) -> Result<String, ApiError> {
        match self.is_string() {
            true => self.parse("valid Unicode, without half of a surrogate pair"),
            false => Err(self.refuse("must be a string")),
        }
    }

    pub(super) fn flag(&self) -> Result<bool, ApiError> {
        self.parse("true or false")
    }

    pub(super) fn object(self) -> Result<Object<'a>, ApiError> {
        let members = self.parse("an object")?;
        let path = self.path;
        Ok(Object { path, members })
    }

    pub(super) fn list(self) -> Result<List<'a>, ApiError> {
        let items = self.parse("a list")?;
        let path = self.path;
        Ok(List { path, items })
    }
}

impl<'a> Object<'a> {
    /// Reads the top-level object of a body.
    pub(super) fn of_body(bytes: &'a [u8]) -> Result<Self, ApiError> {
        let text = serde_json::from_slice(bytes).map_err(|error| {
            let detail = format!("cannot read the body as JSON: {error}");
            let place = json!({ "line": error.line(), "column": error.column() });
            ApiError::new(ErrorType::BadRequest, detail).with(place)
        })?;
        let path = String::new();
        Member { path, text }.object()
    }

    pub(super) fn refuse(&self, name: &str, message: impl Into<String>) -> ApiError {
        refusal::invalid(&self.path_of(name), message)
    }

    fn path_of(&self, name: &str) -> String {
        match self.path.is_empty() {
            true => name.to_owned(),
            false => format!("{}.{name}", self.path),
        }
    }

    /// A member that may be missing or null.
    pub(super) fn get(&self, name: &str) -> Option<Member<'a>> {
        let text = *self.members.get(name)?;
        let path = self.path_of(name);
        (text.get() != "null").then_some(Member { path, text })
    }

    pub(super) fn require(&self, name: &str) -> Result<Member<'a>, ApiError> {
        let missing = || self.refuse(name, format!("missing field \"{name}\""));
        self.get(name).ok_or_else(missing)
    }

    pub(super) fn string(&self, name: &str) -> Result<String, ApiError> {
        self.require(name)?.string()
    }

    pub(super) fn optional_string(&self, name: &str) -> Result<Option<String>, ApiError> {
        self.get(name).map(|member| member.string()).transpose()
    }

    /// The list under this name, which is empty if it is missing.
    pub(super) fn optional_list(&self, name: &str) -> Result<List<'a>, ApiError> {
        let (path, items) = (String::new(), Vec::new());
        self.get(name)
            .map_or(Ok(List { path, items }), Member::list)
    }
}

impl<'a> List<'a> {
    /// Its items, each of which must be an object.
    pub(super) fn objects(
        &self,
    ) -> impl DoubleEndedIterator<Item = Result<Object<'a>, ApiError>> + ExactSizeIterator {
        self.items.iter().enumerate().map(|(position, text)| {
            let path = format!("{}[{position}]", self.path);
            Member { path, text }.object()
        })
    }
}
