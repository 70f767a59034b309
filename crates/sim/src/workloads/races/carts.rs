//! A workflow that races two signals and a timer in a loop. Its client adds items, checks out, and adds some more, and may
//! cancel the run at any moment.

use crane_core::RunId;
use serde_json::{Value, json};

use super::{any_sdk, millis, pause, work};
use crate::checks::{Situation, drops, journal, signals};
use crate::cluster::http::Request;
use crate::workers::{End, Racer, Sdk};
use crate::workloads::steps::{cancel, ended_as, submit};
use crate::world::{Millis, below, ensure, now, one_in, pick, setup, sleep};

/// Returns the items that were added before the checkout.
pub(super) async fn cart(racer: &mut Racer, input: &Value) -> Option<End> {
    let mut items = Vec::new();
    for turn in 0.. {
        let wait =
            |name: &str| json!({ "id": format!("{name}{turn}"), "wait": { "signal": name } });
        // The timer is longer in each turn, so that a long outage makes few calls.
        let tick = pause(&format!("tick{turn}"), millis(&input["tick"]) * (1 + turn));
        match racer.race(&[wait("checkout"), wait("add"), tick]).await? {
            (_, Err(error)) => return Some(Err(error)),
            (0, _) => break,
            (1, Ok(item)) => {
                if item.as_u64()? % 3 == 0 {
                    _ = racer.call(work(&format!("pack{turn}"), 200)).await?;
                }
                items.push(item);
            }
            _ => {}
        }
    }
    Some(Ok(json!(items)))
}

pub(crate) struct Case {
    pub(crate) sdk: Sdk,
    /// How many items are added before the checkout, and behind it.
    pub(crate) items: (u64, u64),
    /// The time of the first timer.
    pub(crate) tick: Millis,
    /// The pause before each signal.
    pub(crate) gap: fn() -> Millis,
    /// The number of signals after which the run is cancelled.
    pub(crate) cancel_after: Option<u64>,
}

impl Case {
    pub(super) fn draw() -> Self {
        let items = (below(6), below(3));
        Self {
            sdk: any_sdk(),
            items,
            tick: pick(&[100, 1_000]),
            gap: || below(pick(&[1, 30, 1_500])),
            cancel_after: one_in(3).then(|| 1 + below(items.0 + 1)),
        }
    }

    pub(crate) async fn play(self, number: usize) {
        let input = json!({ "sdk": self.sdk.to_string(), "tick": self.tick });
        let request = json!({ "workflow": "cart", "input": input });
        let run = submit(&format!("carts{number}"), &request).await;
        let (checkout, mut accepted, mut doubtful) = (self.items.0 + 1, 0, 0);
        let last = self.cancel_after.unwrap_or(checkout + self.items.1);
        for signal in 1..=last {
            sleep((self.gap)()).await;
            let name = if signal == checkout {
                "checkout"
            } else {
                "add"
            };
            let answer = signal_of(run, name, signal).send().await;
            accepted += u64::from(answer.is_ok());
            doubtful += u64::from(!answer.is_ok() && answer.is_repeat);
        }
        let ends: &[&str] = match self.cancel_after {
            Some(_) => {
                sleep((self.gap)()).await;
                cancel(run).await;
                &["completed", "cancelled"]
            }
            None => &["completed"],
        };
        insist(run, last).await;
        let shown = ended_as(run, ends).await;
        if drops::had_earlier_rules(run) {
            return;
        }
        signals::check(run, accepted..=accepted + doubtful, &shown);
        let added = Vec::from_iter(1..checkout);
        ensure!(
            shown["status"] != "completed" || shown["result"] == json!(added),
            run,
            "has checked out {} in place of {added:?}",
            shown["result"]
        );
        Situation::SignalReturned.count_if(journal::look(run, |journal| {
            journal.count("signal_returned") > 0
        }));
    }
}

fn signal_of(run: RunId, name: &str, number: u64) -> Request {
    let request = Request::post(format!("runs/{run}/signals/{name}"), number);
    request.key(number).allow(&[409])
}

/// Checks out again until the run ends, if it had the earlier rules, under which a signal can be lost.
async fn insist(run: RunId, mut number: u64) {
    loop {
        sleep(2_000).await;
        if journal::look(run, |journal| journal.run.status().is_ended())
            || now() > setup().deadline()
        {
            return;
        } else if drops::had_earlier_rules(run) {
            number += 1;
            signal_of(run, "checkout", number).send().await;
        }
    }
}
