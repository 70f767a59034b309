//! What a call gets, and what is recorded of it.
#![allow(clippy::unwrap_used)]

use crane_core::tool::ErrorKind;
use serde_json::json;

use super::*;

fn secrets(configured: &[(&str, Source, &[&str])]) -> Secrets {
    let secret = |(name, source, tools): &(&str, Source, &[&str])| {
        let tools = tools.iter().map(|tool| ToolName::new(*tool)).collect();
        let source = source.clone();
        ((*name).to_owned(), Secret { source, tools })
    };
    Secrets::new(configured.iter().map(secret).collect())
}

fn value(text: &str) -> Source {
    Source::Value(valid(text))
}

/// The input that a tool gets when a person has written all of it.
async fn fill(secrets: &Secrets, tool: &str, written: Value) -> Result<Filled, ToolError> {
    let written = Json::from_value(&written);
    let references = SecretRef::all(&written);
    secrets
        .fill(&ToolName::new(tool), &written, &references, &[])
        .await
}

#[tokio::test]
async fn puts_secrets_into_the_input_of_a_call() {
    let secrets = secrets(&[
        ("KEY", value("s3cr\"et\n"), &["http"]),
        ("OTHER", value("other"), &["http"]),
    ]);
    let written =
        json!({"headers": {"a": "Bearer secret://KEY"}, "b": ["secret://OTHER/secret://KEY"]});
    let filled = fill(&secrets, "http", written).await.unwrap();
    let wanted = json!({"headers": {"a": "Bearer s3cr\"et\n"}, "b": ["other/s3cr\"et\n"]});
    assert_eq!(filled.value, wanted);
    let names: Vec<&str> = filled.secrets.iter().map(|secret| &*secret.name).collect();
    assert_eq!(names, ["KEY", "OTHER"]);
    assert!(filled.secrets[1].is_in("x other") && !filled.secrets[1].is_in("s3cr\"et"));
    assert!(!format!("{filled:?} {secrets:?}").contains("s3cr"));
}

#[tokio::test]
async fn puts_links_beside_secrets() {
    let secrets = secrets(&[("KEY", value("s3cret"), &["http"])]);
    let written = Json::from_trusted(r#"["answer://a secret://KEY answer://b"]"#);
    let link = |at, url: &str| GivenLink {
        at,
        url: url.to_owned(),
    };
    let links = [link(2..12, "http://a"), link(26..36, "http://b")];
    let references = SecretRef::all(&written);
    let http = ToolName::new("http");
    let filled = secrets.fill(&http, &written, &references, &links);
    let filled = filled.await.unwrap();
    assert_eq!(filled.value, json!(["http://a s3cret http://b"]));
}

#[tokio::test]
async fn hides_secrets_in_all_that_a_tool_returns() {
    let secrets = secrets(&[("KEY", value("s3cret"), &[])]);
    let output = secrets.mask(Ok(json!({"sent": "Bearer s3cret", "n": 1})));
    assert_eq!(output, Ok(json!({"sent": "Bearer ***", "n": 1})));
    let error = secrets
        .mask(Err(ToolError::transient("refused s3cret")))
        .unwrap_err();
    assert_eq!(
        (&*error.message, error.kind),
        ("refused ***", ErrorKind::Transient)
    );
}

#[tokio::test]
async fn refuses_secrets_that_a_tool_may_not_have() {
    let secrets = secrets(&[("KEY", value("s3cret"), &["http"])]);
    let error = fill(&secrets, "echo", json!("secret://KEY"))
        .await
        .unwrap_err();
    assert_eq!(error.kind, ErrorKind::InvalidInput);
    assert!(error.message.contains("secrets.KEY.tools"), "{error}");
    let error = fill(&secrets, "http", json!("secret://KEJ"))
        .await
        .unwrap_err();
    assert_eq!(
        &*error.message,
        "unknown secret \"KEJ\"; the configuration has KEY"
    );
    let empty = Secrets::default().check("KEY", &ToolName::new("http"));
    assert!(empty.unwrap_err().contains("no [secrets]"));
}

#[tokio::test]
async fn reads_a_file_at_each_call_and_hides_its_former_values() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("key");
    std::fs::write(&path, "first\n").unwrap();
    let secrets = secrets(&[("KEY", Source::File(path.clone()), &["http"])]);
    let filled = fill(&secrets, "http", json!("secret://KEY")).await.unwrap();
    assert_eq!(filled.value, "first");
    std::fs::write(&path, "second").unwrap();
    let filled = fill(&secrets, "http", json!("secret://KEY")).await.unwrap();
    assert_eq!(filled.value, "second");
    assert_eq!(
        secrets.mask(Ok(json!("first second"))),
        Ok(json!("*** ***"))
    );
    std::fs::write(&path, "abc").unwrap();
    let error = fill(&secrets, "http", json!("secret://KEY"))
        .await
        .unwrap_err();
    assert!(error.kind.is_retryable(), "somebody may mend the file");
    assert!(
        error.message.contains("shorter than 4 characters"),
        "{error}"
    );
}

#[test]
fn hides_in_the_text_of_an_output_what_it_hides_in_its_value() {
    let secrets = secrets(&[
        ("a", value("s3c\"ret-value"), &[]),
        ("b", value("123456789"), &[]),
    ]);
    let link = GivenSecret::new("link", "http://node/a b".to_owned());
    let output = json!({"s3c\"ret-value": ["a s3c%22ret-value b", 123_456_789, 1_234_567_890, "http://node/a%20b", null]});
    let hidden = secrets.mask_json(Json::from_value(&output), std::slice::from_ref(&link));
    assert_eq!(
        hidden.to_value(),
        json!({"***": ["a *** b", "***", 1_234_567_890, "***", null]})
    );
    assert_eq!(hidden.to_value(), link.hide_in(secrets.mask_value(output)));
}

#[test]
fn hides_the_same_in_json_text_as_in_its_value() {
    let secrets = secrets(&[("A", value("s3/c é"), &[]), ("B", value("123456"), &[])]);
    for (text, is_hidden) in [
        (r#"["plain",{"n":12345}]"#, false),
        (r#"["1+1\n",{"%":1}]"#, false),
        (r#"[{"S3/c é":1}]"#, true),
        ("[123456]", true),
        (r#"["a","s3/c \u00e9"]"#, true),
        (r#"["a","s3/c+é"]"#, true),
        (r#"["a","s3%2Fc é"]"#, true),
    ] {
        let sent = Json::from_trusted(text);
        let hidden = secrets.mask_json(sent.clone(), &[]);
        assert_eq!(hidden.to_value(), secrets.mask_value(sent.to_value()));
        assert_eq!(hidden != sent, is_hidden, "{text}");
    }
}
