//! The exporter of a node's spans.

use std::sync::Arc;

use crane_traces::{Exporter, SpanSource};

use crate::config::Config;

/// Starts the exporter, if the configuration names a collector.
pub(super) fn start(config: &Config) -> Option<Arc<Exporter>> {
    let collector = config.telemetry.collector.clone()?;
    let models = config.models.options().models.into_iter();
    let source = SpanSource {
        service: config.telemetry.service_name.clone(),
        node: config.node.name.clone(),
        models: models
            .map(|(name, (_, model))| (name, model.location()))
            .collect(),
    };
    let started = Exporter::start_with(collector, source, config.telemetry.export.clone())
        .inspect_err(|reason| {
            tracing::error!(
                reason,
                "cannot send traces; are the system's CA certificates installed?"
            );
        });
    started.ok().map(Arc::new)
}
