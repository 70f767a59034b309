//! `crane caps`: stores, lists, shows and deletes *caps*, which limit the rate, tokens or parallel calls of the whole
//! cluster or of each tenant.

use clap::{Args, Subcommand};
use crane_api_types::{Cap, CapSettings};
use crane_client::Client;

use super::failure::Failure;
use super::format::{Format, Shape, print_lines};
use super::session::Access;
use super::target::Place;
use crate::output::{self, Table};

/// Limit the rate, the tokens and the parallel calls of the whole cluster, or of each tenant
#[derive(Debug, Args)]
#[command(
    args_conflicts_with_subcommands = true,
    after_help = "A call must pass all caps that apply to it, and waits until it can.\n\nExamples:\n  \
    crane caps put smart --on model:smart --rate 500/1m --tokens 400000/1m\n  \
    crane caps put crm --on 'crm.*' --per tenant --parallel 5\n  crane caps\n  crane caps delete crm"
)]
pub(super) struct Arguments {
    #[command(subcommand)]
    command: Option<Command>,

    #[command(flatten)]
    list: List,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Store a cap, in place of the one with this name
    Put(Put),
    /// List the caps with their present use (the default)
    List(List),
    /// Show one cap
    Show(One),
    /// Delete a cap; the calls that wait for it go on
    Delete(One),
}

#[derive(Debug, Args)]
struct Put {
    #[command(flatten)]
    one: One,

    /// What it applies to: a tool, model:NAME, http:HOST or runs; * stands for any characters. May be repeated
    #[arg(long, value_name = "TARGET", required = true, value_delimiter = ',')]
    on: Vec<String>,

    /// One limit for all calls, or one for each tenant [default: cluster]
    #[arg(long, value_name = "SCOPE", value_parser = ["cluster", "tenant"])]
    per: Option<String>,

    /// How many calls may run at once
    #[arg(long, value_name = "N")]
    parallel: Option<u64>,

    /// How many calls may start in a period, such as 500/1m
    #[arg(long, value_name = "N/PERIOD")]
    rate: Option<String>,

    /// How many calls may start at once [default: a second's worth of the rate]
    #[arg(long, value_name = "N")]
    burst: Option<u64>,

    /// How many tokens models may use in a period, such as 400000/1m
    #[arg(long, value_name = "N/PERIOD")]
    tokens: Option<String>,

    /// How many tokens may be used at once [default: a second's worth]
    #[arg(long, value_name = "N")]
    token_burst: Option<u64>,
}

#[derive(Debug, Args)]
struct List {
    /// How to print it
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value_t)]
    output: Format,

    #[command(flatten)]
    place: Place,
}

#[derive(Debug, Args)]
struct One {
    /// The name of the cap
    #[arg(value_name = "NAME")]
    name: String,

    /// How to print it
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value_t)]
    output: Shape,

    #[command(flatten)]
    place: Place,
}

/// Executes one of the commands.
pub(super) async fn run(arguments: Arguments) -> Result<u8, Failure> {
    match arguments.command.unwrap_or(Command::List(arguments.list)) {
        Command::Put(arguments) => put(arguments).await?,
        Command::List(arguments) => list(arguments).await?,
        Command::Show(one) => show(one).await?,
        Command::Delete(one) => delete(one).await?,
    }
    Ok(0)
}

async fn put(arguments: Put) -> Result<(), Failure> {
    let settings = CapSettings {
        on: arguments.on,
        per: arguments.per,
        parallel: arguments.parallel,
        rate: arguments.rate,
        burst: arguments.burst,
        tokens: arguments.tokens,
        token_burst: arguments.token_burst,
    };
    let (name, target) = (&arguments.one.name, arguments.one.place.find()?);
    let put = async |client: &Client| client.put_cap(name, &settings).await;
    let cap = target.call(Access::Create, put).await?;
    match arguments.one.output {
        Shape::Json => output::print_json(&cap)?,
        Shape::Text => {
            let (limits, on, per) = (limits(&cap), cap.on.join(", "), &cap.per);
            output::print(&format!("stored cap {name} on {on}, per {per}: {limits}"))?;
        }
    }
    Ok(())
}

async fn list(arguments: List) -> Result<(), Failure> {
    let target = arguments.place.find()?;
    let caps = target.call(Access::Read, Client::caps).await?;
    match arguments.output {
        Format::Table | Format::Ids if caps.is_empty() => output::note("no caps found"),
        Format::Table => print_table(&caps, target.is_local())?,
        Format::Json => output::print_json(&caps)?,
        Format::Ids => print_lines(caps.into_iter().map(|cap| cap.name))?,
    }
    Ok(())
}

async fn show(one: One) -> Result<(), Failure> {
    let target = one.place.find()?;
    let read = async |client: &Client| client.cap(&one.name).await;
    let cap = target.call(Access::Read, read).await?;
    match one.output {
        Shape::Json => Ok(output::print_json(&cap)?),
        Shape::Text => print_table(&[cap], target.is_local()),
    }
}

async fn delete(one: One) -> Result<(), Failure> {
    let (name, target) = (&one.name, one.place.find()?);
    let delete = async |client: &Client| client.delete_cap(name).await;
    target.call(Access::Read, delete).await?;
    match one.output {
        Shape::Json => output::print_json(&serde_json::json!({ "name": name }))?,
        Shape::Text => output::print(&format!("deleted cap {name}"))?,
    }
    Ok(())
}

fn print_table(caps: &[Cap], is_local: bool) -> Result<(), Failure> {
    let mut table = Table::new(["CAP", "ON", "PER", "LIMITS", "RUNNING", "TENANTS WAITING"]);
    let count = |count: Option<u64>| count.map_or_else(|| "?".to_owned(), |n| n.to_string());
    for cap in caps {
        table.row([
            cap.name.clone(),
            cap.on.join(", "),
            cap.per.clone(),
            limits(cap),
            count(cap.running),
            count(cap.waiting_tenants),
        ]);
    }
    output::print(&table.render())?;
    match caps.iter().find_map(|cap| cap.owner.as_deref()) {
        _ if is_local => {}
        Some(owner) => output::note(&format!("node {owner} owns the caps")),
        None => output::note(
            "warning: the node that owns the caps does not respond, so calls under caps wait; see `crane cluster status`",
        ),
    }
    Ok(())
}

fn limits(cap: &Cap) -> String {
    let with_burst = |what: &str, rate: &Option<String>, burst: Option<u64>| {
        let burst = burst.map_or_else(String::new, |burst| format!(" (burst {burst})"));
        rate.as_ref().map(|rate| format!("{what} {rate}{burst}"))
    };
    let limits = [
        cap.parallel.map(|most| format!("parallel {most}")),
        with_burst("rate", &cap.rate, cap.burst),
        with_burst("tokens", &cap.tokens, cap.token_burst),
    ];
    let limits: Vec<String> = limits.into_iter().flatten().collect();
    limits.join(", ")
}
