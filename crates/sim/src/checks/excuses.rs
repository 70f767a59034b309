//! The faults that can explain a repeated effect or an unknown outcome (docs/adr/004 and 023). All others explain nothing.

use std::ops::RangeInclusive;

use crate::world::{DATABASE, Global, Machine, Millis, OUTSIDE, now};

/// The longest time from an effect until its record is durable.
const COMMIT: Millis = 3_000;
/// The longest time that a process needs to notice what it has missed.
const NOTICE: Millis = 1_000;

static EXCUSES: Global<Vec<(Machine, RangeInclusive<Millis>)>> = Global::new();

/// Whose fault may explain something.
#[derive(Clone, Copy)]
pub(crate) enum Culprit {
    Only(Machine),
    AnyNode,
    /// A node that may have lost track of a worker: by a fault of its own, or by lost messages.
    Cluster,
}

/// From now on and for so long, a machine may lose what it has done.
pub(crate) fn grant(machine: Machine, time: Millis) {
    let span = now().saturating_sub(COMMIT)..=now() + time + NOTICE;
    EXCUSES.with(|excuses| excuses.push((machine, span)));
}

/// From now on and for so long, messages between a worker and the owner of its task may be lost.
pub(crate) fn grant_lost_messages(time: Millis) {
    grant(OUTSIDE, time);
}

impl Culprit {
    /// Whether it has an excuse for some moment of this time.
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
