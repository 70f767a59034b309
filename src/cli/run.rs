//! `crane run`: executes a plan, a workflow or a prompt, or resumes unfinished runs.
//!
//! `crane plans run` is the same command with the name of a stored plan.

mod files;
mod parameters;
mod resume;

use std::path::PathBuf;

use clap::Args;
use crane_api_types::NewRun;
use crane_core::budget::Budget;
use serde_json::{Value, json};

use super::failure::Failure;
use super::format::Shape;
use super::launch::{Launch, Started};
use super::request;
use super::runs::Reference;
use super::session::{Access, LocalNode};
use super::supervised::WorkOptions;
use super::target::{Place, Target};
use crate::output::{self, counted};
use crate::plan_file::Document;
use files::InputFiles;

/// Run a workflow, a plan or a prompt, with a live view, and print its result
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  crane run --work \"python app.py\" --workflow hello --input name=Ada\n  \
    crane run examples/order.yaml --input price=3\n  \
    crane run read.yaml --file scan=invoice.pdf\n  \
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

    /// A workflow that a worker declares, instead of a plan; `--input` sets its parameters
    #[arg(long, value_name = "NAME", conflicts_with_all = ["plan", "prompt", "resume", "plan_only"])]
    workflow: Option<String>,

    /// The workflow's budget, in place of its own: usd=0.50, tokens=10000, model_calls=5, tool_calls=5 or time=5m; may
    /// be repeated
    #[arg(long, value_name = "NAME=AMOUNT", value_delimiter = ',', value_parser = request::budget,
        requires = "workflow", conflicts_with_all = ["plan", "prompt", "resume"])]
    budget: Vec<Budget>,

    /// The workflow's longest time, in place of its own, such as 10m
    #[arg(long, value_name = "TIME", requires = "workflow", conflicts_with_all = ["plan", "prompt", "resume"])]
    timeout: Option<String>,

    /// Print the plan for the prompt instead of running it
    #[arg(long, requires = "prompt", conflicts_with_all = ["plan", "resume", "detach", "key", "files"])]
    plan_only: bool,

    /// Resume the unfinished runs of the data directory, or only this one (an id, its first
    /// characters, or `last`). With `-o json` it prints an array of runs
    #[arg(long, value_name = "ID", num_args = 0..=1,
        conflicts_with_all = ["plan", "inputs", "input_file", "files", "labels", "key", "priority", "delay", "at", "on_behalf_of"])]
    resume: Option<Option<Reference>>,

    #[command(flatten)]
    options: StartOptions,
}

#[derive(Debug, Args)]
pub(super) struct RunStored {
    /// The stored plan, or a workflow
    #[arg(value_name = "NAME")]
    name: String,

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

    /// Upload a file, such as an image or a PDF, as a value of the run's input
    #[arg(long = "file", value_name = "NAME=PATH", value_parser = files::named_path)]
    files: Vec<(String, String)>,

    /// A label, to find the run later with `crane runs list --label`
    #[arg(long = "label", value_name = "NAME=VALUE", value_parser = request::label)]
    labels: Vec<(String, String)>,

    /// The person for whom you act; an approval with `not_submitter` excludes them, too
    #[arg(long, value_name = "NAME")]
    on_behalf_of: Option<String>,

    /// `high`, `normal` or `low`: the turns of the run while others wait too [default: that of the plan, or normal]
    #[arg(long, value_name = "PRIORITY")]
    priority: Option<crane_core::tenant::Priority>,

    /// Start the run this much later, such as 10m or 3d
    #[arg(long, value_name = "TIME", value_parser = request::duration)]
    delay: Option<String>,

    /// Start the run at this time, such as 2027-01-31T09:00:00Z; at once if that is over
    #[arg(long, value_name = "TIME", value_parser = request::time, conflicts_with = "delay")]
    at: Option<crane_core::Timestamp>,

    /// An idempotency key of your choice. The same command with the same key follows the run that
    /// exists, and starts no second one; with another plan, input or label it fails. A stored plan counts
    /// by its name, so you get the old run even if the plan was replaced
    #[arg(long, value_name = "KEY", value_parser = request::key)]
    key: Option<String>,

    /// Show each step inside of loops and long workflows as well, and not only how far they are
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
    /// The target, and a request with the input and the labels; the caller adds what to run.
    fn request(&self) -> Result<(Target, NewRun), Failure> {
        let target = self.place.find_for(&self.work, self.detach)?;
        let request = NewRun {
            input: request::input(self.input_file.as_deref(), &self.inputs, &target.limits()?)?,
            labels: request::labels(&self.labels)?,
            priority: self.priority,
            delay: self.delay.clone(),
            at: self.at,
            ..NewRun::default()
        };
        Ok((target, request))
    }

