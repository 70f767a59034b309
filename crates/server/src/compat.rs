//! Thin adapters between the released types and functions and the types that this crate works with.

mod models;
mod settings;
mod token;
