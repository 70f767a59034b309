//! The stand-in of a testing kit in the released [`Models`], which cannot get a field. It is the entry `*`.

use crate::model::{ModelSpec, Models};

impl Models {
    /// The key of the stand-in in the released maps of models. Only the `compat` modules of our crates use it.
    #[doc(hidden)]
    pub const STAND_IN: &str = "*";

    /// The model that answers for all names without an entry. Only the node of a testing kit has one.
    pub(crate) fn stand_in(&self) -> Option<&ModelSpec> {
        self.specs.get(Self::STAND_IN)
    }
}
