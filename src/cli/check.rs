//! `crane check`: reads everything that is stored, changes nothing, and reports what is wrong. It also reports a
//! *rewind*, which is a loss of acknowledged writes, as after a restore, while the store's record (*mark*) of it is not
//! cleared.
//!
//! ```text
//!   --data    ──> the files of a store that is not in use
//!   --store   ──> the tables of the database that nodes share      ──> Report ──> text or JSON
//!   --server  ──> the runs and events that the API of a node returns
//! ```

mod server;

use std::path::Path;
use std::sync::Arc;

use clap::Args;
use crane_actors::clock::Clock;
use crane_core::run::{Extent, Rewinds};
use crane_store::embedded::{self, Finding, Report};
use crane_store::{postgres, replicated};
use serde_json::{Value, json};

use super::failure::{FAILED, Failure};
use super::format::Shape;
use super::remote::attend;
use super::session;
use super::target::{Place, Target};
use crate::config::PostgresConfig;
use crate::output::{self, counted};

/// Verify everything that is stored
///
/// Event sequences without gaps, epochs that never fall, one terminal event a round, keys that are
/// unique; in a data directory the checksums of journal, snapshots and history; in a database that
/// one node at a time wrote to a shard. Nothing is changed. A data directory must not be in use; a
/// database is read as of one instant, and a server run by run, while nodes work.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  crane check --data /var/lib/crane/crane-data\n  \
    crane check --store postgres://crane@db.example/crane\n  \
    crane check --config /etc/crane/crane.toml\n  \
    crane check --server http://127.0.0.1:8080 -o json\n\n\
    A configuration that names a database means the database.\n\
    The exit code is 1 when something is wrong, or could not be read."
)]
pub(super) struct Arguments {
    /// Database that nodes share, such as postgres://crane:password@db.example/crane
    #[arg(
        long,
        value_name = "URL",
        conflicts_with_all = ["server", "token_file", "ca_cert", "directory"]
    )]
    store: Option<String>,

    /// How to print what was found
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value_t)]
    output: Shape,

    #[command(flatten)]
    place: Place,
}

/// What was verified.
struct Checked {
    /// Where it is.
    place: String,
    report: Report,
    medium: Medium,
    /// What is not wrong yet, but may make the store lose data.
    warnings: Vec<String>,
    rewind: Option<Rewind>,
}

/// The mark of a rewind that nobody has cleared.
struct Rewind {
    is_certain: bool,
    cause: String,
}

impl Rewind {
    fn among(marks: &Rewinds) -> Option<Self> {
        marks.shown().map(|mark| Self {
            is_certain: mark.extent == Extent::Certain,
            cause: mark.cause.to_string(),
        })
    }

    fn text(&self) -> String {
        let is = if self.is_certain { "is" } else { "may be" };
        format!(
            "the store {is} rewound ({}); see its runs with `crane store rewound --list`",
            self.cause
        )
    }
}

/// The kind of place that was read.
enum Medium {
    Files,
    Tables,
    Api,
}

/// Checks the store that the arguments name, and prints the findings.
pub(super) async fn run(arguments: Arguments) -> Result<u8, Failure> {
    let checked = match arguments.store {
        Some(url) => attend(tables(&arguments.place.database(url)?)).await?,
        None => match arguments.place.named()? {
            Target::Server(remote) => attend(api(&remote.client)).await?,
            Target::Data(data, _) => {
                let config = data.find()?;
                match &config.store.postgres {
                    Some(database) => attend(tables(database)).await?,
                    None => files(&config.node.data)?,
                }
            }
        },
    };
    match arguments.output {
        Shape::Json => output::print_json(&checked.view())?,
        Shape::Text => {
            for finding in &checked.report.findings {
                output::print(&line(finding))?;
            }
            for warning in checked.all_warnings() {
                output::note(&format!("warning: {warning}"));
            }
            output::print(&checked.summary())?;
        }
    }
    Ok(match checked.report.findings.is_empty() {
        true => 0,
        false => FAILED,
    })
}

fn files(path: &Path) -> Result<Checked, Failure> {
    session::require(path)?;
    let (mut report, marks) = embedded::verify_with_rewinds(path, Clock::system().now())?;
    if embedded::is_replicated(path) {
        output::note(
            "this is a member of a cluster; if it was killed, the numbers lack its last writes",
        );
        report.findings.extend(replicated::verify_log(path)?);
    }
    Ok(Checked {
        place: path.display().to_string(),
        report,
        medium: Medium::Files,
        warnings: Vec::new(),
        rewind: Rewind::among(&marks),
    })
}

