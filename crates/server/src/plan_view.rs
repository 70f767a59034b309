//! Renders plans outside of a run, including stored plans and their schedules, as the same JSON for the command line
//! and the API.

use std::sync::Arc;

use crane_actors::Runtime;
use crane_actors::runtime::ReadError;
use crane_actors::schedules::state::ScheduleState;
use crane_actors::stored_plans::{self, PlanHead};
use crane_api_types::{Schedule, SkippedTick, StoredPlan, StoredPlanSummary};
use crane_core::run::view::{run_view, without_credentials};
use crane_core::{Plan, Run, RunId, limits};
use serde_json::{Value, json};

/// A plan as its run would show it; it can be submitted in this form.
pub fn as_in_run(plan: Arc<Plan>) -> Value {
    let mut run = Run::empty(RunId::from_bytes([0; 16]));
    run.plan = Some(plan);
    json!(run_view(&run, ""))["plan"].take()
}

/// A stored plan without its text, as the node with this runtime and name shows it.
///
/// # Errors
/// When its schedule cannot be read.
pub async fn summary(head: PlanHead, runtime: &Runtime) -> Result<StoredPlanSummary, ReadError> {
    let state = runtime.schedule(&head.name).await?;
    Ok(StoredPlanSummary {
        name: head.name,
        version: head.version,
        steps: head.steps,
        stored_at: head.stored_at,
        schedule: state.map(|state| schedule(state, runtime)).transpose()?,
    })
}

/// The summaries of several stored plans.
///
/// # Errors
/// As [`summary`].
pub async fn summaries(
    heads: Vec<PlanHead>,
    runtime: &Runtime,
) -> Result<Vec<StoredPlanSummary>, ReadError> {
    let mut plans = Vec::new();
    for head in heads {
        plans.push(summary(head, runtime).await?);
    }
    Ok(plans)
}

/// A stored plan.
///
/// # Errors
/// As [`summary`].
pub async fn plan(
    stored: stored_plans::StoredPlan,
    runtime: &Runtime,
) -> Result<StoredPlan, ReadError> {
    let StoredPlanSummary {
        name,
        version,
        steps,
        stored_at,
        schedule,
    } = summary(stored.head, runtime).await?;
    Ok(StoredPlan {
        name,
        version,
        steps,
        stored_at,
        schedule,
        plan: without_credentials(&stored.text).into_owned(),
    })
}

/// A schedule with its next ticks.
///
/// # Errors
/// When its rule cannot be read.
pub fn schedule(state: ScheduleState, runtime: &Runtime) -> Result<Schedule, ReadError> {
    let rule = state.rule()?;
    let written = |field: &str| rule.written[field].as_str().map(str::to_owned);
    Ok(Schedule {
        cron: written("cron"),
        every: written("every"),
        jitter: written("jitter"),
        timezone: rule.timezone().to_owned(),
        overlap: <&str>::from(rule.overlap).to_owned(),
        catch_up: <&str>::from(rule.catch_up).to_owned(),
        paused: state.paused,
        next_ticks: rule
            .ticks(runtime.now())
            .take(limits::SHOWN_TICKS)
            .map(|tick| rule.local(tick))
            .collect(),
        last_tick: state.last_tick.map(|tick| rule.local(tick)),
        last_run_id: state.last_tick.map(|tick| state.run_of(tick)),
        started_total: state.started,
        skipped_total: state.skipped_total,
        skipped: Vec::from_iter(state.skipped.into_iter().map(|skip| SkippedTick {
            at: rule.local(skip.at),
            reason: skip.reason,
            detail: skip.detail,
        })),
        name: state.name,
    })
}

/// The error for a stored plan without a schedule.
pub fn lacks_schedule(name: &str) -> String {
    format!("plan \"{name}\" has no schedule; add \"schedule\" to it and store it again")
}
