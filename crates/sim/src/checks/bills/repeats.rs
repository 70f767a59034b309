//! Judges two payments of one bill, of which neither was refunded.
//!
//! Invariant: a person has ordered the second, or it has a warning `repeated_effect` where that is all the manual
//! promises. The only other reasons are those that the manual lists as able to pay twice.

use crane_core::run::Safeguard;
use crane_core::warning::{Warning, WarningKind};
use crane_core::{Event, RunId, limits};

use super::{Payment, family, orders, terms};
use crate::checks::journal::{self, Entry};
use crate::checks::{Situation, drops};
use crate::world::{Millis, ensure};

struct Pair<'a> {
    first: &'a Payment,
    second: &'a Payment,
    /// The runs at the top, which differ if one is a fork.
    tops: [RunId; 2],
    /// Whether they are two calls of a function that stops waiting without a drop, as with `Promise.race`.
    is_hedged: bool,
}

pub(super) fn check(one: &Payment, other: &Payment) {
    let mut both = [one, other];
    both.sort_by_key(|payment| payment.started);
    let ([first, second], tops) = (both, both.map(|it| it.of.seen_from_top().0));
    let hedges = journal::look(tops[0], terms)["cut"] == "Hedge";
    let pair = Pair {
        first,
        second,
        tops,
        is_hedged: hedges && first.of.step != second.of.step,
    };
    if orders::allows_repeat(first) || orders::names_second(first, second) {
        Situation::SecondPaymentOrdered.count();
    } else if pair.may_only_warn() && pair.has_warning() || pair.has_warning_of_fork() {
        Situation::SecondPaymentWarned.count();
    } else {
        ensure!(
            pair.is_unguarded(),
            second.of.run,
            "pays its bill twice without an order or a warning: {first:?} and {second:?}"
        );
    }
}

impl Pair<'_> {
    /// A call with `reconcile` is otherwise joined or waited for, or holds its run.
    fn may_only_warn(&self) -> bool {
        self.first.safeguard < Safeguard::Reconcile
            || self.is_hedged
            || self.tops[0] != self.tops[1]
            || self.has_lapsed()
            || drops::had_earlier_rules(self.tops[0])
    }

    /// Whether a warning about a payment, or a call around one, was given after the first began. The warnings that the
    /// first has had before its own start do not count.
    fn has_warning(&self) -> bool {
        let is_about_payment = |step: &str| {
            (step.contains("pay") || step.contains("checkout")) && !step.ends_with(":undo")
        };
        // Of two calls that run side by side, the one with the warning may be the first to pay.
        let is_side_by_side = self.is_hedged && self.tops[0] == self.tops[1];
        let mut warnings = family(self.tops[0]).into_iter().flat_map(repeat_warnings);
        warnings.any(|(at, warning)| {
            (is_side_by_side || at > self.first.started)
                && warning.step.is_some_and(|it| is_about_payment(it.as_str()))
        })
    }

    /// Whether a fork has warned of the first call. With `reconcile`, its guard would have refused it instead.
    fn has_warning_of_fork(&self) -> bool {
        let (runs, first) = (family(self.tops[0]), self.first);
        // A fork of a fork names the copy of the call that its own source has kept.
        let holders = runs
            .iter()
            .filter(|run| orders::descends(**run, first.of.run));
        let names = Vec::from_iter(holders.map(|run| format!("{} of run {run}", first.of.step)));
        (first.safeguard < Safeguard::Reconcile
            || runs.iter().any(|run| orders::has_unguarded_fork(*run)))
            && (runs.into_iter().flat_map(repeat_warnings))
                .any(|(_, it)| names.iter().any(|name| it.message.contains(name)))
    }

    /// Whether the manual says that nothing guards against the second payment.
    fn is_unguarded(&self) -> bool {
        let (first, [top, other_top]) = (self.first, self.tops);
        let accepted = |run| journal::look(run, |journal| journal.entries[0].at);
        let (older, fork) = match accepted(top) < accepted(other_top) {
            true => (first, other_top),
            false => (self.second, top),
        };
        let of_earlier_try = std::cmp::min_by_key(first, self.second, |it| it.of.seen_from_top());
        let is_inside = first.of.step.contains("checkout");
        first.safeguard < Safeguard::AtMostOnce
            // The source of a fork was still on its way to its payment.
            || top != other_top && older.started >= accepted(fork)
            || is_inside && self.has_lapsed()
            || self.is_hedged && (self.follows_result() || self.is_one_batch() || self.follows_unbegun())
            || top == other_top && first.of.run != self.second.of.run && outruns_stop(of_earlier_try)
    }

    /// Whether a clock has jumped by more than the hour for which a call counts after its end.
    fn has_lapsed(&self) -> bool {
        let times = family(self.tops[0]).into_iter().flat_map(|run| {
            journal::look(run, |it| {
                Vec::from_iter(it.entries.iter().map(|it| it.record.at))
            })
        });
        let times = Vec::from_iter(times);
        let span = times.iter().max().zip(times.iter().min());
        span.is_some_and(|(last, first)| last.since(*first) > limits::RECENT_EFFECT)
    }

    /// Whether both calls were made at once, as when a fork or a retry replays past a timer that has fired. The node
    /// cannot tell that from a list of equal calls.
    fn is_one_batch(&self) -> bool {
        made(self.first) == made(self.second)
    }

    /// Whether one call was made while the other still waited to begin, as for its approval or for a slot. A call that has
    /// not begun counts for no rule.
    fn follows_unbegun(&self) -> bool {
        let mut both = [self.first, self.second];
        both.sort_by_key(|it| made(it));
        let (Some((run, since)), Some((other_run, until))) = (made(both[0]), made(both[1])) else {
            return false;
        };
        let has_only_waited = |journal: &journal::Journal| {
            let entries = journal.of_step(journal.run.find(&both[0].of.step)?);
            let mut between = entries.filter(|it| (since..=until).contains(&it.at));
            Some(!between.any(|it| matches!(it.record.event, Event::StepStarted { .. })))
        };
        run == other_run && journal::look(run, has_only_waited) == Some(true)
    }

    /// Whether the first call had completed when the second was made, which makes that a call of its own.
    fn follows_result(&self) -> bool {
        journal::look(self.second.of.run, |journal| {
            let of_step = |step: &str| Some(journal.of_step(journal.run.find(step)?));
            let completed = of_step(&self.first.of.step).and_then(|mut entries| {
                entries.find(|it| ["step_completed", "step_kept"].contains(&it.record.event.name()))
            });
            let made = of_step(&self.second.of.step).and_then(|mut entries| entries.next());
            (completed.zip(made)).is_some_and(|(end, made)| end.record.seq < made.record.seq)
        })
    }
}

