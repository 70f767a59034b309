//! The command line: what a user may type, and the exit codes.
//!
//! ```text
//!   arguments ──> Cli ──> a command's module ──> exit code
//!                              └── target: a client of a server, or of a node in this process (session)
//! ```
//!
//! | code | means |
//! |---|---|
//! | 0 | success; for a run: completed |
//! | 1 | the command failed; for a run: failed or cancelled |
//! | 2 | wrong usage, or an invalid plan, input or prompt |
//! | 65 | `crane serve` does not start because its store is damaged |
//! | 70 | the store failed; everything acknowledged is durable, start again to continue |
//! | 130 | interrupted; accepted runs can be resumed |

mod attach;
mod bench;
mod blocking;
mod caps;
mod check;
mod cluster;
mod completions;
mod config;
mod endpoint;
mod erase;
mod eval;
mod failure;
mod files;
mod folder;
mod format;
mod health;
mod help;
mod hooks;
mod interrupt;
mod launch;
mod mcp;
mod models;
mod place;
mod plan;
mod plans;
mod remote;
mod request;
mod run;
mod runs;
mod schedules;
mod screen;
mod serve;
mod session;
mod stats;
mod store;
mod subscriptions;
mod supervised;
mod target;
mod tenants;
mod thread_name;
mod threads;
mod tools;
mod top;
mod waits;
mod watch;
mod work;
mod workers;

use std::ffi::OsString;
use std::process::ExitCode;
use std::sync::LazyLock;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};

use crate::telemetry::DEFAULT_FILTER;
use crate::{commit, output, process, telemetry};
use blocking::{block_on, block_on_one_thread};
use failure::Failure;
use place::LOG_VARIABLE;

/// Version and commit.
static VERSION: LazyLock<String> =
    LazyLock::new(|| format!("{} (commit {})", env!("CARGO_PKG_VERSION"), commit::get()));

/// A durable runtime for AI-agent runs.
///
/// A run executes a workflow, which is a function in Python or TypeScript, or a plan in YAML. Every finished
/// step is saved to disk, and after a crash the run resumes where it left off.
#[derive(Debug, Parser)]
#[command(name = "crane", version = VERSION.as_str(), propagate_version = true)]
#[command(subcommand_required = true, arg_required_else_help = true)]
struct Cli {
    /// What to log to standard error, such as `info,crane_actors=debug` [default: warnings]
    #[arg(long, global = true, env = LOG_VARIABLE, value_name = "FILTER")]
    log: Option<String>,

    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Start a node, with its web console and HTTP API
    Serve(serve::Arguments),
    /// Run a workflow, a plan or a prompt, with a live view, and print its result
    Run(run::Arguments),
    /// List, show and change runs
    #[command(subcommand)]
    Runs(runs::Command),
    /// Check before a deployment that the open runs would continue with the new code
    Rehearse(Box<eval::Rehearse>),
    /// List and read threads, stop their turns, replace their state
    #[command(subcommand)]
    Threads(threads::Command),
    /// Replay recorded runs with a new plan, model or code, and see what gets better
    #[command(subcommand)]
    Eval(eval::Command),
    /// Watch runs, nodes and breakers on one screen
    Top(top::Arguments),
    /// Count runs, with their durations, tokens, costs and scores
    Stats(stats::Arguments),
    /// List the steps that wait for an approval, an answer or a signal
    Waits(waits::Arguments),
    /// List and try language models
    Models(models::Arguments),
    /// List, show and try tools, and force their circuit breakers
    #[command(subcommand)]
    Tools(tools::Command),
    /// Limit the rate, the tokens and the parallel calls of the cluster or of each tenant
    Caps(caps::Arguments),
    /// Serve a tool of your own: start a command for each of its tasks
    Work(work::Arguments),
    /// List the workers that are connected
    Workers(workers::Arguments),
    /// Internal: kill the child processes of a Crane that has ended
    #[command(hide = true)]
    Guard,
    /// Internal: give a script of an SDK the node of its data directory
    #[command(hide = true)]
    Attach(attach::Arguments),
    /// Serve runs and stored plans to an MCP client on standard input and output
    Mcp(mcp::Arguments),
    /// Show a cluster, add and remove its nodes
    #[command(subcommand)]
    Cluster(cluster::Command),
    /// Shut a node down
    #[command(subcommand)]
    Node(cluster::NodeCommand),
    /// Back up and restore the store, recover a cluster
    #[command(subcommand)]
    Store(store::Command),
    /// Check and draw a plan, which is a list of steps in YAML
    #[command(subcommand)]
    Plan(plan::Command),
    /// Store plans under a name, run, list, show and delete them
    #[command(subcommand)]
    Plans(plans::Command),
    /// List, pause, resume and run the schedules of stored plans and workflows
    Schedules(schedules::Arguments),
    /// Try the hook of a stored plan or a workflow, and list refused webhooks
    #[command(subcommand)]
    Hooks(hooks::Command),
    /// Be notified when runs end or ask a person
    Subscriptions(subscriptions::Arguments),
    /// List tenants with their load and costs, and set their weights
    Tenants(tenants::Arguments),
    /// Upload and download files
    #[command(subcommand)]
    Files(files::Command),
    /// Verify stored runs
    Check(check::Arguments),
    /// Check and show the configuration, create tokens
    #[command(subcommand)]
    Config(config::Command),
    /// Check whether a node is ready
    Health(health::Arguments),
    /// Measure throughput and latency, in this process or of a server
    Bench(bench::Arguments),
    /// Print a completion script for a shell
    Completions(completions::Arguments),
}

