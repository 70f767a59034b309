//! Crane as an MCP server. Each tool is one or more requests of the HTTP API, made as the caller, so that the same
//! checks and roles hold. There are no sessions: any node of a cluster can respond to any request.

mod api;
mod runs;
mod tools;

use std::sync::Arc;

use axum::body::Body;
use axum::extract::Request;
use axum::http::{HeaderValue, header};
use axum::response::Response;
use crane_core::refusal;
use futures_util::future::BoxFuture;
use rmcp::model::{
    CallToolRequestParams, CallToolResponse, CallToolResult, CustomRequest, CustomResult,
    ErrorCode, ListToolsResult, PaginatedRequestParams, ServerCapabilities, ServerConfig,
};
use rmcp::service::{RequestContext, ServerInitializeError};
use rmcp::transport::streamable_http_server::session::never::NeverSessionManager;
use rmcp::transport::{StreamableHttpServerConfig, StreamableHttpService};
use rmcp::{ErrorData, RoleServer, ServerHandler, ServiceExt};
use serde_json::Value;
use tokio::net::UnixStream;

use crate::lines::RepairedLines;
pub use api::{ApiCall, ApiReply, CraneApi};
use tools::Builtin;

const INSTRUCTIONS: &str = "Crane executes plans, graphs of tool calls, as durable runs. A run continues when a \
    call here has returned: if its status is not completed, failed or cancelled, use wait_for_run with its run_id, and do \
    not start it again. If it lists waits, ask the user and use answer_run.";

/// Responds to one request of the streamable HTTP transport. The caller has checked its token, origin, host and size.
pub fn respond(api: Arc<dyn CraneApi>, mut request: Request) -> BoxFuture<'static, Response> {
    Box::pin(async move {
        let mut config = StreamableHttpServerConfig::default();
        config.legacy_session_mode = false;
        config.json_response = true;
        config.allowed_hosts.clear();
        config.max_request_body_bytes = usize::MAX;
        // Responses are JSON, so a client need not accept streams.
        let both = HeaderValue::from_static("application/json, text/event-stream");
        request.headers_mut().insert(header::ACCEPT, both);
        let sessions = Arc::new(NeverSessionManager::default());
        let service =
            StreamableHttpService::new(move || Ok(CraneServer(api.clone())), sessions, config);
        Box::pin(service.handle(request)).await.map(Body::new)
    })
}

/// Serves lines of JSON until the client closes its side.
///
/// # Errors
/// A client that does not begin as the protocol requires.
pub fn serve(api: Arc<dyn CraneApi>, stream: UnixStream) -> BoxFuture<'static, Result<(), String>> {
    Box::pin(async move {
        let (input, output) = stream.into_split();
        match Box::pin(CraneServer(api).serve((RepairedLines::new(input), output))).await {
            Ok(service) => service
                .waiting()
                .await
                .map(drop)
                .map_err(|error| error.to_string()),
            Err(ServerInitializeError::ConnectionClosed(_)) => Ok(()),
            Err(error) => Err(error.to_string()),
        }
    })
}

struct CraneServer(Arc<dyn CraneApi>);

impl CraneServer {
    async fn call(&self, name: &str, arguments: Value) -> Result<CallToolResult, ErrorData> {
        let api = self.0.as_ref();
        let result = match Builtin::named(name) {
            Some(tool) => runs::call(api, tool, arguments).await,
            None => match tools::target_of(api, name).await {
                Ok(Some(target)) => runs::run_named(api, target, arguments).await,
                Ok(None) => {
                    let name = refusal::cut(name);
                    return Err(ErrorData::invalid_params(
                        format!("unknown tool {name:?}"),
                        None,
                    ));
                }
                Err(error) => Err(error),
            },
        };
        Ok(result.map_or_else(CallToolResult::structured_error, CallToolResult::structured))
    }
}

impl ServerHandler for CraneServer {
    fn get_info(&self) -> ServerConfig {
        ServerConfig::new(ServerCapabilities::builder().enable_tools().build())
            .with_server_info(crate::identity())
            .with_instructions(INSTRUCTIONS)
    }

    async fn list_tools(
        &self,
        _: Option<PaginatedRequestParams>,
        _: RequestContext<RoleServer>,
    ) -> Result<ListToolsResult, ErrorData> {
        let listed = tools::list(self.0.as_ref()).await;
        listed
            .map(ListToolsResult::with_all_items)
            .map_err(|error| {
                ErrorData::internal_error(
                    error["detail"].as_str().unwrap_or_default().to_owned(),
                    None,
                )
            })
    }

    /// The library would repeat the name of an unknown method in full.
    async fn on_custom_request(
        &self,
        request: CustomRequest,
        _: RequestContext<RoleServer>,
    ) -> Result<CustomResult, ErrorData> {
        let method = refusal::cut(&request.method).into_owned();
        Err(ErrorData::new(ErrorCode::METHOD_NOT_FOUND, method, None))
    }

    async fn call_tool(
        &self,
        request: CallToolRequestParams,
        context: RequestContext<RoleServer>,
    ) -> Result<CallToolResponse, ErrorData> {
        let arguments = request.arguments.unwrap_or_default().into();
        tokio::select! {
            result = self.call(&request.name, arguments) => result.map(CallToolResponse::Complete),
            () = context.ct.cancelled() => Err(ErrorData::internal_error("cancelled; a run that was started continues", None)),
        }
    }
}
