//! `[telemetry]`: where traces go.

mod standard;

use std::collections::BTreeMap;

use crane_traces::{Collector, ExportOptions};

use super::reader::Reader;
use super::value::Value;
pub(super) use standard::Standard;

/// The export of traces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TelemetryConfig {
    /// Where spans are sent; without a collector none are made.
    pub collector: Option<Collector>,
    /// The name of the service in traces.
    pub service_name: String,
    /// The attributes of the resource, and how the URL is used.
    pub export: ExportOptions,
}

pub(super) fn read(reader: &mut Reader) -> TelemetryConfig {
    let mut section = reader.section("telemetry");
    let url = section.optional("otlp", Collector::parse_url, |url| {
        url.as_str().trim_end_matches('/').to_owned()
    });
    let attributes = section.list("attributes", attribute, |(name, value)| {
        format!("{name}={value}")
    });
    let resource = BTreeMap::from_iter(attributes);
    let named = resource.get("service.name").filter(|name| !name.is_empty());
    let default_name = named.map_or("crane", String::as_str).to_owned();
    let service_name = section.text("service_name", default_name, |name| match name.is_empty() {
        true => Err("must not be empty".to_owned()),
        false => Ok(name.to_owned()),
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
        export: ExportOptions {
            is_url_complete: reader.is_from("telemetry.otlp", standard::TRACES_ENDPOINT),
            resource,
        },
    }
}

fn attribute(text: &str) -> Result<(String, String), String> {
    let pair = text.split_once('=');
    let pair = pair.map(|(name, value)| (name.trim().to_owned(), value.trim().to_owned()));
    pair.filter(|(name, _)| !name.is_empty())
        .ok_or_else(|| format!("{text:?} is not an attribute such as \"team=payments\""))
}
