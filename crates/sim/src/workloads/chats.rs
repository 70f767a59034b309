//! A workload that simulates a browser's chat page, which speaks the protocol of the AI SDK. However often the page
//! resumes its stream, it must end up showing the recorded answer, even if it stopped that answer midway. A *pass* is
//! the token that gives a page access to its chat, and a *turn* is the run that answers one message.

use crane_core::event::AddedEvent;
use crane_core::{Event, RunId};
use serde_json::{Value, json};

use super::steps::{self, completed};
use crate::checks::{Situation, in_time, journal};
use crate::cluster::client::text;
use crate::cluster::http::{Request, Response};
use crate::workers::{Attempt, Program};
use crate::world::{below, ensure, note, sleep};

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
        let mut page = Page {
            chat: &chat,
            token: &token,
            id,
            stops_after: (below(2) == 0).then(|| below(12) as usize),
            stopped_at: None,
        };
        let shown = in_time(&chat, "never shows its answer", page.send()).await;
        let mut runs = journal::labeled("chat", &chat);
        runs.retain(|run| !known.contains(run));
        ensure!(
            runs.len() == 1,
            chat,
            "has the runs {runs:?} for one message"
        );
        let answer = match &page.stopped_at {
            Some(seen) => stopped_answer(runs[0], seen).await,
            None => completed(runs[0]).await["result"].take(),
        };
        ensure!(
            answer == shown,
            runs[0],
            "has the answer {answer}, and its page shows {shown:?}"
        );
        known.extend(runs);
    }
}

/// The recorded answer of a turn that the page stopped after it showed `seen`. The stop may have come too late to cut
/// the answer short.
async fn stopped_answer(run: RunId, seen: &str) -> Value {
    steps::ended_as(run, &["cancelled", "completed"]).await;
    let records = journal::look(run, |journal| {
        Vec::from_iter(journal.entries.iter().map(|entry| entry.record.clone()))
    });
    let mut answer = json!("");
    for record in records {
        if let Some(AddedEvent::TextStopped { text: kept }) = record.event.added_event() {
            Situation::ChatStopped.count();
            // Each answer begins with a unique number. The page may have seen another answer, from a lost attempt.
            let is_same = kept.split(' ').next() == seen.split(' ').next();
            ensure!(
                !is_same || kept.starts_with(seen),
                run,
                "keeps {kept:?}, though its page had {seen:?}"
            );
            answer = json!(&*kept);
        } else if let Event::StepCompleted { output, .. } = &record.event
            && let Some(whole) = output.to_value().get("text")
        {
            answer = whole.clone();
        }
    }
    answer
}

/// A chat page that sends one message.
struct Page<'a> {
    chat: &'a str,
    token: &'a str,
    id: &'a str,
    /// The page stops the turn once it has received more than this many bytes of the answer.
    stops_after: Option<usize>,
    /// The text that the page showed when it stopped the turn.
    stopped_at: Option<String>,
}

impl Page<'_> {
    /// Sends the message, and resumes until a stream finishes. Returns the text of the answer.
    async fn send(&mut self) -> String {
        let (chat, id) = (self.chat, self.id);
        let message =
            json!({ "id": id, "role": "user", "parts": [{ "type": "text", "text": chat }] });
        let mut request =
            Request::post("/chat/ai-sdk", json!({ "id": chat, "messages": [message] }));
        loop {
            let asking = request.header("authorization", self.token);
            let stream = asking.patience(20_000).stream().await;
            if let Some(shown) = self.read(stream).await {
                return shown;
            }
            Situation::ChatResumed.count();
            sleep(500).await;
            request = Request::get(format!("/chat/ai-sdk/{chat}/stream"));
        }
    }

    /// Reads a stream and returns the text of its last answer; `None` if the stream breaks or reports an error.
    async fn read(&mut self, mut stream: Response) -> Option<String> {
        let mut shown = String::new();
        loop {
            let part = stream.event().await?.data;
            note!("{} gets {part}", self.chat);
            match part["type"].as_str() {
                Some("start") => shown.clear(),
                Some("text-delta") => shown += text(&part["delta"]),
                Some("error") => return None,
                None => return Some(shown),
                Some(_) => {}
            }
            if self.stops_after.take_if(|it| *it < shown.len()).is_some() {
                let stop = Request::post("/chat/stop", json!({ "turn": self.id }));
                stop.header("authorization", self.token).send().await;
                self.stopped_at = Some(shown.clone());
            }
        }
    }
}
