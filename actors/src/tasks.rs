//! Declared tools, the queues of their tasks, and the messages about them. [`crate::workers`] fills and serves the queues.

#[doc(hidden)]
pub mod assignment;
pub mod declaration;
#[doc(hidden)]
pub mod definition;
pub mod messages;
pub(crate) mod queues;
pub mod relay;
pub(crate) mod token;
pub mod workflow;
