//! A bank without idempotency keys, which loses requests and answers, fails after paying, and is sometimes slow.
//!
//! Invariants: a claim is paid at most once and only after its approval, and no call is repeated while a healthy worker
//! runs its earlier body.

use std::collections::{BTreeMap, BTreeSet};

use crane_core::RunId;
use serde_json::{Value, json};

use super::excuses::Culprit;
use crate::world::scheduler::Process;
use crate::world::{Global, Machine, Millis, below, ensure, note, now, pick, setup, sleep};

/// How long a call of the bank may take.
pub(crate) const TIMEOUT: Millis = 2_000;

static CLAIMS: Global<BTreeMap<u64, Claim>> = Global::new();

#[derive(Default)]
pub(crate) struct Claim {
    pub(crate) is_approved: bool,
    pub(crate) is_paid: bool,
    /// The attempts that the bank has promised not to pay any more.
    voided: BTreeSet<u64>,
    /// Where and since when each attempt is in progress.
    running: BTreeMap<u64, (Machine, Millis)>,
}

/// Looks at the claim in the input of a call.
pub(crate) fn claim<T>(input: &Value, look: impl FnOnce(&mut Claim) -> T) -> T {
    let number = input["claim"].as_u64().expect("a payment names its claim");
    CLAIMS.with(|claims| look(claims.entry(number).or_default()))
}

/// The body of a payment. Returns its receipt, or the message of its error.
pub(crate) async fn pay(run: RunId, input: &Value, attempt: u64) -> Result<Value, &'static str> {
    let fate = match now() < setup().end && attempt < 3 {
        true => pick(&["paid", "paid", "slow", "500", "lost", "refused"]),
        false => "paid",
    };
    note!("{run} pays {input} in attempt {attempt}: {fate}");
    claim(input, |claim| {
        ensure!(claim.is_approved, run, "pays without an approval");
        for (earlier, (worker, since)) in claim.running.range(..attempt) {
            let culprits = [Culprit::Only(*worker), Culprit::Cluster];
            let is_excused = culprits.into_iter().any(|it| it.is_excused(*since, now()));
            ensure!(
                is_excused,
                run,
                "repeats a call whose attempt {earlier} is still running"
            );
        }
        claim
            .running
            .insert(attempt, (Process::current().machine, now()));
    });
    sleep(if fate == "slow" {
        TIMEOUT + below(6_000)
    } else {
        below(TIMEOUT / 2)
    })
    .await;
    claim(input, |claim| {
        claim.running.remove(&attempt);
        match fate {
            "lost" => return Err("the connection was reset"),
            "refused" => return Err("no effect: the connection was refused"),
            _ if claim.voided.contains(&attempt) => return Err("no effect: it was voided"),
            _ => {}
        }
        ensure!(!claim.is_paid, run, "has paid its claim twice");
        claim.is_paid = true;
        (fate != "500").then(|| receipt(input)).ok_or("status 500")
    })
}

pub(crate) fn receipt(input: &Value) -> Value {
    json!({ "receipt": input["claim"] })
}

/// The receipt of a claim. If it has none, this attempt will not pay it either.
pub(crate) fn find_or_void(input: &Value, attempt: u64) -> Option<Value> {
    claim(input, |claim| {
        claim.voided.insert(attempt);
        claim.is_paid.then(|| receipt(input))
    })
}

/// The output of a look-up. It cannot see the first attempt of a `hidden` claim.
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
