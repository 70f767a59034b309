//! Starts a Tokio runtime, with several threads or one, and runs an async command to its end.

use std::pin::Pin;

use super::failure::Failure;

/// Runs a command that needs a node.
pub(super) fn block_on<T>(command: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    run_on(&mut tokio::runtime::Builder::new_multi_thread(), command)
}

/// Runs a command on this thread alone.
pub(super) fn block_on_one_thread<T>(
    command: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    run_on(&mut tokio::runtime::Builder::new_current_thread(), command)
}

fn run_on<T>(
    threads: &mut tokio::runtime::Builder,
    command: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    let runtime = threads
        .enable_all()
        .build()
        .map_err(|error| Failure::failed(format!("cannot start threads: {error}")))?;
    // As a trait object, so that the schedulers are not compiled for each command.
    let command: Pin<Box<dyn Future<Output = _>>> = Box::pin(command);
    let outcome = runtime.block_on(command);
    // A tool that is stuck in a blocking call must not keep the process from ending.
    runtime.shutdown_background();
    outcome
}
