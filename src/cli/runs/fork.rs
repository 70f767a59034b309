//! `crane runs fork`: forks a run and follows the fork, or prints what it would do.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::path::PathBuf;

use clap::Args;
use crane_api_types::{ForkPreview, ForkRequest, OneOrMany};
use crane_core::{RunId, Seq};
use serde_json::Value;

use super::reference::Reference;
use super::{local, remote};
use crate::api::fork_request;
use crate::cli::door::user;
use crate::cli::failure::Failure;
use crate::cli::format::Shape;
use crate::cli::place::Data;
use crate::cli::remote::{Found, Place, Remote, attend};
use crate::cli::screen::Screen;
use crate::cli::supervised::WorkOptions;
use crate::cli::{request, session, watch};
use crate::config::LOCAL_NAME;
use crate::live::{Live, harmless};
use crate::output::{self, counted};
use crate::plan_file::Document;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The run to fork
    #[arg(value_name = "ID")]
    id: Reference,

    /// A value that replaces that of the source's input. JSON if it parses, else a string.
    /// To pass a number as a string, quote it twice: `--input order='"4711"'`
    #[arg(long = "input", value_name = "NAME=VALUE", value_parser = request::named_value)]
    inputs: Vec<(String, Value)>,

    /// File with such values, a YAML or JSON object
    #[arg(long, value_name = "FILE")]
    input_file: Option<PathBuf>,

    /// Use this plan instead of the source's
    #[arg(long, value_name = "FILE")]
    plan: Option<PathBuf>,

    /// Run this step again, and all behind it: `report`, `page.3.fetch`, or `page.fetch` for all items; may be repeated
    #[arg(long, value_name = "STEP")]
    from: Vec<String>,

    /// Allow the fork to make this call again, although its outcome in the source is unknown; may be repeated
    #[arg(long, value_name = "STEP")]
    repeat: Vec<String>,

    /// A label on top of those of the source
    #[arg(long = "label", value_name = "NAME=VALUE", value_parser = request::label)]
    labels: Vec<(String, String)>,

    /// Print which steps would be called, and start nothing
    #[arg(long, conflicts_with = "detach")]
    preview: bool,

    /// Print the id of the fork and exit (requires a server)
    #[arg(long)]
    detach: bool,

    #[command(flatten)]
    work: WorkOptions,

    /// `json` prints the whole run instead of its result
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value_t)]
    output: Shape,

    #[command(flatten)]
    place: Place,
}

/// The command while it runs.
struct Forking {
    arguments: Arguments,
    edits: ForkRequest,
    plan: Option<Document>,
    accepted: Cell<Option<RunId>>,
}

pub(super) async fn run(arguments: Arguments) -> Result<u8, Failure> {
    let limits = request::server_limits();
    let plan = arguments
        .plan
        .as_deref()
        .map(|path| request::read_document(path, &limits))
        .transpose()?;
    let edits = ForkRequest {
        input: request::input(arguments.input_file.as_deref(), &arguments.inputs, &limits)?,
        plan: plan.as_ref().map(|document| document.value.clone()),
        from: Some(OneOrMany::Many(arguments.from.clone())),
        labels: Some(request::labels(&arguments.labels)?),
    };
    let found = arguments.place.clone().find()?;
    let forking = Forking {
        arguments,
        edits,
        plan,
        accepted: Cell::new(None),
    };
    let outcome = match &found {
        Found::Data(data) => Box::pin(forking.here(data)).await,
        Found::Server(server) => attend(Box::pin(forking.on_server(server))).await,
    };
    if let (Err(Failure::Interrupted), Some(id)) = (&outcome, forking.accepted.get()) {
        match found {
            Found::Data(data) => output::note(&format!(
                "to resume: crane run --resume {id}{}{}",
                data.option(),
                forking.arguments.work.option()
            )),
            Found::Server(server) => server.note_continues(id),
        }
    }
    outcome
}

impl Forking {
    /// A preview costs as much as the start of a fork, so most forks go without one.
    fn needs_preview(&self, has_unknown_outcomes: bool) -> bool {
        self.arguments.preview || has_unknown_outcomes || !self.arguments.repeat.is_empty()
    }

    /// Refuses the fork unless `--repeat` names exactly the `unknown` calls that it may make again.
    fn require_named(&self, unknown: &[String]) -> Result<(), Failure> {
        let named = &self.arguments.repeat;
        if unknown.iter().any(|step| !named.contains(step)) {
            return Err(Failure::failed(repeat_warning(unknown)));
        }
        match named.iter().find(|step| !unknown.contains(step)) {
            Some(step) => Err(Failure::usage(format!(
                "invalid --repeat {step}: the fork repeats no call with an unknown outcome there; to run a \
                 step again that it would keep, use --from STEP"
            ))),
            None => Ok(()),
        }
    }

