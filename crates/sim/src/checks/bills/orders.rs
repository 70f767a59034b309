//! The *orders* in which a person takes the responsibility for a second payment, or for the refund of none. A plain cancel,
//! retry or undo is no such order, and nor is an answer that is true.

use crane_core::RunId;

use super::{Payment, Try};
use crate::checks::journal;
use crate::world::{Global, Millis, now};

/// Each order with the time at which it was answered, or `None` after its refusal.
static ORDERS: Global<Vec<Option<(Order, Millis)>>> = Global::new();

#[derive(Clone, Debug)]
pub(crate) enum Order {
    /// This attempt is said to have had no effect.
    Deny(Try),
    /// The call at this step is said to have paid.
    Vouch(RunId, String),
    /// The call at this step, or any inside it, may be made again.
    Repeat(RunId, String),
    /// A retry is to make the call at this step again, or any inside it, in this very run.
    Retry(RunId, String),
    /// Any call in this run or below may be made again.
    RepeatAll(RunId),
    /// Any call in this run or below may be undone.
    UndoAll(RunId),
    /// This run is forked without the guard, so that the fork only warns.
    ForkUnguarded(RunId),
}

/// Lets orders count while a request delivers them. `request` says whether they may have arrived.
pub(crate) async fn give(orders: Vec<Order>, request: impl Future<Output = bool>) {
    let own = ORDERS.with(|all| {
        let first = all.len();
        all.extend(orders.into_iter().map(|order| Some((order, Millis::MAX))));
        first..all.len()
    });
    let may_have_arrived = request.await;
    ORDERS.with(|all| {
        for slot in &mut all[own] {
            let order = slot.take().filter(|_| may_have_arrived);
            *slot = order.map(|(order, _)| (order, now()));
        }
    });
}

/// Whether a person has allowed that the bill is paid again in spite of this payment.
pub(super) fn allows_repeat(payment: &Payment) -> bool {
    let (top, outer) = payment.of.seen_from_top();
    any(|order, at| match order {
        _ if at < payment.started => false,
        Order::Deny(denied) => *denied == payment.of,
        Order::Repeat(run, step) | Order::Retry(run, step) => {
            descends(*run, top) && is_within(&outer, step)
                || *run == payment.of.run && is_within(&payment.of.step, step)
        }
        Order::RepeatAll(run) => descends(*run, top),
        Order::Vouch(..) | Order::UndoAll(_) | Order::ForkUnguarded(_) => false,
    })
}

/// Whether a person has named the call of `second` in a retry of its run, after `first` had begun there or in a source of it.
pub(super) fn names_second(first: &Payment, second: &Payment) -> bool {
    let (top, outer) = second.of.seen_from_top();
    descends(top, first.of.seen_from_top().0)
        && any(|order, at| {
            matches!(order, Order::Retry(run, step)
                if *run == top && at >= first.started && is_within(&outer, step))
        })
}

/// Whether a person has allowed the refund of the call at this step.
pub(super) fn allows_refund(run: RunId, step: &str) -> bool {
    let (step, attempt) = (step.to_owned(), 0);
    let call = Try { run, step, attempt };
    let (top, _) = call.seen_from_top();
    any(|order, _| match order {
        Order::Vouch(run, step) => *run == call.run && *step == call.step,
        Order::UndoAll(run) => *run == top,
        Order::Deny(_)
        | Order::Repeat(..)
        | Order::Retry(..)
        | Order::RepeatAll(_)
        | Order::ForkUnguarded(_) => false,
    })
}

pub(super) fn has_unguarded_fork(source: RunId) -> bool {
    any(|order, _| matches!(order, Order::ForkUnguarded(run) if *run == source))
}

fn any(fits: impl Fn(&Order, Millis) -> bool) -> bool {
    ORDERS.with(|all| all.iter().flatten().any(|(order, at)| fits(order, *at)))
}

/// Whether a run is `source` or one of its forks, at any remove, and so may have kept its calls.
pub(super) fn descends(run: RunId, source: RunId) -> bool {
    let forked_from = |run: &RunId| journal::look(*run, |journal| journal.run.forked_from());
    std::iter::successors(Some(run), forked_from).any(|run| run == source)
}

/// Whether an address is that of `outer`, or of a step inside it.
fn is_within(address: &str, outer: &str) -> bool {
    let rest = address.strip_prefix(outer);
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}
