//! A function that speaks to another node than the one that has its run.

use super::*;

#[tokio::test]
async fn a_function_keeps_its_record_and_gets_its_news_while_its_run_moves() {
    let pair = Pair::new().await;
    let mut declaration = post("/tools/w", &json!({ "workflow": {} }));
    *declaration.method_mut() = "PUT".parse().unwrap();
    assert_eq!(pair.a.call(declaration).await.status, 200);
    let run = pair
        .a
        .submit(&json!({ "workflow": "w", "worker_group": "g" }))
        .await;
    let poll = async |holding: Value| {
        let question = json!({ "session": "s", "group": "g", "tools": ["w"], "workflow_slots": 1,
            "wait": "20s", "holding": holding });
        pair.a.post("/work", &question).await.json()
    };
    let task = poll(json!([])).await["tasks"][0]["task"].take();
    let send = async |door: &Bench, mut entry: Value| {
        entry["task"] = task.clone();
        let request = json!({ "session": "s", "entries": [entry] });
        door.post("/work/calls", &request).await.json()["entries"][0].take()
    };
    let calls = json!([{ "id": "pay", "step": "pay" }, { "id": "go", "wait": { "signal": "go" } }]);
    let started = send(&pair.a, json!({ "n": 1, "calls": calls })).await;
    assert_eq!(started["start"][0]["id"], "pay");
    pair.a
        .post(&format!("/runs/{run}/signals/go"), &Value::Null)
        .await;
    assert_eq!(poll(json!([task])).await["news"], json!([task]));

    pair.moves(&run).await;
    assert_eq!(poll(json!([task])).await["news"], json!([task]));
    let result = json!({ "id": "pay", "attempt": 1, "output": 1 });
    let answer = send(
        &pair.b,
        json!({ "n": 2, "after": started["after"], "results": [result] }),
    )
    .await;
    let [signal, paid] = [&answer["record"][0], &answer["record"][1]];
    assert_eq!(signal.get("output"), Some(&Value::Null), "{answer}");
    assert_eq!(paid["same"], true, "{answer}");
    let ended = send(
        &pair.b,
        json!({ "n": 3, "after": answer["after"], "end": { "output": 2 } }),
    )
    .await;
    assert_eq!(ended["reason"], "ended");
    assert_eq!(
        pair.a.get(&format!("/runs/{run}")).await.json()["result"],
        2
    );
}

#[tokio::test]
async fn a_turn_takes_the_messages_of_both_nodes_in_their_order() {
    let pair = Pair::with(|shard| shard.0 % 2 == 0).await;
    let thread = json!({ "workflow": { "thread": { "key": "${input.chat}" } } });
    let mut declaration = post("/tools/w", &thread);
    *declaration.method_mut() = "PUT".parse().unwrap();
    assert_eq!(pair.a.call(declaration).await.status, 200);
    let message = json!({ "workflow": "w", "input": { "chat": "c" } });
    pair.a.submit(&message).await;
    let poll = async |holding: Value| {
        let question = json!({ "session": "s", "tools": ["w"], "workflow_slots": 1,
            "wait": "20s", "holding": holding });
        pair.a.post("/work", &question).await.json()
    };
    let task = poll(json!([])).await["tasks"][0]["task"].take();
    let send = async |mut entry: Value| {
        entry["task"] = task.clone();
        let request = json!({ "session": "s", "entries": [entry] });
        pair.a.post("/work/calls", &request).await.json()["entries"][0].take()
    };
    let call = json!({ "id": "in", "wait": { "inbox": { "limit": 8, "within": "1h" } } });
    let after = send(json!({ "n": 1, "calls": [call] })).await["after"].take();
    let mut sent = Vec::new();
    for door in [&pair.a, &pair.b].repeat(4) {
        sent.push(door.submit(&message).await);
    }
    assert_eq!(poll(json!([task])).await["news"], json!([task]));
    let read = send(json!({ "n": 2, "after": after })).await;
    let taken = read["record"][0]["output"].as_array().unwrap().iter();
    let taken: Value = taken.map(|it| it["run_id"].clone()).collect();
    assert_eq!(taken, json!(sent));
}
