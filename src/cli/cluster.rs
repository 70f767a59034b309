//! `crane cluster` and `crane node`: members, owners of shards, shutting down a node.

mod members;
mod replication;
mod reports;

use clap::{Args, Subcommand};
use crane_api_types::{Cluster, ErrorType, Member};

use super::failure::Failure;
use super::format::Shape;
use super::place::Data;
use super::remote::{Remote, ServerOptions, attend};
use crate::output::{self, COLORS, Table};

pub(super) use reports::waiting_calls;

/// Show a cluster, add and remove its nodes
#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Show the nodes with their state, what they own, and the role and lag of their copies
    Status(Status),
    /// Add a node to a cluster without a database, and wait until it has its copy
    Add(members::Add),
    /// Remove a node from a cluster without a database, for good
    Remove(members::Remove),
}

/// Change single nodes of a cluster
#[derive(Debug, Subcommand)]
pub(super) enum NodeCommand {
    /// Shut a node down: running steps may finish, other nodes take over
    Drain(Drain),
    /// Remove a node for good; the same as `crane cluster remove`
    Remove(members::Remove),
}

#[derive(Debug, Args)]
#[command(
    after_help = "Any node of the cluster can be asked. If the cluster has lost its majority, \
    the command prints what to do.\n\n\
    ACTIVE counts the runs that a node is executing, and QUEUED those that wait for a free slot on it. \
    Neither counts runs that only wait, such as for an approval, a timer or a concurrency key; \
    `crane runs list --status pending,waiting` lists those.\n\n\
    Below the table are the waiting calls of all nodes, and the nodes whose tools or storage are degraded.\n\nExamples:\n  \
    crane cluster status --server http://127.0.0.1:8080\n  \
    crane cluster status -o json | jq '.shards[] | select(.owner == null)'"
)]
pub(super) struct Status {
    /// How to print it; `json` has the shards one by one
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value_t)]
    output: Shape,

    #[command(flatten)]
    server: ServerOptions,
}

#[derive(Debug, Args)]
#[command(
    after_help = "Any node of the cluster can be asked. The command does not wait for the node \
    to stop; `crane cluster status` shows its progress."
)]
pub(super) struct Drain {
    /// The node [default: the one that is asked]
    #[arg(value_name = "NAME")]
    name: Option<String>,

    #[command(flatten)]
    server: ServerOptions,
}

/// Prints or changes the members of the cluster.
pub(super) async fn run(command: Command) -> Result<u8, Failure> {
    match command {
        Command::Status(status) => run_status(status).await,
        Command::Add(add) => members::add(add).await,
        Command::Remove(remove) => members::remove(remove).await,
    }
}

async fn run_status(status: Status) -> Result<u8, Failure> {
    let Status {
        output: shape,
        server,
    } = status;
    let server = find(server)?;
    let cluster = attend(async { Ok(server.client.cluster_with_reports().await?) }).await?;
    match shape {
        Shape::Json => output::print_json(&cluster)?,
        Shape::Text => output::print(&describe(&cluster, &server.option))?,
    }
    Ok(0)
}

/// Shuts a node down, or removes it.
pub(super) async fn run_node(command: NodeCommand) -> Result<u8, Failure> {
    match command {
        NodeCommand::Drain(drain) => run_drain(drain).await,
        NodeCommand::Remove(remove) => members::remove(remove).await,
    }
}

async fn run_drain(Drain { name, server }: Drain) -> Result<u8, Failure> {
    let server = find(server)?;
    let drained = attend(async { Ok(server.client.drain(name.as_deref()).await) }).await?;
    match (drained, &name) {
        (Ok(()), Some(name)) => output::print(&format!("node {name} is shutting down"))?,
        (Ok(()), None) => output::print("the node is shutting down")?,
        (Err(error), Some(name)) if error.is(ErrorType::NotFound) => {
            return Err(unknown(name, &server));
        }
        (Err(error), _) => return Err(error.into()),
    }
    Ok(0)
}

fn unknown(name: &str, server: &Remote) -> Failure {
    Failure::failed(format!(
        "unknown node {name}; `crane cluster status{}` lists the nodes",
        server.option
    ))
}

/// The node that was named, or else the one that works on the data directory here.
fn find(server: ServerOptions) -> Result<Remote, Failure> {
    let found = match server.find(false)? {
        None => Remote::at_work_on(&Data::default())?,
        named => named,
    };
    found.ok_or_else(|| {
        Failure::usage("name a node of the cluster with --server URL, or in CRANE_SERVER")
    })
}

