//! Crane's real nodes, and all that they reach: the database, tools, a model, and HTTP clients.

pub(crate) mod client;
pub(crate) mod database;
pub(crate) mod health;
pub(crate) mod http;
pub(crate) mod model;
pub(crate) mod nodes;
pub(crate) mod tools;
