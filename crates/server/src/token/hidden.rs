//! Secret strings.

use std::fmt;
use std::path::{Path, PathBuf};

/// A secret string: `Debug` prints it as `***`.
#[derive(Clone, Eq)]
pub struct Hidden {
    text: String,
    /// The file in which a newer value may appear.
    file: Option<PathBuf>,
    /// For the URL of a database, whether it leads to one that is durable without `fsync`. No struct of the settings
    /// can have this field, since programs construct them.
    is_durable_without_fsync: bool,
}

impl Hidden {
    /// Makes `text` a secret.
    pub fn new(text: impl Into<String>) -> Self {
        Self {
            text: text.into(),
            file: None,
            is_durable_without_fsync: false,
        }
    }

    /// Notes that the secret was read from the file at `path`.
    pub(crate) fn with_file(mut self, path: &Path) -> Self {
        self.file = Some(path.to_owned());
        self
    }

    /// The file in which a newer value may appear.
    pub(crate) fn file(&self) -> Option<PathBuf> {
        self.file.clone()
    }

    /// Notes what `store.durable_without_fsync` says of the database at this URL.
    pub(crate) fn with_durable_without_fsync(mut self, is_durable: bool) -> Self {
        self.is_durable_without_fsync = is_durable;
        self
    }

    /// What `store.durable_without_fsync` says of the database at this URL.
    pub(crate) fn is_durable_without_fsync(&self) -> bool {
        self.is_durable_without_fsync
    }

    /// The secret itself.
    pub fn reveal(&self) -> &str {
        &self.text
    }
}

impl PartialEq for Hidden {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text && self.is_durable_without_fsync == other.is_durable_without_fsync
    }
}

impl fmt::Debug for Hidden {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("***")
    }
}
