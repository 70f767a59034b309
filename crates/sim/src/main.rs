//! A deterministic simulation of a whole cluster (docs/internals/simulation.md). A *seed* is the number that decides
//! all random choices, and also names the test run that follows from it. Each module uses only those below it.
//!
//! ```text
//!   runner      the test program: one process for each seed
//!   scripts     bugs that seeds have found, as fixed sequences of steps
//!   scenario    the setup, faults and workloads that a seed chooses, and how they are run
//!   workloads   clients that check their own results
//!   faults      what goes wrong
//!   workers     processes that speak the workers' protocols
//!   cluster     Crane's real nodes, their database, and the HTTP client that calls them
//!   checks      invariants on the stored events and on the effects outside
//!   world       processes, time, randomness and the network
//! ```

#[cfg(target_os = "linux")]
mod checks;
#[cfg(target_os = "linux")]
mod cluster;
#[cfg(target_os = "linux")]
mod faults;
#[cfg(target_os = "linux")]
mod runner;
#[cfg(target_os = "linux")]
mod scenario;
#[cfg(target_os = "linux")]
mod scripts;
#[cfg(target_os = "linux")]
mod workers;
#[cfg(target_os = "linux")]
mod workloads;
#[cfg(target_os = "linux")]
mod world;

#[cfg(target_os = "linux")]
use runner::main;

#[cfg(target_os = "linux")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[cfg(not(target_os = "linux"))]
fn main() {}
