//! `crane tools` on a data directory. Commands that need no stored state do not create one.

use crane_api_types::{Tool, ToolTrial};
use crane_core::breaker::Mode;
use serde_json::Value;

use super::super::failure::Failure;
use super::super::place::Data;
use super::super::session;
use super::not_found;
use super::reset::ResetEffect;
use crate::config::Config;
use crate::node::{self, Node};
use crate::{model_view, tool_view};

/// The tools with their states in the data directory; without that directory as on a new node.
pub(super) async fn views(data: &Data) -> Result<Vec<Tool>, Failure> {
    let look = async |node: &Node| Ok(views_of(node));
    look_at(data, look).await
}

/// One of them.
pub(super) async fn view(name: &str, data: &Data) -> Result<Tool, Failure> {
    look_at(data, async |node: &Node| view_of(name, node)).await
}

/// Works with the node of the data directory, or with a new one in memory if nothing is stored.
pub(in crate::cli) async fn look_at<T>(
    data: &Data,
    look: impl AsyncFnOnce(&Node) -> Result<T, Failure>,
) -> Result<T, Failure> {
    if has_state(&data.find()?) {
        session::with_node(data, look).await
    } else {
        session::without_data(data, look).await
    }
}

/// Notes that no node was asked if the tools are only those of a new one.
pub(super) fn note_if_new(data: &Data) -> Result<(), Failure> {
    if !has_state(&data.find()?) {
        data.note_no_node();
    }
    Ok(())
}

/// Whether there may be stored states of tools.
fn has_state(config: &Config) -> bool {
    let path = &config.node.data;
    match config.store.postgres {
        Some(_) => path.exists(),
        None => !session::is_unused(path),
    }
}

fn views_of(node: &Node) -> Vec<Tool> {
    let tools = node.runtime().tools();
    tools.iter().map(tool_view::tool).collect()
}

fn view_of(name: &str, node: &Node) -> Result<Tool, Failure> {
    let tools = node.runtime().tools();
    match tools.iter().find(|tool| tool.spec.name.as_str() == name) {
        Some(tool) => Ok(tool_view::tool(tool)),
        None => Err(not_found(name, &views_of(node))),
    }
}

pub(super) async fn call(name: &str, input: Value, data: &Data) -> Result<ToolTrial, Failure> {
    let try_it = async |node: &Node| match node.runtime().try_tool(name, input).await {
        Some(tried) => Ok(tried),
        None => Err(not_found(name, &views_of(node))),
    };
    // A call of the calculator must not create a data directory.
    let config = data.find()?;
    let needs_data = has_state(&config) || is_stateful(name, &config)?;
    let tried = if needs_data {
        session::with_node(data, try_it).await?
    } else {
        session::without_data(data, try_it).await?
    };
    Ok(tool_view::tried(tried))
}

fn is_stateful(name: &str, config: &Config) -> Result<bool, Failure> {
    let catalog = node::catalog(config.tools.clone())?;
    let spec = catalog.specs().find(|spec| spec.name.as_str() == name);
    Ok(spec.is_some_and(|spec| spec.stateful))
}

/// Forces the breaker. Returns the tool with its new state, and the effect that a reset has on its old state.
pub(super) async fn force(
    name: &str,
    mode: Mode,
    data: &Data,
) -> Result<(Tool, ResetEffect), Failure> {
    session::with_node(data, async |node: &Node| {
        let models = model_view::list(node.runtime());
        let effect = ResetEffect::on_tool(&view_of(name, node)?, &models);
        node.runtime().force_breaker(name, mode);
        view_of(name, node).map(|tool| (tool, effect))
    })
    .await
}
