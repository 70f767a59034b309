//! `crane bench`: how fast this machine carries out durable runs.

use std::io::IsTerminal;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use crane_core::plan::parse_duration;

use super::blocking::{block_on, block_on_one_thread};
use super::failure::{FAILED, Failure};
use super::place::{ConfigFile, Data};
use super::remote::{ServerOptions, attend};
use super::session::{self, Access};
use crate::bench::{self, Amount, Measured, Shape, Source, probe};
use crate::output::{self, Table};

/// Longest time to measure.
const LONGEST: Duration = Duration::from_secs(24 * 3_600);

/// Measure throughput and latency, in this process or of a server
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  crane bench --shape chain:10 --concurrency 1      the latency of a single chain\n  \
    crane bench --shape chain:10,diamond --runs 20000\n  \
    crane bench --server http://127.0.0.1:8080 --shape diamond --duration 30s -o json\n\n\
    Each worker submits a run, waits until it ends and submits the next one. Every step calls the\n\
    tool `echo`, and every run is durable. The exit code is 1 if there were errors."
)]
pub(super) struct Arguments {
    /// Shapes of the plans, separated by commas: chain:N, effects:N (a chain that waits for the disk
    /// at each step), diamond, fanout:N, mixed
    #[arg(
        long,
        value_name = "SHAPE",
        value_delimiter = ',',
        default_value = "chain:10"
    )]
    shape: Vec<Shape>,

    /// Number of workers; each has one run and one connection open
    #[arg(long, value_name = "N", default_value_t = 256,
        value_parser = clap::value_parser!(u32).range(1..=100_000))]
    concurrency: u32,

    /// Number of runs to measure for each shape [default: as many as have 200,000 steps]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    runs: Option<u32>,

    /// How long to measure each shape, such as 30s, instead of a number of runs
    #[arg(long, value_name = "TIME", value_parser = time, conflicts_with = "runs")]
    duration: Option<Duration>,

    #[command(flatten)]
    server: ServerOptions,

    /// Directory to store the runs in; its disk determines the speed [default: a temporary one]
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,

    /// Directory on the disk whose fdatasync is timed, such as the data directory of a server on
    /// this machine [default: the directory that stores the runs]
    #[arg(long, value_name = "DIR")]
    probe: Option<PathBuf>,

    /// How to print the figures; `json` prints an object, or an array for several shapes
    #[arg(short, long, value_enum, value_name = "FORMAT", default_value_t)]
    output: super::format::Shape,

    #[command(flatten)]
    config: ConfigFile,
}

fn time(text: &str) -> Result<Duration, String> {
    let time = parse_duration(text)?;
    if (Duration::from_millis(1)..=LONGEST).contains(&time) {
        Ok(time)
    } else {
        Err("must be from 1ms to 24h".to_owned())
    }
}

/// Measures the shapes and prints the figures.
pub(super) fn run(arguments: &Arguments) -> Result<u8, Failure> {
    let typed = arguments.data.is_some() || arguments.config.is_typed();
    let server = arguments.server.clone().find(typed)?;
    match server {
        // One thread makes the load, so that the other cores are free for the server.
        Some(remote) => block_on_one_thread(async {
            let at = format!(" at {}", remote.client.server());
            let source = Source::Server(remote.client);
            let measured = attend(shapes(&source, &at, None, arguments)).await?;
            report(arguments.output, &measured)
        }),
        None => block_on(async { report(arguments.output, &in_process(arguments).await?) }),
    }
}

fn report(shape: super::format::Shape, measured: &[Measured]) -> Result<u8, Failure> {
    match (shape, measured) {
        (super::format::Shape::Text, several) => print_table(several)?,
        (super::format::Shape::Json, [one]) => output::print_json(one)?,
        (super::format::Shape::Json, several) => output::print_json(several)?,
    }
    for (shape, error) in measured
        .iter()
        .filter_map(|m| Some((&m.shape, m.first_error.as_ref()?)))
    {
        output::note(&format!("error: {shape}: {error}"));
    }
    let errors: usize = measured.iter().map(|measured| measured.errors).sum();
    Ok(if errors == 0 { 0 } else { FAILED })
}

