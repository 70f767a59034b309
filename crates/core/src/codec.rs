//! The packed forms of facts that must keep their bytes, on disk or between nodes of different releases.
//!
//! Architecture Invariant: no other module knows a packed form. Logic sees only what these modules unpack.

mod child_plans;
mod children;
mod journal;
mod look_ups;
mod messages;
mod request_hash;
pub(crate) mod search;
mod sender;
mod value_ids;
mod waits;
