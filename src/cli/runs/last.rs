//! Decides which run `last` means when the user approves or answers: the run that waits for that approval or answer.
//!
//! | runs that wait for it | `last` is |
//! |---|---|
//! | none | the newest run, which accepts an early answer or explains why it does not |
//! | one | that run; refused while a newer run could be meant that has not asked yet |
//! | several | refused |

use crane_api_types::ErrorType;
use crane_client::{Client, OpenWait, RunQuery, WaitQuery};
use crane_core::event::WaitKind;
use crane_core::limits::PAGE_RUNS;
use crane_core::{RunId, RunStatus};

use crate::cli::failure::Failure;
use crate::output::one_line;

/// The most runs that an error lists when several are waiting.
const NAMED: usize = 10;
/// Longest question in that list, in characters.
const QUESTION_CHARS: usize = 100;

/// The statuses of a run that has not asked yet, but that the user may still mean.
const MAY_ASK: [RunStatus; 3] = [RunStatus::Pending, RunStatus::Running, RunStatus::Waiting];

/// The run with a wait of these kinds that `fits` the message; `None` if no run has one.
pub(super) async fn waiting_run(
    client: &Client,
    kinds: &[WaitKind],
    fits: impl Fn(&OpenWait) -> bool,
) -> Result<Option<RunId>, Failure> {
    let waits = fitting_waits(client, kinds, fits).await?;
    let query = RunQuery {
        statuses: MAY_ASK.to_vec(),
        limit: 1,
        ..RunQuery::default()
    };
    let active = match client.summaries(&query).await {
        // A token that only approves sees no other runs.
        Err(error) if error.is(ErrorType::Forbidden) => return choose(&waits, None),
        active => active?,
    };
    let mut newer = None;
    if let ([only], Some(run)) = (waits.as_slice(), active.runs.first()) {
        let (id, asking) = (run.run_id, client.summary(only.run_id).await?);
        newer = (id != asking.run_id && run.created_at >= asking.created_at).then_some(id);
    }
    choose(&waits, newer)
}

/// The first wait of each run that the message fits, until there are more than [`NAMED`].
async fn fitting_waits(
    client: &Client,
    kinds: &[WaitKind],
    fits: impl Fn(&OpenWait) -> bool,
) -> Result<Vec<OpenWait>, Failure> {
    let mut query = WaitQuery {
        // An older server rejects a filter for held workflows, so fetch all kinds and filter here.
        kinds: if kinds.contains(&WaitKind::Diverged) {
            Vec::new()
        } else {
            kinds.to_vec()
        },
        limit: PAGE_RUNS,
        ..WaitQuery::default()
    };
    let mut waits: Vec<OpenWait> = Vec::new();
    loop {
        let (listed, next) = client.listed_waits(&query).await?;
        waits.extend(
            listed
                .into_iter()
                .map(|one| one.wait)
                .filter(|wait| kinds.contains(&wait.kind) && fits(wait)),
        );
        // The waits of a run are listed together.
        waits.dedup_by_key(|wait| wait.run_id);
        query.before = next;
        if query.before.is_none() || waits.len() > NAMED {
            return Ok(waits);
        }
    }
}

/// The only run that waits, if any does. `newer` is a run that was created after it and may still ask.
fn choose(waits: &[OpenWait], newer: Option<RunId>) -> Result<Option<RunId>, Failure> {
    let problem = match (waits, newer) {
        ([], _) => return Ok(None),
        ([_], Some(newer)) => {
            format!("run {newer} is newer than the run that waits, and has not ended")
        }
        ([only], None) => return Ok(Some(only.run_id)),
        _ => "several runs are waiting".to_owned(),
    };
    let mut lines = vec![format!("`last` is ambiguous: {problem}; use an id")];
    lines.extend(waits.iter().take(NAMED).map(|wait| {
        let question = one_line(wait.text.as_deref().unwrap_or_default(), QUESTION_CHARS);
        format!("  {}  {}  {question}", wait.run_id, wait.step)
    }));
    if waits.len() > NAMED {
        lines.push("  ... `crane waits` lists all".to_owned());
    }
    Err(Failure::failed(lines.join("\n")))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn refuses_when_a_newer_run_may_still_ask() {
        let [id, newer] = [1, 2].map(|time| RunId::from_time(time, [7; 10]));
        let wait = json!({
            "run_id": id, "step": "pay", "kind": "approval", "since": "2026-01-01T00:00:00Z", "labels": {},
        });
        let waits: [OpenWait; 1] = [serde_json::from_str(&wait.to_string()).unwrap()];
        assert_eq!(choose(&waits, None).unwrap(), Some(id));
        assert!(choose(&waits, Some(newer)).is_err());
        assert_eq!(choose(&[], Some(newer)).unwrap(), None);
    }
}
