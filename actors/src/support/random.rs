//! Random bytes from the system, fetched for many ids with one call.

use std::cell::RefCell;

/// Bytes of one call of the system.
const FETCHED: usize = 640;

/// Fills `bytes`, which are few.
pub(crate) fn fill<const N: usize>(bytes: &mut [u8; N]) -> Result<(), getrandom::Error> {
    thread_local! {
        static UNUSED: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
    }
    UNUSED.with_borrow_mut(|unused| {
        if unused.len() < N {
            let mut fresh = vec![0; FETCHED.max(N)];
            getrandom::fill(&mut fresh)?;
            *unused = fresh;
        }
        let rest = unused.len() - N;
        bytes.copy_from_slice(&unused[rest..]);
        unused.truncate(rest);
        Ok(())
    })
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    #[test]
    fn no_bytes_are_handed_out_twice() {
        let mut seen = HashSet::new();
        for _ in 0..FETCHED {
            let mut bytes = [0; 12];
            fill(&mut bytes).unwrap();
            assert!(seen.insert(bytes));
        }
    }
}
