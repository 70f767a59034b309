//! Turns a prompt into a checked plan, by rules, by asking models, or from a cache of their earlier plans. An invalid
//! plan is sent back to the model for a *repair*.
//!
//! ```text
//!   prefer rules   rules ── no plan ──> cache ──> models, with repairs
//!   prefer model   cache ──> models, with repairs ── no plan ──> rules
//! ```
//!
//! "Rules" is the node's [`crate::ports::planner::Planner`]. Only costs and the plan are journaled: after a crash the prompt is planned again.

mod answer;
mod dialog;
mod question;

use std::sync::Arc;

use crane_core::event::Accepted;
use crane_core::run::PlannerCall;
use crane_core::tool::ToolError;
use crane_core::{Plan, Round, RunId};
use futures_util::future::BoxFuture;
use tokio::time::Instant;

use crate::models::services::Services;
use crate::observe::metrics::planner::PlanSource;
use crate::ports::planner::NoPlan;
use crate::support::error::summary;
use crate::support::term::ShardTerm;
use dialog::Dialog;

/// A checked plan, or why the prompt has none.
pub(crate) type Planned = Result<Arc<Plan>, NoPlan>;

/// Records a model call of the planner in the run that pays for it; fails if the call exceeds the run's budget.
pub(crate) type Payer<'a> =
    &'a (dyn Fn(PlannerCall) -> BoxFuture<'static, Result<(), ToolError>> + Sync);

/// Plans a prompt with the rules alone; `None` if that planner needs the network, or if models have to be asked.
pub(crate) async fn plan_at_once(services: &Services, prompt: &str) -> Option<Planned> {
    let models = services.model_planner.as_ref();
    if !services.planner.is_local() || models.is_some_and(|models| models.is_preferred) {
        return None;
    }
    let begun = Instant::now();
    let planned = by_rules(services, prompt).await;
    (planned.is_ok() || models.is_none())
        .then(|| counted(services, planned, PlanSource::Rules, begun))
}

/// Makes the plan of a run that was submitted as a prompt. The future may be dropped at any await.
pub(crate) async fn plan(
    services: &Services,
    term: Option<&ShardTerm>,
    run: &Accepted,
    round: Option<(RunId, Round)>,
    payer: Option<Payer<'_>>,
) -> Planned {
    let begun = Instant::now();
    let of_rules = by_rules(services, run.prompt.as_deref().unwrap_or_default()).await;
    let planner = services.model_planner.as_ref();
    let Some(planner) = planner.filter(|planner| planner.is_preferred || of_rules.is_err()) else {
        return counted(services, of_rules, PlanSource::Rules, begun);
    };
    let dialog = Dialog {
        services,
        term,
        planner,
        run,
        round,
        payer,
        has_other_plan: of_rules.is_ok(),
    };
    let (planned, source) = match Box::pin(dialog.plan()).await {
        Ok((plan, source)) => (Ok(plan), source),
        Err(reason) if of_rules.is_ok() => {
            tracing::warn!(%reason, "no plan from a model; using the rules");
            (of_rules, PlanSource::Rules)
        }
        Err(reason) => (Err(reason), PlanSource::Model),
    };
    counted(services, planned, source, begun)
}

/// Converts the outcome into the form that the run machine takes.
pub(crate) fn for_run(planned: Planned) -> Result<Arc<Plan>, Arc<str>> {
    planned.map_err(|reason| reason.to_string().into())
}

async fn by_rules(services: &Services, prompt: &str) -> Planned {
    let source = services
        .planner
        .plan(prompt)
        .await
        .map_err(NoPlan::NotUnderstood)?;
    if services.model_planner.is_some() && services.planner.is_misread(&source) {
        return Err(NoPlan::NotUnderstood(
            "the rules have misread the prompt".to_owned(),
        ));
    }
    services.check_plan(&source).map_err(|findings| {
        NoPlan::Invalid(format!(
            "the planner's plan is not valid: {}",
            summary(&findings)
        ))
    })
}

fn counted(services: &Services, planned: Planned, source: PlanSource, begun: Instant) -> Planned {
    services
        .metrics
        .planner
        .count(planned.as_ref().map(|_| source), begun.elapsed());
    planned
}
