//! Bodies on their way out and back.

use std::io::Write;

use flate2::Compression;
use flate2::write::{DeflateEncoder, GzEncoder, ZlibEncoder};

use super::*;

fn gzip(data: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
    encoder.write_all(data).unwrap();
    encoder.finish().unwrap()
}

fn encoded(coding: &str, body: Vec<u8>) -> ResponseTemplate {
    ResponseTemplate::new(200)
        .insert_header("content-encoding", coding)
        .set_body_raw(body, "application/json")
}

#[tokio::test]
async fn decodes_compressed_bodies() {
    let text = b"{\"a\":1}";
    let mut zlib = ZlibEncoder::new(Vec::new(), Compression::fast());
    zlib.write_all(text).unwrap();
    let mut bare = DeflateEncoder::new(Vec::new(), Compression::fast());
    bare.write_all(text).unwrap();
    for (coding, body) in [
        ("gzip", gzip(text)),
        ("deflate", zlib.finish().unwrap()),
        ("deflate", bare.finish().unwrap()),
        ("gzip, gzip", gzip(&gzip(text))),
    ] {
        let server = always(encoded(coding, body)).await;
        let output = call(json!({"url": server.uri()})).await.unwrap();
        assert_eq!(output["json"], json!({"a": 1}), "{coding}");
        assert_eq!(output["headers"].get("content-encoding"), None);
        let request = &received(&server).await[0];
        assert_eq!(request.headers["accept-encoding"], "gzip, deflate");
    }
    // Nothing was compressed, and an unknown coding stays as it is.
    let server = always(encoded("gzip", Vec::new())).await;
    assert_eq!(
        call(json!({"url": server.uri()})).await.unwrap()["body"],
        ""
    );
    let server = always(encoded("br", vec![0x8b, 3])).await;
    let output = call(json!({"url": server.uri()})).await.unwrap();
    assert_eq!(output["encoding"], "base64");
    assert_eq!(output["headers"]["content-encoding"], "br");
}

#[tokio::test]
#[ignore = "slow"]
async fn bounds_a_body_after_its_decompression() {
    let tool = HttpTool::new(HttpConfig {
        allow_private: true,
        response_bytes: 1_000,
        ..HttpConfig::default()
    });
    for (bytes, fits) in [(1_000, true), (1_001, false), (50_000_000, false)] {
        let server = always(encoded("gzip", gzip(&vec![b'x'; bytes]))).await;
        let result = tool.output(json!({"url": server.uri()}), dry_run()).await;
        match result {
            Ok(output) => assert!(fits && output["body"].as_str().unwrap().len() == bytes),
            Err(error) => assert!(!fits && error.kind == ErrorKind::Limit, "{error}"),
        }
    }
}

#[tokio::test]
async fn fails_when_a_compressed_body_is_damaged() {
    let mut cut = gzip(&[b'x'; 1_000]);
    cut.truncate(15);
    for (body, kind) in [
        (b"plain text and no gzip".to_vec(), ErrorKind::Permanent),
        (cut, ErrorKind::Transient),
    ] {
        let server = always(encoded("gzip", body)).await;
        let error = call(json!({"url": server.uri()})).await.unwrap_err();
        assert_eq!(error.kind, kind, "{error}");
        assert!(error.message.contains("not valid gzip"), "{error}");
    }
}

#[tokio::test]
async fn does_not_deny_the_effect_of_a_request_that_was_carried_out() {
    let mut cut = gzip(&[b'x'; 1_000]);
    cut.truncate(15);
    let (gone, busy) = (
        always(ResponseTemplate::new(404)).await,
        always(ResponseTemplate::new(429).insert_header("retry-after", "1")).await,
    );
    let redirect = |status, to: String| ResponseTemplate::new(status).insert_header("location", to);
    for (response, kind) in [
        (
            encoded("gzip", b"plain text and no gzip".to_vec()),
            ErrorKind::OutcomeUnknown,
        ),
        (encoded("gzip", cut), ErrorKind::Disconnected),
        (redirect(303, gone.uri()), ErrorKind::OutcomeUnknown),
        (redirect(303, busy.uri()), ErrorKind::Disconnected),
        (redirect(307, gone.uri()), ErrorKind::Permanent),
        (ResponseTemplate::new(402), ErrorKind::Permanent),
    ] {
        let server = always(response).await;
        let input = json!({"url": server.uri(), "method": "POST"});
        let error = call(input).await.unwrap_err();
        assert_eq!(error.kind, kind, "{error}");
    }
}

#[tokio::test]
async fn quotes_a_compressed_error_response() {
    let text = format!("out of luck {}", "x".repeat(100_000));
    let server = always(encoded("gzip", gzip(text.as_bytes()))).await;
    let input = json!({"url": server.uri(), "expect_status": 418});
    let error = call(input).await.unwrap_err();
    assert!(error.message.contains("200 OK: out of luck xxx"), "{error}");
    assert!(error.message.len() < 400, "{error}");
}

#[tokio::test]
async fn sends_a_length_when_there_is_no_body() {
    for (method, given, wanted) in [
        ("POST", json!({}), Some("0")),
        ("PUT", json!({"content-length": "0"}), Some("0")),
        ("PATCH", json!({"Content-Length": 0}), Some("0")),
        ("GET", json!({}), None),
        ("DELETE", json!({}), None),
    ] {
        let server = always(ResponseTemplate::new(200)).await;
        call(json!({"url": server.uri(), "method": method, "headers": given}))
            .await
            .unwrap();
        let request = &received(&server).await[0];
        let length = request.headers.get_all("content-length").iter();
        let lengths: Vec<_> = length.map(|value| value.to_str().unwrap()).collect();
        assert_eq!(lengths, wanted.into_iter().collect::<Vec<_>>(), "{method}");
    }
}

#[tokio::test]
async fn sends_json_in_the_order_in_which_it_is_written() {
    let server = always(ResponseTemplate::new(200)).await;
    let body = "{\"reasoning\":{\"z\":1,\"a\":2},\"answer\":\"x\"}";
    let input = format!(
        "{{\"url\":\"{}\",\"method\":\"POST\",\"json\":{body}}}",
        server.uri()
    );
    call(serde_json::from_str(&input).unwrap()).await.unwrap();
    assert_eq!(received(&server).await[0].body, body.as_bytes());
}
