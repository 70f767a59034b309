//! Where the secrets of a call go.

use crane_actors::secrets::GivenSecret;

use super::*;

/// A call whose input contains the secret KEY, `s3cret`, which may go to `hosts`.
async fn send(input: Value, hosts: &[String]) -> Result<Value, ToolError> {
    let hosts: Vec<Recipient> = hosts.iter().map(|host| host.parse().unwrap()).collect();
    let tool = HttpTool::new(HttpConfig {
        allow_private: true,
        recipients: (!hosts.is_empty())
            .then(|| ("KEY".to_owned(), hosts))
            .into_iter()
            .collect(),
        ..HttpConfig::default()
    });
    let context = CallContext {
        secrets: vec![GivenSecret::new("KEY", "s3cret".to_owned())],
        ..dry_run()
    };
    tool.output(input, context).await
}

fn redirect(to: &MockServer) -> ResponseTemplate {
    ResponseTemplate::new(307).insert_header("location", to.uri().as_str())
}

/// Host and port of a server.
fn place(server: &MockServer) -> String {
    server.address().to_string()
}

#[tokio::test]
async fn sends_a_secret_to_its_hosts_alone() {
    let server = always(ResponseTemplate::new(200)).await;
    let input = json!({"url": server.uri(), "headers": {"x-key": "s3cret"}});
    let error = send(input.clone(), &["api.example".to_owned()])
        .await
        .unwrap_err();
    assert_eq!(error.kind, ErrorKind::InvalidInput);
    assert!(error.message.contains("secrets.KEY.hosts"), "{error}");
    assert!(received(&server).await.is_empty());
    send(input.clone(), &[place(&server)]).await.unwrap();
    send(input, &[]).await.unwrap();
    assert_eq!(received(&server).await.len(), 2);
}

#[tokio::test]
async fn a_secret_follows_redirects_to_its_hosts_alone() {
    let target = always(ResponseTemplate::new(200)).await;
    let server = always(redirect(&target)).await;
    let headers = json!({"authorization": "Bearer s3cret", "x-key": "s3cret", "x-other": "1"});
    let input = json!({"url": server.uri(), "headers": headers});
    send(input.clone(), &[place(&server)]).await.unwrap();
    send(input.clone(), &[]).await.unwrap();
    send(input, &[place(&server), place(&target)])
        .await
        .unwrap();
    let requests = received(&target).await;
    let names = ["authorization", "x-key", "x-other"];
    let arrived = |index: usize| names.map(|name| requests[index].headers.contains_key(name));
    assert_eq!(arrived(0), [false, false, true]);
    assert_eq!(arrived(1), [false, false, true]);
    assert_eq!(arrived(2), [true, true, true]);
}

#[tokio::test]
async fn a_body_with_a_secret_does_not_follow_a_redirect() {
    let target = always(ResponseTemplate::new(200)).await;
    let server = always(redirect(&target)).await;
    let input = json!({"url": server.uri(), "method": "POST", "json": {"key": "s3cret"}});
    let error = send(input, &[place(&server)]).await.unwrap_err();
    assert_eq!(error.kind, ErrorKind::Permanent);
    assert!(
        error.message.contains("may not receive secret \"KEY\""),
        "{error}"
    );
    assert!(received(&target).await.is_empty());
}

#[tokio::test]
async fn hides_a_secret_before_it_shortens_the_body_of_an_error() {
    let body = format!("{}s3cret", "x".repeat(195));
    let server = always(ResponseTemplate::new(400).set_body_string(body)).await;
    let input = json!({"url": server.uri(), "headers": {"x-key": "s3cret"}});
    let error = send(input, &[]).await.unwrap_err();
    assert!(error.message.ends_with("x***"), "{error}");
}
