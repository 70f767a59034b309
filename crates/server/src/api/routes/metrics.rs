//! Metrics: the text that Prometheus reads, and a summary for people.
//!
//! The summary's runs are those of the store, which survive a restart of the node; everything else
//! in it counts from the start of the node.

use axum::Json;
use axum::extract::{RawQuery, State};
use axum::http::{HeaderValue, header};
use axum::response::{IntoResponse, Response};
use crane_actors::clock::Clock;
use crane_actors::runtime::Figures;
use crane_api_types::{
    ErrorType, ExecutionSummary, MetricsSummary, PlannerSummary, RunsSummary, ToolsSummary,
};
use crane_core::RunStatus;
use crane_router::RouteError;

use crate::api::http::error::ApiError;
use crate::api::http::query;
use crate::api::http::routing::{Routes, handlers};
use crate::api::state::Api;
use crate::metrics;

/// The routes under the base path of the API.
pub(super) fn routes() -> Routes {
    Routes::default().under_base(handlers!(get_summary))
}

/// The routes at the root of the server.
pub(super) fn root_routes() -> Routes {
    Routes::default().at_root(handlers!(get_prometheus))
}

/// All metrics, in the text format of Prometheus.
#[utoipa::path(
    get, path = "/metrics", tag = "operating", operation_id = "prometheus",
    params(("all_doubts" = Option<bool>, Query,
        description = "Also `crane_calls_in_doubt`, for which the node reads the runs that may have such a call")),
    responses(
        (status = OK, description = "The metrics", body = String, content_type = "text/plain"),
        (status = SERVICE_UNAVAILABLE, description = "This process records no metrics", body = crane_api_types::ApiError),
    ),
)]
async fn get_prometheus(
    State(api): State<Api>,
    RawQuery(asked): RawQuery,
) -> Result<Response, ApiError> {
    let [all_doubts] = query::values(asked.as_deref(), ["all_doubts"])?;
    let all_doubts = query::flag("all_doubts", all_doubts)? == Some(true);
    if let Err(error) = api.node.runtime().show_metrics().await {
        tracing::debug!(%error, "the metrics show earlier counts of runs and waits");
    }
    if let Some(cluster) = api.node.cluster() {
        cluster.show_metrics();
    }
    let mut text = metrics::render().ok_or_else(|| {
        ApiError::new(
            ErrorType::Unavailable,
            "this process records no metrics; crane serve does",
        )
    })?;
    if all_doubts && let Some(count) = api.node.runtime().count_doubts().await {
        text += &doubts_gauge(count);
    }
    let media_type = HeaderValue::from_static(metrics::MEDIA_TYPE);
    Ok(([(header::CONTENT_TYPE, media_type)], text).into_response())
}

/// This gauge bypasses the recorder, which would go on showing its last value to scrapes that have not asked for it.
fn doubts_gauge(count: usize) -> String {
    let name = "crane_calls_in_doubt";
    format!(
        "# HELP {name} Calls in doubt in the store, also those that have ended.\n# TYPE {name} gauge\n{name} {count}\n"
    )
}

/// Shows a few figures of the node, as JSON.
#[utoipa::path(
    get, path = "/metrics", tag = "operating", operation_id = "metrics",
    responses(
        (status = OK, description = "The figures", body = MetricsSummary),
        (status = SERVICE_UNAVAILABLE, description = "The store fails", body = crane_api_types::ApiError),
    ),
)]
async fn get_summary(State(api): State<Api>) -> Result<Json<MetricsSummary>, ApiError> {
    let runtime = api.node.runtime();
    let counts = runtime.counts().await.map_err(RouteError::from)?;
    let figures = runtime.figures();
    let of = |status: RunStatus| counts.get(&status).copied().unwrap_or(0);
    let ended: usize = RunStatus::ALL
        .into_iter()
        .filter(|status| status.is_ended())
        .map(of)
        .sum();
    let success_rate = of(RunStatus::Completed) as f64 / ended.max(1) as f64;
    Ok(Json(MetricsSummary {
        timestamp: Clock::system().now(),
        runs: RunsSummary {
            total: RunStatus::ALL.into_iter().map(of).sum(),
            by_status: RunStatus::ALL
                .into_iter()
                .map(|status| (status.as_str().to_owned(), of(status)))
                .collect(),
            success_rate,
        },
        execution: ExecutionSummary {
            avg_duration_seconds: figures.run_seconds,
            total_steps_executed: figures.steps_executed,
        },
        planner: planner(&figures),
        tools: ToolsSummary {
            total_executions: figures.tool_calls.values().sum(),
            by_tool: figures.tool_calls,
        },
    }))
}

fn planner(figures: &Figures) -> PlannerSummary {
    let prompts = figures.prompts;
    let plans = prompts.by_rules + prompts.by_model + prompts.from_cache;
    let per = |sum: f64, count: u64| if count == 0 { 0.0 } else { sum / count as f64 };
    let seconds = per(
        prompts.took.as_secs_f64(),
        plans + prompts.not_understood + prompts.refused,
    );
    PlannerSummary {
        kind: figures.planner.to_owned(),
        prompts_planned: plans,
        prompts_not_understood: prompts.not_understood,
        plans_refused: prompts.refused,
        avg_duration_seconds: seconds,
        total_plans_generated: plans,
        llm_plans: prompts.by_model,
        pattern_plans: prompts.by_rules,
        cached_plans: prompts.from_cache,
        cache_hit_rate: per(prompts.from_cache as f64, plans),
        fallback_rate: per(figures.fallback_plans as f64, plans),
        avg_tokens_per_plan: per(prompts.tokens as f64, prompts.by_model),
        avg_latency_ms: seconds * 1_000.0,
    }
}
