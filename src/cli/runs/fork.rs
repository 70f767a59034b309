//! `crane runs fork`: forks a run and follows the fork, or prints what it would do.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::path::PathBuf;

use clap::Args;
use crane_actors::submit::SubmitError;
use crane_api_types::{ErrorType, ForkPreview, ForkRequest, OneOrMany};
use crane_core::{Run, RunId, RunStatus, Seq};
use serde_json::Value;

use super::fork_key::default_key;
use super::reference::Reference;
use super::{local, remote};
use crate::api::fork_request;
use crate::cli::door::user;
use crate::cli::failure::Failure;
use crate::cli::format::Shape;
use crate::cli::place::Data;
use crate::cli::remote::{Found, Place, Remote, attend};
use crate::cli::resuming::existing;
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

    /// An idempotency key of your choice. The same command with the same key follows the fork that
    /// exists, and starts no second one. With --repeat, the default is a key for the source and these steps
    #[arg(long, value_name = "KEY", value_parser = request::key)]
    key: Option<String>,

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
    /// The source, if it has ended with unknown outcomes that nobody has marked as checked.
    unchecked: Cell<Option<RunId>>,
}

pub(super) async fn run(arguments: Arguments) -> Result<u8, Failure> {
    if arguments.id == Reference::Last && !arguments.repeat.is_empty() && !arguments.preview {
        return Err(Failure::usage(
            "with --repeat, name the run by its id: `last` changes with each fork, so the same command could pay twice",
        ));
    }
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
        ..ForkRequest::default()
    };
    let found = arguments.place.clone().find()?;
    let forking = Forking {
        arguments,
        edits,
        plan,
        accepted: Cell::new(None),
        unchecked: Cell::new(None),
    };
    let outcome = match &found {
        Found::Data(data) => Box::pin(forking.here(data)).await,
        Found::Server(server) => attend(Box::pin(forking.on_server(server))).await,
    };
    let is_followed = forking.accepted.get().is_some() && !forking.arguments.detach;
    if let (Ok(0), Some(source)) = (&outcome, forking.unchecked.get())
        && is_followed
    {
        output::note(&format!(
            "The source is still listed with an unknown outcome. To mark it: {}",
            watch::mark_command(source, &found.option())
        ));
    }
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

    /// `--key`, or else a key that keeps a repeated command from making the calls of `--repeat` once more.
    fn key(&self, source: &Run) -> Option<String> {
        let Arguments { key, repeat, .. } = &self.arguments;
        if key.is_some() || repeat.is_empty() {
            return key.clone();
        }
        Some(default_key(source, repeat))
    }

    /// Keeps the id of the source for the reminder to mark it, if `--repeat` calls for one.
    fn remember_unchecked(&self, source: &Run) {
        let is_unchecked = source.status().is_ended() && source.unchecked_calls().next().is_some();
        if is_unchecked && !self.arguments.repeat.is_empty() {
            self.unchecked.set(Some(source.id));
        }
    }

    /// The failure when the run `id` has the key of this fork, and was made by another request.
    fn key_reused(&self, id: RunId) -> Failure {
        Failure::failed(match self.arguments.key {
            Some(_) => {
                format!("run {id} already has this key, with another request; use a new --key")
            }
            None => format!(
                "fork {id} has already been made to repeat {}, with other edits; no new run was started\n\
                 To make the calls once more, add --key with a new key.",
                self.arguments.repeat.join(", ")
            ),
        })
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
            request.key = self.key(&run);
            self.remember_unchecked(&run);
            drop(run);
            if self.needs_preview(has_unknown) {
                let preview = node.runtime().preview(&request).await.map_err(refused)?;
                if self.arguments.preview {
                    print_preview(&preview.into(), &self.arguments.repeat, *output)?;
                    return Ok(None);
                }
                self.require_named(&preview.unknown_outcomes)?;
            }
            let submitted = match node.runtime().submit(request, false).await {
                Err(SubmitError::KeyReused(id)) => return Err(self.key_reused(id)),
                submitted => submitted.map_err(refused)?,
            };
            let id = submitted.run.id;
            self.accepted.set(Some(id));
            let screen = Screen::new(Live::of_one());
            if !submitted.created {
                note_existing(id, submitted.run.status());
                let ended = Box::pin(existing(node, submitted.run, &screen, data)).await;
                return ended.map(Some);
            }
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
                print_preview(&preview, &self.arguments.repeat, shape)?;
                return Ok(0);
            }
            self.require_named(&preview.unknown_outcomes)?;
        }
        let mut key = self.arguments.key.clone();
        if !self.arguments.repeat.is_empty() {
            // Only the events have the round.
            let folded = Box::pin(client.folded(source)).await;
            let folded = folded.map_err(watch::about(source))?;
            key = self.key(&folded);
            self.remember_unchecked(&folded);
        }
        let forked = Box::pin(client.fork(source, &self.edits, key.as_deref())).await;
        if let (Err(error), Some(key)) = (&forked, &key)
            && error.is(ErrorType::Conflict)
        {
            // A conflict can have other causes, such as a concurrency key.
            let id = RunId::from_key("", key);
            if Box::pin(client.run(id)).await.is_ok() {
                return Err(self.key_reused(id));
            }
        }
        let (fork, exists) = forked.map_err(refused)?;
        let id = fork.run_id;
        self.accepted.set(Some(id));
        // With a random key, the earlier request was this command's own.
        let is_repeat = exists && key.is_some();
        if is_repeat {
            note_existing(id, fork.status);
        }
        if self.arguments.detach {
            match shape {
                Shape::Text => output::print(&id.to_string())?,
                Shape::Json => output::print_json(&fork)?,
            }
            return Ok(0);
        }
        let screen = Screen::new(Live::of_one());
        let following = Box::pin(async {
            match is_repeat {
                true => Box::pin(watch::join(client, id, &screen)).await,
                false => watch::remote_to_the_end(client, id, Seq(0), Some(&screen)).await,
            }
        });
        let run = screen.attend_server(server, following).await?;
        drop(screen);
        watch::report(&run, &fork.node, shape, &server.option)
    }
}

fn note_existing(id: RunId, status: RunStatus) {
    output::note(&format!(
        "fork {id} has already been made, and is {}; no new run was started. To make another one, add \
         --key with a new key",
        status.as_str()
    ));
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

/// `named` are the steps of `--repeat`.
fn print_preview(preview: &ForkPreview, named: &[String], shape: Shape) -> Result<(), Failure> {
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
    let unknown = &preview.unknown_outcomes;
    if unknown.iter().any(|step| !named.contains(step)) {
        lines.push(format!("warning: {}", repeat_warning(unknown)));
    }
    Ok(output::print(&lines.join("\n"))?)
}
