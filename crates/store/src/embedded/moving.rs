//! Marks a data directory whose store was moved to PostgreSQL by `crane store copy`, so that nobody keeps using it.
//!
//! The mark is a second line in the file `FORMAT`, which makes every release refuse the directory.

use std::fs;
use std::path::Path;

use super::layout::{At, Layout, set_format};
use super::{EmbeddedStore, backup, lock};
use crate::{Error, RunStore as _};

/// Where a store has moved.
#[derive(Debug)]
pub(crate) struct Moved {
    /// The target's schema and database, for messages.
    pub(crate) place: String,
    /// The name of the attempt to move, which the target knows too.
    pub(crate) attempt: String,
}

impl Moved {
    /// The mark of the store in `dir`, if it has one.
    pub(crate) fn of(dir: &Path) -> Option<Self> {
        Self::parse(&read_format(dir).ok()?)
    }

    /// The mark in the text of `FORMAT`.
    pub(super) fn parse(format: &str) -> Option<Self> {
        let (_, mark) = format.split_once("\nmoved to ")?;
        let (place, attempt) = mark.trim_end().rsplit_once(" by ")?;
        Some(Self {
            place: place.to_owned(),
            attempt: attempt.to_owned(),
        })
    }

    /// The error for whoever opens the directory.
    pub(super) fn refusal(&self, dir: &Path) -> Error {
        let problem = format!(
            "the store in {} was moved to {}; set store.url to that database. If crane store copy was \
             interrupted, run it again first",
            dir.display(),
            self.place
        );
        Error::Unsuitable(problem.into())
    }
}

/// Whether `dir` is a backup that was never opened as a store.
pub(crate) fn is_backup(dir: &Path) -> bool {
    dir.join(backup::FILES).exists()
}

fn read_format(dir: &Path) -> Result<String, Error> {
    let path = dir.join("FORMAT");
    fs::read_to_string(&path).at("cannot read", &path)
}

impl EmbeddedStore {
    /// Closes the store and marks it. No other process can open it in between.
    pub(crate) async fn close_as_moved(&self, moved: &Moved) -> Result<(), Error> {
        let _locked: Option<Layout> = lock(&self.shared.dirs.layout).take();
        self.close().await?;
        let (dir, Moved { place, attempt }) = (&self.shared.dirs.root, moved);
        let format = read_format(dir)?;
        set_format(dir, &format!("{format}moved to {place} by {attempt}\n"))
    }
}
