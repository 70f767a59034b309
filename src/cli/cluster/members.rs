//! `crane cluster add` and `crane cluster remove`: change the members of the replicated store.

use std::time::Duration;

use clap::Args;
use crane_api_types::{ErrorType, Replica, Replication};
use crane_core::limits::VOTERS;
use tokio::time::{Instant, sleep};

use super::{find, unknown};
use crate::cli::failure::Failure;
use crate::cli::place::quoted_word;
use crate::cli::remote::{Remote, ServerOptions, attend};
use crate::output;

/// How often the progress of a new member is requested.
const POLL: Duration = Duration::from_millis(250);
/// Time between two lines of progress.
const REPORT: Duration = Duration::from_secs(5);
/// How long a new member may be out of reach before the command fails.
const PATIENCE: Duration = Duration::from_secs(60);
/// A learner that lacks at most so many entries has caught up: under load the lag is rarely zero.
const CLOSE: u64 = 1_000;

#[derive(Debug, Args)]
#[command(
    after_help = "Start the new node first, with an empty data directory, cluster.listen, \
    and the secret of the cluster. A node whose cluster.seeds name a member joins automatically; \
    this command then only shows its progress.\n\n\
    The node copies the store while runs continue, and then becomes a voter. After five voters, \
    further nodes have a full copy and execute runs, but do not vote. Ctrl-C does not stop the copy.\n\n\
    Example:\n  crane cluster add 10.0.0.4:7946 --server http://10.0.0.1:8080"
)]
pub(in crate::cli) struct Add {
    /// Host and port of the new node's cluster.listen
    #[arg(value_name = "ADDRESS")]
    address: String,

    #[command(flatten)]
    server: ServerOptions,
}

#[derive(Debug, Args)]
#[command(
    after_help = "No run is lost, since the other nodes have copies. If the node is running, \
    it exits; use `crane node drain NAME` first, so that its running steps can finish. To add it \
    again, empty its data directory.\n\n\
    You need not remove a node to restart it or to replace its disk. The command needs a majority \
    of the voters; without one, `crane cluster status` prints what to do.\n\n\
    Example:\n  crane cluster remove c --server http://10.0.0.1:8080"
)]
pub(in crate::cli) struct Remove {
    /// The node, as `crane cluster status` lists it
    #[arg(value_name = "NAME")]
    name: String,

    #[command(flatten)]
    server: ServerOptions,
}

/// Adds a node, and waits until it has its copy.
pub(super) async fn add(Add { address, server }: Add) -> Result<u8, Failure> {
    let server = find(server)?;
    let added = attend(async { Ok(server.client.add_member(&address).await) }).await?;
    let node = added.map_err(|error| refused(error, &server))?;
    let followed = attend(follow(&server, &node)).await;
    if matches!(followed, Err(Failure::Interrupted)) {
        output::note(&format!(
            "interrupted; node {node} continues to copy, and `crane cluster status{}` shows its progress",
            server.option
        ));
    }
    warn(&followed?);
    Ok(0)
}

/// Prints the progress of `node` until it has caught up.
async fn follow(server: &Remote, node: &str) -> Result<Replication, Failure> {
    let (mut reached, mut reported) = (Instant::now(), None::<Instant>);
    loop {
        let replication = server.client.cluster().await?.replication;
        let replication = replication
            .ok_or_else(|| Failure::failed("the server no longer has a replicated store"))?;
        let member = replication.members.iter().find(|one| one.node == node);
        let member = member.filter(|member| member.reachable == Some(true));
        if let Some(outcome) = member.and_then(|member| outcome(&replication, member)) {
            output::print(&outcome)?;
            return Ok(replication);
        }
        if member.is_some() {
            reached = Instant::now();
        } else if reached.elapsed() > PATIENCE {
            return Err(Failure::failed(format!(
                "node {node} was added, but has not responded for {}; see its log, or undo this with \
                 `crane cluster remove {}{}`",
                output::duration(PATIENCE),
                quoted_word(node),
                server.option
            )));
        }
        if reported.is_none_or(|at| at.elapsed() >= REPORT) {
            reported = Some(Instant::now());
            output::note(&match member.map(|member| member.lag) {
                Some(Some(lag)) => {
                    format!("node {node} is copying the store; lag in entries: {lag}")
                }
                Some(None) => format!("node {node} is copying the store"),
                None => format!("node {node} was added; waiting for it to respond"),
            });
        }
        sleep(POLL).await;
    }
}

/// The last line for a member that has caught up; `None` while it copies.
fn outcome(replication: &Replication, member: &Replica) -> Option<String> {
    let voters = replication.members.iter().filter(|one| one.voter).count();
    let node = &member.node;
    if member.voter {
        let voters = output::counted(voters, "voter");
        return Some(format!("node {node} is a voter; the cluster has {voters}"));
    }
    // A member without a copy lacks all entries, which are few in a new cluster.
    let is_close = |lag| lag <= CLOSE.min(replication.applied / 2);
    (voters >= VOTERS && member.lag.is_some_and(is_close)).then(|| {
        format!(
            "node {node} has caught up; it stays a learner, since the cluster has {voters} voters"
        )
    })
}

/// Removes a node.
pub(super) async fn remove(Remove { name, server }: Remove) -> Result<u8, Failure> {
    let server = find(server)?;
    attend(async {
        let asked = server.client.cluster().await?.node;
        match server.client.remove_member(&name).await {
            Ok(()) => {}
            Err(error) if error.is(ErrorType::NotFound) => return Err(unknown(&name, &server)),
            Err(error) => return Err(refused(error, &server)),
        }
        output::print(&format!(
            "node {name} is removed; to add it again, start it with an empty data directory"
        ))?;
        // Skip this if the asked node was removed, since it exits, or if an election is under way because the leader
        // was removed.
        if asked != name
            && let Ok(cluster) = server.client.cluster().await
            && let Some(replication) = cluster.replication.filter(|now| now.leader.is_some())
        {
            warn(&replication);
        }
        Ok(0)
    })
    .await
}

fn warn(replication: &Replication) {
    if let Some(warning) = &replication.warning {
        output::note(&format!("warning: {warning}"));
    }
}

fn refused(error: crane_client::Error, server: &Remote) -> Failure {
    if !error.is(ErrorType::Unavailable) {
        return error.into();
    }
    Failure::failed(format!(
        "{error}\n`crane cluster status{}` shows the members, and what to do without a majority",
        server.option
    ))
}
