//! The books of a bank at which runs pay *bills*. Unlike the [bank](super::bank) of claims, it lets a bill be paid twice,
//! since code that tries again and an operator may do that. It loses requests and answers, and is sometimes slow.
//!
//! A *payment* is one attempt of a call. All runs of a bill, with their children and forks, are its *family*.
//!
//! Invariants: a second payment has a [reason](repeats), a call in doubt is [listed](listing), and a call with
//! `reconcile` that has not paid is refunded only on a person's [order](orders).

pub(crate) mod listing;
pub(crate) mod orders;
mod repeats;

use std::collections::{BTreeMap, BTreeSet};

use crane_core::run::Safeguard;
use crane_core::{Event, RunId};
use serde_json::{Value, json};

use super::Situation;
use super::bank::TIMEOUT;
use super::journal::{self, Journal};
use crate::world::{Global, Millis, below, ensure, note, now, one_in, pick, setup, sleep};

/// The label that has the number of a run's bill.
pub(crate) const LABEL: &str = "bill";

static BOOKS: Global<Books> = Global::new();

#[derive(Default)]
struct Books {
    payments: BTreeMap<Try, Payment>,
    /// The attempts that the bank has promised not to pay.
    voided: BTreeSet<Try>,
    /// The step keys for which a refund has arrived.
    refunded: BTreeSet<String>,
}

/// One attempt of a call.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Try {
    pub(crate) run: RunId,
    pub(crate) step: String,
    pub(crate) attempt: u64,
}

#[derive(Clone, Debug)]
struct Payment {
    of: Try,
    key: String,
    safeguard: Safeguard,
    /// When the start of its attempt was stored.
    started: Millis,
    is_slow: bool,
    is_paid: bool,
}

impl Try {
    /// The attempt that a task, the start of a local call or a question describes.
    pub(crate) fn new(run: RunId, step: &Value, attempt: &Value) -> Self {
        Self {
            run,
            step: step.as_str().expect("it is an address").to_owned(),
            attempt: attempt.as_u64().expect("it is an attempt"),
        }
    }

    /// When its start was stored, and the safeguard that the node has for its call.
    fn in_journal(&self) -> Option<(Millis, Safeguard)> {
        journal::look(self.run, |journal| {
            let step = journal.run.find(&self.step)?;
            let start = journal.of_step(step).find(|entry| {
                let attempt = entry.record.step.map(|(_, it)| u64::from(it.0));
                matches!(entry.record.event, Event::StepStarted { .. })
                    && attempt == Some(self.attempt)
            })?;
            Some((start.at, journal.run.safeguard(step)))
        })
    }

    /// The run at the top, and the step there in which this attempt is made.
    fn seen_from_top(&self) -> (RunId, String) {
        journal::look(self.run, |journal| match journal.run.parent() {
            Some(order) => (order.parent, order.step.to_string()),
            None => (self.run, self.step.clone()),
        })
    }
}

/// The runs of the bill that this run is about.
pub(crate) fn family(run: RunId) -> Vec<RunId> {
    let bill = journal::look(run, |journal| journal.label(LABEL).map(str::to_owned));
    bill.map_or_else(Vec::new, |bill| journal::labeled(LABEL, &bill))
}

/// The input of the workflow in which a bill's run began.
fn terms(Journal { run, .. }: &Journal) -> Value {
    let accepted = run.accepted.as_ref().expect("a stored run was accepted");
    accepted.input.to_value()
}

