//! `crane tools`: lists and shows tools, calls one outside of any run, and forces their breakers.
//!
//! A data directory and a server return the same description of a tool; `show` turns it into text.

pub(super) mod local;
mod remote;
pub(super) mod reset;
mod show;

use clap::{Args, Subcommand};
use crane_api_types::Tool;
use crane_core::breaker::{Mode, State};
use crane_core::number;
use serde_json::Value;

use super::failure::{FAILED, Failure};
use super::format::{Format, Shape};
use super::place::quoted_word;
use super::remote::{Found, Place};
use crate::output;

/// Most hosts for which `show` prints a hint.
const HINTED_HOSTS: usize = 3;

/// List, show and try tools, and force their circuit breakers
#[derive(Debug, Subcommand)]
#[command(
    after_help = "Examples:\n  crane tools list --server http://127.0.0.1:8080\n  \
    crane tools call calculator --input '{\"expression\": \"6 * 7\"}'\n  \
    crane tools open http --server http://127.0.0.1:8080"
)]
pub(super) enum Command {
    /// List the tools with their breakers and pauses
    List(List),
    /// Show a tool: its input, its limits and its breaker
    Show(Show),
    /// Call a tool once, outside of any run
    Call(Call),
    /// Force a tool's breaker open: no calls are allowed
    Open(Force),
    /// Force a tool's breaker closed: all calls are allowed
    Close(Force),
    /// Let a tool's breaker follow its own rules again, and end its pauses after a 429
    Reset(Force),
}

#[derive(Debug, Args)]
pub(super) struct List {
    /// How to print it
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value_t)]
    output: Format,

    #[command(flatten)]
    place: Place,
}

#[derive(Debug, Args)]
pub(super) struct Show {
    /// The tool
    #[arg(value_name = "NAME")]
    name: String,

    /// How to print it
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value_t)]
    output: Shape,

    #[command(flatten)]
    place: Place,
}

#[derive(Debug, Args)]
pub(super) struct Call {
    /// The tool
    #[arg(value_name = "NAME")]
    name: String,

    /// The tool's input
    #[arg(long, value_name = "JSON", value_parser = json)]
    input: Value,

    /// `json` prints success, output, error and time; `text` prints only the output
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value_t)]
    output: Shape,

    #[command(flatten)]
    place: Place,
}

#[derive(Debug, Args)]
pub(super) struct Force {
    /// The tool
    #[arg(value_name = "NAME")]
    name: String,

    /// How to print the tool's state
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value_t)]
    output: Shape,

    #[command(flatten)]
    place: Place,
}

/// JSON in which a number that would lose digits stays a string.
fn json(text: &str) -> Result<Value, String> {
    number::read_exact(text).map_err(|error| format!("invalid JSON: {error}"))
}

/// Executes one of the commands.
pub(super) async fn run(command: Command) -> Result<u8, Failure> {
    match command {
        Command::List(arguments) => list(arguments).await,
        Command::Show(arguments) => show(arguments).await,
        Command::Call(arguments) => call(arguments).await,
        Command::Open(arguments) => force(arguments, Mode::ForcedOpen).await,
        Command::Close(arguments) => force(arguments, Mode::ForcedClosed).await,
        Command::Reset(arguments) => force(arguments, Mode::Auto).await,
    }
}

async fn list(arguments: List) -> Result<u8, Failure> {
    let tools = match arguments.place.find()? {
        Found::Data(data) => {
            local::note_if_new(&data)?;
            local::views(&data).await?
        }
        Found::Server(server) => remote::views(&server.client).await?,
    };
    match arguments.output {
        Format::Table => output::print(&show::list(&tools))?,
        Format::Json => output::print_json(&tools)?,
        Format::Ids => output::print(&names(&tools).join("\n"))?,
    }
    Ok(0)
}

/// The tools of a data directory or a server.
pub(super) async fn all(place: Place) -> Result<Vec<crane_api_types::Tool>, Failure> {
    match place.find()? {
        Found::Data(data) => local::views(&data).await,
        Found::Server(server) => remote::views(&server.client).await,
    }
}

async fn show(arguments: Show) -> Result<u8, Failure> {
    let name = &arguments.name;
    let (tool, node, option) = match arguments.place.find()? {
        Found::Data(data) => {
            local::note_if_new(&data)?;
            (local::view(name, &data).await?, None, data.option())
        }
        Found::Server(server) => {
            let tool = remote::view(name, &server.client).await?;
            let node = match arguments.output {
                Shape::Text => remote::node_in_cluster(&server.client).await?,
                Shape::Json => None,
            };
            (tool, node, server.option)
        }
    };
    let code = print_tool(&tool, node.as_deref(), arguments.output)?;
    if matches!(arguments.output, Shape::Text) {
        for hint in hints(&tool) {
            output::note(&format!("hint: {hint}{option}"));
        }
    }
    Ok(code)
}

