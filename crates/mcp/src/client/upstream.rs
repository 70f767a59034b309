//! The current connection to one MCP server, shared by the server's tools and the supervisor that reconnects.

use std::sync::Arc;

use crane_core::tool::{ErrorKind, ToolError};
use tokio::sync::watch;

use super::config::McpConfig;
use super::connection::McpConnection;

/// One server, over all its connections.
pub(super) struct Upstream {
    pub(super) config: McpConfig,
    pub(super) state: watch::Sender<UpstreamState>,
}

pub(super) enum UpstreamState {
    Starting,
    Connected(Arc<McpConnection>),
    /// Not connected. The reason completes the sentence "MCP server NAME …".
    Down(String),
}

impl Upstream {
    /// Waits for the outcome of the first try to connect.
    pub(super) async fn tried(&self) {
        let mut state = self.state.subscribe();
        let _ = state
            .wait_for(|state| !matches!(state, UpstreamState::Starting))
            .await;
    }

    /// Waits for a connection.
    pub(super) async fn connected(&self) {
        let mut state = self.state.subscribe();
        let _ = state
            .wait_for(|state| matches!(state, UpstreamState::Connected(open) if open.is_open()))
            .await;
    }

    pub(super) fn connection(&self) -> Result<Arc<McpConnection>, ToolError> {
        let state = self.state.borrow();
        let problem = match &*state {
            UpstreamState::Connected(connection) => return Ok(connection.clone()),
            UpstreamState::Starting => "is starting",
            UpstreamState::Down(problem) => problem,
        };
        Err(self.error(ErrorKind::Unavailable, problem))
    }

    /// The error for a problem of the server. `problem` completes the sentence "MCP server NAME …".
    pub(super) fn error(&self, kind: ErrorKind, problem: &str) -> ToolError {
        let message = format!("MCP server {} {problem}", self.config.name);
        match kind {
            ErrorKind::Unavailable => ToolError::unavailable(message),
            _ => ToolError::new(kind, message),
        }
    }
}
