//! Requests through a proxy, played by a server of this process.

use super::*;

fn through(proxy: &MockServer) -> HttpTool {
    let proxy = proxy.uri().replace("http://", "http://me:s3cret@");
    HttpTool::new(HttpConfig {
        proxy: Some(proxy.parse().unwrap()),
        allow: vec!["10.0.0.0/8".parse().unwrap()],
        ..HttpConfig::default()
    })
}

#[tokio::test]
async fn sends_requests_to_the_proxy_when_one_is_set() {
    let proxy = always(ResponseTemplate::new(200).set_body_string("by proxy")).await;
    let tool = through(&proxy);
    for url in ["http://nobody.invalid/x", "http://10.0.0.1/x"] {
        let output = tool.output(json!({"url": url}), dry_run()).await.unwrap();
        assert_eq!(output["body"], "by proxy", "{url}");
    }
    let request = &received(&proxy).await[0];
    assert_eq!(request.headers["host"], "nobody.invalid");
    // me:s3cret
    assert_eq!(request.headers["proxy-authorization"], "Basic bWU6czNjcmV0");
}

#[tokio::test]
async fn refuses_private_addresses_behind_a_proxy() {
    let proxy = always(ResponseTemplate::new(200)).await;
    let tool = through(&proxy);
    for url in ["http://127.0.0.1/", "http://localhost/", "http://[::1]/"] {
        let error = tool
            .output(json!({"url": url}), dry_run())
            .await
            .unwrap_err();
        assert_eq!(error.kind, ErrorKind::InvalidInput, "{url}: {error}");
    }
    assert!(received(&proxy).await.is_empty());
}

#[tokio::test]
async fn calls_excepted_hosts_directly() {
    let proxy = always(ResponseTemplate::new(200)).await;
    let server = always(ResponseTemplate::new(200).set_body_string("direct")).await;
    let tool = HttpTool::new(HttpConfig {
        proxy: Some(proxy.uri().parse().unwrap()),
        no_proxy: vec!["127.0.0.1".parse().unwrap()],
        allow_private: true,
        ..HttpConfig::default()
    });
    let output = tool.output(json!({"url": server.uri()}), dry_run()).await;
    assert_eq!(output.unwrap()["body"], "direct");
    assert!(received(&proxy).await.is_empty());
}
