//! A workload whose workflow calls a model through the model proxy (sdks/proxy-protocol.md). Once the workflow has
//! received a complete answer, every replay must get the same answer without paying again. That also holds for a
//! fallback model's answer after the first model recovers.

use std::collections::BTreeMap;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use crane_core::RunId;
use serde_json::json;
use sha2::{Digest, Sha256};

use super::steps::{self, completed, submit};
use crate::checks::excuses::Culprit;
use crate::checks::{Situation, journal};
use crate::cluster::client::text;
use crate::cluster::http::Request;
use crate::cluster::model;
use crate::workers::{Attempt, Program};
use crate::world::{Global, below, ensure, now, pick, setup, sleep};

pub(crate) const PROGRAM: Program = Program::Workflow {
    name: "research",
    thread: None,
    function: |attempt| Box::pin(research(attempt)),
};

static ANSWERS: Global<BTreeMap<RunId, String>> = Global::new();

async fn research(attempt: &mut Attempt) -> Option<()> {
    let (run, key) = (attempt.run_id(), format!("{:032x}", below(u64::MAX)));
    let hash = hex::encode(Sha256::digest(&key));
    attempt
        .send(json!({ "proxy": { "key_sha256": hash, "started_ms": 0, "now_ms": 0 } }))
        .await?;
    // The longest pause makes the node unload the run while its function is idle.
    sleep(below(pick(&[10, 1_000, 14_000]))).await;
    let Some(answer) = ask(run, &key, text(&attempt.task["task"])).await else {
        return attempt.send(json!({ "suspend": true })).await.map(drop);
    };
    model::recover(&run.to_string());
    if let Some(first) = ANSWERS.with(|answers| answers.insert(run, answer.clone())) {
        ensure!(
            first == answer,
            run,
            "has got the answer {first:?}, and {answer:?} in a replay"
        );
        Situation::AnswerReplayed.count();
    }
    let _ = attempt
        .call(json!({ "id": "rest", "wait": { "for": "500ms" } }))
        .await?;
    attempt.end(json!({ "output": answer })).await
}

/// The text of the answer; `None` if the attempt has ended.
async fn ask(run: RunId, key: &str, task: &str) -> Option<String> {
    let path = format!(
        "proxy/{key}.{}/-/openai/v1/chat/completions",
        BASE64_URL_SAFE_NO_PAD.encode(task)
    );
    let request = |is_unsteady: bool| {
        let messages = [json!({ "role": "user", "content": run })];
        let mut body = json!({ "model": "m", "stream": true, "messages": messages });
        if is_unsteady {
            body[model::UNSTEADY] = json!(1);
        }
        Request::post(&path, body)
            .header("x-crane-request", format!("{key}{}", u8::from(is_unsteady)))
            .patience(30_000)
            .allow(&[402, 502])
    };
    let mut is_unsteady = run.to_bytes()[15].is_multiple_of(3);
    loop {
        let (mut stream, mut answer) = (request(is_unsteady).stream().await, String::new());
        match stream.status {
            402 => return None,
            502 => is_unsteady = false,
            _ => {}
        }
        while let Some(event) = stream.event().await {
            if event.data == "[DONE]" {
                return Some(answer);
            }
            answer += event.data["choices"][0]["delta"]["content"]
                .as_str()
                .unwrap_or_default();
        }
        sleep(100).await;
    }
}

pub(super) async fn run() {
    PROGRAM.deploy(2).await;
    steps::every(2_500, |number| async move {
        let labels = json!({ model::CUSTOMER: format!("customer{number}") });
        let request = json!({ "workflow": "research", "labels": labels });
        let (begun, run) = (now(), submit(&format!("proxy{number}"), &request).await);
        completed(run).await;
        let requests = model::requests(&run.to_string());
        let recorded = journal::look(run, |journal| journal.count("model_called"));
        ensure!(
            requests <= recorded,
            run,
            "has paid for {requests} answers, and recorded {recorded}"
        );
        let is_excused = Culprit::AnyNode.is_excused(begun, now()) || setup().drain_timeout < 2_000;
        ensure!(
            requests == 1 || is_excused,
            run,
            "has paid for {requests} answers, and no fault explains it"
        );
    })
    .await;
}
