//! What a node counts and notes for its operators. No run depends on it.

pub mod activity;
pub(crate) mod mailbox;
pub mod metrics;
pub mod supervision;
