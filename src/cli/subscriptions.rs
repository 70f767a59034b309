//! `crane subscriptions`: stores, lists, shows, tests and deletes subscriptions, and rotates their secrets.

use clap::{ArgGroup, Args, Subcommand};
use crane_api_types::{NewSubscription, Subscription};
use crane_client::Client;

use super::failure::Failure;
use super::format::{Format, Shape, print_lines};
use super::launch::{Launch, Started};
use super::request;
use super::session::Access;
use super::target::Place;
use crate::live::harmless;
use crate::output::{self, Table};

/// Be notified when runs end or ask a person
#[derive(Debug, Args)]
#[command(
    args_conflicts_with_subcommands = true,
    after_help = "Each delivery is a run that only the label `subscription` lists.\n\nExamples:\n  \
    crane subscriptions put shop --url https://shop.example/crane --event run.failed,wait.opened\n  \
    crane subscriptions test shop\n  crane runs list --label subscription=shop\n  \
    crane runs bulk retry --label subscription=shop --status failed"
)]
pub(super) struct Arguments {
    #[command(subcommand)]
    command: Option<Command>,

    #[command(flatten)]
    list: List,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Store a subscription, or replace and resume one. A new one with a URL prints its secret, once
    Put(Put),
    /// List the subscriptions (the default)
    List(List),
    /// Show a subscription
    Show(One),
    /// Send a test message, and wait for its delivery
    Test(One),
    /// Print a new secret; the old one signs as well for 24 hours
    Rotate(One),
    /// Delete a subscription; its unfinished deliveries fail at their next attempt
    Delete(One),
}

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("receiver").required(true).args(["url", "plan"])))]
struct Put {
    #[command(flatten)]
    one: One,

    /// Post the messages to this URL
    #[arg(long, value_name = "URL")]
    url: Option<String>,

    /// Start this stored plan or workflow with each message
    #[arg(long, value_name = "NAME")]
    plan: Option<String>,

    /// What to report, separated by commas: run.completed, run.failed, run.cancelled, run.outcome_unknown, wait.opened,
    /// wait.closed, outcome.asked, outcome.settled
    #[arg(
        long = "event",
        alias = "events",
        value_name = "EVENT",
        value_delimiter = ',',
        required = true
    )]
    events: Vec<String>,

    /// Only runs with this label; if repeated, runs that have all of them
    #[arg(long = "label", value_name = "NAME=VALUE", value_parser = request::label)]
    labels: Vec<(String, String)>,

    /// Send each question with the link that answers it
    #[arg(long)]
    links: bool,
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
    /// The subscription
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
        Command::Put(arguments) => put(arguments).await,
        Command::List(arguments) => list(arguments).await,
        Command::Show(one) => show(one).await,
        Command::Test(one) => Box::pin(test(one)).await,
        Command::Rotate(one) => {
            let rotate = async |client: &Client| client.rotate_subscription(&one.name).await;
            let rotated = one.place.find()?.call(Access::Read, rotate).await?;
            report(rotated, one.output, "has a new secret")
        }
        Command::Delete(one) => {
            let delete = async |client: &Client| client.delete_subscription(&one.name).await;
            let deleted = one.place.find()?.call(Access::Read, delete).await?;
            report(deleted, one.output, "is deleted")
        }
    }
}

async fn put(arguments: Put) -> Result<u8, Failure> {
    let one = arguments.one;
    let new = NewSubscription {
        url: arguments.url,
        plan: arguments.plan,
        events: arguments.events,
        labels: request::labels(&arguments.labels)?,
        links: arguments.links,
    };
    let put = async |client: &Client| client.put_subscription(&one.name, &new).await;
    let stored = one.place.find()?.call(Access::Create, put).await?;
    report(stored, one.output, "is stored")
}

/// Says what has happened. In text, only a secret goes to the standard output, so that a script can keep it.
fn report(subscription: Subscription, shape: Shape, what: &str) -> Result<u8, Failure> {
    if matches!(shape, Shape::Json) {
        output::print_json(&subscription)?;
        return Ok(0);
    }
    let advice = match subscription.secret {
        Some(_) => "; keep its secret, which is not shown again",
        None => "",
    };
    output::note(&format!(
        "subscription {} {what}{advice}",
        subscription.name
    ));
    print_lines(subscription.secret)?;
    Ok(0)
}

async fn list(arguments: List) -> Result<u8, Failure> {
    let target = arguments.place.find()?;
    let all = target.call(Access::Read, Client::subscriptions).await?;
    match arguments.output {
        Format::Table | Format::Ids if all.is_empty() => output::note("no subscriptions found"),
        Format::Table => output::print(&table(&all))?,
        Format::Json => output::print_json(&all)?,
        Format::Ids => print_lines(all.into_iter().map(|one| one.name))?,
    }
    Ok(0)
}

async fn show(one: One) -> Result<u8, Failure> {
    let read = async |client: &Client| client.subscription(&one.name).await;
    let subscription = one.place.find()?.call(Access::Read, read).await?;
    match one.output {
        Shape::Json => output::print_json(&subscription)?,
        Shape::Text => output::print(&describe(&subscription))?,
    }
    Ok(0)
}

async fn test(one: One) -> Result<u8, Failure> {
    let target = one.place.find()?;
    let launch = Launch {
        shape: one.output,
        detach: false,
        is_verbose: false,
    };
    let launched = launch.run(&target, Access::Execute, async |connection| {
        let start = async || connection.client.test_subscription(&one.name).await;
        let run = connection.with_late_tools(start).await?;
        Ok(Started::new(run, false))
    });
    launched.await
}

fn table(all: &[Subscription]) -> String {
    let mut table = Table::new(["SUBSCRIPTION", "STATE", "EVENTS", "LABELS", "RECEIVER"]);
    for one in all {
        table.row([
            one.name.clone(),
            if one.paused { "paused" } else { "active" }.to_owned(),
            one.events.join(","),
            labels(one),
            receiver(one),
        ]);
    }
    table.render()
}

fn describe(one: &Subscription) -> String {
    let state = match &one.paused_reason {
        Some(reason) => format!("paused: {}; put it again to resume it", harmless(reason)),
        None => "active".to_owned(),
    };
    let mut lines = vec![
        format!("subscription  {}", one.name),
        format!("state         {state}"),
        format!("receiver      {}", receiver(one)),
        format!("events        {}", one.events.join(", ")),
        format!("labels        {}", labels(one)),
        format!("links         {}", if one.links { "yes" } else { "no" }),
    ];
    let old = one.old_secret_expires_at;
    lines.extend(old.map(|until| format!("old secret    signs until {until}")));
    lines.join("\n")
}

fn receiver(one: &Subscription) -> String {
    match (&one.url, &one.plan) {
        (Some(url), _) => harmless(url),
        (None, plan) => format!("plan {}", plan.as_deref().unwrap_or_default()),
    }
}

fn labels(one: &Subscription) -> String {
    let pairs = one.labels.iter();
    let pairs = Vec::from_iter(pairs.map(|(key, value)| format!("{key}={value}")));
    match pairs.is_empty() {
        true => "-".to_owned(),
        false => harmless(&pairs.join(",")),
    }
}
