//! Tracks the errors of a workflow's proxied model calls that are not caused by the request, such as a 500 or a
//! refused connection.
//!
//! When the function is replayed, such a request should normally be sent anew, since the provider may be back. But
//! suppose that the function caught the error and went on with a fallback model. If the first model answered in the
//! replay, the function would take another path than its recorded calls show. So an error is *open* at first, and
//! becomes *followed* once its caller goes on after it.
//!
//! ```text
//!   a request fails ──> open ─┬─ its caller goes on ──> followed: a replay gets the error again
//!                             └─ otherwise a replay sends the request anew
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::proxy::{Occasion, RecordedRequest};
use crate::event::FollowedError;
use crate::ids::StepIndex;
use crate::json::Json;
use crate::proxy::StoredAnswer;
use crate::time::Timestamp;

/// The errors that one caller has got. A caller is a workflow's function, or a step that runs in the function's process
/// (a *local call*).
#[derive(Clone, Debug, Default, PartialEq)]
pub(in crate::run) struct ProviderErrors {
    /// The failed calls that a replay would send anew.
    pub(in crate::run) open: BTreeSet<(Occasion, StepIndex)>,
    /// The failed calls whose errors a replay gets again.
    pub(in crate::run) followed: BTreeMap<StepIndex, Followed>,
    /// All failed calls, by the hash of their request without its dates and times
    /// ([`RequestTerms::masked`](crate::event::RequestTerms::masked)).
    pub(in crate::run) by_hash: BTreeSet<(u128, StepIndex)>,
    /// When an outage first hit each request that is neither answered nor followed, by the
    /// [identity](super::proxy::RecordedRequest::identity) of that request.
    pub(in crate::run) failing_since: BTreeMap<u128, Timestamp>,
}

/// The folded state of a followed error.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::run) struct Followed {
    pub(in crate::run) error: Arc<FollowedError>,
    /// The request's entry in [`ProviderErrors::failing_since`]. It is put back there if the error is forgotten, so
    /// that the request is sent anew after all.
    pub(in crate::run) failing_since: Option<Timestamp>,
}

/// What only the live actor knows of a call that runs or has failed.
#[derive(Clone, Debug, Default)]
pub(in crate::run) struct SentRequest {
    /// The request's first message that is not an instruction.
    pub(in crate::run) first_message: Option<Json>,
    /// The limit of the answer that Crane has put into the request.
    pub(in crate::run) limit: Option<u64>,
    /// Whether the call failed after its provider had begun to answer.
    pub(in crate::run) has_begun: bool,
    /// How many tries of the request got the recorded error, before the request was sent anew.
    pub(in crate::run) replayed_tries: u32,
    /// The provider's response with the error, if it is short enough to be recorded.
    pub(in crate::run) response: Option<StoredAnswer>,
}

impl ProviderErrors {
    /// The open errors of one execution of the caller (an `Occasion`).
    pub(in crate::run) fn open_on(
        &self,
        occasion: Occasion,
    ) -> impl DoubleEndedIterator<Item = StepIndex> {
        let found = (self.open).range((occasion, StepIndex(0))..=(occasion, StepIndex(u32::MAX)));
        found.map(|(_, step)| *step)
    }

    /// Removes the error of a call, because its request is sent again or was answered.
    pub(in crate::run) fn remove(&mut self, step: StepIndex, request: &RecordedRequest) {
        self.open.remove(&(request.asked, step));
        self.followed.remove(&step);
        self.by_hash.remove(&(request.terms.masked, step));
    }
}