/// The name of a database for messages, and the options with which a command reaches it.
pub(super) fn database_options(
    database: &PostgresConfig,
    command: &str,
) -> Result<(String, postgres::Options), Failure> {
    let url = database.url.reveal();
    let place = postgres::place(url).map_err(|error| Failure::usage(error.to_string()))?;
    let clock = Clock::system();
    let mut options = postgres::Options::new(url, command, Arc::new(move || clock.now()));
    options.schema.clone_from(&database.schema);
    options.ca.clone_from(&database.ca);
    options.acknowledges_runs = false;
    Ok((place, options))
}

async fn tables(database: &PostgresConfig) -> Result<Checked, Failure> {
    let (place, options) = database_options(database, "check")?;
    let warning = postgres::failover_warning(&options).await?;
    Ok(Checked {
        place,
        report: postgres::verify(options.clone()).await?,
        medium: Medium::Tables,
        warnings: Vec::from_iter(warning.map(str::to_owned)),
        rewind: Rewind::among(&postgres::rewinds(&options).await?),
    })
}

async fn api(client: &crane_client::Client) -> Result<Checked, Failure> {
    let report = server::verify(client).await?;
    let checks = client.health().await.map(|health| health.checks);
    let storage = checks
        .into_iter()
        .flatten()
        .find(|(name, _)| name == "storage");
    // An older node lacks the route.
    let shown = client.rewind().await.ok().and_then(|rewind| rewind.shown);
    Ok(Checked {
        place: client.server().to_string(),
        report,
        medium: Medium::Api,
        warnings: Vec::from_iter(storage.and_then(|(_, check)| check.detail)),
        rewind: shown.map(|mark| Rewind {
            is_certain: mark.extent == "certain",
            cause: mark.cause,
        }),
    })
}

fn line(finding: &Finding) -> String {
    let mut place = finding.file.clone();
    if let Some(offset) = finding.offset {
        place.push_str(&format!(" at offset {offset}"));
    }
    if let Some(run) = finding.run {
        place.push_str(&format!(", run {run}"));
    }
    format!("{place}: {}", finding.detail)
}

impl Checked {
    fn all_warnings(&self) -> Vec<String> {
        let rewind = self.rewind.as_ref().map(Rewind::text);
        self.warnings.iter().cloned().chain(rewind).collect()
    }

    fn summary(&self) -> String {
        let Report {
            frames,
            records,
            runs,
            events,
            payloads,
            payload_bytes,
            files,
            findings,
        } = &self.report;
        let more = match self.medium {
            // An event is counted once for each file that has it.
            Medium::Files => format!(" read, {records} journal records in {frames} frames"),
            Medium::Tables => format!(" in {frames} rows"),
            Medium::Api => String::new(),
        };
        let apart = match payloads {
            0 => String::new(),
            _ => format!(
                ", {} of {payload_bytes} bytes",
                counted(*payloads, "payload")
            ),
        };
        let files = match files {
            0 => String::new(),
            _ => format!(", {}", counted(*files, "file")),
        };
        let wrong = match (findings.len(), self.warnings.len()) {
            (0, 0) if self.rewind.as_ref().is_some_and(|it| it.is_certain) => {
                "the data is sound, but the store is rewound".to_owned()
            }
            (0, 0) if self.rewind.is_some() => {
                "nothing is wrong, but the store may be rewound".to_owned()
            }
            (0, 0) => "nothing is wrong".to_owned(),
            (0, count) => format!("the data is sound, {}", counted(count, "warning")),
            (count, _) => counted(count, "finding"),
        };
        let (place, runs) = (&self.place, counted(*runs, "run"));
        let events = counted(*events, "event");
        format!("{place}: {runs}, {events}{more}{apart}{files}; {wrong}")
    }

    fn view(&self) -> Value {
        let report = &self.report;
        let findings = report.findings.iter().map(|finding| {
            json!({
                "file": finding.file,
                "offset": finding.offset,
                "run_id": finding.run,
                "detail": finding.detail,
            })
        });
        let mut view = json!({
            "sound": report.findings.is_empty(),
            "runs": report.runs,
            "events": report.events,
            "findings": findings.collect::<Vec<_>>(),
        });
        let warnings = self.all_warnings();
        if !warnings.is_empty() {
            view["warnings"] = json!(warnings);
        }
        if !matches!(self.medium, Medium::Api) {
            view["frames"] = report.frames.into();
            view["records"] = report.records.into();
            view["payloads"] = report.payloads.into();
            view["payload_bytes"] = report.payload_bytes.into();
        }
        if report.files > 0 {
            view["files"] = report.files.into();
        }
        view
    }
}
