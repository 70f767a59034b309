//! What a cap applies to, and which settings are refused.

use super::*;

#[test]
fn each_kind_of_target_applies_to_its_own_calls() {
    let call = |name, endpoint| Resource::Call { name, endpoint };
    let http = |origin| call("http", Some(origin));
    for (target, resource, expected) in [
        ("echo", call("echo", None), true),
        ("echo", call("echo2", None), false),
        ("crm.*", call("crm.find", None), true),
        ("*", call("model:smart", None), false),
        ("*", Resource::Runs, false),
        ("model:*", call("model:smart", None), true),
        ("model:smart", call("smart", None), false),
        ("runs", Resource::Runs, true),
        ("runs", call("runs", None), false),
        ("http", http("https://a.example"), true),
        ("http:A.example", http("https://a.example:8443"), true),
        ("http:a.example", http("https://a.example.org"), false),
        ("http:a.example", call("http", None), false),
        ("http:*.example", http("http://a.example"), true),
        ("http:a.example:443", http("https://a.example"), true),
        ("http:a.example:443", http("http://a.example"), false),
        ("http:[::1]", http("http://[::1]:80"), true),
        ("http:[::1]:81", http("http://[::1]"), false),
    ] {
        let settings = Settings::read(&json!({ "on": [target], "rate": "1/s" })).unwrap();
        assert_eq!(
            settings.applies(resource),
            expected,
            "{target} {resource:?}"
        );
    }
}

#[test]
fn a_bucket_holds_a_seconds_worth_and_at_least_one() {
    for (rate, expected) in [("500/1m", 8), ("20/1m", 1), ("10/100ms", 100), ("3/s", 3)] {
        let settings = Settings::read(&json!({ "on": ["a"], "rate": rate })).unwrap();
        assert_eq!(settings.call_capacity(), Some(expected), "{rate}");
        let stored = serde_json::to_value(&settings).unwrap();
        assert_eq!(stored["rate"], rate);
        assert_eq!(Settings::deserialize(stored).unwrap(), settings);
    }
}

#[test]
fn a_mistake_is_named_with_its_place() {
    for (change, path, advice) in [
        (json!({ "on": [] }), "on", "1 to 100 entries"),
        (json!({ "on": "echo" }), "on", "must be a list"),
        (json!({ "on": ["a", 1] }), "on[1]", "must be text"),
        (json!({ "on": ["tool:a"] }), "on[0]", "model:NAME"),
        (json!({ "on": ["model:"] }), "on[0]", "model:NAME"),
        (json!({ "on": ["llm"] }), "on[0]", "name the model"),
        (json!({ "on": ["http://a.b"] }), "on[0]", "without a scheme"),
        (json!({ "on": ["http:a:b"] }), "on[0]", "without a scheme"),
        (json!({ "per": "node" }), "per", "cluster or tenant"),
        (json!({ "parallel": 0 }), "parallel", "from 1 to"),
        (json!({ "burst": 1.5 }), "burst", "whole number"),
        (json!({ "rate": 5 }), "rate", "such as"),
        (json!({ "rate": "5" }), "rate", "500/1m"),
        (json!({ "rate": "0/1s" }), "rate", "from 1 to"),
        (json!({ "rate": "5/0s" }), "rate", "at least 1ms"),
        (json!({ "rate": "5/week" }), "rate", "invalid duration"),
        (json!({ "rate": null }), "", "at least one of"),
        (json!({ "tokens": "5/1s" }), "tokens", "only models"),
        (json!({ "token_burst": 5 }), "token_burst", "without tokens"),
        (json!({ "on": ["runs"], "parallel": 1 }), "parallel", "key"),
        (json!({ "paralel": 1 }), "paralel", "unknown field"),
    ] {
        let mut document = json!({ "on": ["echo"], "rate": "1/1s" });
        let fields = document.as_object_mut().unwrap();
        fields.extend(change.as_object().unwrap().clone());
        let findings = Settings::read(&document).unwrap_err();
        assert_eq!(findings.len(), 1, "{findings:?}");
        assert_eq!(findings[0].path, path, "{findings:?}");
        assert!(findings[0].message.contains(advice), "{findings:?}");
    }
}
