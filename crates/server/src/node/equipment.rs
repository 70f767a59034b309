//! Sets up a node's `Equipment`: the tools, models and MCP servers that its steps can call.

use std::fmt;
use std::sync::Arc;

use crane_actors::models::ModelOptions;
use crane_actors::tool::Tool;
use crane_mcp::client::McpServers;

use super::mcp;
use crate::config::Config;

/// The tools and models of a node.
#[non_exhaustive]
pub struct Equipment {
    /// The tools that run in the node, without those of MCP servers.
    pub tools: Vec<Arc<dyn Tool>>,
    /// The models.
    pub models: ModelOptions,
    pub(super) mcp: McpServers,
}

impl Equipment {
    /// The equipment that `config` names. This starts its MCP servers.
    pub async fn start(config: &Config) -> Self {
        Self {
            mcp: mcp::start(config).await,
            tools: crane_tools::standard(config.tools.clone()),
            models: ModelOptions {
                planner: config.planner.options(),
                ..config.models.options()
            },
        }
    }
}

impl fmt::Debug for Equipment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Equipment").finish_non_exhaustive()
    }
}
