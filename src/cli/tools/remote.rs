//! `crane tools --server`: the same commands, for the tools of a server.

use crane_api_types::{ErrorType, OrderedState, Tool, ToolTrial};
use crane_client::{Client, Error};
use crane_core::breaker::Mode;
use serde_json::Value;

use super::super::failure::Failure;
use super::super::remote::attend;
use super::not_found;
use super::reset::ResetEffect;

pub(super) async fn views(client: &Client) -> Result<Vec<Tool>, Failure> {
    attend(async { Ok(client.tools().await?) }).await
}

pub(super) async fn view(name: &str, client: &Client) -> Result<Tool, Failure> {
    attend(async {
        let tool = client.tool(name).await;
        about(name, tool, client).await
    })
    .await
}

/// The name of the node that responds, if it is one of several. A request that fails only leaves the name out.
pub(super) async fn node_in_cluster(client: &Client) -> Result<Option<String>, Failure> {
    let cluster = attend(async { Ok(client.cluster().await.ok()) }).await?;
    let cluster = cluster.filter(|cluster| cluster.members.len() > 1);
    Ok(cluster.map(|cluster| cluster.node))
}

pub(super) async fn call(name: &str, input: &Value, client: &Client) -> Result<ToolTrial, Failure> {
    attend(async {
        let tried = client.try_tool(name, input).await;
        about(name, tried, client).await
    })
    .await
}

/// Forces the breaker. Returns the tool with its new state, and the effect that a reset has on its old state.
pub(super) async fn force(
    name: &str,
    mode: Mode,
    client: &Client,
) -> Result<(Tool, ResetEffect), Failure> {
    let state = match mode {
        Mode::ForcedOpen => OrderedState::Open,
        Mode::ForcedClosed => OrderedState::Closed,
        Mode::Auto => OrderedState::Auto,
    };
    attend(async {
        let mut effect = ResetEffect::default();
        if mode == Mode::Auto {
            let before = about(name, client.tool(name).await, client).await?;
            effect = ResetEffect::on_tool(&before, &client.models().await?);
        }
        about(name, client.force_breaker(name, state).await, client).await?;
        Ok((client.tool(name).await?, effect))
    })
    .await
}

/// The response about one tool; for an unknown tool the failure lists the known ones.
async fn about<T>(name: &str, response: Result<T, Error>, client: &Client) -> Result<T, Failure> {
    match response {
        Err(error) if error.is(ErrorType::ToolNotFound) => {
            Err(not_found(name, &client.tools().await?))
        }
        response => Ok(response?),
    }
}
