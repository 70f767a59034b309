//! Workloads whose plans call the simulated model. They check conversations that span several runs, and budgets.

use serde_json::{Value, json};

use super::steps::{self, chain, completed, ended, follow, submit};
use crate::checks::Situation;
use crate::checks::excuses::Culprit;
use crate::cluster::client::text;
use crate::cluster::model::{self, CUSTOMER, DAILY_REQUESTS};
use crate::world::{conditions, ensure, now, one_in};

/// A conversation continues in a run on any node, and its text streams through any node.
pub(super) async fn agents(number: usize) {
    let mut earlier = Value::Null;
    for turn in 0..3 {
        let step = json!({ "id": "chat", "tool": "agent", "input": { "prompt": "And?", "continue": earlier } });
        let run = submit(&format!("agents{number}-{turn}"), &chain([step])).await;
        let (streamed, shown) = (follow(run).await, completed(run).await);
        let answer = text(&shown["result"]["text"]);
        ensure!(
            answer.starts_with(&streamed),
            run,
            "has streamed {streamed:?}, and answered {answer:?}"
        );
        ensure!(
            answer.ends_with(&format!(" {} messages", 2 * turn + 1)),
            run,
            "has lost its conversation: {answer}"
        );
        Situation::TextStreamed.count_if(!streamed.is_empty());
        earlier = json!({ "run": run, "step": "chat" });
    }
}

/// The provider gets no more requests than a run's budget or a customer's daily budget allows.
pub(super) async fn budgets() {
    steps::every(2_000, |number| async move {
        let (name, is_daily) = (format!("budgets{number}"), one_in(2));
        let (prompt, most) = if is_daily {
            ("acme", DAILY_REQUESTS)
        } else {
            (name.as_str(), 2)
        };
        let step = json!({ "id": "a", "tool": "llm", "input": { "prompt": prompt } });
        let mut request = chain([json!({ "id": "each", "for_each": [1, 2, 3], "steps": [step] })]);
        match is_daily {
            true => request["labels"] = json!({ CUSTOMER: prompt }),
            false => request["plan"]["budget"] = json!({ "model_calls": most }),
        }
        let run = submit(&name, &request).await;
        let shown = ended(run).await;
        let is_exhausted = shown["reason"] == "budget_exhausted";
        ensure!(
            is_exhausted || shown["status"] == "completed",
            run,
            "fails: {}",
            shown["error"]
        );
        Situation::BudgetExhausted.count_if(is_exhausted);
        let requests = model::requests(prompt);
        // A call reserves twice what it costs, and one that is lost keeps its reservation.
        let is_spent = requests + usize::from(is_daily) >= most;
        let is_undisturbed = !Culprit::AnyNode.is_excused(0, now()) && conditions::last_end() == 0;
        ensure!(
            is_spent || !is_exhausted || !is_undisturbed,
            run,
            "is refused after {requests} of {most} requests"
        );
        ensure!(
            requests <= most,
            run,
            "has a budget for {most} requests, and the provider counts {requests}"
        );
    })
    .await;
}
