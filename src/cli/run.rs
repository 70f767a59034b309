//! `crane run`: executes a plan or a prompt, or resumes unfinished runs.
//!
//! ```text
//!   arguments ──> Order ──┬── no server: a node in this process executes it       (here)
//!                         └── a server: it is submitted there and followed        (remote)
//!   --resume ──> the unfinished runs of a data directory                          (resume)
//!   crane plans run ──> an Order with the name of a stored plan                   (stored)
//! ```

mod plan_only;
mod remote;
mod resume;
mod stored;

use std::cell::Cell;
use std::path::{Path, PathBuf};

use clap::Args;
use crane_actors::submit::Request;
use crane_core::event::Labels;
use crane_core::{RunId, RunStatus, Seq};
use serde_json::Value;

use super::failure::Failure;
use super::format::Shape;
use super::place::Data;
use super::remote::{Found, Place};
use super::runs::Reference;
use super::screen::Screen;
use super::supervised::WorkOptions;
use super::{door, request, session, watch};
use crate::config::LOCAL_NAME;
use crate::live::Live;
use crate::node::Node;
use crate::output;
use crate::plan_file::Document;

pub(super) use stored::RunStored;

/// Execute a plan or a prompt, with a live view, and print its result
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  crane run examples/order.yaml --input price=3\n  \
    crane run --prompt \"calculate (10 + 5) * 2\"\n  crane run --resume\n  \
    crane run --work \"python shop.py\" plan.yaml\n  \
    crane run examples/order.yaml --server http://127.0.0.1:8080 --detach\n\n\
    To run a stored plan: crane plans run NAME\n\n\
    Exit codes: 0 completed, 1 failed or cancelled, 2 usage or invalid plan, \
    70 the store failed, 130 interrupted (resumable; on a server the run continues)"
)]
pub(super) struct Arguments {
    /// Plan file, YAML or JSON (`-` for standard input)
    #[arg(value_name = "PLAN")]
    plan: Option<PathBuf>,

    /// The goal in words, instead of a plan; without `[planner] model` only calculations and to-do lists
    #[arg(long, value_name = "TEXT", conflicts_with_all = ["plan", "resume"])]
    prompt: Option<String>,

    /// Print the plan for the prompt instead of running it
    #[arg(long, requires = "prompt", conflicts_with_all = ["plan", "resume", "detach", "key"])]
    plan_only: bool,

    /// Resume the unfinished runs of the data directory, or only this one (an id, its first
    /// characters, or `last`). With `-o json` it prints an array of runs
    #[arg(long, value_name = "ID", num_args = 0..=1,
        conflicts_with_all = ["plan", "inputs", "input_file", "labels", "key"])]
    resume: Option<Option<Reference>>,

    #[command(flatten)]
    options: StartOptions,
}

/// The options that `crane run` and `crane plans run` share.
#[derive(Debug, Args)]
struct StartOptions {
    /// A value of the run's input; replaces the plan's own. JSON if it parses, else a string.
    /// To pass a number as a string, quote it twice: `--input order='"4711"'`
    #[arg(long = "input", value_name = "NAME=VALUE", value_parser = request::named_value)]
    inputs: Vec<(String, Value)>,

    /// File with the run's input, a YAML or JSON object
    #[arg(long, value_name = "FILE")]
    input_file: Option<PathBuf>,

    /// A label, to find the run later with `crane runs list --label`
    #[arg(long = "label", value_name = "NAME=VALUE", value_parser = request::label)]
    labels: Vec<(String, String)>,

    /// An idempotency key of your choice. The same command with the same key follows the run that
    /// exists, and starts no second one; with another plan, input or label it fails. A stored plan counts
    /// by its name, so you get the old run even if the plan was replaced
    #[arg(long, value_name = "KEY", value_parser = request::key)]
    key: Option<String>,

    /// Show each step inside of loops as well, and not only how far the loops are
    #[arg(short, long)]
    verbose: bool,

    /// Submit the run to a server, print its id and exit
    #[arg(long)]
    detach: bool,

    /// `json` prints the whole run instead of its result
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value_t)]
    output: Shape,

    #[command(flatten)]
    work: WorkOptions,

    #[command(flatten)]
    place: Place,
}

impl StartOptions {
    /// Where the run goes. Fails if an option does not suit that place.
    fn find(&self) -> Result<Found, Failure> {
        let found = self.place.clone().find()?;
        match &found {
            Found::Data(_) if self.detach => return Err(detach_needs_a_server()),
            Found::Data(_) => {}
            Found::Server(server) => self.work.refuse_for(&server.client)?,
        }
        Ok(found)
    }

    /// An order with the input and the labels; the caller adds what to run.
    fn order(&self, found: &Found) -> Result<Order, Failure> {
        let limits = match found {
            Found::Data(data) => data.find()?.limits,
            Found::Server(_) => request::server_limits(),
        };
        Ok(Order {
            prompt: None,
            plan: None,
            plan_name: None,
            input: request::input(self.input_file.as_deref(), &self.inputs, &limits)?,
            labels: request::labels(&self.labels)?,
            key: self.key.clone(),
        })
    }