fn describe(cluster: &Cluster, option: &str) -> String {
    let columns = [
        "NODE", "STATE", "SHARDS", "ACTIVE", "QUEUED", "API", "GATEWAY", "ZONE", "LIFE", "VERSION",
        "REMARKS",
    ];
    let optional = &["LIFE", "GATEWAY", "VERSION", "ZONE", "QUEUED", "ACTIVE"];
    let mut table = Table::new(columns).optional(optional);
    for member in &cluster.members {
        // The last load that a node has reported no longer holds once it is down.
        let load = |count: u32| match is_down(member) {
            true => "-".to_owned(),
            false => count.to_string(),
        };
        table.row([
            member.node.clone(),
            state(member),
            member.shards.to_string(),
            load(member.load.runs),
            load(member.load.queued),
            or_dash(&member.api),
            or_dash(&member.gateway),
            or_dash(&member.zone),
            member.generation.map_or("-".to_owned(), |g| g.to_string()),
            member.version.clone(),
            remarks(cluster, member),
        ]);
    }
    let id = cluster.id.as_deref().unwrap_or("-");
    let mut text = format!("cluster: {id}, as node {} sees it\n", cluster.node);
    text.push_str(&format!("{}\n\n{}", cluster.about, table.render()));
    let waiting = waiting_calls(&cluster.members).map(|calls| format!("waiting calls: {calls}"));
    let degraded = cluster.members.iter().flat_map(reports::degraded_checks);
    let lines: Vec<String> = waiting.into_iter().chain(degraded).collect();
    if !lines.is_empty() {
        text.push_str(&format!("\n\n{}", lines.join("\n")));
    }
    if cluster.mode != "single" && cluster.unowned > 0 {
        text.push_str(&format!("\n\n{} shards have no owner", cluster.unowned));
    }
    if let Some(status) = &cluster.replication {
        text.push_str("\n\n");
        text.push_str(&replication::describe(cluster, status, option));
    }
    text
}

fn is_down(member: &Member) -> bool {
    member.state == "down"
}

/// The state in one word: what others see of the node if it does not respond, else what it reports.
fn state(member: &Member) -> String {
    match (member.state.as_str(), member.phase.as_str()) {
        (down @ "down", _) => COLORS.bad(down),
        ("alive", up @ "up") => COLORS.good(up),
        ("alive", phase) => COLORS.warn(phase),
        (state, _) => COLORS.warn(state),
    }
}

fn remarks(cluster: &Cluster, member: &Member) -> String {
    let mut remarks = Vec::new();
    if member.node == cluster.node {
        remarks.push("asked");
    }
    let is_there = !is_down(member);
    if is_there && !member.connected {
        remarks.push("not connected");
    }
    if is_there && !member.store_ok {
        remarks.push("without its store");
    }
    if reports::degraded_checks(member).next().is_some() {
        remarks.push("degraded");
    }
    or_dash(&remarks.join(", "))
}

fn or_dash(text: &str) -> String {
    match text {
        "" => "-".to_owned(),
        text => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn member(node: &str, state: &str, connected: bool) -> Value {
        json!({
            "node": node, "this": false, "state": state, "phase": "up", "generation": 7,
            "shards": 170, "connected": connected, "store_ok": true, "gateway": "h:1",
            "gossip": "h:3", "open_breakers": [], "api": "http://h:2", "zone": "", "version": "1.0", "load": { "runs": 3, "queued": 0, "cpu": 1 },
        })
    }

    #[test]
    fn adds_up_waiting_calls_and_names_degraded_nodes() {
        let mut members = ["a", "b", "c"].map(|node| member(node, "alive", true));
        let calls = |tool: &str, kind: Option<&str>, count: u8| json!({"tool": tool, "kind": kind, "count": count});
        members[0]["report"] = json!({"waiting": [calls("http", None, 2)], "degraded": {}});
        members[1]["report"] = json!({
            "waiting": [calls("echo", Some("breaker"), 1), calls("http", None, 3)],
            "degraded": {"tools": "http is busy"},
        });
        let cluster = json!({
            "id": "blue", "mode": "shared", "about": "", "node": "a", "members": members,
            "shards": [], "unowned": 0,
        });
        let text = describe(&serde_json::from_value(cluster).unwrap(), "");
        let end = "waiting calls: at least 6 (no report from c): 5 for http (all_busy or rate), \
            1 for echo (breaker)\nnode b: check \"tools\" is degraded: http is busy";
        assert!(text.ends_with(end), "{text}");
        assert_eq!(text.matches("  degraded\n").count(), 1, "{text}");
    }

    #[test]
    fn describes_mode_nodes_and_missing_owners_of_a_cluster() {
        let cluster = json!({
            "id": "blue", "mode": "shared", "about": "They share a database.", "node": "a",
            "members": [member("a", "alive", true), member("b", "alive", false),
                member("c", "down", false)],
            "shards": [], "unowned": 2, "later": 1,
        });
        let text = describe(&serde_json::from_value(cluster).unwrap(), "");
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!(lines[0], "cluster: blue, as node a sees it");
        assert_eq!(lines[1], "They share a database.");
        assert!(
            lines[4].starts_with("a ") && lines[4].ends_with("asked"),
            "{text}"
        );
        assert!(lines[5].ends_with("not connected"), "{text}");
        assert!(
            lines[6].contains("down") && !lines[6].contains("up"),
            "{text}"
        );
        assert!(!lines[6].contains("  3  "), "{text}");
        assert!(text.ends_with("2 shards have no owner"), "{text}");
    }
}
