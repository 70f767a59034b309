//! A file in which another program renews the token, as Kubernetes does.
//!
//! It is read for each request, which takes a few microseconds, so no open connection goes on with an old token.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};

use reqwest::StatusCode;
use reqwest::header::HeaderValue;

use super::bearer;
use crate::{Client, Error};

/// The file, and what is known about its tokens.
pub(crate) struct TokenFile {
    path: PathBuf,
    /// The header of the last token that it has held.
    last: Mutex<HeaderValue>,
    /// Whether a request with one of its tokens has succeeded.
    was_accepted: AtomicBool,
}

impl TokenFile {
    /// Fails unless the file holds a token now.
    pub(super) fn open(path: PathBuf) -> Result<Self, Error> {
        Ok(Self {
            last: Mutex::new(read(&path)?),
            path,
            was_accepted: AtomicBool::new(false),
        })
    }

    /// The authorization header with the file's current token. While the file is being replaced, the previous token is
    /// used.
    fn header(&self) -> HeaderValue {
        let found = read(&self.path);
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        if let Ok(header) = found {
            *last = header;
        }
        last.clone()
    }

    /// Notes the status of a response.
    pub(crate) fn answered(&self, status: StatusCode) {
        if status.is_success() {
            self.was_accepted.store(true, Ordering::Relaxed);
        }
    }
}

fn read(path: &Path) -> Result<HeaderValue, Error> {
    let text = std::fs::read(path).and_then(crane_core::text::decode);
    bearer(&text.map_err(|error| {
        Error::Token(match error.kind() {
            ErrorKind::NotFound => "its file does not exist",
            ErrorKind::PermissionDenied => "this user may not read its file",
            _ => "its file cannot be read as text",
        })
    })?)
}

impl Client {
    /// The header with the present token of the client's file, if it has one.
    pub(crate) fn token_from_file(&self) -> Option<HeaderValue> {
        self.0.token_file.as_deref().map(TokenFile::header)
    }

    /// Whether `error` rejects the token, and the client should wait for the file to get a new one. If no token from
    /// the file was ever accepted, it is more likely the wrong file, so the client does not wait.
    pub(crate) fn awaits_token(&self, error: &Error) -> bool {
        let file = self.0.token_file.as_deref();
        matches!(error, Error::Refused(refusal) if refusal.status == StatusCode::UNAUTHORIZED)
            && file.is_some_and(|file| file.was_accepted.load(Ordering::Relaxed))
    }
}
