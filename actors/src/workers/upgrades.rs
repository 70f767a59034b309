//! Keeps out of a run what a node of an earlier release would not follow, while such a node is in the cluster.

use crane_core::Plan;
use crane_core::plan::Finding;
use crane_core::warning::{Warning, WarningKind};
use crane_core::workflow::WorkflowEntry;
use crane_store::{ClusterFeature, Error};

use super::catalog;
use crate::support::error::finding;
use crate::triggers::services::Services;

pub(crate) const OPTION_TOO_NEW: &str = "a node of an earlier release is in the cluster, and would not follow this option; finish the upgrade first";
/// Why a signal whose name is no id is refused, for its sender and for its waiter.
pub(crate) const SIGNAL_NAME_TOO_NEW: &str = "a node of an earlier release is in the cluster, and takes only names of up to 64 letters, digits, _ and - that start with a letter or _; finish the upgrade first";

/// Marks the calls as refused that some node would not follow, and takes back the members of the entries that it does not
/// know.
pub(super) async fn fit_to_cluster(
    services: &Services,
    entries: &mut [WorkflowEntry],
) -> Result<(), Error> {
    for call in entries.iter_mut().flat_map(|entry| &mut entry.calls) {
        if let Some(option) = call.new_option()
            && let Some(found) = catalog::refusal_of_option(services, option).await?
        {
            call.refusal.get_or_insert_with(|| found.to_string().into());
        }
    }
    let calls = entries.iter_mut().flat_map(|entry| &mut entry.calls);
    let maps = Vec::from_iter(calls.filter(|call| call.is_map()));
    if !maps.is_empty() && !services.confirms(ClusterFeature::Maps).await? {
        for call in maps {
            let refusal = || format!("map: {OPTION_TOO_NEW}").into();
            call.refusal.get_or_insert_with(refusal);
        }
    }
    if entries.iter().any(has_retry_conditions)
        && !services.confirms(ClusterFeature::RetryConditions).await?
    {
        entries.iter_mut().for_each(do_without_retry_conditions);
    }
    if entries.iter().any(needs_drops) && !services.confirms(ClusterFeature::Drops).await? {
        entries.iter_mut().for_each(do_without_drops);
    }
    let publishes = entries.iter().any(|entry| !entry.publications.is_empty());
    if publishes && !services.confirms(ClusterFeature::Publications).await? {
        entries.iter_mut().for_each(do_without_publications);
    }
    let results = entries.iter_mut().flat_map(|entry| &mut entry.results);
    let logging = Vec::from_iter(results.filter(|result| !result.log.is_empty()));
    if !logging.is_empty() && !services.confirms(ClusterFeature::StepLogs).await? {
        logging.into_iter().for_each(|result| result.log.clear());
    }
    Ok(())
}

/// Why a plan cannot be run or stored yet, if it has a retry policy that some node would not follow.
pub(crate) async fn refusal_of_plan(
    services: &Services,
    plan: &Plan,
) -> Result<Option<Finding>, Error> {
    let is_refused =
        plan.has_retry_within() && !services.confirms(ClusterFeature::RetryConditions).await?;
    Ok(is_refused.then(|| finding("retry.within", OPTION_TOO_NEW)))
}

fn has_retry_conditions(entry: &WorkflowEntry) -> bool {
    let mut errors = entry.results.iter().flat_map(|result| &result.error);
    errors.any(|error| error.is_final)
        || (entry.calls.iter()).any(|call| call.retry_condition().is_some())
}

fn do_without_retry_conditions(entry: &mut WorkflowEntry) {
    for error in entry.results.iter_mut().flat_map(|it| &mut it.error) {
        error.is_final = false;
    }
    for call in &mut entry.calls {
        if let Some(member) = call.retry_condition() {
            let refusal = || format!("retry.{member}: {OPTION_TOO_NEW}").into();
            call.refusal.get_or_insert_with(refusal);
        }
    }
}

