//! Runs the command of a secret. Nothing that it prints reaches the log or an error.

use std::io;
use std::process::Command;
use std::sync::{Mutex, PoisonError};

use crane_core::limits;
use futures_util::future::BoxFuture;
use tokio::io::AsyncReadExt as _;

use super::super::workers::is_node_variable;
use crate::process::{self, Pipes, ProcessGroup, ProcessGuard};

/// Started with the first command, and shared by all.
static GUARD: Mutex<Option<ProcessGuard>> = Mutex::new(None);

/// What the program prints to its standard output, if it succeeds.
pub(super) fn run(words: Vec<String>) -> BoxFuture<'static, Result<Vec<u8>, String>> {
    Box::pin(async move {
        let started = start(&words).map_err(|error| format!("cannot be started: {error}"));
        let (mut group, mut pipes) = started?;
        drop(pipes.stdin);
        let lost = |error: io::Error| format!("was lost: {error}");
        let most = limits::SECRET_COMMAND_BYTES;
        let printed = async {
            let mut bytes = Vec::new();
            let mut limited = pipes.stdout.take(most as u64 + 1);
            limited.read_to_end(&mut bytes).await.map_err(lost)?;
            match bytes.len() > most {
                true => Err(format!("has printed more than {most} bytes")),
                false => Ok(bytes),
            }
        };
        let ended = async { group.wait().await.map_err(lost) };
        // A full pipe would block the program.
        let discarded = async {
            let _ = tokio::io::copy(&mut pipes.stderr, &mut tokio::io::sink()).await;
            std::future::pending().await
        };
        let (bytes, status) = tokio::select! {
            both = futures_util::future::try_join(printed, ended) => both?,
            never = discarded => never,
        };
        match status.success() {
            true => Ok(bytes),
            false => Err(process::ending(status)),
        }
    })
}

fn start(words: &[String]) -> io::Result<(ProcessGroup, Pipes)> {
    let (program, arguments) = words.split_first().ok_or(io::ErrorKind::InvalidInput)?;
    let mut command = Command::new(program);
    command.args(arguments);
    for (name, _) in std::env::vars_os() {
        if is_node_variable(&name.to_string_lossy()) {
            command.env_remove(name);
        }
    }
    match &mut *GUARD.lock().unwrap_or_else(PoisonError::into_inner) {
        Some(guard) => guard.spawn(&mut command),
        none => none.insert(ProcessGuard::start()?).spawn(&mut command),
    }
}
