//! A workload that simulates a chat page which reloads its messages only when `/chat/updates` tells it to. The page
//! must see every run that the server starts in its chat. A *pass* is the token that gives the page access to that
//! chat.

use serde_json::json;

use super::steps::{self, completed, submit};
use crate::checks::in_time;
use crate::cluster::client::{items, text};
use crate::cluster::http::Request;
use crate::workers::{Attempt, Program};
use crate::world::{below, sleep};

const PROGRAM: Program = Program::Workflow {
    name: "reminder",
    thread: Some("${input.chat}"),
    function: |attempt| Box::pin(remind(attempt)),
};

async fn remind(attempt: &mut Attempt) -> Option<()> {
    attempt.end(json!({ "output": "It is time." })).await
}

pub(super) async fn run() {
    PROGRAM.deploy(1).await;
    steps::every(3_000, watch).await;
}

async fn watch(number: usize) {
    let chat = format!("reminders{number}.");
    let order = json!({ "workflow": "reminder", "input": { "chat": chat } });
    let pass = Request::post("passes", &order).send().await.json;
    let token = format!("Bearer {}", text(&pass["token"]));
    let get = |path: &str| Request::get(path).header("authorization", &token);
    let page = async {
        loop {
            let mut updates = get("/chat/updates").stream().await;
            while updates.event().await.is_some() {
                let messages = get("/chat/messages").send().await.json;
                if items(&messages).len() == 1 && messages[0]["metadata"]["status"] == "completed" {
                    return;
                }
            }
            sleep(500).await;
        }
    };
    let server = async {
        sleep(below(6_000)).await;
        completed(submit(&chat, &order).await).await;
    };
    tokio::join!(server, in_time(&chat, "never shows its reminder", page));
}
