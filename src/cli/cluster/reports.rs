//! The reports of a cluster's members as text: waiting calls and degraded checks.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crane_api_types::Member;

use super::is_down;
use crate::output::one_line;

/// The waiting calls of all members, the largest group first; `None` if all have reported that no call waits.
pub(in crate::cli) fn waiting_calls(members: &[Member]) -> Option<String> {
    let mut counts: BTreeMap<(&str, &str), usize> = BTreeMap::new();
    let mut silent = Vec::new();
    for member in members.iter().filter(|member| !is_down(member)) {
        let Some(report) = &member.report else {
            silent.push(member.node.as_str());
            continue;
        };
        for calls in &report.waiting {
            let kind = calls.kind.as_deref().unwrap_or("all_busy or rate");
            *counts.entry((calls.tool.as_str(), kind)).or_default() += calls.count;
        }
    }
    let total: usize = counts.values().sum();
    let mut text = match (total, silent.is_empty()) {
        (0, true) => return None,
        (_, true) => format!("{total} in total"),
        (_, false) => format!("at least {total} (no report from {})", silent.join(", ")),
    };
    let mut counts = Vec::from_iter(counts);
    counts.sort_by_key(|(_, count)| Reverse(*count));
    for (position, ((tool, kind), count)) in counts.into_iter().enumerate() {
        let separator = if position == 0 { ':' } else { ',' };
        text.push_str(&format!("{separator} {count} for {tool} ({kind})"));
    }
    Some(one_line(&text, usize::MAX))
}

/// A line for each degraded check of a member.
pub(super) fn degraded_checks(member: &Member) -> impl Iterator<Item = String> {
    let checks = member.report.iter().flat_map(|report| &report.degraded);
    checks.map(move |(name, detail)| {
        let line = format!("node {}: check {name:?} is degraded: {detail}", member.node);
        one_line(&line, usize::MAX)
    })
}
