//! Making chat passes, and what the node does with the requests that have one. tests/e2e/chat has the real clients.

mod room;
mod streams;

use crane_store::RowQuery;

use super::super::documents::{document, fits};
use super::*;

fn declaration(thread: Value, parameters: Value) -> Value {
    let properties = merged(json!({ "chat": { "type": "string" } }), parameters);
    let schema = json!({ "type": "object", "properties": properties, "required": ["chat"] });
    let workflow = Value::from_iter([("thread", thread)]);
    json!({ "input_schema": schema, "workflow": workflow })
}

fn thread() -> Value {
    json!({ "key": "${input.chat}", "confirm": ["pay"] })
}

fn parameters() -> Value {
    json!({ "text": { "type": "string", "maxLength": 40 }, "files": { "type": "array" } })
}

fn order(fields: Value) -> Value {
    merged(
        json!({ "workflow": "t", "input": { "chat": "hidden" } }),
        fields,
    )
}

fn message(id: &str, text: &str, file: Option<&str>) -> Value {
    let mut parts = vec![json!({ "type": "text", "text": text })];
    parts.extend(file.map(|url| json!({ "type": "file", "mediaType": "text/plain", "url": url })));
    json!({ "message": { "id": id, "role": "user", "parts": parts } })
}

fn with_pass(pass: &str, method: &str, path: &str, body: Option<&Value>) -> Request<Body> {
    let request = Request::builder()
        .method(method)
        .uri(path)
        .header("origin", "https://page.example")
        .header("content-type", "application/json")
        .header("authorization", format!("Bearer {pass}"));
    let body = body.map_or_else(Body::empty, |body| body.to_string().into());
    request.body(body).unwrap()
}

impl Shop {
    async fn of_chat(config: Config) -> Self {
        let shop = Self::configured(config, declaration(thread(), parameters())).await;
        shop.api
            .node
            .runtime()
            .set_public_url("https://crane.example");
        shop
    }

    async fn pass(&self, fields: Value) -> String {
        let answer = self.post("/passes", &order(fields)).await;
        assert_eq!(answer.status, 200, "{answer:?}");
        answer.json()["token"].as_str().unwrap().to_owned()
    }

    /// The status of a message; its stream is not read.
    async fn tell(&self, pass: &str, body: &Value) -> u16 {
        let request = with_pass(pass, "POST", "/chat/ai-sdk", Some(body));
        self.send(request).await.status().as_u16()
    }

    async fn fetch(&self, pass: &str, path: &str) -> Answer {
        self.call(with_pass(pass, "GET", path, None)).await
    }

    /// How many runs and files there are.
    async fn holdings(&self) -> (usize, usize) {
        let mut files = 0;
        for table in 0..crane_store::files::TABLES {
            let table = format!("crane:files:{table:02x}");
            let query = RowQuery::page(table, "file/", None, 100);
            files += self.store.rows(query).await.unwrap().len();
        }
        let runs = self.get("/runs?limit=100").await.json();
        (runs.as_array().unwrap().len(), files)
    }
}

