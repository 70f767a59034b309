//! Thin adapters between the released types and functions and the types that this crate works with.

mod declarations;
mod reports;
mod stand_in;
mod tasks;
