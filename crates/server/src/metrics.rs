//! The metrics of this process, in the text format that Prometheus reads.
//!
//! ```text
//!   crates ──> Recorder: counters, gauges, the buckets of histograms ──────┐
//!   runtime's counts ──> Runtime::show_metrics ────────────────────────────┼──> GET /metrics
//!   the system ──────────────────────────────────────────────(when asked)──┘
//! ```
//!
//! The recorder is the process's, since that is how the crates reach it; it is installed once, by
//! a node that serves. Every other command records nothing.
//!
//! What never lives here: names and meanings; each crate has its own.

mod buckets;
mod histogram;
mod recorder;

use std::sync::{Arc, OnceLock};

use crane_system::ProcessMetrics;
use metrics::{SetRecorderError, describe_gauge, gauge};
use metrics_exporter_prometheus::{BuildError, PrometheusBuilder};

pub use recorder::Recorder;

/// The media type of what is rendered.
pub const MEDIA_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Why metrics are not recorded.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Another recorder is already installed, or `install` was called twice.
    #[error("metrics are recorded already: {0}")]
    Recorder(#[from] BuildError),
    /// The system refused a thread.
    #[error("no thread for metrics: {0}")]
    Thread(#[from] std::io::Error),
}

struct Exporter {
    recorder: Arc<Recorder>,
    process: ProcessMetrics,
}

static EXPORTER: OnceLock<Exporter> = OnceLock::new();

/// Records the metrics of this process from now on; to be called before a node is opened, since
/// handles are looked up then.
///
/// # Errors
/// When they are recorded already.
pub fn install() -> Result<(), Error> {
    let recorder = Arc::new(Recorder::default());
    metrics::set_global_recorder(recorder.clone()).map_err(|_| {
        BuildError::from(SetRecorderError(PrometheusBuilder::new().build_recorder()))
    })?;
    let process = ProcessMetrics::default();
    process.describe();
    crane_store::metrics::describe();
    crane_actors::metrics::describe();
    crane_cluster::metrics::describe();
    describe_gauge!("crane_build_info", "Always 1. Labels: version, commit.");
    let labels = [
        ("version", env!("CARGO_PKG_VERSION")),
        ("commit", crate::commit::get()),
    ];
    gauge!("crane_build_info", &labels).set(1.0);
    // The recorder above can be installed only once, so this cannot be set yet.
    let _ = EXPORTER.set(Exporter { recorder, process });
    Ok(())
}

/// Everything recorded so far; `None` where nothing is recorded.
pub fn render() -> Option<String> {
    let exporter = EXPORTER.get()?;
    exporter.process.collect();
    // The recorder's counters have no fractions, so money is summed in a gauge that only grows.
    let text = exporter.recorder.render();
    Some(text.replace("_usd_total gauge\n", "_usd_total counter\n"))
}