    /// Executes the order in this process, or submits it to the server.
    async fn start(&self, order: Order, found: &Found) -> Result<u8, Failure> {
        let (shape, is_verbose) = (self.output, self.verbose);
        match found {
            Found::Data(data) => Box::pin(here(order, data, &self.work, shape, is_verbose)).await,
            Found::Server(server) => {
                Box::pin(remote::start(order, server, self.detach, shape, is_verbose)).await
            }
        }
    }
}

/// What to run.
#[derive(Debug)]
struct Order {
    prompt: Option<String>,
    plan: Option<Document>,
    plan_name: Option<String>,
    input: Option<Value>,
    labels: Labels,
    key: Option<String>,
}

/// Executes the command.
pub(super) async fn run(arguments: Arguments) -> Result<u8, Failure> {
    let options = arguments.options;
    if let Some(id) = arguments.resume {
        let data = options.place.only_data(
            "--resume works on a data directory; a server resumes its runs automatically",
        )?;
        if options.detach {
            return Err(detach_needs_a_server());
        }
        return resume::resume(id, options.output, options.verbose, &data, &options.work).await;
    }
    if arguments.plan.is_none() && arguments.prompt.is_none() {
        return Err(Failure::usage(
            "nothing to run; give a PLAN file, --prompt TEXT or --resume",
        ));
    }
    let found = options.find()?;
    let mut order = options.order(&found)?;
    order.prompt = arguments.prompt;
    if let Some(path) = &arguments.plan {
        order.plan = Some(read_plan(path, &found, &options.work)?);
    }
    match arguments.plan_only {
        true => Box::pin(plan_only::print(order, &found, &options.work)).await,
        false => options.start(order, &found).await,
    }
}

/// Reads a plan file, and checks the plan if its tools are known already.
fn read_plan(path: &Path, found: &Found, work: &WorkOptions) -> Result<Document, Failure> {
    let Found::Data(data) = found else {
        // The server checks the plan: its tools and limits may differ.
        return request::read_document(path, &request::server_limits());
    };
    let config = data.find()?;
    match work.commands.is_empty() && config.workers.is_empty() {
        true => request::read_plan(path, &config),
        // The node checks it when the workers have declared their tools.
        false => request::read_document(path, &config.limits),
    }
}

fn detach_needs_a_server() -> Failure {
    Failure::usage(
        "--detach requires --server URL (or CRANE_SERVER); without a server the run lives in this \
         process",
    )
}

/// Executes a new run, or the one that has the key, with a node in this process.
async fn here(
    order: Order,
    data: &Data,
    work: &WorkOptions,
    shape: Shape,
    is_verbose: bool,
) -> Result<u8, Failure> {
    let (plan, plan_name) = (order.plan, order.plan_name);
    let mut request = Request {
        prompt: order.prompt,
        plan: plan.as_ref().map(|document| document.value.clone()),
        input: order.input,
        labels: order.labels,
        key: order.key,
        by: door::user(),
        ..Request::default()
    };
    let accepted = Cell::new(None);
    let outcome = session::with_workers(data, work, async |node, workers| {
        if let Some(name) = &plan_name {
            request.stored_plan = Some(node.runtime().named_plan(name).await?);
        }
        node.runtime().complete(&mut request).await?;
        workers.wait_for_tools(node, &request).await;
        let submitted = node.runtime().submit(request, false).await;
        let submitted = submitted.map_err(|error| request::refused(error, plan.as_ref()))?;
        let (id, status) = (submitted.run.id, submitted.run.status());
        accepted.set(Some(id));
        mention_others(node, data, !submitted.created && !status.is_ended());
        let screen = Screen::new(Live::of_one().verbose(is_verbose));
        if !submitted.created {
            note_repeat(id, status);
            return Box::pin(super::resuming::existing(
                node,
                submitted.run,
                &screen,
                data,
            ))
            .await;
        }
        let following = watch::to_the_end(node, id, Seq(0), &screen);
        Box::pin(screen.attend(node, data, following)).await
    })
    .await;
    match outcome {
        Ok(run) => watch::report(&run, LOCAL_NAME, shape, &(data.option() + &work.option())),
        Err(failure) => {
            if let (Failure::Interrupted, Some(id)) = (&failure, accepted.get()) {
                note_resumable(&format!("run {id} is"), &format!(" {id}"), data, work);
            }
            Err(failure)
        }
    }
}

fn note_repeat(id: RunId, status: RunStatus) {
    output::note(&format!(
        "run {id} already has this key, and is {}; no new run was started",
        status.as_str()
    ));
}

/// `is_resumed`: the command's own run is one of the unfinished ones.
fn mention_others(node: &Node, data: &Data, is_resumed: bool) {
    let unfinished = node.runtime().unfinished_at_start();
    let runs = match unfinished.saturating_sub(usize::from(is_resumed)) {
        0 => return,
        1 => "1 other unfinished run".to_owned(),
        count => format!("{count} other unfinished runs"),
    };
    output::note(&format!(
        "{} has {runs}; to resume them: crane run --resume{}",
        path_of(node),
        data.option(),
    ));
}

fn path_of(node: &Node) -> String {
    let path = node.data().unwrap_or(Path::new(""));
    path.display().to_string()
}

fn note_resumable(what: &str, id: &str, data: &Data, work: &WorkOptions) {
    output::note(&format!(
        "{what} saved; to resume: crane run --resume{id}{}{}",
        data.option(),
        work.option()
    ));
}
