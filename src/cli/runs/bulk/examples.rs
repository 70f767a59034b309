//! The runs that `crane runs bulk --preview` shows. A run that cannot be read is shown by its id alone.

use crane_api_types::RunSummary;
use crane_client::Client;
use crane_core::RunId;

use crate::cli::waits;
use crate::node::Node;
use crate::output::{COLORS, Table, one_line};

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
        rows.push(row(id, run));
    }
    rows
}

/// The rows of runs of a server.
pub(super) async fn on_server(ids: &[RunId], client: &Client) -> Vec<Row> {
    let mut rows = Vec::new();
    for &id in ids {
        rows.push(row(id, client.summary(id).await.ok()));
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

fn row(id: RunId, run: Option<RunSummary>) -> Row {
    let Some(run) = run else {
        return [id.to_string(), "-".into(), "-".into(), "-".into()];
    };
    let wait = run.waiting_for.as_ref().map(waits::reason);
    [
        id.to_string(),
        COLORS.run(run.status),
        one_line(wait.as_deref().unwrap_or("-"), waits::REASON_CHARS),
        one_line(&run.goal, GOAL_CHARS),
    ]
}
