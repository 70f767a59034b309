//! Stores a testing kit's *stand-in*, the model that answers for every name without an entry, in [`ModelOptions`]. That
//! type is released and cannot get a new field, so the stand-in is the entry `*`.

use std::sync::Arc;

use crane_core::model::Models;

use crate::ports::model::{Model, ModelOptions, ModelSettings};

impl ModelOptions {
    /// Lets this model answer for all names without an entry.
    #[doc(hidden)]
    pub fn set_stand_in(&mut self, settings: ModelSettings, model: Arc<dyn Model>) {
        self.models
            .insert(Models::STAND_IN.into(), (settings, model));
    }

    /// The name under which the stand-in is listed among the models, if there is one.
    pub(crate) fn stand_in(&self) -> Option<&str> {
        let is_listed = self.models.contains_key(Models::STAND_IN);
        is_listed.then_some(Models::STAND_IN)
    }
}