    /// Starts a new run, or finds the one that has the key, and follows it. `plan` is the file of the request's plan.
    async fn start(
        &self,
        target: &Target,
        access: Access,
        mut request: NewRun,
        plan: Option<&Document>,
    ) -> Result<u8, Failure> {
        let launch = Launch {
            shape: self.output,
            detach: self.detach,
            is_verbose: self.verbose,
        };
        let (key, person) = (self.key.as_deref(), self.on_behalf_of.as_deref());
        let files = InputFiles::open(&self.files, &self.inputs)?;
        let launched = launch.run(target, access, async |connection| {
            let is_alone = connection.local.is_some_and(|local| !local.has_workers());
            let lacks_worker = is_alone && request.workflow.is_some();
            let client = &connection.client;
            files.upload(client, &mut request).await?;
            Box::pin(parameters::check(client, &request, key)).await?;
            let submit = async || client.submit_for(&request, person, key).await;
            let mut submitted = connection.with_late_tools(submit).await;
            if let Err(refusal) = &submitted
                && let Some(same) = Box::pin(files.as_before(client, &request, refusal)).await?
            {
                submitted = Box::pin(client.submit_for(&same, person, key)).await;
            }
            let (run, exists) = submitted.map_err(|error| match request::refused(error, plan) {
                Failure::Usage(errors) if lacks_worker && request::is_unknown(&errors) => {
                    Failure::Usage(format!(
                        "{errors}\nhint: to start that worker here, add --work \"COMMAND\""
                    ))
                }
                failure => failure,
            })?;
            // Without `--key` the key is random, so an existing run comes from this command's own earlier attempt.
            let is_existing = exists && key.is_some();
            if let Some(local) = connection.local {
                mention_others(
                    local,
                    is_existing && !run.status.is_ended(),
                    &connection.option,
                );
            }
            if is_existing {
                let (id, status) = (run.run_id, run.status.as_str());
                output::note(&format!(
                    "run {id} already has this key, and is {status}; no new run was started"
                ));
            }
            Ok(Started::new(run, is_existing))
        });
        launched.await
    }
}

impl RunStored {
    /// Executes `crane plans run`.
    pub(super) async fn run(self) -> Result<u8, Failure> {
        let (target, mut request) = self.options.request()?;
        request.plan_name = Some(self.name);
        self.options
            .start(&target, Access::Execute, request, None)
            .await
    }
}

/// Executes `crane run`.
pub(super) async fn run(arguments: Arguments) -> Result<u8, Failure> {
    let options = arguments.options;
    if let Some(id) = arguments.resume {
        if !options.place.named()?.is_local() {
            return Err(Failure::usage(
                "--resume works on a data directory; a server resumes its runs automatically",
            ));
        }
        let target = options.place.local(&options.work, options.detach)?;
        return resume::resume(id, options.output, options.verbose, &target).await;
    }
    if arguments.plan.is_none() && arguments.prompt.is_none() && arguments.workflow.is_none() {
        return Err(Failure::usage(
            "nothing to run; give a PLAN file, --workflow NAME, --prompt TEXT or --resume",
        ));
    }
    let (target, mut request) = options.request()?;
    let plan = arguments
        .plan
        .map(|path| target.read_plan(&path))
        .transpose()?;
    request.plan = plan.as_ref().map(|document| document.value.clone());
    request.prompt = arguments.prompt;
    request.workflow = arguments.workflow;
    request.budget = request::whole_budget(&arguments.budget).map(|budget| json!(budget));
    request.timeout = arguments.timeout;
    if !arguments.plan_only {
        return options
            .start(&target, Access::Start, request, plan.as_ref())
            .await;
    }
    let planned = target.call(Access::Start, async |client| {
        client.plan_only_json(&request).await
    });
    output::print_json(&planned.await?)?;
    Ok(0)
}

/// Tells the user about other unfinished runs in the directory. `is_resumed` means that the command's own run is among
/// the unfinished ones.
fn mention_others(local: &LocalNode, is_resumed: bool, option: &str) {
    let others = local.unfinished().saturating_sub(usize::from(is_resumed));
    if others > 0 {
        let (path, runs) = (
            local.path().display(),
            counted(others, "other unfinished run"),
        );
        output::note(&format!(
            "{path} has {runs}; to resume them: crane run --resume{option}"
        ));
    }
}
