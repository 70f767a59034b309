//! The export of spans: OpenTelemetry's standard variables, and the responses of a collector.

use super::*;
use crate::program::end;

/// The values of `crane config show` and the warnings of `crane config check` with these variables and this section.
fn shown(variables: &[(&str, &str)], section: &str) -> (Value, String) {
    let home = Home::new();
    home.file("crane.toml", format!("[telemetry]\n{section}"));
    let [shown, checked] = ["show", "check"].map(|verb| {
        let mut command = home.command(["config", verb, "-o", "json"]);
        command.envs(variables.iter().copied());
        let ended = end(assert_cmd::Command::from_std(command));
        assert_eq!(ended.code, Some(0), "{ended:?}");
        assert!(!format!("{ended:?}").contains("s3cret"), "{ended:?}");
        ended.stdout
    });
    let settings: Value = serde_json::from_str(&shown).unwrap();
    let values = ["otlp", "service_name", "attributes", "headers"];
    let values = values.map(|key| settings["telemetry"][key]["value"].clone());
    (json!(values), checked)
}

#[test]
fn standard_variables_count_where_settings_are_unset() {
    let endpoint = ("OTEL_EXPORTER_OTLP_ENDPOINT", "http://127.0.0.1:1");
    let attributes = ("OTEL_RESOURCE_ATTRIBUTES", "service.name=a%2Cb");
    let all = [
        endpoint,
        attributes,
        ("OTEL_SERVICE_NAME", "shop"),
        ("OTEL_EXPORTER_OTLP_HEADERS", "key=s3cret"),
    ];
    let standard = json!([endpoint.1, "shop", ["service.name=a,b"], ["key=***"]]);
    assert_eq!(shown(&all, "").0, standard);
    assert_eq!(shown(&[attributes], "").0[1], "a,b");
    let own = "otlp = 'http://127.0.0.1:2'\nservice_name = 'own'\nattributes = []\nheaders = []";
    assert_eq!(
        shown(&all, own).0,
        json!(["http://127.0.0.1:2", "own", [], []])
    );
    for (variable, warning) in [
        (("OTEL_SDK_DISABLED", "TRUE"), ""),
        (("OTEL_TRACES_EXPORTER", "none"), ""),
        (("OTEL_EXPORTER_OTLP_PROTOCOL", "grpc"), "http/protobuf"),
        (
            ("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "s3cret"),
            "no effect",
        ),
    ] {
        let (values, said) = shown(&[endpoint, variable], "");
        assert_eq!(values[0], Value::Null, "{variable:?}");
        assert!(said.contains(warning), "{said}");
        assert!(!shown(&[endpoint, variable], own).1.contains("OTEL_"));
    }
    let (_, said) = shown(&[("OTEL_EXPORTER_OTLP_HEADERS", "a=b,s3cret")], "");
    assert!(said.contains("entry 2"), "{said}");
}

#[test]
fn spans_have_the_resource_of_the_standard_variables() {
    let (home, receiver) = (Home::new(), Receiver::start());
    let url = receiver.toml.split('"').nth(1).unwrap();
    let attributes = "team=pay%20ments, service.instance.id=pod-1,service.name=other";
    let variables = [
        ("OTEL_EXPORTER_OTLP_ENDPOINT", url),
        ("OTEL_SERVICE_NAME", "shop"),
        ("OTEL_RESOURCE_ATTRIBUTES", attributes),
    ];
    let node = Serving::with(&home, &variables);
    let id = node.submit(&json!({"plan": {"name": "p", "steps": [{"id": "a", "tool": "echo"}]}}));
    let span = receiver.span(&id, "run p");
    let resource = ["service.name", "service.instance.id", "team"].map(|key| &span[key]);
    assert_eq!(resource, ["shop", "pod-1", "pay ments"]);
}

#[test]
fn rejected_spans_count_as_dropped_and_the_messages_are_logged() {
    let (home, collector) = (Home::new(), Server::start());
    let url = format!("{}/own/path", collector.url.trim_end_matches('/'));
    let variables = [
        ("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", &*url),
        ("OTEL_EXPORTER_OTLP_HEADERS", "authorization=Basic%20s3cret"),
    ];
    let node = Serving::with(&home, &variables);
    for (dropped, status, body, logged) in [
        (1, "200 OK", "\n\x0b\x08\x01\x12\x07too old", "too old"),
        (
            2,
            "400 Bad",
            "\x08\x03\x12\x0eunknown s3cret",
            "unknown ***",
        ),
    ] {
        // A prompt without a plan has one span.
        node.submit(&json!({"prompt": "gibberish"}));
        let request = collector.request();
        assert!(request.head.contains("/own/path http"), "{}", request.head);
        assert_eq!(request.header("authorization"), Some("basic s3cret"));
        request.answer(status, body);
        let metrics = || node.ask("GET", "/metrics", "", b"").text();
        let sample = format!("crane_spans_total{{outcome=\"dropped\"}} {dropped}\n");
        eventually(&sample, || metrics().contains(&sample));
        assert!(metrics().contains("crane_spans_total{outcome=\"sent\"} 0\n"));
        eventually(logged, || node.said().contains(logged));
    }
}
