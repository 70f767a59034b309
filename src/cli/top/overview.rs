//! Fetches the data that `crane top` shows, and sends its cancel and retry requests. Each request has a short timeout,
//! since the screen shows the error and is refreshed soon.

use std::time::Duration;

use axum::http::{HeaderMap, Method};
use crane_actors::clock::Clock;
use crane_api_types::{Cluster, LanguageModel, Stats, Supervision, Tool};
use crane_client::Client;
use crane_core::{Json, RunCommand, RunId, RunStatus, Timestamp};
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::cli::health;
use crate::cli::runs::summaries::{self, Listed};
use crate::cli::watch::with_flags;

/// Most active runs on the screen, and most failed ones.
const RUNS: usize = 10;
/// After this time the screen reports that the node does not respond.
const TIMEOUT: Duration = Duration::from_secs(15);
/// Longest wait for the health checks of the node.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(8);
/// With more waiting runs than this, the paused ones are not counted at each refresh: the node reads each of them.
const FEW_WAITING: usize = 200;

/// A number of runs.
#[derive(Clone, Copy)]
pub(super) struct RunCount {
    pub(super) runs: usize,
    /// Whether the node has not read all runs, so that there may be more.
    pub(super) is_partial: bool,
}

/// A node and its cluster at one time.
pub(super) struct Overview {
    pub(super) at: Timestamp,
    pub(super) counts: Vec<(RunStatus, usize)>,
    /// The paused runs among the waiting ones; `None` if they were not counted.
    pub(super) paused: Option<RunCount>,
    /// The health checks of the node that are not healthy.
    pub(super) trouble: Vec<String>,
    /// The oldest active runs, then the newest failed ones.
    pub(super) runs: Vec<Listed>,
    /// The last minute.
    pub(super) stats: Stats,
    pub(super) cluster: Cluster,
    pub(super) tools: Vec<Tool>,
    pub(super) models: Vec<LanguageModel>,
    pub(super) supervision: Supervision,
}

impl Overview {
    /// Asks the node. With `is_thorough` it counts the paused runs however many runs wait. An error includes the
    /// health checks that fail, since they explain a 503.
    pub(super) async fn fetch(client: &Client, is_thorough: bool) -> Result<Self, String> {
        let (read, trouble) = tokio::join!(
            Box::pin(Self::read(client, is_thorough)),
            Box::pin(health::trouble(client, HEALTH_TIMEOUT)),
        );
        match read {
            Ok(overview) => Ok(Self {
                trouble,
                ..overview
            }),
            Err(error) if trouble.is_empty() => Err(error),
            Err(error) => Err(format!("{}; {error}", trouble.join("; "))),
        }
    }

    async fn read(client: &Client, is_thorough: bool) -> Result<Self, String> {
        let (mut counts, mut paused) = (Vec::new(), None);
        for status in RunStatus::ALL {
            let filter = format!("status={}", status.as_str());
            let runs = count(client, &filter).await?.runs;
            counts.push((status, runs));
            if status == RunStatus::Waiting && (is_thorough || runs <= FEW_WAITING) {
                // The search can fail for one run, and the screen is useful without it.
                paused = count(client, "paused=true").await.ok();
            }
        }
        let active = counts.iter().filter(|(status, _)| !status.is_ended());
        // Lists begin with the newest run.
        let newer = active
            .map(|(_, count)| count)
            .sum::<usize>()
            .saturating_sub(RUNS);
        let list = format!("/runs?view=summary&limit={RUNS}");
        let mut runs = listed(
            client,
            &format!("{list}&status=pending,running,waiting&offset={newer}"),
        )
        .await?;
        let failed = listed(client, &format!("{list}&status=failed")).await?;
        runs.retain(|(run, _)| failed.iter().all(|(failed, _)| failed.run_id != run.run_id));
        Ok(Self {
            at: Clock::system().now(),
            counts,
            paused,
            trouble: Vec::new(),
            runs: runs.into_iter().rev().chain(failed).collect(),
            stats: get(client, "/stats?window=1m&step=1s").await?,
            cluster: in_time(client, Box::pin(client.cluster_with_reports())).await?,
            tools: get(client, "/tools").await?,
            models: get(client, "/models").await?,
            supervision: get(client, "/supervision").await?,
        })
    }
}

/// What the user can do to a run.
#[derive(Clone, Copy)]
pub(super) enum RunChange {
    Cancel,
    Retry,
}

impl RunChange {
    pub(super) fn verb(self) -> &'static str {
        match self {
            Self::Cancel => "cancel",
            Self::Retry => "retry",
        }
    }

    /// Asks for the change, and returns the outcome as a sentence.
    pub(super) async fn send(self, client: &Client, id: RunId) -> String {
        let sent = match self {
            Self::Cancel => request(client, Method::DELETE, &format!("/runs/{id}"))
                .await
                .map(drop),
            Self::Retry => Box::pin(retry(client, id)).await,
        };
        match sent {
            Ok(()) => format!("{} of run {id} accepted", self.verb()),
            Err(error) => format!("cannot {}: {}", self.verb(), with_flags(&error)),
        }
    }
}

/// Retries a run, unless that would repeat calls that may have had an effect. This screen has no room to list them, so
/// that case is left to `crane runs retry`.
async fn retry(client: &Client, id: RunId) -> Result<(), String> {
    let mut sent = client
        .command(id, &RunCommand::GuardedRetry(Box::default()))
        .await;
    if sent
        .as_ref()
        .is_err_and(crate::cli::request::refuses_whole_body)
    {
        sent = client.command(id, &RunCommand::Retry(Box::default())).await;
    }
    sent.map(drop).map_err(|error| match error {
        crane_client::Error::Refused(refusal) => refusal.detail,
        other => other.to_string(),
    })
}

async fn count(client: &Client, filter: &str) -> Result<RunCount, String> {
    let path = format!("/runs?view=summary&limit=1&{filter}");
    let (headers, _) = request(client, Method::GET, &path).await?;
    let total = headers
        .get("x-total-count")
        .and_then(|total| total.to_str().ok()?.parse().ok());
    Ok(RunCount {
        runs: total.ok_or_else(|| format!("invalid response to {path}: missing x-total-count"))?,
        is_partial: headers.contains_key(crane_api_types::NEXT),
    })
}

async fn listed(client: &Client, path: &str) -> Result<Vec<Listed>, String> {
    let runs: Vec<Json> = get(client, path).await?;
    let runs: Result<_, _> = runs.iter().map(summaries::read).collect();
    runs.map_err(|error| format!("invalid response to {path}: {error}"))
}

async fn get<T: DeserializeOwned>(client: &Client, path: &str) -> Result<T, String> {
    let (_, body) = request(client, Method::GET, path).await?;
    serde_json::from_slice(&body).map_err(|error| format!("invalid response to {path}: {error}"))
}

async fn in_time<T>(
    client: &Client,
    call: impl Future<Output = Result<T, crane_client::Error>>,
) -> Result<T, String> {
    tokio::time::timeout(TIMEOUT, call)
        .await
        .map_err(|_| format!("{} does not respond", client.server()))?
        .map_err(|error| error.to_string())
}

async fn request(
    client: &Client,
    method: Method,
    path: &str,
) -> Result<(HeaderMap, Vec<u8>), String> {
    let (status, headers, body) = in_time(client, client.relay(method, path, None, None)).await?;
    if status.is_success() {
        return Ok((headers, body));
    }
    let error: Value = serde_json::from_slice(&body).unwrap_or_default();
    Err(error["detail"]
        .as_str()
        .map_or_else(|| format!("HTTP {status}"), str::to_owned))
}
