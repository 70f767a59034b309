//! The HTTP API of a node, `/api/v1`.
//!
//! ```text
//!   connection (server.rs) ──> middleware: request id, access, time limit, metrics
//!                                 └──> a handler in routes/ ──> Runtime
//!                                         └──> JSON, or one form of error (http/error.rs)
//! ```
//!
//! Handlers translate and nothing else: every rule is the runtime's. Each is annotated with what it
//! takes and answers, and the OpenAPI document is made from that.
//!
//! What never lives here: sockets, TLS, signals.

mod access;
mod http;
mod in_process;
mod middleware;
mod routes;
mod state;

use axum::Router;
use utoipa::openapi::OpenApiBuilder;

use access::cors;
pub use http::error::ApiError;
use http::{compression, fallback};
#[doc(hidden)]
pub use in_process::InProcess;
use middleware::Middleware;
use routes::{console, mcp};
pub use state::{Api, Parts};

/// Builds the router with all HTTP routes of the node.
pub fn router(api: Api) -> Router {
    let routes = routes::documented();
    let document = OpenApiBuilder::new().paths(routes.paths()).build();
    let router = routes.into_router();
    let cors = cors::layer(&api.config.cors_origins);
    let middleware = Middleware::new(&api.config, &document, Some(api.clone()));
    api.issuers().start();
    let finish = |router: Router<Api>, api: Api| {
        router
            .fallback(fallback::not_found)
            .method_not_allowed_fallback(fallback::method_not_allowed)
            .layer((
                tower::util::MapRequestLayer::new(compression::accept_plain),
                compression::layer(),
                middleware.clone(),
            ))
            .with_state(api)
    };
    let mcp = mcp::handler(api.clone(), finish(router.clone(), api.clone()));
    let router = router.merge(console::routes());
    let router = finish(router.route(mcp::ROUTE, mcp), api);
    match cors {
        // CORS is layered outside of the token check, because a browser sends its preflight request without a token.
        Some(cors) => router.layer(cors),
        None => router,
    }
}
