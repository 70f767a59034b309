//! The traits and options through which other crates configure a node: its tools, models, planner and secrets, and the
//! context that their calls receive.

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