/// An earlier node has joined since the task was told that it may publish.
fn do_without_publications(entry: &mut WorkflowEntry) {
    if !std::mem::take(&mut entry.publications).is_empty() {
        let message = "a value of ctx.publish was dropped, since a node of an earlier release is in the cluster; \
            finish the upgrade of all nodes";
        let warning = Warning::new(WarningKind::LostPublication, message);
        entry.warnings.push(warning);
    }
}

fn needs_drops(entry: &WorkflowEntry) -> bool {
    let mut calls = entry.calls.iter();
    entry.rules > 0
        || !entry.drop.is_empty()
        || !entry.aborted.is_empty()
        || !entry.if_cancelled.is_empty()
        || !entry.result_types.is_empty()
        || !entry.input_classes.is_empty()
        || !entry.checked.is_empty()
        || calls.any(|call| call.option_of_drops().is_some() || call.awaits_free_name())
}

/// Makes the entry one that an earlier SDK could have sent. Only `blocked` stays: nothing records it, and a wait that has
/// begun before the earlier node has joined gets no signal without it.
fn do_without_drops(entry: &mut WorkflowEntry) {
    entry.rules = 0;
    entry.cancel.append(&mut entry.drop);
    entry.aborted.clear();
    entry.unread.clear();
    entry.if_cancelled.clear();
    entry.result_types.clear();
    entry.input_classes.clear();
    entry.checked.clear();
    for call in entry.calls.iter_mut().filter(|call| call.refusal.is_none()) {
        if let Some(option) = call.option_of_drops() {
            call.refusal = Some(format!("{option}: {OPTION_TOO_NEW}").into());
        } else if call.awaits_free_name() {
            call.refusal = Some(format!("wait.signal: {SIGNAL_NAME_TOO_NEW}").into());
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn publications_that_an_earlier_node_could_not_load_become_a_warning() {
        let sent = json!({ "publications": [{ "new": { "name": "n", "number": 1, "value": 7 } }] });
        let mut entry: WorkflowEntry = serde_json::from_str(&sent.to_string()).unwrap();
        do_without_publications(&mut entry);
        do_without_publications(&mut entry);
        let kinds = Vec::from_iter(entry.warnings.iter().map(|warning| &*warning.kind));
        assert_eq!(kinds, ["lost_publication"]);
        assert!(entry.publications.is_empty());
    }

    #[test]
    fn an_entry_loses_what_an_earlier_node_would_not_follow() {
        let sent = json!({
            "rules": 3, "drop": ["a"], "aborted": ["b"], "cancel": ["b"], "blocked": true,
            "if_cancelled": [{ "kind": "skipped_clean_up", "message": "m" }],
            "result_types": [{ "target": "s", "schema": {} }], "checked": [{ "id": "c", "seq": 7 }],
            "calls": [
                { "id": "c", "step": "s", "options": { "interruptible": true } },
                { "id": "d", "step": "s", "options": { "clean_up": { "tool": "t" } } },
                { "id": "e", "wait": { "signal": "order.paid" } },
                { "id": "f", "step": "s", "options": { "interruptible": false } },
                { "id": "g", "wait": { "signal": "paid" } },
            ],
        });
        let mut entry: WorkflowEntry = serde_json::from_str(&sent.to_string()).unwrap();
        assert!(needs_drops(&entry));
        do_without_drops(&mut entry);
        let calls = std::mem::take(&mut entry.calls);
        let refused = calls
            .iter()
            .map(|call| Some(call.refusal.as_ref()?.split_once(':')?.0));
        assert_eq!(
            Vec::from_iter(refused),
            [
                Some("interruptible"),
                Some("clean_up"),
                Some("wait.signal"),
                None,
                None
            ]
        );
        let left = WorkflowEntry {
            cancel: vec!["b".into(), "a".into()],
            blocked: true,
            ..WorkflowEntry::default()
        };
        assert_eq!(entry, left);
        assert!(!needs_drops(&entry));
    }
}
