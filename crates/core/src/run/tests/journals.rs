//! Digests of all that the machine decides in each test. A refactoring must leave them as they are.

use std::cell::RefCell;
use std::fmt::{self, Write};
use std::path::PathBuf;

use xxhash_rust::xxh3::Xxh3;

use crate::run::Turn;

thread_local! {
    /// Each test has a thread of its own.
    static DIGEST: RefCell<Option<Digest>> = RefCell::new(Digest::of_this_test());
}

/// The events and effects of one test so far. They are written to its file when its thread ends.
struct Digest {
    file: PathBuf,
    events: usize,
    hasher: Xxh3,
}

impl Digest {
    fn of_this_test() -> Option<Self> {
        let folder = PathBuf::from(std::env::var_os("CRANE_JOURNALS")?);
        Some(Self {
            file: folder.join(std::thread::current().name()?),
            events: 0,
            hasher: Xxh3::new(),
        })
    }
}

impl Write for Digest {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.hasher.update(text.as_bytes());
        Ok(())
    }
}

impl Drop for Digest {
    fn drop(&mut self) {
        let line = format!("{} events, {:016x}\n", self.events, self.hasher.digest());
        std::fs::write(&self.file, line).unwrap();
    }
}

/// Adds a turn to the digest of the current test, if `CRANE_JOURNALS` names a folder.
pub(in crate::run) fn add(turn: &Turn) {
    DIGEST.with_borrow_mut(|digest| {
        if let Some(digest) = digest {
            digest.events += turn.records.len();
            write!(digest, "{:?}", (&turn.records, &turn.effects, turn.eager)).unwrap();
            write!(digest, "{:?}", (&turn.answers, &turn.proxied, &turn.news)).unwrap();
        }
    });
}
