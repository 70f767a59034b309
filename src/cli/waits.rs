//! `crane waits`: what runs wait for and somebody can send, in a data directory or at a server.

mod blocked;

use clap::Args;
use crane_api_types::Waiting;
use crane_client::{OpenWait, WaitPage, WaitQuery};
use crane_core::event::WaitKind;
use crane_router::{WaitPosition, WaitQuery as LocalQuery};

use self::blocked::Source;
use super::failure::Failure;
use super::format::Format;
use super::place::Data;
use super::remote::{Found, Place, attend};
use super::{request, session};
use crate::node::Node;
use crate::output::{self, Table, one_line, seconds};

/// Longest question in a table, in characters.
const TEXT_CHARS: usize = 100;
/// Longest [`reason`] in a list of runs, in characters.
pub(super) const REASON_CHARS: usize = 40;

/// List the steps that wait for an approval, an answer or a signal
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  crane waits --kind approval,ask --server http://127.0.0.1:8080\n  \
    crane waits --label team=red -o json\n\n\
    With -o ids each line has the id of a run and the address of the step that waits."
)]
pub(super) struct Arguments {
    /// Only waits of this kind: approval, ask or signal; may be repeated, or separated by commas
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
    let mut known = WaitKind::ANSWERABLE.into_iter();
    known.find(|kind| kind.as_str() == text).ok_or_else(|| {
        let names = WaitKind::ANSWERABLE.map(WaitKind::as_str);
        format!("use one of {}", names.join(", "))
    })
}

/// Executes the command.
pub(super) async fn run(arguments: Arguments) -> Result<u8, Failure> {
    let query = WaitQuery {
        kinds: arguments.kind,
        labels: arguments.labels,
        limit: usize::from(arguments.limit),
        before: arguments.before,
    };
    let is_table = matches!(arguments.output, Format::Table);
    let (page, notes) = match arguments.place.find()? {
        Found::Data(data) => {
            let (page, notes) = local(query, &data, is_table).await?;
            if page.waits.is_empty() {
                data.note_no_node();
            }
            (page, notes)
        }
        Found::Server(server) => {
            attend(async {
                let page = server.client.waits(&query).await?;
                let waits: &[OpenWait] = if is_table { &page.waits } else { &[] };
                let source = Source::Server(&server.client);
                let notes = blocked::notes(waits, source, &server.option).await;
                Ok((page, notes))
            })
            .await?
        }
    };
    match arguments.output {
        Format::Table | Format::Ids if page.waits.is_empty() => {
            output::note("no waits found");
        }
        Format::Table => output::print(&table(&page.waits))?,
        Format::Json => output::print_json(&page.waits)?,
        Format::Ids => {
            let line = |wait: &OpenWait| format!("{} {}", wait.run_id, wait.step);
            let lines: Vec<String> = page.waits.iter().map(line).collect();
            output::print(&lines.join("\n"))?;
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

/// The waits of a data directory, and for a table the notes on the runs that they block. Nothing is executed there.
async fn local(
    query: WaitQuery,
    data: &Data,
    is_table: bool,
) -> Result<(WaitPage, Vec<String>), Failure> {
    let query = local_query(query)?;
    session::with_existing(data, async |node: &Node| {
        let page = local_page(node, query).await?;
        let waits: &[OpenWait] = if is_table { &page.waits } else { &[] };
        let notes = blocked::notes(waits, Source::Data(node), &data.option()).await;
        Ok((page, notes))
    })
    .await
}

/// The query for a node of this process.
pub(super) fn local_query(query: WaitQuery) -> Result<LocalQuery, Failure> {
    let before = query.before.map(|text| {
        WaitPosition::parse(&text).ok_or_else(|| {
            let problem = format!("invalid --before {text}; copy it from the end of a list");
            Failure::usage(problem)
        })
    });
    Ok(LocalQuery {
        kinds: query.kinds,
        labels: query.labels,
        limit: query.limit,
        before: before.transpose()?,
    })
}

/// A page of the waits of a node of this process, in the form that a server returns.
pub(super) async fn local_page(node: &Node, query: LocalQuery) -> Result<WaitPage, Failure> {
    let page = node.router().waits(query).await;
    let page = page.map_err(|error| Failure::failed(error.to_string()))?;
    let waits = page.waits.iter();
    let waits: Result<Vec<OpenWait>, serde_json::Error> =
        waits.map(|wait| serde_json::from_str(wait.get())).collect();
    Ok(WaitPage {
        waits: waits.map_err(|error| Failure::failed(error.to_string()))?,
        next: page.next.map(|next| next.to_string()),
    })
}

/// What a run waits for: the kind, with the question, key or tool if it has one.
pub(super) fn reason(wait: &Waiting) -> String {
    let model = wait.model.as_ref().map(|model| format!("model {model}"));
    let origin = wait.origin.as_deref();
    let host = origin.and_then(|origin| Some(origin.split_once("://")?.1));
    let callee = model.as_deref().or(host).or(wait.tool.as_deref());
    match wait.text.as_deref().or(callee) {
        Some(subject) => format!("{}: {subject}", wait.kind),
        None => wait.kind.clone(),
    }
}

/// The waits, a line each, and below them the whole of each question that its line has cut.
fn table(waits: &[OpenWait]) -> String {
    let columns = ["RUN", "STEP", "KIND", "SINCE", "EXPIRES", "TEXT"];
    let mut table = Table::new(columns)
        .optional(&["EXPIRES", "SINCE"])
        .cut_at(TEXT_CHARS);
    for wait in waits {
        table.row([
            wait.run_id.to_string(),
            wait.step.to_string(),
            wait.kind.as_str().to_owned(),
            seconds(wait.since),
            wait.expires_at.map_or_else(String::new, seconds),
            wait.text.as_deref().unwrap_or_default().to_owned(),
        ]);
    }
    let whole = table.cut_rows().into_iter().filter_map(|row| {
        let wait = &waits[row];
        let text = one_line(wait.text.as_deref()?, usize::MAX);
        Some(format!("{} {} asks: {text}", wait.run_id, wait.step))
    });
    let parts: Vec<String> = std::iter::once(table.render()).chain(whole).collect();
    parts.join("\n\n")
}
