//! The queues of tasks for workers, and the messages about them. [`crate::workers`] fills and serves them.

pub(crate) mod call;
pub mod declaration;
pub mod messages;
pub(crate) mod queues;
pub mod relay;
pub(crate) mod token;
pub mod workflow;
