//! `crane schedules`: lists, shows, pauses, resumes and runs the schedules of stored plans.

use clap::{Args, Subcommand};
use crane_actors::submit::Request;
use crane_api_types::{PlanRun, Schedule};
use crane_client::Client;
use crane_core::{RunStatus, Seq};

use super::failure::Failure;
use super::format::{Format, Shape};
use super::place::Data;
use super::remote::{Found, Place, attend};
use super::screen::Screen;
use super::supervised::WorkOptions;
use super::{door, request, session, watch};
use crate::config::LOCAL_NAME;
use crate::live::{Live, harmless};
use crate::node::Node;
use crate::output::{self, Table};
use crate::plan_view;

/// List, pause, resume and run the schedules of stored plans
#[derive(Debug, Args)]
#[command(
    args_conflicts_with_subcommands = true,
    after_help = "A stored plan with `schedule` ticks while `crane serve` runs. The list counts only \
    ticks, not the runs that `crane schedules run` starts.\n\nExamples:\n  \
    crane plans put nightly examples/nightly.yaml\n  crane schedules\n  crane schedules pause nightly"
)]
pub(super) struct Arguments {
    #[command(subcommand)]
    command: Option<Command>,

    #[command(flatten)]
    list: List,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// List the schedules (the default)
    List(List),
    /// Show a schedule with its next and its skipped ticks, and the outcome of its last run
    Show(One),
    /// Pause a schedule; its active runs continue
    Pause(One),
    /// Resume a schedule with its next tick
    Resume(One),
    /// Run the plan now, if its `overlap` allows it. With a server this prints the run's id, otherwise its result
    Run(One),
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
    /// The stored plan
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
        Command::List(arguments) => list(arguments).await,
        Command::Show(one) => show(one, None).await,
        Command::Pause(one) => show(one, Some(true)).await,
        Command::Resume(one) => show(one, Some(false)).await,
        Command::Run(one) => Box::pin(run_now(one)).await,
    }
}

async fn list(arguments: List) -> Result<u8, Failure> {
    let here = async |node: &Node| {
        let states = node
            .runtime()
            .schedules(None, usize::MAX)
            .await?
            .into_iter();
        states
            .map(|state| Ok(plan_view::schedule(state, node.runtime())?))
            .collect()
    };
    let schedules: Vec<Schedule> = match arguments.place.find()? {
        Found::Data(data) => session::with_existing(&data, here).await?,
        Found::Server(server) => attend(async { Ok(server.client.schedules().await?) }).await?,
    };
    match arguments.output {
        Format::Table | Format::Ids if schedules.is_empty() => output::note("no schedules found"),
        Format::Table => output::print(&table(&schedules))?,
        Format::Json => output::print_json(&schedules)?,
        Format::Ids => {
            output::print(&Vec::from_iter(schedules.into_iter().map(|one| one.name)).join("\n"))?
        }
    }
    Ok(0)
}

/// Prints a schedule, after setting whether it is `paused`.
async fn show(one: One, paused: Option<bool>) -> Result<u8, Failure> {
    let name = &one.name;
    let (schedule, last) = match one.place.find()? {
        Found::Data(data) => {
            session::with_existing(&data, async |node| read_here(node, name, paused).await).await?
        }
        Found::Server(server) => {
            attend(Box::pin(read_remote(&server.client, name, paused))).await?
        }
    };
    warn(&schedule);
    match one.output {
        Shape::Json => output::print_json(&schedule)?,
        Shape::Text => output::print(&describe(&schedule, last.as_deref()))?,
    }
    Ok(0)
}

/// Prints a warning if a schedule probably does not tick as its author expects.
pub(super) fn warn(schedule: &Schedule) {
    if let Some(warning) = schedule
        .cron
        .as_deref()
        .and_then(crane_core::schedule::cron_warning)
    {
        output::note(&format!("warning: schedule.cron: {warning}"));
    }
}

/// A schedule, and the outcome of its last run unless that cannot be read.
type WithOutcome = (Schedule, Option<String>);

async fn read_here(node: &Node, name: &str, paused: Option<bool>) -> Result<WithOutcome, Failure> {
    let runtime = node.runtime();
    if let Some(paused) = paused {
        runtime.pause_schedule(name, paused).await?;
    }
    let Some(stored) = runtime.stored_plan(name).await? else {
        return Err(Failure::failed(runtime.unknown_plan(name).await?));
    };
    let schedule = plan_view::summary(stored.head, runtime).await?.schedule;
    let schedule = schedule.ok_or_else(|| Failure::failed(plan_view::lacks_schedule(name)))?;
    let last = match schedule.last_run_id {
        Some(id) => runtime.load(id).await.ok().flatten(),
        None => None,
    };
    Ok((
        schedule,
        last.map(|run| outcome(run.status(), run.error.as_deref())),
    ))
}

