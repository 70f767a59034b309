//! Several nodes, each a process in a network of its own, on the replicated store or on one PostgreSQL:
//! what users see while nodes are killed, paused, cut off, wiped and restarted.
//!
//! ```text
//!   here ──── bridge ──┬── namespace: crane-1         clients (submit, retry, follow) ──> API
//!     │                ├── ...                         http tool of each step ──> effects
//!     │                └── namespace: crane-5         each effect: its key, its node, when
//!     └── PostgreSQL (if any), the effects, the clients
//!
//!   Fleet (network, database, nodes) <── Nemesis: kill, pause, partition, loss, outage, wipe, power
//!                                   └── Load ── Observed ──> checker ──> what is wrong
//! ```
//!
//! The program is used as its users do: its command line, its configuration, its API. Nodes are
//! deployed as those of docker/compose.yaml, with docker/crane.toml as it is. The tests need root, `ip`,
//! `iptables`, `setpriv`, `mkfs.ext4` and PostgreSQL, so they run only with `--ignored`.
//!
//! * `CRANE_SOAK_ROUNDS=N`: N rounds of every nemesis.
//! * `disturbed -- --ignored`: the soaks with every disturbance, one of them with ten nodes.
//! * `CRANE_SEED=N`: other choices.
//! * `CRANE_BIN=FILE`: another program, such as one that was built for release.
//! * `CRANE_OLD_BIN=FILE`: the program of a release, for `a_rolling_upgrade -- --ignored`.
//! * `CRANE_KEEP=1`: keeps the logs of a test that passes. One that fails always does, and prints their folder.

#![allow(
    clippy::unwrap_used,
    clippy::disallowed_methods,
    clippy::print_stdout,
    reason = "tests may panic, read the clock and their own switches, and say what they saw"
)]

mod checker;
mod clients;
mod copies;
mod database;
mod deployment;
mod disk;
mod effects;
mod families;
mod figures;
mod fleet;
#[path = "../it/service/history.rs"]
mod history;
mod load;
mod logs;
mod nemesis;
mod network;
mod node;
#[path = "../it/program/panics.rs"]
mod panics;
#[path = "../../crates/store/src/postgres/tests/programs.rs"]
mod programs;
mod relaying;
mod restarts;
mod retention;
mod seeds;
mod soak;
mod starting;
#[path = "../it/service/starts.rs"]
mod starts;
mod strangers;
mod system;
mod threads;
mod watching;
mod wire;
mod workflows;
