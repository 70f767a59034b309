//! Packs a [`RequestIdentity`] into [`Accepted::request_hash`]. The identity has two parts. The *check* is a hash that
//! detects the reuse of an idempotency key for a different request. A run that another run caused also has a *seed*,
//! from which the references of its calls are derived in place of its id. `Accepted` cannot get a
//! field, and nodes of earlier releases cannot load a run with a new event, so a run with a seed has both parts in that
//! one number:
//!
//! ```text
//!   without a seed   │ the hash of the request, 128 bits                       │   or none
//!   with a seed      │ random, 72 bits │ tag, 40 bits │ end of the hash, 16 bits │
//!                    └────────── the seed ────────────┘
//! ```
//!
//! The tag tells the two forms apart. A seed is all bits above the last 16, with the tag, and references are made from
//! its text. So it must keep that form wherever it is stored.
//!
//! Released clients find the seed only here, so new runs have this form too. Once all nodes can read it, such a run also
//! records its whole hash in the event `request_hashed`.

use crate::event::{Accepted, RequestCheck, RequestIdentity};
use crate::ids::RunId;

const RANDOM_BITS: u128 = u128::MAX << 56;
const TAG: u128 = 0x00c5_eedc_5eed << 16;
const CHECKSUM_BITS: u128 = 0xffff;

impl RequestIdentity {
    /// The seed that is made of these random bytes. The bytes of a seed give that seed itself.
    pub(crate) fn seed_from(bytes: [u8; 16]) -> RunId {
        let random = u128::from_be_bytes(bytes) & RANDOM_BITS;
        RunId::from_bytes((random | TAG).to_be_bytes())
    }
}

impl RequestCheck {
    /// The part of the check that fits beside a seed.
    pub(crate) fn checksum(self) -> u16 {
        match self {
            Self::Whole(hash) => (hash.unwrap_or(0) & CHECKSUM_BITS) as u16,
            Self::Short(checksum) => checksum,
        }
    }
}

impl Accepted {
    /// Unpacks the check of the run's request and its seed.
    pub(crate) fn identity(&self) -> RequestIdentity {
        let whole = RequestCheck::Whole(self.request_hash);
        let seed = self.request_hash.unwrap_or(0) & !CHECKSUM_BITS;
        if seed & !RANDOM_BITS == TAG {
            RequestIdentity {
                check: RequestCheck::Short(whole.checksum()),
                seed: Some(RunId::from_bytes(seed.to_be_bytes())),
            }
        } else {
            RequestIdentity {
                check: whole,
                seed: None,
            }
        }
    }

    /// Packs the check and the seed. Beside a seed, only the checksum of the check is kept.
    pub(crate) fn set_identity(&mut self, identity: RequestIdentity) {
        let checksum = u128::from(identity.check.checksum());
        self.request_hash = match (identity.seed, identity.check) {
            (Some(seed), _) => Some(u128::from_be_bytes(seed.to_bytes()) | checksum),
            (None, RequestCheck::Whole(hash)) => hash,
            (None, RequestCheck::Short(_)) => Some(checksum),
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HASH: u128 = 0x0123_4567_89ab_cdef_0123_4567_89ab_cdef;
    const SEED: &str = "ffeeddcc-bbaa-9988-77c5-eedc5eed0000";

    fn accepted(request_hash: Option<u128>) -> Accepted {
        Accepted {
            request_hash,
            ..serde_json::from_str(r#"{"input":{}}"#).unwrap()
        }
    }

    #[test]
    fn a_run_without_a_seed_keeps_its_whole_hash() {
        for hash in [None, Some(HASH)] {
            let run = accepted(hash);
            assert_eq!(run.reference_seed(), None);
            assert!(run.is_of_request(hash));
            assert!(!run.is_of_request(Some(HASH ^ (1 << 100))));
        }
    }

    #[test]
    fn a_seed_leaves_the_last_16_bits_to_the_request() {
        let mut run = accepted(Some(HASH));
        run.seed_references("ffeeddcc-bbaa-9988-7766-554433221100");
        assert_eq!(
            run.request_hash,
            Some(0xffee_ddcc_bbaa_9988_77c5_eedc_5eed_cdef)
        );
        assert_eq!(run.reference_seed(), SEED.parse().ok());
        assert!(run.is_of_request(Some(HASH)));
        assert!(!run.is_of_request(Some(HASH + 1)));
    }

    #[test]
    fn a_seed_is_made_from_the_digest_of_a_text() {
        let mut run = accepted(None);
        run.seed_references("abc");
        assert_eq!(
            run.request_hash,
            Some(0xba78_16bf_8f01_cfea_41c5_eedc_5eed_0000)
        );
        assert!(run.is_of_request(None));
    }
}
