//! What other crates give a node: its options, tools, models, planner and secrets, and what their calls get in return.

pub mod courier;
pub mod links;
pub(crate) mod model;
pub(crate) mod options;
pub mod planner;
pub mod secrets;
pub mod spans;
pub(crate) mod texts;
pub mod tool;
pub(crate) mod wires;
