//! Records *excuses*: periods in which an injected fault may have made a machine lose work. The checks look them up to
//! explain a repeated effect or an unknown outcome (docs/adr/004 and 023). A fault that records no excuse explains
//! nothing.

use std::ops::RangeInclusive;

use crate::world::{DATABASE, Global, Machine, Millis, OUTSIDE, now};

/// The longest time from an effect until its record is durable.
const COMMIT: Millis = 3_000;
/// The longest time that a process needs to notice what it has missed.
const NOTICE: Millis = 1_000;

static EXCUSES: Global<Vec<(Machine, RangeInclusive<Millis>)>> = Global::new();

/// The machines whose excuses a check accepts.
#[derive(Clone, Copy)]
pub(crate) enum Culprit {
    Only(Machine),
    AnyNode,
    /// Any node, or the network: a node's fault or lost messages can both make the cluster lose track of a worker.
    Cluster,
}

/// Records that `machine` may lose its recent work during the next `time` milliseconds.
pub(crate) fn grant(machine: Machine, time: Millis) {
    let span = now().saturating_sub(COMMIT)..=now() + time + NOTICE;
    EXCUSES.with(|excuses| excuses.push((machine, span)));
}

/// Records that messages between workers and the owners of their tasks may be lost during the next `time` milliseconds.
pub(crate) fn grant_lost_messages(time: Millis) {
    grant(OUTSIDE, time);
}

impl Culprit {
    /// Whether this culprit has an excuse for any moment between `from` and `to`.
    pub(crate) fn is_excused(self, from: Millis, to: Millis) -> bool {
        let is_meant = |machine: Machine| match self {
            Self::Only(one) => machine == one,
            Self::AnyNode => machine < DATABASE && machine != OUTSIDE,
            Self::Cluster => machine < DATABASE,
        };
        EXCUSES.with(|excuses| {
            let mut own = excuses.iter().filter(|(machine, _)| is_meant(*machine));
            own.any(|(_, span)| *span.start() <= to && from <= *span.end())
        })
    }
}
