//! Stores a testing kit's *stand-in*, the model that answers for every unconfigured name, in the released [`Models`].
//! That type cannot get a field, so the stand-in is the entry `*`.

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