    async fn here(&self, data: &Data) -> Result<u8, Failure> {
        let Arguments {
            id, work, output, ..
        } = &self.arguments;
        if self.arguments.detach {
            return Err(Failure::usage(
                "--detach requires --server URL (or CRANE_SERVER)",
            ));
        }
        session::require_existing(data)?;
        let refused = |error| request::refused(error, self.plan.as_ref());
        let ended = session::with_workers(data, work, async |node, _| {
            let source = local::find(node, id).await?;
            let mut request = fork_request(source, self.edits.clone());
            request.by = user();
            node.runtime().complete(&mut request).await?;
            let run = Box::pin(local::loaded(node, source)).await?;
            let has_unknown = run.unknown_calls().next().is_some();
            drop(run);
            if self.needs_preview(has_unknown) {
                let preview = node.runtime().preview(&request).await.map_err(refused)?;
                if self.arguments.preview {
                    print_preview(&preview.into(), *output)?;
                    return Ok(None);
                }
                self.require_named(&preview.unknown_outcomes)?;
            }
            let screen = Screen::new(Live::of_one());
            let id = node
                .runtime()
                .submit(request, false)
                .await
                .map_err(refused)?
                .run
                .id;
            self.accepted.set(Some(id));
            Box::pin(screen.attend(node, data, watch::to_the_end(node, id, Seq(0), &screen)))
                .await
                .map(Some)
        });
        ended.await?.map_or(Ok(0), |run| {
            watch::report(&run, LOCAL_NAME, *output, &(data.option() + &work.option()))
        })
    }

    async fn on_server(&self, server: &Remote) -> Result<u8, Failure> {
        let (client, shape) = (&server.client, self.arguments.output);
        self.arguments.work.refuse_for(client)?;
        let source = remote::find(client, &self.arguments.id).await?;
        let refused = |error| match &self.plan {
            Some(document) => request::refused_by_server(error, document),
            None => watch::about(source)(error),
        };
        let run = Box::pin(client.run(source)).await;
        let unknown = run.map_err(watch::about(source))?.unknown_outcomes;
        if self.needs_preview(!unknown.is_empty()) {
            let preview = client.preview_fork(source, &self.edits).await;
            let preview = preview.map_err(refused)?;
            if self.arguments.preview {
                print_preview(&preview, shape)?;
                return Ok(0);
            }
            self.require_named(&preview.unknown_outcomes)?;
        }
        let fork = client
            .fork(source, &self.edits, None)
            .await
            .map_err(refused)?;
        self.accepted.set(Some(fork.run_id));
        if self.arguments.detach {
            match shape {
                Shape::Text => output::print(&fork.run_id.to_string())?,
                Shape::Json => output::print_json(&fork)?,
            }
            return Ok(0);
        }
        let screen = Screen::new(Live::of_one());
        let following = watch::remote_to_the_end(client, fork.run_id, Seq(0), Some(&screen));
        let run = screen.attend_server(server, Box::pin(following)).await?;
        drop(screen);
        watch::report(&run, &fork.node, shape, &server.option)
    }
}

/// The command for a fork that makes the `unknown` calls of a run again, if it surely does: a fork keeps the failed calls
/// of a completed agent.
pub(super) fn repeat_command(id: RunId, option: &str, unknown: &[String]) -> Option<String> {
    let steps = unknown.join(" --repeat ");
    let is_nested = steps.contains('.');
    (!unknown.is_empty() && !is_nested)
        .then(|| format!("crane runs fork {id}{option} --repeat {steps}"))
}

fn repeat_warning(unknown: &[String]) -> String {
    format!(
        "the fork may repeat calls whose outcome is unknown: {}\n\
         Check whether they had their effect. If not, add --repeat {}\n\
         If a call had its effect, leave it out with --plan or --input.",
        unknown.join(", "),
        unknown.join(" --repeat ")
    )
}

fn print_preview(preview: &ForkPreview, shape: Shape) -> Result<(), Failure> {
    if matches!(shape, Shape::Json) {
        return Ok(output::print_json(preview)?);
    }
    let uncertain = BTreeSet::from_iter(&preview.uncertain);
    let mut lines = vec![format!(
        "a fork would keep {} and run {}",
        counted(preview.kept.len(), "step"),
        preview.called.len()
    )];
    lines.extend(
        preview
            .called
            .iter()
            .map(|step| match uncertain.contains(step) {
                true => format!("  {step} (may be kept)"),
                false => format!("  {step}"),
            }),
    );
    lines.extend(
        preview
            .error
            .iter()
            .map(|error| format!("it would fail: {}", harmless(error))),
    );
    if !preview.unknown_outcomes.is_empty() {
        let warning = repeat_warning(&preview.unknown_outcomes);
        lines.push(format!("warning: {warning}"));
    }
    Ok(output::print(&lines.join("\n"))?)
}