async fn read_remote(
    client: &Client,
    name: &str,
    paused: Option<bool>,
) -> Result<WithOutcome, Failure> {
    let schedule = match paused {
        Some(paused) => Some(client.pause_schedule(name, paused).await?),
        None => client.plan(name).await?.schedule,
    };
    let schedule = schedule.ok_or_else(|| Failure::failed(plan_view::lacks_schedule(name)))?;
    let last = match schedule.last_run_id {
        Some(id) => client.run(id).await.ok(),
        None => None,
    };
    Ok((
        schedule,
        last.map(|run| outcome(run.status, run.error.as_deref())),
    ))
}

fn outcome(status: RunStatus, error: Option<&str>) -> String {
    match error {
        Some(error) => format!("{}: {}", status.as_str(), harmless(error)),
        None => status.as_str().to_owned(),
    }
}

async fn run_now(one: One) -> Result<u8, Failure> {
    let server = match one.place.find()? {
        Found::Data(data) => return Box::pin(run_here(&one.name, &data, one.output)).await,
        Found::Server(server) => server,
    };
    let run = attend(async {
        Ok(server
            .client
            .run_plan(&one.name, &PlanRun::default())
            .await?)
    })
    .await?;
    match one.output {
        Shape::Json => output::print_json(&run)?,
        Shape::Text => output::print(&run.run_id.to_string())?,
    }
    Ok(0)
}

async fn run_here(name: &str, data: &Data, shape: Shape) -> Result<u8, Failure> {
    let run = session::with_workers(data, &WorkOptions::default(), async |node, workers| {
        let runtime = node.runtime();
        let mut request = Request {
            stored_plan: Some(runtime.named_plan(name).await?),
            by: door::user(),
            ..Request::default()
        };
        runtime.trigger(name, &mut request).await?;
        workers.wait_for_tools(node, &request).await;
        let submitted = runtime.submit(request, false).await;
        let id = submitted
            .map_err(|error| request::refused(error, None))?
            .run
            .id;
        let screen = Screen::new(Live::of_one());
        Box::pin(screen.attend(node, data, watch::to_the_end(node, id, Seq(0), &screen))).await
    })
    .await?;
    watch::report(&run, LOCAL_NAME, shape, &data.option())
}

fn table(schedules: &[Schedule]) -> String {
    let mut table = Table::new([
        "SCHEDULE",
        "WHEN",
        "NEXT",
        "LAST TICK",
        "TICKS RUN",
        "SKIPPED",
    ]);
    for schedule in schedules {
        table.row([
            schedule.name.clone(),
            when(schedule),
            if schedule.paused {
                "paused".to_owned()
            } else {
                schedule.next_ticks.first().cloned().unwrap_or_default()
            },
            schedule.last_tick.as_deref().unwrap_or("-").to_owned(),
            schedule.started_total.to_string(),
            schedule.skipped_total.to_string(),
        ]);
    }
    table.render()
}

fn when(schedule: &Schedule) -> String {
    match &schedule.cron {
        Some(cron) => format!("{cron} ({})", schedule.timezone),
        None => format!("every {}", schedule.every.as_deref().unwrap_or_default()),
    }
}

/// One schedule as text, with the outcome of its last run.
pub(super) fn describe(schedule: &Schedule, outcome: Option<&str>) -> String {
    let Schedule {
        name,
        overlap,
        catch_up,
        started_total,
        skipped_total,
        ..
    } = schedule;
    let next = if schedule.paused {
        "paused".to_owned()
    } else {
        schedule.next_ticks.join("\n          ")
    };
    let mut lines = vec![
        format!("schedule  {name}"),
        format!("when      {}", when(schedule)),
        format!("rules     overlap: {overlap}, catch_up: {catch_up}"),
        format!("next      {next}"),
        format!("ticks     {started_total} started, {skipped_total} skipped"),
    ];
    let last = schedule.last_tick.as_ref().zip(schedule.last_run_id);
    lines.extend(last.map(|(tick, run)| format!("last      {tick}  run {run}")));
    lines.extend(outcome.map(|outcome| format!("          {outcome}")));
    lines.extend(
        schedule
            .skipped
            .iter()
            .map(|skip| format!("skipped   {}  {}: {}", skip.at, skip.reason, skip.detail)),
    );
    lines.join("\n")
}
