//! The latest list of an MCP server's tools, which is published to the node's registry. The node keeps the tools while
//! the server is down.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use crane_actors::Runtime;
use crane_actors::tool::Tool;
use crane_core::limits;
use rmcp::model;
use tokio::sync::watch;

use super::config::McpConfig;
use super::tool::{McpTool, ServerGroup};
use super::upstream::{Upstream, UpstreamState};

/// The tools, by their names at the server.
type Members = BTreeMap<String, Arc<McpTool>>;

pub(super) struct ServerCatalog {
    pub(super) upstream: Arc<Upstream>,
    /// `None` before the first list.
    members: Mutex<Option<Members>>,
    runtime: OnceLock<Runtime>,
}

impl ServerCatalog {
    pub(super) fn new(config: McpConfig) -> Self {
        let state = watch::Sender::new(UpstreamState::Starting);
        Self {
            upstream: Arc::new(Upstream { config, state }),
            members: Mutex::default(),
            runtime: OnceLock::new(),
        }
    }

    /// The tool `NAME.*`, which stands for the whole server, followed by the server's tools.
    pub(super) fn tools(&self) -> Vec<Arc<dyn Tool>> {
        let mut all: Vec<Arc<dyn Tool>> =
            vec![Arc::new(ServerGroup(self.upstream.config.name.clone()))];
        all.extend(self.members().iter().flat_map(tools));
        all
    }

    pub(super) fn attach(&self, runtime: Runtime) {
        let _ = self.runtime.set(runtime);
        if let Some(members) = &*self.members() {
            self.publish(members);
        }
    }

    /// Accepts a new list. The node gets it only if it differs, since all plans are checked again then.
    pub(super) fn update(&self, listed: Vec<model::Tool>) {
        let (mut known, mut members, count) = (self.members(), Members::new(), listed.len());
        let mut is_new = false;
        for tool in listed
            .into_iter()
            .filter(|tool| is_name(&tool.name))
            .take(limits::MCP_TOOLS)
        {
            let name = tool.name.to_string();
            let before = known.as_ref().and_then(|known| known.get(&name));
            members.entry(name).or_insert_with(|| match before {
                Some(before) if before.listed == tool => before.clone(),
                Some(_) | None => {
                    is_new = true;
                    Arc::new(McpTool::new(self.upstream.clone(), tool))
                }
            });
        }
        if !is_new
            && known
                .as_ref()
                .is_some_and(|known| known.len() == members.len())
        {
            return;
        }
        if let ignored @ 1.. = count - members.len() {
            let server = &self.upstream.config.name;
            tracing::warn!(
                server,
                ignored,
                "an MCP server has too many tools, or some with invalid or repeated names"
            );
        }
        self.publish(known.insert(members));
    }

    /// Masks the secrets that plans may have passed to the server in a line of its log.
    pub(super) fn mask(&self, line: String) -> String {
        match self.runtime.get() {
            Some(runtime) => runtime.mask(line),
            None => line,
        }
    }

    fn publish(&self, members: &Members) {
        let server = &self.upstream.config.name;
        if let Some(runtime) = self.runtime.get()
            && let Err(error) = runtime.put_group(server, tools(members))
        {
            tracing::warn!(server, %error, "the tools of an MCP server cannot be used");
        }
    }

    fn members(&self) -> MutexGuard<'_, Option<Members>> {
        self.members.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn tools(members: &Members) -> Vec<Arc<dyn Tool>> {
    members.values().map(|tool| tool.clone() as _).collect()
}

fn is_name(name: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"_-./".contains(&byte);
    (1..=limits::MCP_NAME_BYTES).contains(&name.len()) && name.bytes().all(is_plain)
}
