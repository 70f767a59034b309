//! Secret strings.

use std::fmt;
use std::path::{Path, PathBuf};

/// A secret string: `Debug` prints it as `***`.
#[derive(Clone, Eq)]
pub struct Hidden {
    text: String,
    /// The file in which a newer value may appear.
    file: Option<PathBuf>,
    /// Reserved for the module `compat`, which alone gives it a meaning. It counts for equality.
    pub(crate) compat_flag: bool,
}

impl Hidden {
    /// Makes `text` a secret.
    pub fn new(text: impl Into<String>) -> Self {
        Self {
            text: text.into(),
            file: None,
            compat_flag: false,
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

    /// The secret itself.
    pub fn reveal(&self) -> &str {
        &self.text
    }
}

impl PartialEq for Hidden {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text && self.compat_flag == other.compat_flag
    }
}

impl fmt::Debug for Hidden {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("***")
    }
}
