//! A workload that erases a run while a client forks it. The run and all its forks must disappear, and stay gone.

use serde_json::json;

use super::steps::{self, chain, completed, effect, submission};
use crate::checks::{Situation, eventually, journal};
use crate::cluster::database;
use crate::cluster::http::Request;
use crate::world::{below, ensure, pick, sleep};

pub(super) async fn run() {
    steps::every(3_000, case).await;
    for run in journal::labeled("erased", "soon") {
        eventually(run, "outlives its erasure", || !database::has(run)).await;
    }
}

async fn case(number: usize) {
    let (name, mut request) = (
        format!("erasure{number}"),
        chain([effect("a"), effect("b")]),
    );
    request["labels"] = json!({ "erased": "soon" });
    let request = submission(&name, &request);
    let run = request.send().await.run();
    completed(run).await;
    let fork =
        |query: &str| Request::post(format!("runs/{run}/fork{query}"), json!({ "from": ["b"] }));
    fork("?preview").send().await;
    let forking = async {
        sleep(below(pick(&[10, 300]))).await;
        match fork("")
            .key(format!("{name}-fork"))
            .allow(&[404, 409, 410])
            .send()
            .await
            .is_ok()
        {
            true => Situation::ForkErased.count(),
            false => Situation::ForkRefused.count(),
        }
    };
    let erasing = async {
        let job = Request::post(format!("runs/{run}/erase"), "")
            .allow(&[404])
            .send()
            .await;
        ensure!(
            job.is_ok() || job.is_repeat,
            run,
            "is not found for its erasure"
        );
        if job.is_ok() {
            completed(job.run()).await;
        }
    };
    tokio::join!(forking, erasing);
    ensure!(!database::has(run), run, "outlives its erasure");
    let again = request.allow(&[410]).send().await;
    ensure!(!again.is_ok(), run, "comes back with its idempotency key");
}
