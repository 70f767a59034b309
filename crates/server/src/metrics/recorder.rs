//! The recorder of a node: the exporter's counters and gauges, and [histograms](super::histogram) of its own.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use metrics::{Counter, Gauge, Key, KeyName, Metadata, SharedString, Unit};
use metrics_exporter_prometheus::formatting::{
    write_help_line, write_metric_line, write_type_line,
};
use metrics_exporter_prometheus::{LabelSet, PrometheusBuilder, PrometheusRecorder};

use super::buckets;
use super::histogram::Histogram;

/// Records metrics, and renders them as Prometheus reads them.
#[derive(Debug)]
pub struct Recorder {
    exporter: PrometheusRecorder,
    histograms: Mutex<BTreeMap<String, Family>>,
}

/// The histograms of one name.
#[derive(Debug, Default)]
struct Family {
    help: Option<SharedString>,
    members: BTreeMap<Key, Arc<Histogram>>,
}

impl Default for Recorder {
    fn default() -> Self {
        Self {
            exporter: PrometheusBuilder::new().build_recorder(),
            histograms: Mutex::default(),
        }
    }
}

impl Recorder {
    /// Everything recorded so far.
    pub fn render(&self) -> String {
        let mut text = self.exporter.handle().render();
        for (name, family) in &*self.histograms() {
            if !family.members.is_empty() {
                family.render(name, &mut text);
            }
        }
        text
    }

    fn histograms(&self) -> MutexGuard<'_, BTreeMap<String, Family>> {
        self.histograms
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

impl Family {
    fn render(&self, name: &str, text: &mut String) {
        if let Some(help) = &self.help {
            write_help_line(text, name, None, None, help);
        }
        write_type_line(text, name, None, None, "histogram");
        for (key, histogram) in &self.members {
            let labels = LabelSet::from_key_and_global(key, &Default::default());
            let mut line = |suffix, bound: Option<String>, value: &dyn std::fmt::Display| {
                let bound = bound.map(|bound| ("le", bound));
                write_metric_line(text, name, Some(suffix), &labels, bound, value, None);
            };
            let totals = histogram.totals();
            for (bound, count) in &totals.buckets {
                line("bucket", Some(bound.to_string()), count);
            }
            line("bucket", Some("+Inf".to_owned()), &totals.count);
            line("sum", None, &totals.sum);
            line("count", None, &totals.count);
        }
        text.push('\n');
    }
}

impl metrics::Recorder for Recorder {
    fn describe_counter(&self, name: KeyName, unit: Option<Unit>, help: SharedString) {
        self.exporter.describe_counter(name, unit, help);
    }

    fn describe_gauge(&self, name: KeyName, unit: Option<Unit>, help: SharedString) {
        self.exporter.describe_gauge(name, unit, help);
    }

    fn describe_histogram(&self, name: KeyName, _: Option<Unit>, help: SharedString) {
        let mut histograms = self.histograms();
        let family = histograms.entry(name.as_str().to_owned()).or_default();
        family.help.get_or_insert(help);
    }

    fn register_counter(&self, key: &Key, metadata: &Metadata<'_>) -> Counter {
        self.exporter.register_counter(key, metadata)
    }

    fn register_gauge(&self, key: &Key, metadata: &Metadata<'_>) -> Gauge {
        self.exporter.register_gauge(key, metadata)
    }

    fn register_histogram(&self, key: &Key, _: &Metadata<'_>) -> metrics::Histogram {
        let mut histograms = self.histograms();
        let family = histograms.entry(key.name().to_owned()).or_default();
        let new = || Arc::new(Histogram::new(buckets::of(key.name())));
        let histogram = family.members.entry(key.clone()).or_insert_with(new);
        metrics::Histogram::from_arc(histogram.clone())
    }
}

#[cfg(test)]
mod tests {
    use metrics::{counter, describe_histogram, histogram, with_local_recorder};

    use super::*;

    #[test]
    fn histograms_read_like_those_of_the_exporter() {
        let record = || {
            counter!("crane_runs_total").increment(2);
            describe_histogram!("crane_step_seconds", Unit::Seconds, "A \\ and a\nline");
            describe_histogram!("crane_unused_seconds", "Never registered");
            let _ = histogram!("crane_empty_seconds");
            for sample in [0.0, 0.0005, 0.75, 61.0] {
                histogram!("crane_step_seconds", "tool" => "a\"b", "kind" => "x").record(sample);
            }
            histogram!("crane_step_seconds", "tool" => "echo", "kind" => "x").record(0.25);
        };
        let exporter = PrometheusBuilder::new().set_buckets(buckets::of("crane_step_seconds"));
        let (exporter, own) = (exporter.unwrap().build_recorder(), Recorder::default());
        with_local_recorder(&exporter, record);
        with_local_recorder(&own, record);
        let lines = |text: String| {
            let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
            lines.sort();
            lines
        };
        assert_eq!(lines(own.render()), lines(exporter.handle().render()));
    }
}
