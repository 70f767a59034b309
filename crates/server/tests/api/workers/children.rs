//! The settings of a workflow hold for its child runs, and its key sees the defaults of its parameters.

use super::*;

impl Shop {
    /// A node with the workflow `t`, and with `book`, whose key has an account and a region with defaults.
    async fn booking(parent: Value) -> Self {
        let shop = Self::of_workflow(parent).await;
        let place = json!({ "properties": { "region": { "default": "eu" } } });
        let schema = json!({
            "type": "object",
            "properties": { "account": { "default": "a-1" }, "place": { "$ref": "#/$defs/Place", "default": {} } },
            "$defs": { "Place": place },
        });
        let key = json!({ "key": "${input.place.region}/${input.account}" });
        let book =
            json!({ "input_schema": schema, "workflow": { "concurrency": key, "timeout": "10s" } });
        assert_eq!(shop.ask("PUT", "/tools/book", &book).await.status, 200);
        shop
    }

    /// Lets a run of `t` call `book` as a child run with each of these inputs. Returns the task of `t`.
    async fn call_children(&self, inputs: &[Value]) -> Value {
        let (_, task) = self.begin().await;
        let calls = inputs.iter().enumerate().map(|(id, input)| {
            json!({ "id": id.to_string(), "workflow": "book", "input": input, "options": { "child_runs": true } })
        });
        let calls = Vec::from_iter(calls);
        self.entry(&task, json!({ "n": 1, "calls": calls })).await;
        task
    }

    /// The functions of `book` that start within a second.
    async fn take_books(&self, session: &str) -> Vec<Value> {
        tokio::time::sleep(Duration::from_secs(1)).await;
        let question =
            json!({ "session": session, "tools": ["book"], "workflow_slots": 9, "wait": "10ms" });
        self.question(question).await["tasks"]
            .as_array()
            .unwrap()
            .clone()
    }
}

#[tokio::test(start_paused = true)]
async fn runs_and_children_of_a_workflow_share_its_key() {
    let shop = Shop::booking(json!({})).await;
    let first = shop.submit(&json!({ "workflow": "book" })).await;
    assert_eq!(shop.run(&first).await["input"], json!({}));
    let inputs = [
        json!({}),
        json!({ "account": "a-1" }),
        json!({ "account": "a-2" }),
    ];
    shop.call_children(&inputs).await;
    assert_eq!(shop.take_books("a").await.len(), 2);
    shop.ask("DELETE", &format!("/runs/{first}"), &json!({}))
        .await;
    shop.until(&first, "run_cancelled").await;
    assert_eq!(shop.take_books("b").await.len(), 1);
}

#[tokio::test(start_paused = true)]
async fn the_declared_timeout_of_a_child_begins_when_it_has_its_key() {
    let shop = Shop::booking(json!({})).await;
    let task = shop.call_children(&[json!({}), json!({})]).await;
    for (n, count) in [(2, 1), (3, 2)] {
        for _ in 0..12 {
            tokio::time::sleep(Duration::from_secs(1)).await;
            shop.question(json!({ "holding": [task], "wait": "1ms" }))
                .await;
        }
        let record = shop.entry(&task, json!({ "n": n })).await["record"].take();
        let items = record.as_array().unwrap().iter();
        let ended = items.filter(|item| item["error"]["kind"] == "timeout");
        assert_eq!(ended.count(), count, "{record}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_child_runs_under_the_key_that_its_parent_holds() {
    let shop = Shop::booking(json!({ "concurrency": { "key": "eu/a-1" } })).await;
    shop.call_children(&[json!({})]).await;
    assert_eq!(shop.take_books("a").await.len(), 1);
}
