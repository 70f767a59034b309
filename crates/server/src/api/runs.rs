//! Runs: submitting, reading, changing, and sending them what they wait for.

pub(super) mod bulk;
mod check;
pub(super) mod commands;
mod document;
mod feed;
mod fork;
mod list;
pub(super) mod message;
mod read;
mod scores;
pub(super) mod selection;
mod signals;
mod steps;
pub(super) mod submit;
mod values;

use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::openapi::under_base;
use super::state::Api;

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new()
        .routes(under_base(routes!(submit::post_run, list::get_runs)))
        .routes(under_base(routes!(read::get_run)))
        .merge(commands::routes())
        .routes(under_base(routes!(fork::post_fork)))
        .routes(under_base(routes!(bulk::post_bulk)))
        .routes(under_base(routes!(check::post_mark_checked)))
        .routes(under_base(routes!(scores::put_score)))
        .routes(under_base(routes!(feed::get_feed)))
        .routes(under_base(routes!(read::get_graph)))
        .routes(under_base(routes!(read::get_step)))
        .routes(under_base(routes!(steps::get_steps)))
        .routes(under_base(routes!(values::get_output)))
        .routes(under_base(routes!(values::get_input)))
        .routes(under_base(routes!(values::get_messages)))
        .routes(under_base(routes!(values::get_run_input)))
        .routes(under_base(routes!(values::get_run_result)))
        .routes(under_base(routes!(signals::post_signal)))
        .routes(under_base(routes!(signals::post_approve)))
        .routes(under_base(routes!(signals::post_reject)))
        .routes(under_base(routes!(signals::post_answer)))
}