/// How to list and change the runs that a breaker or a pause of the tool holds up, and how to end a pause.
fn hints(tool: &Tool) -> Vec<String> {
    let name = quoted_word(&tool.name);
    let hosts = tool.origins.iter();
    let hosts =
        hosts.filter(|host| host.breaker.state != State::Closed || host.paused_until.is_some());
    // Unlike `--waiting-for`, this also finds a run in the moment in which it runs.
    let selections = hosts.filter_map(|host| {
        let (_, host) = host.origin.split_once("://")?;
        let text = quoted_word(format_args!("//{host}/"));
        let filter = format!("--status running,waiting --text {text}");
        Some((format!("call {host}"), filter))
    });
    let mut selections: Vec<(String, String)> = selections.take(HINTED_HOSTS).collect();
    let is_of_hosts = !selections.is_empty() && tool.breaker.mode != Mode::ForcedOpen;
    if !is_of_hosts && tool.breaker.state != State::Closed {
        let filter = format!("--waiting-for breaker --tool {name}");
        selections = vec![(format!("use {name} and wait for a breaker"), filter)];
    }
    let hints = selections.into_iter().flat_map(|(runs, filter)| {
        [
            format!("to list the runs that {runs}: crane runs list {filter}"),
            format!("to pause or cancel them: crane runs bulk pause --preview {filter}"),
        ]
    });
    let is_paused = tool.paused_until.is_some();
    let reset = is_paused.then(|| format!("to end the pause: crane tools reset {name}"));
    hints.chain(reset).collect()
}

fn print_tool(tool: &Tool, node: Option<&str>, shape: Shape) -> Result<u8, Failure> {
    match shape {
        Shape::Json => output::print_json(tool)?,
        Shape::Text => output::print(&show::describe(tool, node))?,
    }
    Ok(0)
}

fn names(tools: &[Tool]) -> Vec<&str> {
    tools.iter().map(|tool| tool.name.as_str()).collect()
}

fn not_found(name: &str, tools: &[Tool]) -> Failure {
    let names = names(tools).join(", ");
    Failure::failed(format!("unknown tool {name:?}; the tools are {names}"))
}

async fn call(arguments: Call) -> Result<u8, Failure> {
    let Call {
        name,
        input,
        place,
        output: shape,
    } = arguments;
    let tried = match place.find()? {
        Found::Data(data) => local::call(&name, input, &data).await?,
        Found::Server(server) => remote::call(&name, &input, &server.client).await?,
    };
    match (shape, tried.success) {
        (Shape::Json, _) => output::print_json(&tried)?,
        (Shape::Text, true) => output::print_json(&tried.output)?,
        (Shape::Text, false) => {
            let error = tried.error.unwrap_or_default();
            output::note(&format!("error: {error}"));
        }
    }
    Ok(if tried.success { 0 } else { FAILED })
}

async fn force(arguments: Force, mode: Mode) -> Result<u8, Failure> {
    let Force {
        name,
        place,
        output: shape,
    } = arguments;
    let found = place.find()?;
    let (tool, effect) = match &found {
        Found::Data(data) => local::force(&name, mode, data).await?,
        Found::Server(server) => remote::force(&name, mode, &server.client).await?,
    };
    match shape {
        Shape::Json => output::print_json(&tool)?,
        Shape::Text if mode == Mode::Auto => effect.print(&name, &found)?,
        Shape::Text => {
            let state = show::breaker(&tool.breaker);
            output::print(&format!("the breaker of {name} is {state}"))?;
        }
    }
    Ok(0)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_shell_reads_the_host_of_a_hint_as_one_word() {
        let breaker =
            json!({"state": "open", "mode": "auto", "failures_in_a_row": 5, "transitions": []});
        let origin =
            json!({"origin": "http://a$(b);'c", "breaker": breaker, "running": 0, "waiting": 0});
        let tool = json!({
            "name": "http", "description": "", "input_schema": {}, "stateful": false, "idempotent": true,
            "timeout_ms": 1, "concurrency": 1, "breaker": breaker, "origins": [origin],
        });
        let hints = hints(&serde_json::from_value(tool).unwrap());
        assert_eq!(hints.len(), 2);
        for hint in hints {
            assert!(hint.ends_with(r" --text '//a$(b);'\''c/'"), "{hint}");
        }
    }
}
