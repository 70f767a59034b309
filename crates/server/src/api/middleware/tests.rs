//! The layer around a few routes without a node.

use axum::Router;
use axum::body::Body;
use axum::http::{HeaderMap, StatusCode};
use axum::routing::get;
use tower::ServiceExt;

use super::*;
use crate::config::Config;
use crate::token::TokenHash;

/// Some routes within the layer, on a node with these tokens.
fn router(tokens: &[&str]) -> Router {
    let tokens = tokens.iter().map(|token| TokenHash::of(token.as_bytes()));
    let config = ApiConfig {
        tokens: tokens.collect(),
        request_timeout: Duration::from_secs(10),
        ..Config::default().api
    };
    let show = |headers: HeaderMap| async move { format!("{headers:?}") };
    let slow = || tokio::time::sleep(Duration::from_secs(11));
    Router::new()
        .route("/api/v1/health", get(show))
        .route("/api/v1/health/live", get(show))
        .route("/api/v1/runs", get(show))
        .route("/metrics", get(show))
        .route("/slow", get(slow))
        .route("/panic", get(panics))
        .route("/stream", get(async || Body::from_stream(late())))
        .layer(Middleware::new(&config, &OpenApi::default(), None))
}

async fn panics() -> &'static str {
    panic!("in /home/somebody/secret.rs")
}

fn late() -> impl futures_util::Stream<Item = Result<&'static str, Infallible>> {
    futures_util::stream::once(async {
        tokio::time::sleep(Duration::from_secs(1_000)).await;
        Ok("late")
    })
}

async fn ask(router: &Router, path: &str, headers: &[&str]) -> Response {
    let mut request = Request::get(path);
    for value in headers {
        request = request.header(header::AUTHORIZATION, *value);
    }
    let request = request.body(Body::empty()).unwrap();
    router.clone().oneshot(request).await.unwrap()
}

async fn text(response: Response) -> String {
    let body = axum::body::to_bytes(response.into_body(), 10_000).await;
    String::from_utf8(body.unwrap().to_vec()).unwrap()
}

#[tokio::test]
async fn everything_but_health_needs_one_of_the_tokens() {
    let router = router(&["one", "other"]);
    let paths = [
        "/api/v1/runs",
        "/metrics",
        "/nothing",
        "/api/v1/healthy",
        "/health",
    ];
    for path in paths {
        for headers in [
            &[][..],
            &["Bearer"],
            &["Bearer "],
            &["Bearer wrong"],
            &["Bearer one x"],
            &["Basic one"],
            &["one"],
            &["Bearer one", "Bearer one"],
        ] {
            let response = ask(&router, path, headers).await;
            assert_eq!(
                response.status(),
                StatusCode::UNAUTHORIZED,
                "{path} {headers:?}"
            );
            assert_eq!(response.headers()[header::WWW_AUTHENTICATE], "Bearer");
            assert_eq!(response.headers()[header::CONTENT_TYPE], "application/json");
        }
    }
    for header in ["Bearer one", "bearer other", "BEARER  one "] {
        let response = ask(&router, "/api/v1/runs", &[header]).await;
        assert_eq!(response.status(), StatusCode::OK, "{header}");
    }
    for path in ["/api/v1/health", "/api/v1/health/live"] {
        assert_eq!(ask(&router, path, &[]).await.status(), StatusCode::OK);
    }
    let found = ask(&router, "/nothing", &["Bearer one"]).await;
    assert_eq!(found.status(), StatusCode::NOT_FOUND);
}

#[tokio::test]
async fn handlers_never_see_a_token() {
    for tokens in [&[][..], &["one"]] {
        let response = ask(&router(tokens), "/api/v1/runs", &["Bearer one"]).await;
        assert_eq!(response.status(), StatusCode::OK);
        let headers = text(response).await;
        assert!(!headers.contains("one"), "{headers}");
    }
}

#[tokio::test]
async fn a_panic_is_answered_without_internal_details() {
    let response = ask(&router(&[]), "/panic", &[]).await;
    assert_eq!(response.status(), StatusCode::INTERNAL_SERVER_ERROR);
    assert!(response.headers().contains_key(request_id::HEADER));
    let text = text(response).await;
    assert!(text.contains("\"internal\""), "{text}");
    assert!(!text.contains("secret"), "{text}");
}

#[tokio::test(start_paused = true)]
async fn limits_the_time_until_a_response_begins() {
    let router = router(&[]);
    let status = async |path| ask(&router, path, &[]).await.status();
    assert_eq!(status("/slow").await, StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(status("/slow?wait=60s").await, StatusCode::OK);
    assert_eq!(text(ask(&router, "/stream", &[]).await).await, "late");
}
