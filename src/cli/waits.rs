//! `crane waits`: lists the steps that wait for an approval, an answer, a signal or a person's decision, in a data
//! directory or on a server.

mod blocked;

use clap::Args;
use crane_api_types::Waiting;
use crane_client::{Client, ListedWait, OpenWait, RunSummary, WaitPage, WaitQuery};
use crane_core::event::WaitKind;
use crane_core::run::{OpenWaits, RunStatus};

use super::failure::Failure;
use super::format::{Format, host_of, print_lines};
use super::request;
use super::session::Access;
use super::target::Place;
use super::watch;
use crate::live::{calls, names};
use crate::output::{self, Table, one_line, seconds};

/// Longest question in a table, in characters.
const TEXT_CHARS: usize = 100;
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
    /// Only waits of this kind: approval, ask, signal, held (a workflow whose code has changed; also called diverged) or outcome (a call in doubt); may be repeated, or separated by commas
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
        let (listed, next) = match (connection.client.listed_waits(&query).await, &query.before) {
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
        Format::Table => output::print(&table(&listed))?,
        Format::Json => output::print_json(&Vec::from_iter(listed.iter().map(|one| &one.json)))?,
        Format::Ids => {
            let line = |wait: &OpenWait| format!("{} {}", wait.run_id, wait.step);
            print_lines(page.waits.iter().map(line))?;
        }
    }
    if arguments.output == Format::Table {
        print_hints(&page.waits, &target.option());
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

/// Says what to do about the first held workflow, and about the first call in doubt.
fn print_hints(waits: &[OpenWait], option: &str) {
    let first = |kind: WaitKind| waits.iter().find(|wait| wait.kind == kind);
    if let Some(wait) = first(WaitKind::Diverged) {
        let id = wait.run_id;
        output::note(&format!(
            "hint: to compare the calls of a held workflow: crane runs show {id}{option}"
        ));
    }
    if let Some(wait) = first(OpenWaits::OUTCOME) {
        output::note(&watch::how_to_settle(wait.run_id, &wait.step, option));
    }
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

/// The kind of a wait, with the groups that may decide it.
fn shown_kind(wait: &OpenWait) -> String {
    let (kind, approvers) = (spoken(OpenWaits::name(wait.kind)), wait.approvers.as_ref());
    match approvers.filter(|approvers| !approvers.groups.is_empty()) {
        Some(approvers) => format!("{kind} by {}", approvers.groups.join(" or ")),
        None => kind.to_owned(),
    }
}

/// A table with a line for each wait. Below it, questions are printed in full if the table cut them or if they have
/// more details.
fn table(waits: &[ListedWait]) -> String {
    let columns = ["RUN", "STEP", "KIND", "SINCE", "EXPIRES", "TEXT"];
    let mut table = Table::new(columns)
        .optional(&["EXPIRES", "SINCE"])
        .cut_at(TEXT_CHARS);
    for ListedWait { wait, .. } in waits {
        table.row([
            wait.run_id.to_string(),
            names::of_address(wait.step.as_str()).to_owned(),
            shown_kind(wait),
            seconds(wait.since),
            wait.expires_at.map_or_else(String::new, seconds),
            wait.text
                .as_deref()
                .or(wait.divergence.as_ref().map(|held| held.reason.as_str()))
                .unwrap_or_default()
                .to_owned(),
        ]);
    }
    let cut = table.cut_rows();
    let whole = waits.iter().enumerate().filter_map(|(row, listed)| {
        let (wait, more) = (&listed.wait, details(listed));
        let text = wait
            .text
            .as_deref()
            .filter(|_| cut.contains(&row) || !more.is_empty());
        let text = one_line(text?, usize::MAX) + &more;
        let verb = if wait.kind == WaitKind::Diverged {
            "is held"
        } else {
            "asks"
        };
        let step = names::of_address(wait.step.as_str());
        Some(format!("{} {step} {verb}: {text}", wait.run_id))
    });
    let parts: Vec<String> = std::iter::once(table.render()).chain(whole).collect();
    parts.join("\n\n")
}

/// The lines below a question: the call that it is about, and who may not decide it.
fn details(listed: &ListedWait) -> String {
    let mut text = String::from_iter(
        listed
            .call
            .iter()
            .map(|call| calls::arguments(&call.arguments)),
    );
    if listed
        .call
        .as_ref()
        .is_some_and(|call| !call.cut.is_empty())
    {
        text += &format!(
            "\nLong arguments are cut; to see them whole: crane runs show {}",
            listed.wait.run_id
        );
    }
    text.extend(listed.outcome.iter().map(calls::outcome));
    if let Some(warning) = listed.json["warning"].as_str() {
        text += &format!("\n{}", one_line(warning, usize::MAX));
    }
    if !listed.excluded.is_empty() {
        text += &format!(
            "\nIt cannot be decided by {}.",
            one_line(&listed.excluded.join(", "), usize::MAX)
        );
    }
    text
}
