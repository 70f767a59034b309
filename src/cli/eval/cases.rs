//! Writes and reads files of evaluation *cases*, which are exported runs, one per line. `crane eval export` writes
//! them, and `--cases` loads them into a node that stores nothing.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read as _};
use std::path::Path;

use clap::Args;
use crane_actors::runtime::Journal;
use crane_api_types::{EvaluationRequest, ExportedCase};
use crane_client::Client;
use crane_core::{RunId, limits};
use futures_util::{StreamExt as _, stream};

use super::selection::Selection;
use crate::cli::failure::Failure;
use crate::cli::session::{Access, LocalNode};
use crate::cli::target::Place;
use crate::output::{self, counted};

/// Cases that are fetched at a time.
const PARALLEL: usize = 4;

#[derive(Debug, Args)]
#[command(
    after_help = "The cases contain all inputs and outputs of the runs. Only credentials in the headers of \
        plans and calls are hidden.\n\n\
    Example:\n  crane eval export --label kind=support --last 200 > cases.jsonl"
)]
pub(crate) struct Export {
    #[command(flatten)]
    place: Place,

    #[command(flatten)]
    selection: Selection,
}

impl Export {
    pub(super) async fn run(&self) -> Result<u8, Failure> {
        self.selection.require()?;
        let target = self.place.find()?;
        // The tools of MCP servers are part of a case, so those servers start.
        let exported = target.open(Access::Inspect, async |connection| {
            let (client, request) = (&connection.client, EvaluationRequest::default());
            let request = self.selection.add_to(request, client).await?;
            let runs = client.preview_evaluation(&request).await?.runs;
            let cases = stream::iter(&runs).map(|id| client.export_case(*id));
            let mut cases = cases.buffered(PARALLEL);
            while let Some(case) = cases.next().await {
                let mut line = serde_json::to_vec(&case?).map_err(io::Error::other)?;
                line.push(b'\n');
                if !output::print_bytes(&line)? {
                    break;
                }
            }
            Ok(runs.len())
        });
        match exported.await? {
            0 => Err(Failure::usage(
                "no run matches, so there is nothing to export; without --status, only completed runs do",
            )),
            count => {
                output::note(&format!("exported {}", counted(count, "case")));
                Ok(0)
            }
        }
    }
}

/// Loads the cases of a file, or of standard input for `-`, and returns their runs.
pub(super) async fn load(
    path: &Path,
    local: &LocalNode,
    client: &Client,
) -> Result<Vec<RunId>, Failure> {
    let name = path.display();
    let unreadable = |error| Failure::usage(format!("{name}: {error}"));
    let mut file: Box<dyn BufRead> = match path == Path::new("-") {
        true => Box::new(BufReader::new(io::stdin())),
        false => Box::new(BufReader::new(File::open(path).map_err(unreadable)?)),
    };
    let (mut runs, mut tools, mut line) = (Vec::new(), BTreeSet::new(), Vec::new());
    for number in 1_usize.. {
        let invalid = |problem| Failure::usage(format!("{name}:{number}: {problem}"));
        line.clear();
        let mut limited = (&mut file).take(limits::CASE_LINE_BYTES as u64 + 1);
        if limited.read_until(b'\n', &mut line).map_err(unreadable)? == 0 {
            break;
        }
        let Some(case) = parse(&line).map_err(invalid)? else {
            continue;
        };
        if runs.len() == limits::EVALUATION_CASES {
            let most = limits::EVALUATION_CASES;
            return Err(invalid(format!("more than {most} cases; split the file")));
        }
        let imported = import(&case, &mut tools, (local, client));
        runs.push(Box::pin(imported).await.map_err(invalid)?);
    }
    match runs.is_empty() {
        true => Err(Failure::usage(format!(
            "{name} has no cases; `crane eval export` writes them"
        ))),
        false => Ok(runs),
    }
}

/// The case of a line, unless that is blank. Files that were joined have byte order marks in the middle.
fn parse(line: &[u8]) -> Result<Option<ExportedCase>, String> {
    if line.len() > limits::CASE_LINE_BYTES {
        let most = limits::CASE_LINE_BYTES;
        return Err(format!("the line is longer than {most} bytes"));
    }
    if line.starts_with(b"\xff\xfe") || line.starts_with(b"\xfe\xff") {
        return Err("the file is in UTF-16; save it as UTF-8".to_owned());
    }
    let line = line.strip_prefix(b"\xef\xbb\xbf").unwrap_or(line);
    if line.trim_ascii().is_empty() {
        return Ok(None);
    }
    serde_json::from_slice(line.trim_ascii_end()).map_err(|error| {
        let problem = error.to_string().replace("at line 1 column", "at column");
        format!("not a case as `crane eval export` writes it: {problem:.200}")
    })
}

/// Declares the tools of a case that are not among `tools`, and stores its runs.
async fn import(
    case: &ExportedCase,
    tools: &mut BTreeSet<String>,
    (local, client): (&LocalNode, &Client),
) -> Result<RunId, String> {
    let journal = Journal::decode(&case.journal).map_err(|error| error.to_string())?;
    for (name, declaration) in &case.tools {
        if tools.insert(name.clone()) {
            let declared = client.declare_tool(name, declaration).await;
            declared.map_err(|error| format!("tool {name:.64}: {error}"))?;
        }
    }
    let imported = local.node.runtime().import_journal(journal).await;
    imported.map_err(|error| error.to_string())
}
