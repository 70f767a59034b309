//! The schedule of the *look-ups* of a call in doubt, in which a worker asks the outside service what became of it.
//!
//! Most doubts come from a short fault, so the first look-ups follow each other quickly. A search that is down for a
//! weekend should settle the call too, so the look-ups go on after a person was asked, ever more slowly.

use std::time::Duration;

use crate::limits::{LONGEST_LOOK_UP_PAUSE, LOOK_UP_PAUSES, LOOK_UP_PERIOD};

/// The pause before the next look-up of a call that has been in doubt for `age`, and of which `looks` look-ups have
/// ended; `None` if no further one follows.
#[doc(hidden)]
pub fn look_up_pause(looks: u32, age: Duration) -> Option<Duration> {
    let listed = LOOK_UP_PAUSES.len();
    let seconds = match looks as usize {
        0 => 0,
        looks if looks <= listed => LOOK_UP_PAUSES[looks - 1],
        // Each further pause is twice as long as the one before.
        looks => LOOK_UP_PAUSES[listed - 1] << (looks - listed).min(16),
    };
    let pause = Duration::from_secs(seconds).min(LONGEST_LOOK_UP_PAUSE);
    (age.saturating_add(pause) <= LOOK_UP_PERIOD).then_some(pause)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_grow_to_an_hour_and_end_after_thirty_days() {
        let (mut pauses, mut age) = (Vec::new(), Duration::ZERO);
        while let Some(pause) = look_up_pause(pauses.len() as u32, age) {
            pauses.push(pause.as_secs());
            age += pause;
        }
        let first = [0, 2, 8, 20, 30, 60, 120, 240, 480, 960, 1_920];
        assert_eq!(pauses[..first.len()], first);
        assert_eq!(pauses[first.len()..], [3_600; 718]);
        assert_eq!(look_up_pause(u32::MAX, Duration::MAX), None);
    }
}
