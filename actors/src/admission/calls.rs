//! Tracks the start times of a tool's calls in progress, to count the calls and find the oldest.

use crane_core::Timestamp;

/// A slab of start times. A call's *place* is its index, which is reused after the call ends.
#[derive(Debug, Default)]
pub(super) struct Calls {
    begun: Vec<Option<Timestamp>>,
    free: Vec<usize>,
}

impl Calls {
    /// Adds a call and returns its place.
    pub(super) fn begin(&mut self, now: Timestamp) -> usize {
        match self.free.pop() {
            Some(place) => {
                self.begun[place] = Some(now);
                place
            }
            None => {
                self.begun.push(Some(now));
                self.begun.len() - 1
            }
        }
    }

    /// Removes the call at a place.
    pub(super) fn end(&mut self, place: usize) {
        self.begun[place] = None;
        self.free.push(place);
    }

    pub(super) fn count(&self) -> usize {
        self.begun.len() - self.free.len()
    }

    /// When the oldest call in progress began.
    pub(super) fn oldest(&self) -> Option<Timestamp> {
        self.begun.iter().flatten().min().copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn places_are_used_again_and_the_oldest_call_is_known() {
        let mut calls = Calls::default();
        let first = calls.begin(Timestamp(1));
        let second = calls.begin(Timestamp(2));
        calls.end(first);
        assert_eq!((calls.count(), calls.oldest()), (1, Some(Timestamp(2))));
        assert_eq!(calls.begin(Timestamp(3)), first);
        calls.end(second);
        assert_eq!((calls.count(), calls.oldest()), (1, Some(Timestamp(3))));
        calls.end(first);
        assert_eq!((calls.count(), calls.oldest()), (0, None));
    }
}
