//! What a call has asked of people, and what they have granted.

use std::sync::Arc;

use crate::json::Json;
use crate::time::Timestamp;
use crate::tool::ApprovalTerms;

/// The approval of one call.
#[derive(Clone, Debug, Default, PartialEq)]
pub(in crate::run) struct Approval {
    /// The last recorded terms of its caller.
    pub(in crate::run) own: Option<Arc<ApprovalTerms>>,
    /// The terms of its last question; `None` as long as it has asked only in a short form.
    pub(in crate::run) last: Option<Arc<ApprovalTerms>>,
    pub(in crate::run) granted: Granted,
    /// The yes to its last question, while that holds.
    pub(in crate::run) consent: Option<Consent>,
}

/// Whose terms a call has met.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::run) enum Granted {
    #[default]
    Nothing,
    /// Those of its caller.
    Own,
    /// Also those that its tool declares.
    All,
}

/// A person's yes.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::run) struct Consent {
    pub(in crate::run) by: Option<Arc<str>>,
    pub(in crate::run) at: Timestamp,
    /// The decision as it was sent.
    pub(in crate::run) data: Json,
}
