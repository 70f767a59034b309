//! Tests of the whole program: one binary, a module for each topic.

mod agents;
mod architecture;
mod attach;
mod children;
mod cli;
mod client;
mod cluster;
mod console;
mod crash;
mod documents;
mod evals;
mod examples;
mod http;
mod mcp;
mod models;
pub(crate) mod operate;
mod planner;
mod plans;
mod program;
mod server;
mod service;
mod store;
mod streaming;
mod traces;
mod upgrade;
mod work;
