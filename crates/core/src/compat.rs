//! Adapters between the released types and functions, which cannot change, and the ones that Crane works with.
//!
//! Architecture Invariant: an adapter converts and delegates. It decides nothing.

mod additions;
pub(crate) mod causes;
mod children;
mod commands;
pub(crate) mod entries;
mod grounds;
pub(crate) mod reasoning;
mod replayed_answer;
mod search;
mod sender;
mod stand_in;
mod waits;
