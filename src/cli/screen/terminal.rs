//! Reads the user's answers from the terminal, on a thread of its own so that the command is not blocked.

use std::io::{self, IsTerminal};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread;

use rustix::process::getpgrp;
use rustix::termios::{QueueSelector, tcflush, tcgetpgrp};
use tokio::sync::mpsc::{Receiver, channel};

use crate::output;

/// Reads lines, each only when it is asked for.
#[derive(Debug)]
pub(in crate::cli) struct Terminal {
    wanted: SyncSender<()>,
    /// What was typed; `None` at the end of the input.
    typed: Receiver<Option<String>>,
    is_reading: bool,
}

impl Terminal {
    /// The terminal, if a person types and reads there. In the background a process that reads would be
    /// stopped.
    pub(in crate::cli) fn of_this_process() -> Option<Self> {
        let in_background = matches!(tcgetpgrp(io::stdin()), Ok(group) if group != getpgrp());
        if !io::stdin().is_terminal() || !io::stderr().is_terminal() || in_background {
            return None;
        }
        let (wanted, requests) = sync_channel(1);
        let (sender, typed) = channel(1);
        let read_lines = move || {
            while requests.recv().is_ok() {
                let mut line = String::new();
                let read = io::stdin().read_line(&mut line);
                let line = matches!(read, Ok(1..)).then_some(line);
                if sender.blocking_send(line).is_err() {
                    return;
                }
            }
        };
        // A blocking read cannot be interrupted, so use a plain thread, which does not keep the process from exiting.
        let thread = thread::Builder::new().name("crane-terminal".to_owned());
        thread.spawn(read_lines).ok()?;
        Some(Self {
            wanted,
            typed,
            is_reading: false,
        })
    }

    /// Prints the prompt and waits for a line; `None` at the end of the input.
    pub(super) async fn line(&mut self, prompt: &str) -> Option<String> {
        // A person who sees no prompt can still answer.
        let _ = output::write_stderr(prompt.as_bytes());
        if !self.is_reading {
            self.wanted.try_send(()).ok()?;
            self.is_reading = true;
        }
        let line = self.typed.recv().await;
        self.is_reading = false;
        line.flatten()
    }

    /// Asks a question, and returns whether the answer is yes.
    pub(in crate::cli) async fn confirms(mut self, question: &str) -> bool {
        self.forget();
        let line = self.line(&format!("{question} y or n: ")).await;
        line.is_some_and(|line| matches!(line.trim().to_lowercase().as_str(), "y" | "yes"))
    }

    /// Whether a line was asked for and has not come.
    pub(super) fn is_reading(&self) -> bool {
        self.is_reading
    }

    /// Discards what was typed ahead, so that it cannot answer the next question.
    pub(super) fn forget(&mut self) {
        if self.typed.try_recv().is_ok() {
            self.is_reading = false;
        }
        // If this fails, there is no terminal and so no pending input.
        let _ = tcflush(io::stdin(), QueueSelector::IFlush);
    }
}