/// The run in which the call of a payment was made or last sent again, and when that was stored.
fn made(payment: &Payment) -> Option<(RunId, Millis)> {
    journal::look(payment.of.run, |journal| {
        let step = journal.run.find(&payment.of.step)?;
        let again = journal
            .of_step(step)
            .rfind(|it| it.record.event.name() == "call_repeated");
        Some((payment.of.run, again.or(journal.of_step(step).next())?.at))
    })
}

/// Whether a child has begun a payment without `reconcile` after its parent had stopped waiting for it, and had gone on to
/// another try. Until then, there was nothing to warn of.
fn outruns_stop(payment: &Payment) -> bool {
    let (top, outer) = payment.of.seen_from_top();
    let given_up = journal::look(top, |journal| {
        let is_start = |it: &&Entry| matches!(it.record.event, Event::StepStarted { .. });
        let call = journal.run.find(&outer)?;
        let start = journal.of_step(call).rfind(is_start)?.record.seq;
        let mut later = journal.entries[start.0 as usize..].iter();
        let end = later.find(|it| {
            matches!(
                it.record.event,
                Event::StepCompleted { .. } | Event::StepFailed { .. }
            )
        });
        Some(end?.at)
    });
    payment.safeguard < Safeguard::Reconcile && given_up.is_some_and(|at| at <= payment.started)
}

/// The warnings `repeated_effect` of a run, each with the time at which it was stored.
fn repeat_warnings(run: RunId) -> Vec<(Millis, Warning)> {
    let mut found = Vec::new();
    journal::look(run, |journal| {
        for entry in &journal.entries {
            let given = entry.record.event.warnings();
            found.extend(given.iter().map(|warning| (entry.at, warning.clone())));
        }
    });
    found.retain(|(_, warning)| *warning.kind == *WarningKind::RepeatedEffect.as_str());
    found
}
