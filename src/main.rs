//! The program `crane`.

use std::process::ExitCode;

// 27 % (chains) to 60 % (diamonds) more runs a second than with the system's allocator.
#[cfg(feature = "mimalloc")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

pub(crate) fn main() -> ExitCode {
    crane::commit::set(crane_stamp::commit!());
    crane::server::tls::install_provider();
    crane::cli::main(std::env::args_os())
}
