//! A bit set of the kinds of waits that a person or another program can end, such as approvals and signals. Stores use
//! it to find runs by what they wait for.

use crane_core::event::WaitKind;
use crane_core::run::OpenWaits;

/// A set of such kinds, a bit each: 1 signal, 2 approval, 4 question, 8 divergence, 16 outcome. PostgreSQL stores the number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct WaitKinds(u8);

impl WaitKinds {
    /// How many sets there can be.
    pub(crate) const COUNT: usize = 1 << OpenWaits::KINDS.len();

    /// The set of these kinds, without those that nobody can end.
    pub(crate) fn of(kinds: impl IntoIterator<Item = WaitKind>) -> Self {
        let kinds = kinds.into_iter();
        let places = kinds.filter_map(|kind| OpenWaits::KINDS.iter().position(|k| *k == kind));
        Self(places.fold(0, |set, place| set | 1 << place))
    }

    /// What a run with these open waits waits for.
    pub(crate) fn of_waits(waits: &[OpenWaits]) -> Self {
        Self::of(waits.iter().map(|waits| waits.kind))
    }

    /// Whether no kind is in it.
    pub(crate) fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// The set as a number below [`WaitKinds::COUNT`].
    pub(crate) fn number(self) -> u8 {
        self.0
    }

    /// Whether a kind is in both.
    pub(crate) fn meets(self, other: Self) -> bool {
        self.0 & other.0 != 0
    }

    /// All sets that have a kind in common with this one.
    pub(crate) fn meeting(self) -> impl Iterator<Item = Self> {
        let all = (0..=u8::MAX).take(Self::COUNT).map(Self);
        all.filter(move |other| self.meets(*other))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kinds_have_the_numbers_that_are_stored() {
        let number = |kinds: &[WaitKind]| WaitKinds::of(kinds.iter().copied()).number();
        assert_eq!(number(&[]), 0);
        assert_eq!(number(&[WaitKind::Signal]), 1);
        assert_eq!(number(&[WaitKind::Approval]), 2);
        assert_eq!(number(&[WaitKind::Ask]), 4);
        assert_eq!(number(&[WaitKind::Diverged]), 8);
        assert_eq!(number(&[OpenWaits::OUTCOME]), 16);
        assert_eq!(number(&WaitKind::ALL), 31);
        assert_eq!(number(&[WaitKind::Time, WaitKind::Rate]), 0);
    }

    #[test]
    fn a_set_meets_those_with_a_kind_in_common() {
        let meeting = |kinds: &[WaitKind]| {
            let sets = WaitKinds::of(kinds.iter().copied()).meeting();
            sets.map(WaitKinds::number).collect::<Vec<_>>()
        };
        assert_eq!(meeting(&[]), [0; 0]);
        assert_eq!(
            meeting(&[WaitKind::Approval]),
            [2, 3, 6, 7, 10, 11, 14, 15, 18, 19, 22, 23, 26, 27, 30, 31]
        );
        assert_eq!(meeting(&OpenWaits::KINDS), Vec::from_iter(1..32));
    }
}
