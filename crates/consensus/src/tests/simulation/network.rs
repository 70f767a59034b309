//! A network that loses, doubles, delays and reorders messages, and has broken links.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::profile::Profile;
use crate::random::Random;
use crate::tests::model::NODES;

/// Most rounds of a long delay: several election timeouts.
const LONG_DELAY: usize = 80;

#[derive(Debug, Default)]
pub(super) struct Network {
    /// Recipients and messages, by the round of their arrival.
    in_flight: BTreeMap<usize, Vec<(usize, Bytes)>>,
    /// By sender and recipient.
    pub(super) is_cut: [[bool; NODES]; NODES],
    pub(super) is_reliable: bool,
    /// A hash of all messages.
    pub(super) fingerprint: u64,
}

impl Network {
    pub(super) fn send(
        &mut self,
        (from, to): (usize, usize),
        bytes: &Bytes,
        now: usize,
        profile: &Profile,
        random: &mut Random,
    ) {
        let checksum = u32::from_le_bytes(*bytes.first_chunk().unwrap());
        self.fingerprint = Random(self.fingerprint ^ u64::from(checksum)).next();
        let has_faults = !self.is_reliable;
        if self.is_cut[from][to] || has_faults && random.one_in(profile.losses) {
            return;
        }
        let is_doubled = has_faults && random.one_in(profile.duplicates);
        for _ in 0..=usize::from(is_doubled) {
            let longest = match has_faults {
                true if random.one_in(profile.long_delays) => LONG_DELAY,
                true => profile.latency,
                false => 1,
            };
            let arrival = now + 1 + random.below(longest);
            let messages = self.in_flight.entry(arrival).or_default();
            messages.push((to, bytes.clone()));
        }
    }

    pub(super) fn take_arrivals(&mut self, now: usize) -> Vec<(usize, Bytes)> {
        self.in_flight.remove(&now).unwrap_or_default()
    }

    pub(super) fn heal(&mut self) {
        self.is_cut = Default::default();
    }
}
