//! A workload of workflows whose calls race, so that calls are dropped, signals go back, and bodies outlast their calls.
//! Some runs have an SDK from before drops, or one that changes between attempts.

pub(crate) mod bookings;
pub(crate) mod carts;
pub(crate) mod errands;

use serde_json::{Value, json};

use super::steps;
use crate::cluster::client::text;
use crate::workers::{End, Program, Racer, Sdk};
use crate::world::{Millis, pick};

pub(crate) const PROGRAM: Program = Program::Racing {
    names: &["cart", "dispatch", "errand", "booking"],
    function: |racer| Box::pin(function(racer)),
};

async fn function(racer: &mut Racer) -> Option<End> {
    let input = racer.task()["input"].clone();
    match text(&racer.task()["tool"]) {
        "cart" => carts::cart(racer, &input).await,
        "dispatch" => errands::dispatch(racer, &input).await,
        "errand" => errands::errand(racer, &input).await,
        _ => bookings::booking(racer, &input).await,
    }
}

pub(super) async fn run() {
    PROGRAM.deploy(2).await;
    tokio::join!(
        steps::every(4_000, |number| carts::Case::draw().play(number)),
        steps::every(4_000, |number| errands::Case::draw().play(number)),
        steps::every(4_000, |number| bookings::Case::draw().play(number)),
    );
}

fn any_sdk() -> Sdk {
    use Sdk::{Changing, Dropping, Earlier};
    pick(&[Dropping, Dropping, Dropping, Dropping, Changing, Earlier])
}

/// A local call whose body takes `time`.
pub(super) fn work(id: &str, time: Millis) -> Value {
    json!({ "id": id, "step": "work", "name": id, "input": { "time": time }, "options": { "idempotent": true } })
}

pub(super) fn pause(id: &str, time: Millis) -> Value {
    json!({ "id": id, "wait": { "for": format!("{time}ms") } })
}

fn undo() -> Value {
    json!({ "tool": "effect", "input": {} })
}

/// A time in the input of a function.
pub(super) fn millis(time: &Value) -> Millis {
    time.as_u64().expect("it is a time")
}
