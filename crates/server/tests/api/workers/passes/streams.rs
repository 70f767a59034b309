//! The streams and pages of a chat.

use super::*;
use crane_server::life::Phase;

const RESUME: &str = "/chat/ai-sdk/any/stream";

impl Shop {
    /// The response to a message, unread.
    async fn ask_chat(&self, pass: &str, body: &Value) -> Response<Body> {
        let request = with_pass(pass, "POST", "/chat/ai-sdk", Some(body));
        self.send(request).await
    }

    async fn end_turn(&self, task: &Value, result: &str) {
        let end = json!({ "end": { "output": result } });
        self.entry(&task["task"], end).await;
    }
}

/// The events of a response, which must end.
async fn events(response: Response<Body>) -> Vec<Value> {
    assert_eq!(response.status(), 200);
    let bytes = response.into_body().collect().await.unwrap().to_bytes();
    let lines = str::from_utf8(&bytes).unwrap().lines();
    let data = lines.filter_map(|line| line.strip_prefix("data: "));
    let data = data.filter(|data| *data != "[DONE]");
    data.map(|data| serde_json::from_str(data).unwrap())
        .collect()
}

fn all<'a>(events: &'a [Value], member: &str) -> Vec<&'a str> {
    events.iter().filter_map(|it| it[member].as_str()).collect()
}

#[tokio::test(start_paused = true)]
async fn a_response_a_resume_and_the_pages_show_the_same_answers() {
    let shop = Shop::of_chat(Config::default()).await;
    let pass = shop.pass(json!({})).await;
    assert_eq!(shop.fetch(&pass, RESUME).await.status, 204);
    let mut last = Vec::new();
    for id in ["a", "b", "c"] {
        let response = shop.ask_chat(&pass, &message(id, "Hi", None)).await;
        assert_eq!(response.headers()["x-vercel-ai-ui-message-stream"], "v1");
        let turn = async { shop.end_turn(&shop.take_function("s").await, id).await };
        (last, ()) = tokio::join!(events(response), turn);
        assert_eq!(all(&last, "delta"), [id]);
        assert_eq!(all(&last, "finishReason"), ["stop"]);
    }
    let resumed = events(shop.send(with_pass(&pass, "GET", RESUME, None)).await).await;
    for member in ["messageId", "delta"] {
        assert_eq!(all(&resumed, member), all(&last, member));
    }

    let newer = shop
        .fetch(&pass, "/chat/messages?format=ag-ui&limit=2")
        .await;
    assert_eq!(
        each(&newer.json(), "content"),
        json!(["Hi", "b", "Hi", "c"])
    );
    let path = format!("/chat/messages?before={}", newer.header("x-next"));
    let older = shop.fetch(&pass, &path).await;
    assert_eq!(each(&older.json(), "role"), json!(["user", "assistant"]));
    assert!(!older.headers.contains_key("x-next"));

    let reload = json!({ "threadId": "t", "runId": "r", "messages": [] });
    let reload = with_pass(&pass, "POST", "/chat/ag-ui", Some(&reload));
    let stored = shop.fetch(&pass, "/chat/messages?format=ag-ui").await;
    assert_eq!(
        events(shop.send(reload).await).await[1]["messages"],
        stored.json()
    );
}

#[tokio::test(start_paused = true)]
async fn a_waiting_message_gets_the_question_of_the_turn_ahead() {
    let shop = Shop::of_chat(Config::default()).await;
    let pass = shop.pass(json!({})).await;
    assert_eq!(shop.tell(&pass, &message("a", "Hi", None)).await, 200);
    let task = shop.take_function("s").await;
    let waiting = shop.ask_chat(&pass, &message("b", "Hello?", None)).await;
    let ask = json!({ "calls": [{ "id": "a", "wait": { "ask": "Which one?" } }] });
    let (shown, _) = tokio::join!(events(waiting), later(shop.entry(&task["task"], ask)));
    assert_eq!(all(&shown, "messageId"), [task["run_id"].as_str().unwrap()]);
    assert_eq!(all(&shown, "delta"), ["Which one?"]);
    assert!(all(&shown, "errorText").is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_response_tells_the_page_to_resume_when_the_pass_expires_or_the_node_stops() {
    let shop = Shop::of_chat(Config::default()).await;
    let brief = shop.pass(json!({ "ttl": "40s" })).await;
    let expired = events(shop.ask_chat(&brief, &message("a", "Hi", None)).await).await;
    assert_eq!(all(&expired, "errorText"), ["resume: the pass has expired"]);

    let pass = shop.pass(json!({})).await;
    let resumed = shop.send(with_pass(&pass, "GET", RESUME, None)).await;
    let stop = later(async { shop.api.life.advance(Phase::Closing) });
    let (stopped, ()) = tokio::join!(events(resumed), stop);
    assert_eq!(all(&stopped, "errorText"), ["resume: the node is stopping"]);
    assert!(all(&stopped, "finishReason").is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_message_in_place_of_an_approval_makes_the_page_resume() {
    let shop = Shop::of_chat(Config::default()).await;
    for (chat, confirm, errors) in [("k", json!(["pay"]), 1), ("control", json!([]), 0)] {
        let order = json!({ "input": { "chat": chat }, "confirm": confirm });
        let pass = shop.pass(order).await;
        assert_eq!(shop.tell(&pass, &message("a", "Hi", None)).await, 200);
        let task = shop.take_function("s").await;
        let ask = json!({ "id": "a", "name": "pay", "wait": { "approval": "Pay?" } });
        shop.entry(&task["task"], json!({ "calls": [ask] })).await;
        let typed = shop.ask_chat(&pass, &message("b", "No", None)).await;
        shop.end_turn(&task, "first").await;
        shop.end_turn(&shop.take_function("s").await, "second")
            .await;
        let typed = events(typed).await;
        assert_eq!(all(&typed, "delta"), ["second"]);
        assert_eq!(all(&typed, "errorText").len(), errors);
    }
}
