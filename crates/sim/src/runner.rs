//! The entry point of the simulation's test program. The `CRANE_SIM_*` environment variables select one seed or a batch
//! of seeds. Without them, the program runs the usual tests.

mod batch;
mod harness;
mod options;
mod seed;

use std::process::ExitCode;

use options::Options;

pub(crate) fn main() -> ExitCode {
    let options = match Options::read() {
        Ok(options) => options,
        Err(problem) => {
            eprintln!("error: {problem}");
            return ExitCode::from(2);
        }
    };
    let has_passed = match (options.seed, options.seeds.clone()) {
        _ if harness::is_only_asked() => harness::run(),
        (Some(number), _) => seed::play(number, options),
        (None, Some(seeds)) => batch::run(seeds, &options),
        (None, None) => harness::run(),
    };
    ExitCode::from(u8::from(!has_passed))
}