async fn in_process(arguments: &Arguments) -> Result<Vec<Measured>, Failure> {
    let failed = |error: std::io::Error| {
        Failure::failed(format!("cannot create a temporary directory: {error}"))
    };
    let temporary = match arguments.data {
        Some(_) => None,
        None => Some(tempfile::tempdir().map_err(failed)?),
    };
    let path = match (&arguments.data, &temporary) {
        (Some(path), _) => path.clone(),
        (None, Some(temporary)) => temporary.path().to_owned(),
        (None, None) => return Err(Failure::failed("no directory to store the runs in")),
    };
    let data = Data::at(path.clone(), arguments.config.clone());
    session::with_node(&data, Access::Create, &Default::default(), async |local| {
        let source = Source::Node(local.node.runtime().clone());
        shapes(&source, "", Some(&path), arguments).await
    })
    .await
}

/// Measures each shape, and the disk in between; `directory` is where the runs are, if that is
/// known.
async fn shapes(
    source: &Source,
    at: &str,
    directory: Option<&Path>,
    arguments: &Arguments,
) -> Result<Vec<Measured>, Failure> {
    let concurrency = arguments.concurrency as usize;
    let runs = arguments.runs.map(|runs| Amount::Runs(runs as usize));
    let amount = runs.or(arguments.duration.map(Amount::Time));
    let mut all = Vec::new();
    for shape in &arguments.shape {
        if std::io::stderr().is_terminal() {
            output::note(&format!(
                "measuring {shape}, {concurrency} runs at a time{at}"
            ));
        }
        let measured = bench::measure(source, shape, concurrency, amount).await;
        let mut measured = measured.map_err(|error| match error {
            bench::Error::Server(error) => error.into(),
            other => Failure::failed(other.to_string()),
        })?;
        if let Some(directory) = arguments.probe.as_deref().or(directory) {
            measured.fdatasync_us = Some(fdatasync(directory).await?);
        }
        all.push(measured);
    }
    Ok(all)
}

/// The median time of an fdatasync there, in microseconds.
async fn fdatasync(directory: &Path) -> Result<f64, Failure> {
    let path = directory.to_owned();
    let probed = tokio::task::spawn_blocking(move || probe::fdatasync(&path)).await;
    let probed = probed.map_err(std::io::Error::other).flatten();
    let median = probed.map_err(|error| {
        let directory = directory.display();
        Failure::failed(format!("cannot time an fdatasync in {directory}: {error}"))
    })?;
    Ok(median.as_secs_f64() * 1e6)
}

fn print_table(measured: &[Measured]) -> Result<(), Failure> {
    let mut table = Table::new([
        "SHAPE", "OPEN", "RUNS", "ERRORS", "SECONDS", "RUNS/S", "STEPS/S", "P50 MS", "P99 MS",
        "P99.9 MS",
    ]);
    for one in measured {
        table.row([
            one.shape.clone(),
            one.concurrency.to_string(),
            one.runs.to_string(),
            one.errors.to_string(),
            format!("{:.2}", one.seconds),
            format!("{:.0}", one.runs_per_second),
            format!("{:.0}", one.steps_per_second),
            format!("{:.2}", one.p50_ms),
            format!("{:.2}", one.p99_ms),
            format!("{:.2}", one.p999_ms),
        ]);
    }
    output::print(&table.render())?;
    for one in measured {
        let mut facts = Vec::new();
        if let Some(median) = one.fdatasync_us {
            facts.push(format!("median fdatasync of 4 KiB: {median:.0} us"));
        }
        if let Some(bytes) = one.rss_bytes {
            facts.push(format!("memory of the node: {} MiB", bytes >> 20));
        }
        if !facts.is_empty() {
            output::print(&format!("{}: {}", one.shape, facts.join(", ")))?;
        }
    }
    Ok(())
}