/// Executes a command line (the program's name first) and returns the exit code.
pub fn main(arguments: impl IntoIterator<Item = OsString>) -> ExitCode {
    let mut cli = match parse(arguments) {
        Ok(cli) => cli,
        Err(error) => {
            // Help and version go to standard output; a closed pipe there is not an error.
            let _ = error.print();
            return ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(1));
        }
    };
    process::HAS_GUARD.store(true, std::sync::atomic::Ordering::Relaxed);
    // An empty variable counts as unset.
    cli.log = cli.log.filter(|filter| !filter.is_empty());
    if let Err(error) = start_logging(&cli) {
        let origin = place::log_origin(cli.log.as_deref().unwrap_or_default());
        output::note(&format!("error: {origin}: {error}"));
        return ExitCode::from(failure::USAGE);
    }
    match carry_out(cli) {
        Ok(code) => ExitCode::from(code),
        Err(failure) => {
            if let Some(message) = failure.message() {
                output::note(&message);
            }
            ExitCode::from(failure.code())
        }
    }
}

fn parse(arguments: impl IntoIterator<Item = OsString>) -> Result<Cli, clap::Error> {
    let mut program = help::grouped(Cli::command());
    let mut matches = program.try_get_matches_from_mut(arguments)?;
    Cli::from_arg_matches_mut(&mut matches).map_err(|error| error.format(&mut program))
}

/// Starts logging, except for a server: its configuration, which is read later, sets the log up.
fn start_logging(cli: &Cli) -> Result<(), telemetry::Error> {
    // The live view reports failed undos, unknown outcomes and held runs.
    let quiet = format!("{DEFAULT_FILTER},crane_actors::undo=error,crane_actors::incident=error");
    let default = match cli.command {
        Command::Serve(_) => return Ok(()),
        // `--log` is one of the settings that this command checks.
        Command::Config(_) => return telemetry::start(DEFAULT_FILTER, telemetry::Format::Auto),
        // A user who forces a breaker needs no warning that it changed.
        Command::Tools(_) | Command::Models(_) => "error",
        _ => quiet.as_str(),
    };
    let filter = cli.log.as_deref().unwrap_or(default);
    telemetry::start(filter, telemetry::Format::Auto)
}

fn carry_out(cli: Cli) -> Result<u8, Failure> {
    match cli.command {
        Command::Serve(arguments) => block_on(serve::run(arguments, cli.log)),
        Command::Run(arguments) => block_on(run::run(arguments)),
        Command::Runs(command) => block_on(runs::run(command)),
        Command::Rehearse(arguments) => block_on(arguments.run()),
        Command::Threads(command) => block_on(threads::run(command)),
        Command::Eval(command) => block_on(eval::run(command)),
        Command::Top(arguments) => block_on(top::run(arguments)),
        Command::Stats(arguments) => block_on(stats::run(arguments)),
        Command::Waits(arguments) => block_on(waits::run(arguments)),
        Command::Models(arguments) => block_on(models::run(arguments)),
        Command::Tools(command) => block_on(tools::run(command)),
        Command::Caps(arguments) => block_on(caps::run(arguments)),
        Command::Work(arguments) => block_on(work::run(arguments)),
        Command::Workers(arguments) => block_on(workers::run(arguments)),
        Command::Guard => block_on_one_thread(async { Ok(process::guard().await.map(|()| 0)?) }),
        Command::Attach(arguments) => attach::run(&arguments),
        Command::Mcp(arguments) => block_on(mcp::run(arguments)),
        Command::Cluster(command) => block_on(cluster::run(command)),
        Command::Node(command) => block_on(cluster::run_node(command)),
        Command::Store(command) => store::run(command),
        Command::Plan(command) => plan::run(&command),
        Command::Schedules(arguments) => block_on(schedules::run(arguments)),
        Command::Hooks(command) => block_on(hooks::run(command)),
        Command::Subscriptions(arguments) => block_on(subscriptions::run(arguments)),
        Command::Plans(command) => block_on(plans::run(command)),
        Command::Tenants(arguments) => block_on(tenants::run(arguments)),
        Command::Files(command) => block_on(files::run(command)),
        Command::Config(command) => config::run(&command, cli.log.as_deref()),
        Command::Health(arguments) => block_on_one_thread(health::run(arguments)),
        Command::Check(arguments) => block_on_one_thread(check::run(arguments)),
        Command::Bench(arguments) => bench::run(&arguments),
        Command::Completions(arguments) => completions::run(&arguments),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }
}