#[tokio::test(start_paused = true)]
async fn the_maker_of_a_pass_learns_what_is_wrong_with_it() {
    let shop = Shop::of_chat(Config::default()).await;
    let made = shop
        .post("/passes", &order(json!({ "confirm": ["pay"] })))
        .await;
    fits(&document(&shop).await, "post", "/passes", &made);
    assert_eq!(made.json()["url"], "https://crane.example");
    let long = "x".repeat(4_000);
    for (fields, path) in [
        (json!({ "workflow": "other" }), "workflow"),
        (json!({ "labels": { "org": 5 } }), "labels.org"),
        (
            json!({ "input": { "chat": "k", "text": "a" } }),
            "input.text",
        ),
        (
            json!({ "input": { "chat": "k", "files": [] } }),
            "input.files",
        ),
        (json!({ "input": { "chat": 1 } }), "input.chat"),
        (json!({ "input": {} }), "input"),
        (json!({ "input": { "chat": "" } }), "thread.key"),
        (json!({ "input": { "chat": "k", "more": long } }), "input"),
        (json!({ "labels": { "a=b": "c" } }), "labels.a=b"),
        (json!({ "confirm": ["pay", "ship"] }), "confirm[1]"),
        (json!({ "ttl": "25h" }), "ttl"),
    ] {
        let refused = shop.post("/passes", &order(fields)).await;
        assert_eq!(refused.invalid(), [path], "{refused:?}");
    }
    for (thread, parameters, problem) in [
        (Value::Null, parameters(), "has no thread"),
        (thread(), json!({}), "has no parameter"),
        (
            thread(),
            json!({ "text": { "type": "integer" } }),
            "takes no string",
        ),
        (
            json!({ "key": "${input.chat}-${input.text}" }),
            parameters(),
            "key reads",
        ),
        (
            json!({ "key": "${input.files | length}" }),
            parameters(),
            "key reads",
        ),
        (
            json!({ "key": "${input | length}" }),
            parameters(),
            "key reads",
        ),
    ] {
        shop.declare(declaration(thread, parameters)).await;
        let refused = shop.post("/passes", &order(json!({}))).await;
        assert_eq!(refused.invalid(), ["workflow"]);
        assert!(refused.text.contains(problem), "{refused:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_refused_message_leaves_no_run_and_no_file_and_shows_no_key() {
    let shop = Shop::of_chat(Config::default()).await;
    let settings = merged(thread(), json!({ "overflow": "refuse" }));
    shop.declare(declaration(settings, parameters())).await;
    let (pass, file) = (shop.pass(json!({})).await, Some("data:,content"));
    for _ in 0..2 {
        assert_eq!(shop.tell(&pass, &message("a", "Hi", file)).await, 200);
        assert_eq!(shop.holdings().await, (1, 1));
    }
    for (body, status) in [
        (message("a", "Hi", Some("data:,changed")), 409),
        (message("b", &"x".repeat(41), file), 422),
        (message("b", "Hi", Some("https://page.example/a.txt")), 422),
        (message("b", "", None), 422),
        // Only the line refuses this one, when its file is stored already.
        (message("b", "Hi", file), 409),
    ] {
        let request = with_pass(&pass, "POST", "/chat/ai-sdk", Some(&body));
        let refused = shop.call(request).await;
        assert_eq!(refused.status, status, "{refused:?}");
        assert!(!refused.text.contains("hidden"), "{refused:?}");
        assert_eq!(shop.holdings().await, (1, 1), "{body}");
    }
    let of_backend = shop.post("/runs", &order(json!({}))).await;
    assert!(of_backend.text.contains("hidden"), "{of_backend:?}");
}

#[tokio::test(start_paused = true)]
async fn the_words_of_a_page_reach_the_function_as_they_are() {
    let shop = Shop::of_chat(Config::default()).await;
    let text = "${input.chat} secret://KEY answer://a";
    let pass = shop.pass(json!({})).await;
    assert_eq!(shop.tell(&pass, &message("a", text, None)).await, 200);
    let task = shop.take_function("s").await;
    assert_eq!(task["input"], json!({ "chat": "hidden", "text": text }));
}

#[tokio::test(start_paused = true)]
async fn a_file_opens_for_its_thread_until_the_pass_expires_or_is_revoked() {
    let shop = Shop::of_chat(Config::default()).await;
    let (pass, brief) = (
        shop.pass(json!({})).await,
        shop.pass(json!({ "ttl": "10s" })).await,
    );
    let other = shop.pass(json!({ "input": { "chat": "other" } })).await;
    assert_eq!(
        shop.tell(&pass, &message("a", "", Some("data:,content")))
            .await,
        200
    );
    let link = async |pass: &str| {
        let messages = shop
            .fetch(pass, "/chat/messages?format=ai-sdk")
            .await
            .json();
        let url = messages[0]["parts"][0]["url"].as_str().unwrap();
        url.strip_prefix("https://crane.example")
            .unwrap()
            .to_owned()
    };
    let (link, brief_link) = (link(&pass).await, link(&brief).await);
    let (path, proof) = link.split_once('?').unwrap();
    let status = async |pass: &str, path: &str| shop.fetch(pass, path).await.status.as_u16();
    for (pass, path) in [
        ("", &*link),
        ("", &*brief_link),
        (&*pass, path),
        (&*brief, path),
    ] {
        assert_eq!(shop.fetch(pass, path).await.text, "content");
    }
    assert_eq!(
        (status("", path).await, status(&other, path).await),
        (401, 404)
    );
    let another_file = format!("/chat/files/{}?{proof}", "0".repeat(32));
    assert_eq!(status("", &another_file).await, 401);
    assert_eq!(
        status(&format!("pass.{}", &proof["proof=".len()..]), path).await,
        401
    );

    tokio::time::sleep(Duration::from_secs(11)).await;
    assert_eq!(
        (status(&brief, path).await, status("", &brief_link).await),
        (401, 401)
    );
    assert_eq!(status("", &link).await, 200);

    shop.post("/threads/t/erase?key=hidden&wait=60s", &json!({}))
        .await;
    assert_eq!(
        (status(&pass, path).await, status("", &link).await),
        (410, 410)
    );
    assert_eq!(status(&shop.pass(json!({})).await, path).await, 404);
}

#[tokio::test(start_paused = true)]
async fn pages_of_every_origin_may_use_a_pass_but_not_make_one() {
    for origins in [vec![], vec!["https://console.example".to_owned()]] {
        let mut config = Config::default();
        config.api.cors_origins = origins;
        let shop = Shop::of_chat(config).await;
        let is_readable = |answer: &Answer| {
            ["*", "https://page.example"].contains(&answer.header("access-control-allow-origin"))
        };
        let preflight = async |path: &str| {
            let request = Request::options(path)
                .header("origin", "https://page.example")
                .header("access-control-request-method", "POST")
                .header("access-control-request-headers", "authorization,user-agent");
            shop.call(request.body(Body::empty()).unwrap()).await
        };
        let asked = preflight("/chat/ai-sdk").await;
        assert!(
            asked.status.is_success() && is_readable(&asked),
            "{asked:?}"
        );
        assert_eq!(
            asked.header("access-control-allow-headers"),
            "authorization,user-agent"
        );
        let pass = shop.pass(json!({})).await;
        let stop = json!({ "turn": "unknown" });
        for (pass, status) in [(&*pass, 404), ("wrong", 401)] {
            let answer = shop
                .call(with_pass(pass, "POST", "/chat/stop", Some(&stop)))
                .await;
            assert!(
                answer.status == status && is_readable(&answer),
                "{answer:?}"
            );
            assert!(
                answer
                    .header("access-control-expose-headers")
                    .contains("x-next")
            );
        }
        let path = format!("{BASE}/passes");
        assert!(!is_readable(&preflight(&path).await));
        let foreign = with_pass(&pass, "POST", &path, Some(&order(json!({}))));
        shop.call(foreign).await.refused(403, "forbidden");
    }
}
