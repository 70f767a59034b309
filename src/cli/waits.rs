//! `crane waits`: lists the steps that wait for an approval, an answer, a signal or a person's decision, in a data
//! directory or on a server.

mod blocked;
mod entry;

use clap::Args;
use crane_api_types::Waiting;
use crane_client::{Client, OpenWait, RunSummary, WaitPage, WaitQuery};
use crane_core::event::WaitKind;
use crane_core::run::{OpenWaits, RunStatus};

use super::failure::Failure;
use super::format::{Format, host_of, print_lines};
use super::request;
use super::session::Access;
use super::target::Place;
use crate::output;

/// Longest [`reason`] in a list of runs, in characters.
pub(super) const REASON_CHARS: usize = 40;

/// List the steps that wait for an approval, an answer, a signal or the outcome of a call
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  crane waits --kind approval,ask --server http://127.0.0.1:8080\n  \
    crane waits --label team=red -o json\n\n\
    With -o ids each line has the id of a run and the address of the step that waits."
)]
pub(super) struct Arguments {
    /// Only waits of this kind: approval, ask, signal, held (a workflow whose code has changed; also called diverged) or outcome (every call in doubt, also of runs that have ended); may be repeated, or separated by commas
    #[arg(long, value_name = "KIND", value_delimiter = ',', value_parser = kind)]
    kind: Vec<WaitKind>,

    /// Only waits of runs with this label; if repeated, of runs that have all of them
    #[arg(long = "label", value_name = "NAME=VALUE", value_parser = request::label)]
    labels: Vec<(String, String)>,

    /// Show at most this many waits
    #[arg(long, value_name = "N", default_value_t = 20,
        value_parser = clap::value_parser!(u16).range(1..=100))]
    limit: u16,

    /// Only what follows in the list: the text that is printed below a page
    #[arg(long, value_name = "PLACE")]
    before: Option<String>,

    /// How to print it
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value_t)]
    output: Format,

    #[command(flatten)]
    place: Place,
}

fn kind(text: &str) -> Result<WaitKind, String> {
    request::one_of(
        &OpenWaits::KINDS,
        |kind| spoken(OpenWaits::name(kind)),
        spoken(text),
    )
}

/// The kind of a wait as the manual calls it.
fn spoken(kind: &str) -> &str {
    if kind == WaitKind::Diverged.as_str() {
        "held"
    } else {
        kind
    }
}

/// Executes the command.
pub(super) async fn run(arguments: Arguments) -> Result<u8, Failure> {
    let query = WaitQuery {
        kinds: arguments.kind,
        labels: arguments.labels,
        limit: usize::from(arguments.limit),
        before: arguments.before,
    };
    let target = arguments.place.find()?;
    let read = target.open(Access::Read, async |connection| {
        let page = match query.kinds.contains(&OpenWaits::OUTCOME) {
            true => connection.client.waits_with_all_doubts(&query).await,
            false => connection.client.listed_waits(&query).await,
        };
        let (listed, next) = match (page, &query.before) {
            (Err(error), Some(text)) if error.detail("parameter") == Some("before".to_owned()) => {
                let problem = format!("invalid --before {text}; copy it from the end of a list");
                return Err(Failure::usage(problem));
            }
            (page, _) => page?,
        };
        let waits = listed.iter().map(|one| one.wait.clone()).collect();
        let page = WaitPage { waits, next };
        let notes = match arguments.output {
            Format::Table => {
                blocked::notes(&page.waits, &connection.client, &connection.option).await
            }
            Format::Json | Format::Ids => Vec::new(),
        };
        Ok((page, listed, notes))
    });
    let (page, listed, notes) = read.await?;
    if page.waits.is_empty() {
        target.note_no_node();
    }
    match arguments.output {
        Format::Table | Format::Ids if page.waits.is_empty() => {
            output::note("no waits found");
        }
        Format::Table => {
            let option = target.option();
            let entries = Vec::from_iter(listed.iter().map(|one| entry::text(one, &option)));
            output::print(&entries.join("\n\n"))?;
        }
        Format::Json => output::print_json(&Vec::from_iter(listed.iter().map(|one| &one.json)))?,
        Format::Ids => {
            let line = |wait: &OpenWait| format!("{} {}", wait.run_id, wait.step);
            print_lines(page.waits.iter().map(line))?;
        }
    }
    for note in &notes {
        output::note(note);
    }
    if let Some(next) = &page.next {
        output::note(&format!(
            "there are more; to see the next ones: --before {next}"
        ));
    }
    Ok(0)
}

/// What a run waits for: the kind, with the question, key or tool if it has one.
pub(super) fn reason(wait: &Waiting) -> String {
    if wait.turn.is_some() {
        let why = wait.turn_waits_for.as_deref().map(reason);
        return format!("an earlier turn ({})", why.as_deref().unwrap_or("running"));
    }
    let model = wait.model.as_ref().map(|model| format!("model {model}"));
    let host = wait.origin.as_deref().map(host_of);
    let callee = model.as_deref().or(host).or(wait.tool.as_deref());
    match wait.text.as_deref().or(callee) {
        Some(subject) => format!("{}: {subject}", spoken(&wait.kind)),
        None => spoken(&wait.kind).to_owned(),
    }
}

/// What a listed run waits for, in words. Two cases need a further request: the listed summary shows a call in doubt as
/// waiting for a retry, and shows no wait for an undo that a rewind holds.
pub(super) async fn reason_of(client: &Client, run: &RunSummary) -> Option<String> {
    if run.status == RunStatus::Waiting && run.waiting_for.is_none() {
        let summary = client.summary_json(run.run_id).await.ok()?.to_value();
        let is_held = run.undo.is_some() && summary["rewound"]["cleared"] == false;
        return is_held.then(|| "undo: until the rewind is cleared".to_owned());
    }
    let wait = run.waiting_for.as_ref()?;
    if wait.kind == OpenWaits::OUTCOME.as_str()
        && let Ok(summary) = client.summary_json(run.run_id).await
        && let Some(step) = summary.to_value()["calls_in_doubt"][0].as_str()
    {
        return Some(format!("outcome: {step}"));
    }
    Some(reason(wait))
}
