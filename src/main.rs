//! The program `crane`.

use std::process::ExitCode;

#[cfg(feature = "mimalloc")]
use crane_allocator as _;

pub(crate) fn main() -> ExitCode {
    crane::commit::set(crane_stamp::commit!());
    crane::server::tls::install_provider();
    crane::cli::main(std::env::args_os())
}
