//! A workload that checks that a thread loses and repeats no message. Each message has a unique id, its *mark*, and the
//! thread's state is the list of the marks that reached a completed *turn* (a run of the thread). `RECORD` holds what
//! the clients have sent and seen, against which the turns are checked at the end.

#[path = "../../../../tests/cluster/threads/rules.rs"]
mod rules;

use crane_core::RunId;
use serde_json::{Value, json};

use super::steps::{cancel, ended, submit};
use crate::checks::Situation;
use crate::checks::ledger::Service;
use crate::cluster::client::{items, text};
use crate::cluster::http::Request;
use crate::faults::retention;
use crate::workers::{Attempt, Program};
use crate::world::scheduler::Process;
use crate::world::setup::START;
use crate::world::{Global, below, ensure, now, one_in, pick, setup, sleep, sleep_until};
use rules::{Message, Record};

const PROGRAM: Program = Program::Workflow {
    name: "notes",
    thread: Some("${input.book}"),
    function: |attempt| Box::pin(turn(attempt)),
};
const THINK: Service = Service::idempotent("think");

static RECORD: Global<Record> = Global::new();
static ENDED: Global<Vec<Value>> = Global::new();

/// One turn of the thread, which appends every message that it gets to the state. The turn's input says what it waits
/// for.
async fn turn(attempt: &mut Attempt) -> Option<()> {
    let (thread, input) = (
        attempt.task["workflow"]["thread"].clone(),
        attempt.task["input"].clone(),
    );
    let marks = |messages: &Value| {
        Vec::from_iter(
            items(messages)
                .iter()
                .map(|message| message["input"]["mark"].clone()),
        )
    };
    let end = match &input["wait"] {
        Value::Null => attempt.step(THINK, json!({}), json!({}), 300).await?,
        wait => attempt.call(json!({ "id": "wait", "wait": wait })).await?,
    };
    let taken = match end {
        Ok(_) if input["fails"] == true => return attempt.raise("on purpose").await,
        Ok(taken) => taken,
        Err(error) => return attempt.raise(text(&error["message"])).await,
    };
    let added = [
        marks(&thread["interrupted"]),
        vec![input["mark"].clone()],
        marks(&taken),
    ]
    .concat();
    let before = items(&thread["state"]);
    let (output, state) = (
        json!({ "from": before.len(), "added": added }),
        [before, &added].concat(),
    );
    attempt
        .end(json!({ "output": output, "state": state }))
        .await
}

pub(super) async fn run() {
    PROGRAM.deploy(2).await;
    sleep_until(START).await;
    tokio::join!(converse(0), converse(1));
    // Send a last message, whose turn collects all interrupted messages. A delayed stop may still end that turn, so
    // repeat until one completes.
    for number in 0.. {
        until_all_have_ended().await;
        if number > 0 && ENDED.with(|ended| ended[ended.len() - 1]["status"] == "completed") {
            break;
        }
        send(2, number, json!({})).await;
    }
    read().await;
    let runs = ENDED.with(std::mem::take);
    let wrong = RECORD.with(|record| rules::faults(record, &Vec::from_iter(&runs)));
    let words = wrong.iter().flat_map(|fault| fault.split(['(', ')', '"']));
    let run = words.into_iter().find(|word| word.parse::<RunId>().is_ok());
    ensure!(
        wrong.is_empty(),
        run.unwrap_or("notes"),
        "breaks the rules of threads: {}",
        wrong[0]
    );
}

async fn until_all_have_ended() {
    // No deadline is needed here: the task that watches a run fails the seed if the run never ends.
    let all_have_ended =
        || ENDED.with(|ended| ended.len()) == RECORD.with(|record| record.messages.len());
    while !all_have_ended() {
        sleep(200).await;
    }
}

async fn converse(sender: usize) {
    let waits = [
        Value::Null,
        json!({ "for": "400ms" }),
        json!({ "inbox": {} }),
        json!({ "inbox": { "within": "500ms" } }),
        json!({ "inbox": { "quiet": "200ms", "within": "1s", "limit": 2 } }),
    ];
    for number in (0..).take_while(|_| now() < setup().end) {
        let mut request = json!({ "input": { "wait": pick(&waits), "fails": one_in(8) } });
        if one_in(10) {
            request["delay"] = json!("700ms");
        }
        send(sender, number, request).await;
        if one_in(10) {
            Request::post("threads/notes/stop?key=a", "").send().await;
        }
        read().await;
        sleep(below(2_000)).await;
    }
}

async fn send(sender: usize, number: usize, mut request: Value) {
    let mark = format!("s{sender}-{number}");
    request["workflow"] = json!("notes");
    (request["input"]["book"], request["input"]["mark"]) = (json!("a"), json!(mark));
    let run = submit(&mark, &request).await;
    let message = Message {
        mark,
        run: run.to_string(),
        sender: request["delay"].is_null().then_some(sender),
    };
    RECORD.with(|record| record.messages.push(message));
    Process::outside().spawn(async move {
        // Cancelling a delayed message would withdraw it, so only the others are cancelled.
        if request["delay"].is_null() && one_in(10) {
            cancel(run).await;
        }
        let shown = ended(run).await;
        let is_unasked =
            shown["status"] == "failed" && !shown["error"].to_string().contains("on purpose");
        ensure!(!is_unasked, run, "fails: {}", shown["error"]);
        Situation::MessageJoined.count_if(shown["joined"].is_string());
        RECORD.with(|record| record.see_end(&shown["result"]));
        ENDED.with(|ended| ended.push(shown));
        retention::release(run);
    });
}

async fn read() {
    let known = RECORD.with(|record| record.known);
    let thread = Request::get("threads/notes?key=a").send().await.json;
    RECORD.with(|record| record.read(known, &thread["state"]));
}
