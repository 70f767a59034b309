//! `crane health`: whether a node is ready for work, for health checks that have no shell.
//!
//! ```text
//!   --server, CRANE_SERVER ──> that node      otherwise: the node that this configuration starts
//! ```
//!
//! In a container the program itself can ask, with the configuration of the node. It repeats no
//! request, and needs no token.

use std::time::Duration;

use clap::Args;
use crane_api_types::Condition;
use crane_client::{Client, Options};

use super::endpoint::reachable;
use super::failure::Failure;
use super::place::ConfigFile;
use super::remote::{ServerOptions, attend};
use crate::config::ApiConfig;
use crate::output::{self, one_line};

/// Longest wait for the details, which must not make a health check time out.
const DETAILS_TIMEOUT: Duration = Duration::from_secs(1);

/// Ask whether a node is ready for work
#[derive(Debug, Args)]
#[command(
    after_help = "Without a server it asks the node that the configuration starts on this machine. \
    Exit codes: 0 ready, 1 not ready or no answer, 2 wrong usage"
)]
pub(super) struct Arguments {
    /// Ask only whether it responds at all
    #[arg(long)]
    live: bool,

    #[command(flatten)]
    server: ServerOptions,

    #[command(flatten)]
    config: ConfigFile,
}

/// Asks the node, and prints the answer.
pub(super) async fn run(arguments: Arguments) -> Result<u8, Failure> {
    let client = match arguments.server.find(false)? {
        Some(server) => server.client,
        None => own_node(&arguments.config.load()?.api)?,
    };
    let word = attend(async {
        if arguments.live {
            client.alive().await?;
            return Ok("alive");
        }
        let readiness = client.readiness().await?;
        if readiness.ready {
            for line in trouble(&client, DETAILS_TIMEOUT).await {
                output::note(&format!("warning: {line}"));
            }
            return Ok("ready");
        }
        let failing = readiness.checks.iter().filter(|(_, fine)| !**fine);
        let failing: Vec<&str> = failing.map(|(name, _)| name.as_str()).collect();
        Err(Failure::failed(format!(
            "not ready: {}",
            failing.join(", ")
        )))
    })
    .await?;
    output::print(word)?;
    Ok(0)
}

/// A line for each check that is not healthy, if the node reports them within `timeout`.
pub(super) async fn trouble(client: &Client, timeout: Duration) -> Vec<String> {
    let mut lines = Vec::new();
    let Ok(Ok(health)) = tokio::time::timeout(timeout, client.health()).await else {
        return lines;
    };
    for (name, check) in health.checks {
        let status = match check.status {
            Condition::Healthy => continue,
            Condition::Degraded => "degraded",
            Condition::Unhealthy => "unhealthy",
        };
        let detail = check.detail.map(|detail| format!(": {detail}"));
        let line = format!("check {name:?} is {status}{}", detail.unwrap_or_default());
        lines.push(one_line(&line, usize::MAX));
    }
    lines
}

/// The node that this configuration starts, as its own machine reaches it.
fn own_node(api: &ApiConfig) -> Result<Client, Failure> {
    Ok(Client::new(Options::new(api.url(reachable(api.listen))))?)
}
