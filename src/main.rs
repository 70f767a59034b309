//! The program `crane`.

use std::process::ExitCode;

// mimalloc gives 27 % (chain-shaped plans) to 60 % (diamond-shaped plans) more runs per second than the system's
// allocator.
#[cfg(feature = "mimalloc")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

pub(crate) fn main() -> ExitCode {
    crane::commit::set(crane_stamp::commit!());
    crane::server::tls::install_provider();
    crane::cli::main(std::env::args_os())
}
