//! Finds the at-most-once calls that a source is still running, and that its fork may make as well. The node's preview
//! lists only those with `reconcile`.

use std::collections::BTreeSet;

use crane_api_types::ForkPreview;
use crane_client::Client;
use crane_core::plan::{Delivery, Step};
use crane_core::{Run, RunId, StepIndex, StepStatus};

use super::repeats::NAMED;
use crate::cli::watch;

/// The warning about these calls. There is none if the source cannot be read.
pub(super) async fn warning(
    client: &Client,
    source: RunId,
    preview: &ForkPreview,
) -> Option<String> {
    if client.summary(source).await.ok()?.status.is_ended() {
        return None;
    }
    let run = Box::pin(client.folded(source)).await.ok()?;
    let children = watch::running_below(&run, client).await;
    // The events of a server do not record which tools a worker has declared at most once. Only these have a lease.
    let tools = client.tools().await.unwrap_or_default();
    let once = tools
        .iter()
        .filter(|tool| tool.lease_ms.is_some() && !tool.idempotent);
    let once = BTreeSet::from_iter(once.map(|tool| tool.name.as_str()));
    // As for the node, a call counts if its outermost step calls anything in the fork.
    let called = BTreeSet::from_iter(preview.called.iter().map(|step| outermost(step)));
    let listed = preview.kept.iter().chain(&preview.unknown_outcomes);
    let listed = BTreeSet::from_iter(listed.map(String::as_str));
    let runs = children.iter().map(|child| (&child.run, Some(&child.via)));
    let mut lines = Vec::new();
    for (run, via) in [(&run, None)].into_iter().chain(runs) {
        let calls = watch::steps(run).filter(|step| is_running_once(run, *step, &once));
        lines.extend(calls.filter_map(|step| {
            let address = run.address(step)?;
            let name = via.unwrap_or(&address).as_str();
            (called.contains(outermost(name)) && !listed.contains(name)).then(|| {
                let below = via.map(|via| format!(", below step {via}"));
                let input = watch::input_line(run, step).unwrap_or_default();
                let (below, input) = (below.unwrap_or_default(), input.replace('\n', "\n    "));
                format!("\n  {address} of run {}{below}{input}", run.id)
            })
        }));
    }
    if lines.len() > NAMED {
        let more = lines.split_off(NAMED).len();
        lines.push(format!("\n  and {more} more"));
    }
    (!lines.is_empty()).then(|| {
        format!(
            "warning: these at-most-once calls are still running, and the fork may make them as well:{}",
            lines.concat()
        )
    })
}

fn outermost(address: &str) -> &str {
    address.split(['.', ':']).next().unwrap_or(address)
}

/// Whether the step is a running call that is at most once, by its own options or because its tool is among `once`.
fn is_running_once(run: &Run, step: StepIndex, once: &BTreeSet<&str>) -> bool {
    let is_once = || {
        run.delivery(step) == Delivery::AtMostOnce
            || run.lacks_delivery(step)
                && run
                    .tool(step)
                    .is_some_and(|tool| once.contains(tool.as_str()))
    };
    run.step(step)
        .is_some_and(|state| state.status == StepStatus::Running)
        && run.definition(step).is_some_and(Step::is_call)
        && !run.executor(step).is_body_of_parent()
        && run.graph().undone_by(step).is_none()
        && is_once()
}
