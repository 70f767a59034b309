//! Types for settling a *call in doubt*, a call that may or may not have taken effect: who finds out, and how the doubt
//! was resolved. A *look-up* runs the user's `reconcile` function to find out.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// Who finds out what has become of a call in doubt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Reconcile {
    /// A person.
    Ask,
    /// A function in a worker, and a person if that cannot tell.
    LookUp,
}

/// A person's order to make a call in doubt again.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RepeatOrder {
    /// What the person has written.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub comment: Option<Arc<str>>,
}

/// What has settled a call in doubt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, strum::IntoStaticStr)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
#[non_exhaustive]
pub enum Settled {
    /// Its look-up has found its result.
    Reconciled,
    /// Its own result has arrived after all.
    Late,
    /// Its look-up has shown that it had no effect.
    NoEffect,
    /// Its look-up or a person has failed it.
    Failed,
    /// A person has given its result.
    Assumed,
    /// A person has ordered another attempt.
    Repeated,
}

impl Settled {
    /// The word that users read.
    pub fn as_str(self) -> &'static str {
        self.into()
    }

    /// Whether the attempt counts as having had its effect.
    pub fn had_effect(self) -> bool {
        matches!(self, Self::Reconciled | Self::Late | Self::Assumed)
    }
}
