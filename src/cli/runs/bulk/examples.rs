//! The runs that `crane runs bulk --preview` shows. A run that cannot be read is shown by its id alone.

use crane_api_types::BulkPreview;
use crane_client::Client;
use crane_core::RunId;

use crate::cli::runs::{show, summaries};
use crate::cli::waits;
use crate::live::calls;
use crate::output::{Table, counted, one_line};

/// Longest goal, in characters.
const GOAL_CHARS: usize = 100;
/// The most questions that are shown of one run.
const QUESTIONS: usize = 5;

/// The table of the examples, if there are any, and how many of the runs that match it leaves out.
pub(super) async fn table(preview: &BulkPreview, client: &Client) -> Option<String> {
    if preview.examples.is_empty() {
        return None;
    }
    let others = preview.count.saturating_sub(preview.examples.len());
    let mut table = Table::new(["RUN", "STATUS", "WAITS FOR", "WORKFLOW/GOAL"]);
    for &id in &preview.examples {
        table.row(row(client, id).await);
    }
    Some(match others {
        0 => table.render(),
        _ => format!("{}\nand {others} more", table.render()),
    })
}

/// The examples' questions about calls in doubt, to which a bulk answer applies, each with its call's details.
pub(super) async fn outcome_questions(preview: &BulkPreview, client: &Client) -> Vec<String> {
    let mut questions = Vec::new();
    for &id in &preview.examples {
        let Ok(run) = Box::pin(client.folded(id)).await else {
            continue;
        };
        questions.extend(run.outcome_questions().take(QUESTIONS).filter_map(|step| {
            let (address, question) = (run.address(step)?, calls::outcome_question(&run, step)?);
            Some(format!("\n{address} of run {id} asks: {question}"))
        }));
        let others = run.outcome_questions().skip(QUESTIONS).count();
        if others > 0 {
            let others = counted(others, "more question");
            questions.push(format!("\nrun {id} has {others}"));
        }
    }
    questions
}

async fn row(client: &Client, id: RunId) -> [String; 4] {
    let json = client.summary_json(id).await;
    let Ok(Ok((run, overview))) = json.map(|json| summaries::read(&json)) else {
        return [id.to_string(), "-".into(), "-".into(), "-".into()];
    };
    let wait = waits::reason_of(client, &run).await;
    [
        id.to_string(),
        Box::pin(show::status(
            client,
            &run,
            summaries::is_held(&run, &overview),
        ))
        .await,
        one_line(wait.as_deref().unwrap_or("-"), waits::REASON_CHARS),
        one_line(&run.goal, GOAL_CHARS),
    ]
}
