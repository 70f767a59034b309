//! A refusal cuts the names that it repeats.

use super::documents::document;
use super::*;

/// Far less than any of the names that are sent.
const MOST_BYTES: usize = 8 << 10;

#[tokio::test]
async fn no_route_repeats_a_long_member_value_parameter_path_or_header() {
    let bench = Bench::new().await;
    let run = bench.submit(&sleeper()).await;
    let document = document(&bench).await;
    let mut refusals = 0;
    for (route, item) in document["paths"].as_object().unwrap() {
        // These would stop the node or write files.
        if route.contains("/admin/") {
            continue;
        }
        for method in item.as_object().unwrap().keys() {
            for request in requests(&method.to_uppercase(), route, &run) {
                let response = bench.send(request).await;
                if response.status().is_client_error() {
                    let body = response.into_body().collect().await.unwrap().to_bytes();
                    let start = String::from_utf8_lossy(&body[..body.len().min(200)]);
                    assert!(body.len() < MOST_BYTES, "{method} {route}: {start}");
                    refusals += 1;
                }
            }
        }
    }
    assert!(refusals > 500, "{refusals}");
}

/// Requests for a route with a long name in each place that can have one.
fn requests(method: &str, route: &str, run: &str) -> Vec<Request<Body>> {
    let (word, words) = ("é".repeat(6_000), "x y ".repeat(3_000));
    let ascii = "x".repeat(12_000);
    let path = |name: &str| {
        let parts = route.split('/').map(|part| match part {
            "{id}" => run,
            part if part.starts_with('{') => name,
            part => part,
        });
        Vec::from_iter(parts).join("/")
    };
    let request = |uri: String| Request::builder().method(method).uri(uri);
    let with_body = |body: Value| {
        let request = request(path("a")).header("content-type", "application/json");
        request.body(Body::from(body.to_string()))
    };
    let mut all = vec![
        request(path(&ascii)).body(Body::empty()),
        request(format!("{}?{ascii}=1", path("a"))).body(Body::empty()),
        request(format!("{}?status={ascii}&wait={ascii}", path("a"))).body(Body::empty()),
        request(path("a"))
            .header("content-type", &ascii)
            .body(Body::from("{}")),
    ];
    if method != "GET" {
        all.extend([&word, &words].map(|name| with_body(json!({ name: 1 }))));
        all.push(with_body(json!({ "action": word, "filter": {} })));
        all.push(with_body(json!({ "repeat": [words] })));
    }
    all.into_iter().map(Result::unwrap).collect()
}

#[tokio::test]
async fn a_refusal_that_is_cut_still_says_what_to_do() {
    let bench = Bench::new().await;
    let run = bench.submit(&sleeper()).await;
    for name in ["x".repeat(100_000), "x ".repeat(50_000)] {
        let body = json!({ name: 1 });
        let refused = bench
            .post(&format!("/runs/{run}/steps/a/reject"), &body)
            .await;
        refused.invalid();
        assert!(refused.text.len() < MOST_BYTES);
        for words in ["unknown field `x", "…", "`, expected `comment`"] {
            assert!(refused.text.contains(words), "{refused:?}");
        }
    }
}

#[tokio::test]
async fn the_mcp_server_repeats_no_long_method_tool_or_argument() {
    let bench = Bench::new().await;
    let name = "x".repeat(20_000);
    for (method, params) in [
        (name.as_str(), json!({})),
        ("tools/call", json!({ "name": name })),
        (
            "tools/call",
            json!({ "name": "list_runs", "arguments": { &name: 1 } }),
        ),
    ] {
        let body = json!({ "jsonrpc": "2.0", "id": 1, "method": method, "params": params });
        let request = Request::post("/mcp").header("host", "localhost");
        let request = request.header("content-type", "application/json");
        let answer = bench
            .call(request.body(body.to_string().into()).unwrap())
            .await;
        assert!(answer.text.len() < MOST_BYTES, "{}", &answer.text[..200]);
        assert!(answer.text.contains("x…x"), "{answer:?}");
    }
}
