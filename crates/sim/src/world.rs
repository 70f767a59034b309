//! The simulated environment of a seed: processes, time, randomness and the network. It knows nothing about runs.

mod chance;
pub(crate) mod conditions;
pub(crate) mod history;
pub(crate) mod libc;
pub(crate) mod network;
pub(crate) mod panics;
pub(crate) mod scheduler;
pub(crate) mod setup;

use std::sync::{LazyLock, Mutex};

pub(crate) use chance::{below, one_in, pick};
pub(crate) use history::{ensure, fail, note};
pub(crate) use scheduler::{now, sleep, sleep_until, timeout};
pub(crate) use setup::setup;

/// A duration, or the time since the seed began.
pub(crate) type Millis = u64;

/// The number of a machine. Nodes count from 1, and workers from above [`DATABASE`].
pub(crate) type Machine = u16;

/// The machine of the clients, the network and the faults, which never fails.
pub(crate) const OUTSIDE: Machine = 0;
pub(crate) const DATABASE: Machine = 100;

/// A global variable of the simulation. Globals are safe because a process runs only one seed, on one thread.
pub(crate) struct Global<T>(LazyLock<Mutex<T>>);

impl<T: Default> Global<T> {
    pub(crate) const fn new() -> Self {
        Self(LazyLock::new(Mutex::default))
    }

    #[track_caller]
    pub(crate) fn with<R>(&self, work: impl FnOnce(&mut T) -> R) -> R {
        work(&mut self.0.try_lock().expect("uses of a global are not nested"))
    }
}
