//! `crane tools`: lists and shows tools, calls one outside of any run, and forces their breakers.

pub(super) mod reset;
mod show;

use clap::{Args, Subcommand};
use crane_api_types::{ErrorType, OrderedState, Tool};
use crane_client::{Client, Error};
use crane_core::breaker::{Mode, State};
use crane_core::number;
use serde_json::Value;

use self::reset::ResetEffect;
use super::failure::{FAILED, Failure};
use super::format::{Format, Shape, host_of, print_lines};
use super::place::quoted_word;
use super::session::Access;
use super::target::{Place, Target};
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
    /// List the tools and workflows with their breakers and pauses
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
        Command::Open(arguments) => force(arguments, OrderedState::Open).await,
        Command::Close(arguments) => force(arguments, OrderedState::Closed).await,
        Command::Reset(arguments) => force(arguments, OrderedState::Auto).await,
    }
}

/// Finds the target of a command that shows tools. If nothing is stored there, it may note that no running node was
/// asked.
fn find(place: &Place) -> Result<Target, Failure> {
    let target = place.find()?;
    if target.is_empty()? {
        target.note_no_node();
    }
    Ok(target)
}

async fn list(arguments: List) -> Result<u8, Failure> {
    let target = find(&arguments.place)?;
    match arguments.output {
        Format::Table => {
            let tools = target.call(Access::Inspect, Client::tools).await?;
            output::print(&show::list(&tools))?;
        }
        Format::Json => {
            let tools = target.call(Access::Inspect, Client::tools_json).await?;
            output::print_json(&tools)?;
        }
        Format::Ids => {
            let tools = target.call(Access::Inspect, Client::tools).await?;
            print_lines(tools.into_iter().map(|tool| tool.name))?;
        }
    }
    Ok(0)
}

/// Sends requests about the tool `name`. For an unknown tool the failure lists the known ones.
async fn about<T>(
    name: &str,
    target: &Target,
    access: Access,
    requests: impl AsyncFnOnce(&Client) -> Result<T, Error>,
) -> Result<T, Failure> {
    let response = target.open(access, async |connection| {
        match requests(&connection.client).await {
            Err(error) if error.is(ErrorType::ToolNotFound) => {
                let tools = connection.client.tools().await?.into_iter();
                let names = Vec::from_iter(tools.map(|tool| tool.name)).join(", ");
                Err(Failure::failed(format!(
                    "unknown tool {name:?}; the tools are {names}"
                )))
            }
            response => Ok(response?),
        }
    });
    response.await
}

async fn show(
    Show {
        name,
        output: shape,
        place,
    }: Show,
) -> Result<u8, Failure> {
    let target = find(&place)?;
    let read = about(&name, &target, Access::Inspect, async |client| {
        let tool = client.tool_with_json(&name).await?;
        // A request that fails only leaves the name of the node out.
        let cluster = match shape {
            Shape::Text => client.cluster().await.ok(),
            Shape::Json => None,
        };
        Ok((tool, cluster.filter(|cluster| cluster.members.len() > 1)))
    });
    let ((tool, json), cluster) = read.await?;
    match shape {
        Shape::Json => output::print_json(&json)?,
        Shape::Text => {
            let node = cluster.map(|cluster| cluster.node);
            let outage = json["outage"].as_str();
            output::print(&show::describe(&tool, outage, node.as_deref()))?;
            for hint in hints(&tool) {
                output::note(&format!("hint: {hint}{}", target.option()));
            }
        }
    }
    Ok(0)
}

/// How to list and change the runs that a breaker or a pause of the tool holds up, and how to end a pause.
fn hints(tool: &Tool) -> Vec<String> {
    let name = quoted_word(&tool.name);
    let hosts = tool.origins.iter();
    let hosts =
        hosts.filter(|host| host.breaker.state != State::Closed || host.paused_until.is_some());
    // Unlike `--waiting-for`, this filter also finds a run while one of its attempts is running.
    let selections = hosts.map(|host| {
        let host = host_of(&host.origin);
        let text = quoted_word(format_args!("//{host}/"));
        let filter = format!("--status running,waiting --text {text}");
        (format!("call {host}"), filter)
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

async fn call(arguments: Call) -> Result<u8, Failure> {
    let (name, shape, target) = (&arguments.name, arguments.output, arguments.place.find()?);
    let is_stateful = || {
        let mut specs = crane_tools::standard(Default::default())
            .into_iter()
            .map(|tool| tool.spec());
        specs.any(|spec| spec.stateful && spec.name.as_str() == name)
    };
    // A call of the calculator must not create a data directory.
    let access = match target.is_empty()? && is_stateful() {
        true => Access::Create,
        false => Access::Inspect,
    };
    let request = async |client: &Client| client.try_tool(name, &arguments.input).await;
    let tried = about(name, &target, access, request).await?;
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

async fn force(arguments: Force, state: OrderedState) -> Result<u8, Failure> {
    let (name, target) = (&arguments.name, arguments.place.find()?);
    let forced = about(name, &target, Access::Create, async |client| {
        let effect = match state {
            OrderedState::Auto => Some(ResetEffect::on_tool(
                &client.tool(name).await?,
                &client.models().await?,
            )),
            OrderedState::Open | OrderedState::Closed => None,
        };
        client.force_breaker(name, state).await?;
        Ok((client.tool(name).await?, effect))
    });
    let (tool, effect) = forced.await?;
    match (arguments.output, effect) {
        (Shape::Json, _) => output::print_json(&tool)?,
        (Shape::Text, Some(effect)) => effect.print(name, &target)?,
        (Shape::Text, None) => {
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