/// Makes a payment, and returns its receipt or an error message. `safeguard` is that of the code which has begun it.
pub(crate) async fn pay(of: Try, key: &str, safeguard: Safeguard) -> Result<Value, &'static str> {
    let fate = match now() < setup().end {
        true => pick(&["paid", "paid", "slow", "500", "500", "lost", "refused"]),
        false => "paid",
    };
    note!("{} pays as {}#{}: {fate}", of.run, of.step, of.attempt);
    let stored = of.in_journal();
    ensure!(stored.is_some(), of.run, "pays before its start is stored");
    let (started, recorded) = stored.expect("it was checked");
    let mut payment = Payment {
        of: of.clone(),
        key: key.to_owned(),
        // Further attempts keep the options of the first.
        safeguard: if of.attempt == 1 { safeguard } else { recorded },
        started,
        is_slow: fate == "slow",
        is_paid: false,
    };
    let enter = |it: &Payment| BOOKS.with(|books| books.payments.insert(of.clone(), it.clone()));
    ensure!(enter(&payment).is_none(), of.run, "begins {of:?} twice");
    sleep(below(TIMEOUT / 2) + u64::from(payment.is_slow) * (TIMEOUT + below(4_000))).await;
    match fate {
        "lost" => return Err("the connection was reset"),
        "refused" => return Err("no effect: the connection was refused"),
        _ if BOOKS.with(|books| books.voided.contains(&of)) => return Err("no effect: it is void"),
        _ => {}
    }
    if !BOOKS.with(|books| books.refunded.contains(key)) {
        for other in standing(&family(of.run)) {
            repeats::check(&other, &payment);
        }
    }
    payment.is_paid = true;
    enter(&payment);
    (fate != "500").then(receipt).ok_or("status 500")
}

/// The payments of these runs that were made and not refunded.
fn standing(runs: &[RunId]) -> Vec<Payment> {
    BOOKS.with(|books| {
        let own = books
            .payments
            .values()
            .filter(|it| runs.contains(&it.of.run));
        let standing = own.filter(|it| it.is_paid && !books.refunded.contains(&it.key));
        standing.cloned().collect()
    })
}

pub(crate) fn receipt() -> Value {
    json!("paid")
}

/// Whether an attempt has paid. If not, the bank promises that it never will.
pub(crate) fn find_or_void(of: &Try) -> bool {
    BOOKS.with(|books| {
        books.voided.insert(of.clone());
        books.payments.get(of).is_some_and(|it| it.is_paid)
    })
}

/// Whether the latest payment of a step was refunded.
pub(crate) fn is_refunded(run: RunId, step: &str) -> bool {
    BOOKS.with(|books| {
        let mut own = books.payments.values();
        let last = own.rfind(|it| it.of.run == run && it.of.step == step);
        last.is_some_and(|it| books.refunded.contains(&it.key))
    })
}

/// Takes back whatever the call at `step` has paid or will pay under its step key.
pub(crate) fn refund(run: RunId, step: &str, key: &str) -> Result<Value, &'static str> {
    let fate = match now() < setup().end && one_in(4) {
        true => pick(&["500", "lost"]),
        false => "refunded",
    };
    note!("{run} refunds {step} as {key}: {fate}");
    let payments = BOOKS.with(|books| {
        let own = books.payments.values().filter(|it| it.key == key);
        Vec::from_iter(own.map(|it| (it.is_paid, it.safeguard)))
    });
    // The bank has not heard of a call whose worker died before it began.
    let safeguard = payments
        .last()
        .map(|(_, safeguard)| *safeguard)
        .or_else(|| journal::look(run, |it| Some(it.run.safeguard(it.run.find(step)?))));
    if safeguard == Some(Safeguard::Reconcile) && !payments.iter().any(|(is_paid, _)| *is_paid) {
        ensure!(
            orders::allows_refund(run, step),
            run,
            "refunds {step}, which has not paid, without an order"
        );
        Situation::UnpaidRefundOrdered.count();
    }
    if fate == "lost" {
        return Err("the connection was reset");
    }
    BOOKS.with(|books| books.refunded.insert(key.to_owned()));
    (fate != "500").then(receipt).ok_or("status 500")
}

/// Whether the bank has taken longer than the timeout for this attempt.
pub(super) fn was_slow(of: &Try) -> bool {
    BOOKS.with(|books| books.payments.get(of).is_some_and(|it| it.is_slow))
}
