//! `[telemetry]`: where traces go.

use crane_traces::Collector;

use super::reader::Section;
use super::value::Value;

/// The export of traces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TelemetryConfig {
    /// Where spans are sent; without a collector none are made.
    pub collector: Option<Collector>,
    /// The name of the service in traces.
    pub service_name: String,
}

pub(super) fn read(mut section: Section<'_>) -> TelemetryConfig {
    let url = section.optional("otlp", Collector::parse_url, |url| {
        url.as_str().trim_end_matches('/').to_owned()
    });
    let service_name = section.text("service_name", "crane".to_owned(), |name| {
        match name.is_empty() {
            true => Err("must not be empty".to_owned()),
            false => Ok(name.to_owned()),
        }
    });
    // Headers contain keys, so no error repeats them.
    let parse = |value: &Value| {
        let headers = value.list().ok().and_then(|list| {
            list.iter()
                .map(|header| Collector::parse_header(header))
                .collect::<Option<Vec<_>>>()
        });
        headers.ok_or_else(|| "must be a list such as [\"authorization=Bearer KEY\"]".to_owned())
    };
    let headers = section.read("headers", Vec::new(), parse, |headers| {
        headers
            .iter()
            .map(|(name, _)| format!("{name}=***"))
            .collect()
    });
    TelemetryConfig {
        collector: url.map(|url| Collector {
            url,
            headers: headers.into_iter().collect(),
        }),
        service_name,
    }
}
