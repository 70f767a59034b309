//! The runs that `crane runs bulk --preview` shows. A run that cannot be read is shown by its id alone.

use crane_api_types::{Run, RunSummary, Waiting};
use crane_client::Client;
use crane_core::{RunId, RunStatus};

use crate::node::Node;
use crate::output::{COLORS, Table, one_line};

/// Longest description of a wait, in characters.
const WAIT_CHARS: usize = 40;
/// Longest goal, in characters.
const GOAL_CHARS: usize = 100;

/// The id of a run, its status, what it waits for, and its goal.
pub(super) type Row = [String; 4];

/// The rows of runs in a data directory.
pub(super) async fn here(ids: &[RunId], node: &Node) -> Vec<Row> {
    let mut rows = Vec::new();
    for &id in ids {
        let json = node.router().summary(id).await.ok().flatten();
        let run = json.and_then(|json| serde_json::from_slice::<RunSummary>(&json).ok());
        rows.push(match run {
            Some(run) => row(id, run.status, run.waiting_for.as_ref(), &run.goal),
            None => unread(id),
        });
    }
    rows
}

/// The rows of runs of a server.
pub(super) async fn on_server(ids: &[RunId], client: &Client) -> Vec<Row> {
    let mut rows = Vec::new();
    for &id in ids {
        rows.push(match client.run(id).await {
            Ok(run) => row(id, run.status, run.waiting_for.as_ref(), &goal(&run)),
            Err(_) => unread(id),
        });
    }
    rows
}

/// The table of these rows, if there are any, and how many of the `count` runs that match it leaves out.
pub(super) fn table(rows: Vec<Row>, count: usize) -> Option<String> {
    if rows.is_empty() {
        return None;
    }
    let others = count.saturating_sub(rows.len());
    let mut table = Table::new(["RUN", "STATUS", "WAITS FOR", "GOAL"]);
    for row in rows {
        table.row(row);
    }
    Some(match others {
        0 => table.render(),
        _ => format!("{}\nand {others} more", table.render()),
    })
}

/// What a run is for. The API has this field only in lists.
fn goal(run: &Run) -> String {
    let of_plan = || {
        let plan = run.plan.as_ref()?;
        let ids: Vec<&str> = plan.steps.iter().map(|step| step.id.as_str()).collect();
        let named = plan.final_goal.as_ref().or(plan.name.as_ref());
        Some(named.cloned().unwrap_or_else(|| ids.join(", ")))
    };
    run.prompt.clone().or_else(of_plan).unwrap_or_default()
}

fn row(id: RunId, status: RunStatus, wait: Option<&Waiting>, goal: &str) -> Row {
    let wait = match wait {
        Some(wait) => match wait.text.as_ref().or(wait.tool.as_ref()) {
            Some(subject) => format!("{}: {subject}", wait.kind),
            None => wait.kind.clone(),
        },
        None => "-".to_owned(),
    };
    [
        id.to_string(),
        COLORS.run(status),
        one_line(&wait, WAIT_CHARS),
        one_line(goal, GOAL_CHARS),
    ]
}

fn unread(id: RunId) -> Row {
    [id.to_string(), "-".into(), "-".into(), "-".into()]
}
