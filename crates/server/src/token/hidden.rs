//! Secret strings.

use std::fmt;
use std::path::{Path, PathBuf};

/// A secret string: `Debug` prints it as `***`.
#[derive(Clone, Eq)]
pub struct Hidden(String, Option<PathBuf>);

impl Hidden {
    /// Makes `text` a secret.
    pub fn new(text: impl Into<String>) -> Self {
        Self(text.into(), None)
    }

    /// The same secret, which remembers that it was read from a file.
    pub(crate) fn with_file(self, path: &Path) -> Self {
        Self(self.0, Some(path.to_owned()))
    }

    /// The file in which a newer value may appear.
    pub(crate) fn file(&self) -> Option<PathBuf> {
        self.1.clone()
    }

    /// The secret itself.
    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl PartialEq for Hidden {
    fn eq(&self, other: &Self) -> bool {
        self.0 == other.0
    }
}

impl fmt::Debug for Hidden {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("***")
    }
}
