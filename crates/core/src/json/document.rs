//! The storage behind a large `Json` value: its text, together with its lazily built index and a guard for memory
//! accounting, which live exactly as long as the text.

use std::any::Any;
use std::hash::{Hash, Hasher};
use std::sync::{Arc, OnceLock};

use crate::expr::Outline;

/// The text of a long value.
pub(super) struct Document {
    text: Text,
    pub(super) outline: OnceLock<Arc<Outline>>,
    /// See [`Json::attach`](super::Json::attach).
    pub(super) guard: OnceLock<Box<dyn Any + Send + Sync>>,
}

// A guard is only ever dropped, so a panic cannot show a broken one.
impl std::panic::RefUnwindSafe for Document {}

/// The text as it was given: changing one form into the other would copy it.
pub(super) enum Text {
    Shared(Arc<str>),
    Owned(Box<str>),
}

impl Document {
    pub(super) fn new(text: Text) -> Self {
        Self {
            text,
            outline: OnceLock::new(),
            guard: OnceLock::new(),
        }
    }

    pub(super) fn as_str(&self) -> &str {
        match &self.text {
            Text::Shared(text) => text,
            Text::Owned(text) => text,
        }
    }
}

impl PartialEq for Document {
    fn eq(&self, other: &Self) -> bool {
        self.as_str() == other.as_str()
    }
}

impl Eq for Document {}

impl Hash for Document {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.as_str().hash(state);
    }
}
