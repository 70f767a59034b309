//! Checks that a run's events come in a valid order, for checks of a store or of a stream: there is no gap, the
//! acceptance comes first, each round has one terminal event, and nothing lies between the end of a round and the
//! opening of the next. A *round* is the run's first execution, or a further one after it was reopened, as by a retry.
//!
//! It looks only at sequence numbers and event types. So a checker needs neither plan nor payloads, and keeps a few
//! bytes for each run, however long that run is.

use crate::event::Event;
use crate::ids::{Round, Seq};
use crate::run::RunStatus;

/// The class of an event, as far as it matters for the order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mark {
    /// The run exists.
    Accepted,
    /// An ended run continues in this round.
    Reopened(Round),
    /// A round ends, and the run has this status.
    Ended(RunStatus),
    /// Something happens in a round.
    Within,
}

impl Mark {
    /// The mark of an event.
    pub fn of(event: &Event) -> Self {
        match event {
            Event::RunReopened { round, .. } => Self::Reopened(*round),
            Event::RunAccepted(_) => Self::Accepted,
            Event::RunCompleted { .. } => Self::Ended(RunStatus::Completed),
            Event::RunFailed { .. } => Self::Ended(RunStatus::Failed),
            Event::RunCancelled => Self::Ended(RunStatus::Cancelled),
            _ => Self::Within,
        }
    }

    /// The mark of an event in `round`, given the `name` of its type as users read it. It must agree with [`Mark::of`].
    pub fn named(name: &str, round: Round) -> Self {
        match name {
            "run_accepted" => Self::Accepted,
            "run_reopened" => Self::Reopened(round),
            "run_completed" => Self::Ended(RunStatus::Completed),
            "run_failed" => Self::Ended(RunStatus::Failed),
            "run_cancelled" => Self::Ended(RunStatus::Cancelled),
            _ => Self::Within,
        }
    }
}

/// The events of one run so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Order {
    seq: Seq,
    round: Round,
    ended: Option<RunStatus>,
}

impl Default for Order {
    /// Before the first event.
    fn default() -> Self {
        Self {
            seq: Seq(0),
            round: Round(1),
            ended: None,
        }
    }
}

impl Order {
    /// The last event.
    pub fn seq(&self) -> Seq {
        self.seq
    }

    /// The round of the last event.
    pub fn round(&self) -> Round {
        self.round
    }

    /// The status that the last event gives the run, if it ended a round.
    pub fn ended(&self) -> Option<RunStatus> {
        self.ended
    }

    /// Continues after `seq`: the events up to there are known to be missing.
    pub fn skip_to(&mut self, seq: Seq) {
        self.seq = seq;
    }

    /// Takes the next event, and passes what is wrong with it to `find`.
    pub fn take(&mut self, seq: Seq, mark: Mark, mut find: impl FnMut(String)) {
        if seq != self.seq.next() {
            find(format!("event {seq} follows event {}", self.seq));
        }
        let is_first = self.seq == Seq(0);
        self.seq = seq;
        if is_first != (mark == Mark::Accepted) {
            find(match is_first {
                true => format!("event {seq} is the first and does not accept the run"),
                false => format!("event {seq} accepts the run once more"),
            });
        }
        match (mark, self.ended) {
            (Mark::Reopened(round), ended) => {
                if ended.is_none() {
                    find(format!("event {seq} reopens a run that had not ended"));
                }
                if round.0 != self.round.0 + 1 {
                    find(format!("round {round} follows round {}", self.round));
                }
                self.round = round;
                self.ended = None;
            }
            (Mark::Ended(status), ended) => {
                if ended.is_some() {
                    find(format!("round {} ends twice, at event {seq}", self.round));
                }
                self.ended = Some(status);
            }
            (Mark::Accepted | Mark::Within, Some(_)) => {
                find(format!(
                    "event {seq} follows the end of round {}",
                    self.round
                ));
            }
            (Mark::Accepted | Mark::Within, None) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    use Mark::{Accepted, Reopened, Within};

    const COMPLETED: Mark = Mark::Ended(RunStatus::Completed);
    const FAILED: Mark = Mark::Ended(RunStatus::Failed);

    #[track_caller]
    fn found(events: &[(u64, Mark)]) -> Vec<String> {
        let mut found = Vec::new();
        let mut order = Order::default();
        for (seq, mark) in events {
            order.take(Seq(*seq), *mark, |detail| found.push(detail));
        }
        found
    }

    #[test]
    fn runs_in_order_are_sound() {
        let mut order = Order::default();
        let mut take = |seq, mark| order.take(Seq(seq), mark, |detail| panic!("{detail}"));
        take(1, Accepted);
        take(2, Within);
        take(3, FAILED);
        take(4, Reopened(Round(2)));
        take(5, Within);
        take(6, COMPLETED);
        assert_eq!(order.ended(), Some(RunStatus::Completed));
        assert_eq!((order.seq(), order.round()), (Seq(6), Round(2)));
    }

    #[test]
    fn whatever_is_out_of_order_is_found() {
        for (events, part) in [
            (&[(1, Accepted), (3, Within)][..], "event 3 follows event 1"),
            (&[(1, Accepted), (1, Within)], "event 1 follows event 1"),
            (&[(1, Within)], "does not accept"),
            (&[(2, Accepted)], "event 2 follows event 0"),
            (&[(1, Accepted), (2, Accepted)], "once more"),
            (&[(1, Accepted), (2, COMPLETED), (3, FAILED)], "ends twice"),
            (&[(1, Accepted), (2, FAILED), (3, Within)], "the end of"),
            (&[(1, Accepted), (2, Reopened(Round(2)))], "had not ended"),
            (
                &[(1, Accepted), (2, FAILED), (3, Reopened(Round(3)))],
                "round 3 follows round 1",
            ),
        ] {
            let found = found(events);
            assert_eq!(found.len(), 1, "{events:?}: {found:?}");
            assert!(found[0].contains(part), "{part}: {found:?}");
        }
    }

    #[test]
    fn what_is_known_to_be_missing_is_not_found_again() {
        let mut order = Order::default();
        order.skip_to(Seq(4));
        order.take(Seq(5), Within, |detail| panic!("{detail}"));
        assert_eq!(order.seq(), Seq(5));
    }
}
