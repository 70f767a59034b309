//! Calls between their start and their report: in the queue of a tool, with a worker, or lost to a crash.

pub(super) mod recover;
mod tool_queue;
mod untaken;
mod workers;
