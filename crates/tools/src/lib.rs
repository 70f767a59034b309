//! The tools and planners that ship with Crane.
//!
//! Everything that reaches out of the process on behalf of a step lives here and nowhere else: the
//! calculator, the todo store, HTTP. A tool knows its input and its [`CallContext`]; it knows
//! nothing of actors, retries or breakers, which the runtime puts around it.
//!
//! ```text
//!   prompt ──> planner ──> plan (JSON) ──> checked and run by the rest of Crane
//!                                                        │ each ready step
//!                                                        v
//!              ToolActor ──> Tool::call(input, CallContext) ──> output or ToolError
//! ```
//!
//! [`CallContext`]: crane_actors::tool::CallContext

pub mod calculator;
pub mod echo;
pub mod fail;
pub mod http;
mod input;
mod model_steps;
pub mod planner;
pub mod sleep;
pub mod todo_store;

use std::sync::Arc;

use crane_actors::tool::Tool;

/// The settings of the tools: the section `[tools]` of the configuration.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ToolsConfig {
    /// Settings of the `http` tool.
    pub http: http::HttpConfig,
}

/// The tools of every node, ordered by name.
pub fn standard(config: ToolsConfig) -> Vec<Arc<dyn Tool>> {
    let [llm, agent] = model_steps::tools();
    vec![
        agent,
        Arc::new(calculator::Calculator),
        Arc::new(echo::Echo),
        Arc::new(fail::Fail::default()),
        Arc::new(http::HttpTool::new(config.http)),
        llm,
        Arc::new(sleep::Sleep),
        Arc::new(todo_store::TodoStore::default()),
    ]
}

#[cfg(test)]
mod tests;
