//! How everything else reaches a run: the messages and addresses of shards and run actors, and the readers of events.
//!
//! They stand below the actors, so that a feature can send to an actor without knowing it.

pub(crate) mod directory;
pub mod follow;
pub mod follow_links;
pub(crate) mod parked;
pub(crate) mod pending_ack;
pub(crate) mod queued;
pub(crate) mod run;
pub mod runs;
pub(crate) mod shards;
pub mod submit;
pub(crate) mod viewer;
