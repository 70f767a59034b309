//! A chat page that speaks the protocol of the AI SDK. However often it resumes, it ends with the recorded answer.

use serde_json::json;

use super::steps::{self, completed};
use crate::checks::{Situation, in_time, journal};
use crate::cluster::client::text;
use crate::cluster::http::{Request, Response};
use crate::workers::{Attempt, Program};
use crate::world::{ensure, note, sleep};

const PROGRAM: Program = Program::Workflow {
    name: "support",
    thread: Some("${input.chat}"),
    function: |attempt| Box::pin(reply(attempt)),
};

async fn reply(attempt: &mut Attempt) -> Option<()> {
    let call = json!({ "id": "reply", "tool": "llm", "input": { "prompt": attempt.task["input"]["text"] } });
    match attempt.call(call).await? {
        Ok(answer) => attempt.end(json!({ "output": answer["text"] })).await,
        Err(error) => attempt.raise(text(&error["message"])).await,
    }
}

pub(super) async fn run() {
    PROGRAM.deploy(1).await;
    steps::every(5_000, converse).await;
}

async fn converse(number: usize) {
    let chat = format!("chat{number}.");
    let pass =
        json!({ "workflow": "support", "input": { "chat": chat }, "labels": { "chat": chat } });
    let token = format!(
        "Bearer {}",
        text(&Request::post("passes", pass).send().await.json["token"])
    );
    let mut known = Vec::new();
    for id in ["first", "second"] {
        let message =
            json!({ "id": id, "role": "user", "parts": [{ "type": "text", "text": chat }] });
        let mut request =
            Request::post("/chat/ai-sdk", json!({ "id": chat, "messages": [message] }));
        let reading = async {
            loop {
                let stream = request
                    .header("authorization", &token)
                    .patience(20_000)
                    .stream()
                    .await;
                if let Some(shown) = read(&chat, stream).await {
                    return shown;
                }
                Situation::ChatResumed.count();
                sleep(500).await;
                request = Request::get(format!("/chat/ai-sdk/{chat}/stream"));
            }
        };
        let shown = in_time(&chat, "never shows its answer", reading).await;
        let mut runs = journal::labeled("chat", &chat);
        runs.retain(|run| !known.contains(run));
        ensure!(
            runs.len() == 1,
            chat,
            "has the runs {runs:?} for one message"
        );
        let result = completed(runs[0]).await["result"].take();
        ensure!(
            result == shown,
            runs[0],
            "has the answer {result}, and its page shows {shown:?}"
        );
        known.extend(runs);
    }
}

/// The text of the last answer in a stream that finishes.
async fn read(chat: &str, mut stream: Response) -> Option<String> {
    let mut shown = String::new();
    loop {
        let part = stream.event().await?.data;
        note!("{chat} gets {part}");
        match part["type"].as_str() {
            Some("start") => shown.clear(),
            Some("text-delta") => shown += text(&part["delta"]),
            Some("error") => return None,
            None => return Some(shown),
            Some(_) => {}
        }
    }
}
