//! The packed forms of facts that must keep their bytes, on disk or between nodes of different releases.
//!
//! Architecture Invariant: no other module knows a packed form. Logic sees only what these modules unpack.

mod look_ups;
mod messages;
pub(crate) mod search;
mod sender;
mod waits;
