//! The HTTP API of a node, `/api/v1`.
//!
//! ```text
//!   connection (server.rs) ──> middleware: request id, access, time limit, metrics
//!                                 └──> a handler of runs, plans, tools, health, operate ──> Runtime
//!                                         └──> JSON, or one form of error (error.rs)
//! ```
//!
//! Handlers translate and nothing else: every rule is the runtime's. Each is annotated with what it
//! takes and answers, and the OpenAPI document is made from that.
//!
//! What never lives here: sockets, TLS, signals.

mod answer;
mod any_origin;
mod audit;
mod auth;
mod backups;
mod body;
mod bound;
mod caps;
mod chat;
mod cluster;
mod compression;
mod console;
mod cors;
mod docs;
mod doors;
mod erasure;
mod error;
mod evaluations;
mod events;
mod expiry;
mod fallback;
mod files;
mod follow_links;
mod followed;
mod health;
mod hooks;
mod identity;
mod in_process;
mod issuers;
mod key;
mod language_models;
mod links;
mod mcp;
mod measure;
mod memory;
mod metrics;
mod middleware;
mod models;
mod nodes;
mod openapi;
mod operate;
mod outgoing;
mod passes;
mod plans;
mod proxy;
mod query;
mod replication;
mod request_id;
mod roles;
mod routing;
mod runs;
mod schedules;
mod sign_in;
mod state;
mod stats;
mod subscriptions;
mod supervision;
mod tenants;
mod threads;
mod time_limit;
mod tools;
mod trace;
mod waits;
mod work;

use axum::Router;
use utoipa::openapi::OpenApiBuilder;

pub use error::ApiError;
#[doc(hidden)]
pub use in_process::InProcess;
use middleware::Middleware;
use routing::Routes;
pub use state::{Api, Parts};

/// The routes of the OpenAPI document.
fn routes() -> Routes {
    health::routes()
        .merge(metrics::routes())
        .merge(supervision::routes())
        .merge(stats::routes())
        .merge(audit::routes())
        .merge(cluster::routes())
        .merge(replication::routes())
        .merge(backups::routes())
        .merge(operate::routes())
        .merge(identity::routes())
        .merge(sign_in::routes())
        .merge(runs::routes())
        .merge(threads::routes())
        .merge(passes::routes())
        .merge(erasure::routes())
        .merge(evaluations::routes())
        .merge(events::routes())
        .merge(waits::routes())
        .merge(files::routes())
        .merge(plans::routes())
        .merge(schedules::routes())
        .merge(subscriptions::routes())
        .merge(tenants::routes())
        .merge(language_models::routes())
        .merge(caps::routes())
        .merge(tools::routes())
        .merge(work::routes())
        .merge(proxy::routes())
        .merge(openapi::routes())
        .merge(docs::routes())
        .merge(metrics::root_routes())
        .merge(docs::root_routes())
        .merge(links::routes())
        .merge(follow_links::routes())
        .merge(chat::routes())
        .merge(hooks::routes())
}

/// Everything that the node answers over HTTP.
pub fn router(api: Api) -> Router {
    let routes = routes();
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
        // Outside the tokens: a browser asks without one whether it may ask.
        Some(cors) => router.layer(cors),
        None => router,
    }
}
