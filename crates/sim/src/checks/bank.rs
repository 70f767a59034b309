//! A simulated bank that detects double payments. It has no idempotency keys, loses requests and answers, fails after
//! paying, and is sometimes slow.
//!
//! A *claim* is one numbered amount to be paid. A *look-up* is the `reconcile` call that asks whether a claim was paid,
//! and a *rewind* is a restore of the database from a backup.
//!
//! Invariants: a claim is paid at most once and only after its approval, and no call is repeated while a healthy worker
//! still runs an earlier attempt.

use std::collections::{BTreeMap, BTreeSet};

use crane_core::RunId;
use serde_json::{Value, json};

use super::excuses::Culprit;
use super::{Situation, rewinds};
use crate::world::scheduler::Process;
use crate::world::{Global, Machine, Millis, below, ensure, note, now, pick, setup, sleep};

/// How long a call of the bank may take.
pub(crate) const TIMEOUT: Millis = 2_000;

static CLAIMS: Global<BTreeMap<u64, Claim>> = Global::new();

/// Orders the attempts of a payment: the number of rewinds so far, then the attempt's number, which a rewind reuses.
type Order = (usize, u64);

#[derive(Default)]
pub(crate) struct Claim {
    pub(crate) is_approved: bool,
    pub(crate) is_paid: bool,
    /// Whether a rewind lost the claim's run and it was submitted again. The new run knows nothing of the earlier
    /// attempts.
    pub(crate) is_resent: bool,
    /// The attempts that the bank has promised not to pay any more.
    voided: BTreeSet<Order>,
    /// The machine and the start time of each attempt in progress.
    running: BTreeMap<Order, (Machine, Millis)>,
}

/// Calls `look` with the claim that the input of a call names.
pub(crate) fn claim<T>(input: &Value, look: impl FnOnce(&mut Claim) -> T) -> T {
    let number = input["claim"].as_u64().expect("a payment names its claim");
    CLAIMS.with(|claims| look(claims.entry(number).or_default()))
}

/// Makes a payment, and returns its receipt or an error message. If the input sets `sure`, no failure is injected.
pub(crate) async fn pay(run: RunId, input: &Value, attempt: u64) -> Result<Value, &'static str> {
    let fate = match now() < setup().end && attempt < 3 && input["sure"] != true {
        true => pick(&["paid", "paid", "slow", "500", "lost", "refused"]),
        false => "paid",
    };
    note!("{run} pays {input} in attempt {attempt}: {fate}");
    let order = (rewinds::count(), attempt);
    claim(input, |claim| {
        ensure!(claim.is_approved, run, "pays without an approval");
        ensure!(
            order.0 == 0 || !claim.is_paid,
            run,
            "pays {input} again after a rewind"
        );
        for ((era, earlier), (worker, since)) in claim.running.range(..order) {
            let may_be_forgotten = *era == order.0 || claim.is_resent;
            let is_excused = Culprit::Only(*worker).is_excused(*since, now())
                || may_be_forgotten && Culprit::Cluster.is_excused(*since, now());
            ensure!(
                is_excused,
                run,
                "repeats a call whose attempt {earlier} is still running"
            );
        }
        claim
            .running
            .insert(order, (Process::current().machine, now()));
    });
    sleep(if fate == "slow" {
        TIMEOUT + below(6_000)
    } else {
        below(TIMEOUT / 2)
    })
    .await;
    claim(input, |claim| {
        claim.running.remove(&order);
        Situation::RewindMetBody.count_if(order.0 < rewinds::count());
        let is_voided = claim.voided.iter().any(|it| *it == order || it.0 > order.0);
        match fate {
            "lost" => return Err("the connection was reset"),
            "refused" => return Err("no effect: the connection was refused"),
            _ if is_voided => return Err("no effect: it was voided"),
            _ => {}
        }
        ensure!(!claim.is_paid, run, "has paid its claim twice");
        claim.is_paid = true;
        (fate != "500").then(|| receipt(input)).ok_or("status 500")
    })
}

/// How many claims are paid.
pub(crate) fn payments() -> usize {
    CLAIMS.with(|claims| claims.values().filter(|claim| claim.is_paid).count())
}

pub(crate) fn receipt(input: &Value) -> Value {
    json!({ "receipt": input["claim"] })
}

/// Returns the claim's receipt if it was paid. Otherwise the bank promises to pay neither this attempt nor one from
/// before a rewind.
pub(crate) fn find_or_void(input: &Value, attempt: u64) -> Option<Value> {
    claim(input, |claim| {
        claim.voided.insert((rewinds::count(), attempt));
        claim.is_paid.then(|| receipt(input))
    })
}

/// The output of a look-up. If the input sets `hidden`, the look-up cannot tell what happened to the first attempt.
pub(crate) fn look_up(input: &Value, attempt: u64) -> Value {
    if input["hidden"] == true && attempt == 1 {
        return json!({ "nothing": "not found" });
    }
    let found = find_or_void(input, attempt);
    found.map_or(
        json!({ "no_effect": "voided" }),
        |it| json!({ "found": it }),
    )
}
