//! OpenTelemetry's standard variables, as defaults for `[telemetry]`.
//!
//! Other programs read them as well, so one that Crane cannot use causes a warning and never an error.

use crane_traces::Collector;
use percent_encoding::percent_decode_str;

use crate::config::proxy::Ambient;
use crate::config::secrets::Variables;
use crate::config::value::Value;

/// Unlike the other addresses of a collector, this one is used as it is.
pub(super) const TRACES_ENDPOINT: &str = "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT";
const ENDPOINTS: &[&str] = &[TRACES_ENDPOINT, "OTEL_EXPORTER_OTLP_ENDPOINT"];
const PROTOCOLS: &[&str] = &[
    "OTEL_EXPORTER_OTLP_TRACES_PROTOCOL",
    "OTEL_EXPORTER_OTLP_PROTOCOL",
];
const HEADERS: &[&str] = &[
    "OTEL_EXPORTER_OTLP_TRACES_HEADERS",
    "OTEL_EXPORTER_OTLP_HEADERS",
];

/// The values of the standard variables.
#[derive(Debug, Default)]
pub(in crate::config) struct Standard {
    /// The settings that they give.
    pub(in crate::config) settings: Ambient,
    /// The settings that they fail to give, each with a warning.
    pub(in crate::config) unusable: Vec<(&'static str, String)>,
}

impl Standard {
    pub(in crate::config) fn read(variables: &Variables) -> Self {
        let find = |names: &[&'static str]| {
            names.iter().find_map(|name| {
                let value = variables.get(*name)?.trim();
                (!value.is_empty()).then_some((*name, value))
            })
        };
        let lowercase = |names| find(names).map(|(_, value)| value.to_ascii_lowercase());
        let is_off = lowercase(&["OTEL_SDK_DISABLED"]).is_some_and(|value| value == "true")
            || lowercase(&["OTEL_TRACES_EXPORTER"]).is_some_and(|value| !value.contains("otlp"));
        let is_grpc = lowercase(PROTOCOLS).is_some_and(|value| value == "grpc");
        let mut standard = Self::default();
        let endpoint = find(ENDPOINTS).filter(|_| !is_off);
        standard.add("telemetry.otlp", endpoint, |url| match is_grpc {
            true => Err(
                "the protocol is grpc, and Crane sends http/protobuf; set telemetry.otlp \
                 to the collector's address for HTTP, usually at port 4318"
                    .to_owned(),
            ),
            false => Collector::parse_url(url).map(|_| Value::Text(url.to_owned())),
        });
        standard.add("telemetry.headers", find(HEADERS), |text| {
            pairs(text, |pair| Collector::parse_header(pair).is_some())
        });
        let attributes = find(&["OTEL_RESOURCE_ATTRIBUTES"]);
        standard.add("telemetry.attributes", attributes, |text| {
            pairs(text, |pair| super::attribute(pair).is_ok())
        });
        let name = find(&["OTEL_SERVICE_NAME"]);
        standard.add("telemetry.service_name", name, |name| {
            Ok(Value::Text(name.to_owned()))
        });
        standard
    }

    fn add(
        &mut self,
        setting: &'static str,
        given: Option<(&str, &str)>,
        parse: impl FnOnce(&str) -> Result<Value, String>,
    ) {
        let Some((variable, text)) = given else {
            return;
        };
        match parse(text) {
            Ok(value) => drop(self.settings.insert(setting, (variable.to_owned(), value))),
            Err(problem) => {
                let warning = format!("environment variable {variable} has no effect: {problem}");
                self.unusable.push((setting, warning));
            }
        }
    }
}

/// Reads `name=value,name=value` with percent-encoding. No error repeats a value, which may be a key.
fn pairs(text: &str, is_valid: fn(&str) -> bool) -> Result<Value, String> {
    let entries = text.split(',').filter(|entry| !entry.trim().is_empty());
    let decoded = entries.enumerate().map(|(position, entry)| {
        let pair = percent_decode_str(entry).decode_utf8().ok();
        let pair = pair.filter(|pair| entry.contains('=') && is_valid(pair));
        pair.map(|pair| Value::Text(pair.into_owned()))
            .ok_or_else(|| format!("entry {} is not of the form name=value", position + 1))
    });
    decoded.collect::<Result<_, _>>().map(Value::List)
}
