//! One connection to a server: its handshake, its requests, and the notifications that it receives.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crane_actors::secrets::GivenSecret;
use crane_actors::tool::CallContext;
use crane_core::limits;
use crane_core::tool::{ErrorKind, ToolError};
use rmcp::model::{
    CallToolRequest, CallToolRequestParams, CancelledNotificationParam, ClientCapabilities,
    ClientConfig, ClientRequest, ProgressNotificationParam, ProgressToken, ProtocolVersion,
    RequestId, ServerResult, SubscriptionFilter, Tool,
};
use rmcp::service::{
    ClientCacheConfig, ClientLifecycleMode, ClientServiceExt, NotificationContext,
    PeerRequestOptions, RunningService,
};
use rmcp::transport::IntoTransport;
use rmcp::{ClientHandler, RoleClient};
use serde_json::json;
use tokio::sync::Notify;
use tokio::time::timeout;

use super::{repair, result};

/// A connection, which closes when it is dropped. Its error messages complete the sentence "MCP server NAME …".
pub(super) struct McpConnection {
    service: RunningService<RoleClient, Notifications>,
    /// The secrets that the server was given.
    pub(super) secrets: Vec<GivenSecret>,
}

#[derive(Default)]
struct Notifications {
    /// The calls in progress.
    calls: Mutex<HashMap<ProgressToken, CallContext>>,
    /// Signaled when the tools may have changed, or the server may be gone.
    stale: Notify,
}

impl Notifications {
    fn calls(&self) -> MutexGuard<'_, HashMap<ProgressToken, CallContext>> {
        self.calls.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ClientHandler for Notifications {
    fn get_info(&self) -> ClientConfig {
        let mut info = ClientConfig::new(ClientCapabilities::default(), crate::identity());
        info.protocol_version = ProtocolVersion::LATEST_WITH_INITIALIZE;
        info
    }

    async fn on_progress(
        &self,
        sent: ProgressNotificationParam,
        _: NotificationContext<RoleClient>,
    ) {
        if let Some(call) = self.calls().get(&sent.progress_token) {
            call.progress(|| json!({ "progress": sent.progress, "total": sent.total, "message": sent.message }));
        }
    }

    async fn on_tool_list_changed(&self, _: NotificationContext<RoleClient>) {
        self.stale.notify_one();
    }
}

impl McpConnection {
    /// Opens a connection. With `probes`, it detects whether the server needs the `initialize` handshake; otherwise it
    /// sends that at once.
    pub(super) async fn open<E: std::error::Error + Send + Sync + 'static, A>(
        transport: impl IntoTransport<RoleClient, E, A>,
        probes: bool,
        secrets: Vec<GivenSecret>,
    ) -> Result<Self, String> {
        let mode = match probes {
            true => ClientLifecycleMode::Auto {
                preferred_versions: vec![ProtocolVersion::V_2026_07_28],
                legacy_version: None,
            },
            false => ClientLifecycleMode::Initialize,
        };
        let opening = Box::pin(Notifications::default().serve_with_lifecycle(transport, mode));
        let service = timeout(limits::MCP_CONNECT, opening)
            .await
            .map_err(|_| format!("did not respond within {:?}", limits::MCP_CONNECT))?
            .map_err(result::of_handshake)?;
        // Disable the cache, since listing the tools also serves as the health check.
        service
            .set_response_cache_config(ClientCacheConfig::disabled())
            .await;
        Ok(Self { service, secrets })
    }

    pub(super) async fn list_tools(&self) -> Result<Vec<Tool>, ToolError> {
        let limit = limits::MCP_REFRESH;
        match timeout(limit, Box::pin(repair::list_tools(&self.service))).await {
            Ok(listed) => listed.map_err(result::of_request),
            Err(_) => Err(ToolError::new(
                ErrorKind::Timeout,
                format!("did not list its tools within {limit:?}"),
            )),
        }
    }

    /// Receives changes of the tools from a server that sends them only to subscribers. Never ends.
    pub(super) async fn subscribe(&self) -> String {
        let info = self.service.peer_info();
        let is_offered = info.is_some_and(|info| {
            let tools = info.capabilities.tools.as_ref();
            !info.protocol_version.has_initialize()
                && tools.is_some_and(|tools| tools.list_changed == Some(true))
        });
        if !is_offered {
            return std::future::pending().await;
        }
        loop {
            let mut filter = SubscriptionFilter::default();
            filter.tools_list_changed = Some(true);
            if let Ok(mut changes) = self.service.listen(filter).await {
                while let Ok(Some(_)) = changes.next().await {
                    self.service.service().stale.notify_one();
                }
            }
            tokio::time::sleep(limits::MCP_REFRESH).await;
        }
    }

    /// Waits for a reason to list the tools again.
    pub(super) async fn stale(&self) {
        self.service.service().stale.notified().await;
    }

    pub(super) fn is_open(&self) -> bool {
        !self.service.is_transport_closed()
    }

    pub(super) fn has_calls(&self) -> bool {
        !self.service.service().calls().is_empty()
    }

    /// Ends the session, or closes the standard input of the process. Calls in progress keep it open.
    pub(super) async fn close(self: Arc<Self>) {
        if let Some(mut connection) = Arc::into_inner(self) {
            let _ = connection
                .service
                .close_with_timeout(limits::MCP_GRACE)
                .await;
        }
    }

    /// Sends one call. If this future is dropped, the server is asked to cancel it.
    pub(super) async fn call(
        &self,
        call: CallToolRequestParams,
        context: CallContext,
    ) -> Result<ServerResult, ToolError> {
        let notifications = self.service.service();
        let request = ClientRequest::CallToolRequest(CallToolRequest::new(call));
        let mut options = PeerRequestOptions::no_options();
        if let Some(trace) = context.trace {
            options
                .meta
                .get_or_insert_default()
                .set_traceparent(trace.to_string());
        }
        let sending = self.service.send_cancellable_request(request, options);
        let Ok(handle) = sending.await else {
            notifications.stale.notify_one();
            return Err(ToolError::new(
                ErrorKind::Unavailable,
                "has closed the connection",
            ));
        };
        let mut pending = PendingCall {
            connection: self,
            token: handle.progress_token.clone(),
            unanswered: Some(handle.id.clone()),
        };
        notifications.calls().insert(pending.token.clone(), context);
        let response = handle.await_response().await;
        pending.unanswered.take();
        response
            .map_err(result::of_request)
            .inspect_err(|_| notifications.stale.notify_one())
    }
}

/// Cleans up after a call, however it ends.
struct PendingCall<'a> {
    connection: &'a McpConnection,
    token: ProgressToken,
    unanswered: Option<RequestId>,
}

impl Drop for PendingCall<'_> {
    fn drop(&mut self) {
        let service = &self.connection.service;
        service.service().calls().remove(&self.token);
        if let (Some(id), Ok(threads)) = (
            self.unanswered.take(),
            tokio::runtime::Handle::try_current(),
        ) {
            let reason = "the step was cancelled or has timed out".to_owned();
            let cancel = CancelledNotificationParam::new(Some(id), Some(reason));
            let peer = service.peer().clone();
            threads.spawn(async move {
                timeout(limits::MCP_GRACE, peer.notify_cancelled(cancel)).await
            });
        }
    }
}
