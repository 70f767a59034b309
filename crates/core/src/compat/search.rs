//! The released methods of [`Search`], a filter for runs. Each converts the search to [`Criteria`] and delegates.

use crate::codec;
use crate::run::Run;
use crate::run::view::{Criteria, Digest, Search};

impl Search {
    /// The key among [`Self::labels`] that stands for a question about the outcome of a call. No label can have it.
    pub const OUTCOME_LABEL: &str = codec::search::OUTCOME;

    /// The key among [`Self::labels`] whose value, `true` or `false`, says whether an undo has failed or is kept back.
    /// [`Search::matches`] ignores it: the router checks the summary, which an older node writes too.
    pub const FAILED_UNDOS_LABEL: &str = codec::search::FAILED_UNDOS;

    /// The value of [`Self::FAILED_UNDOS_LABEL`].
    pub fn failed_undos(&self) -> Option<bool> {
        Criteria::from(self).failed_undos
    }

    /// Whether the run matches.
    pub fn matches(&self, run: &Run) -> bool {
        Criteria::from(self).matches(run)
    }

    /// Whether a run with these previews has the [content](Self::content).
    pub fn admits_previews<'a>(&self, previews: impl Iterator<Item = &'a str>) -> bool {
        Criteria::from(self).admits_previews(previews)
    }
}

impl Digest {
    /// As [`Search::matches`] of the run.
    pub fn matches(&self, search: &Search) -> bool {
        self.meets(&Criteria::from(search))
    }
}
