//! Child processes that outlive neither their handle nor this process.
//!
//! ```text
//!   crane ──> a child, in a process group of its own      dropped or ended: the whole group is killed
//!     └─ pipe: "+GROUP", "-GROUP" ──> crane guard          the pipe closes: all groups are killed
//! ```
//!
//! The system closes the pipe however Crane ends, also after `kill -9`. A child is reaped only after its group was
//! killed, so that no signal reaches another process with the same id.

use std::collections::HashSet;
use std::io::{self, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::process::{Child, ChildStdin, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crane_core::limits;
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process_group, waitid};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};
use tokio::net::unix::pipe::{Receiver, Sender};
use tokio::signal::unix::{SignalKind, signal};

use crate::output;

/// Whether this program has the command `guard`. One that embeds a node does not, and must not start itself again.
pub static HAS_GUARD: AtomicBool = AtomicBool::new(false);

/// Starts processes, and has them killed when this one ends.
#[derive(Clone, Debug)]
pub struct ProcessGuard(Option<Arc<ChildStdin>>);

/// A child and all processes that it starts.
#[derive(Debug)]
pub struct ProcessGroup {
    /// `None` once it was reaped.
    child: Option<Child>,
    guard: ProcessGuard,
}

/// The standard streams of a child.
#[derive(Debug)]
#[non_exhaustive]
pub struct Pipes {
    pub stdin: Sender,
    pub stdout: Receiver,
    pub stderr: Receiver,
}

impl ProcessGuard {
    pub fn start() -> io::Result<Self> {
        if !HAS_GUARD.load(Ordering::Relaxed) {
            return Ok(Self(None));
        }
        let mut guard = Command::new(std::env::current_exe()?);
        guard.arg("guard").env_clear().process_group(0);
        guard
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        Ok(Self(Some(Arc::new(pipe(guard.spawn()?.stdin)?.into()))))
    }

    pub fn spawn(&self, command: &mut Command) -> io::Result<(ProcessGroup, Pipes)> {
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let mut child = command.process_group(0).spawn()?;
        self.send('+', &child);
        let (stdin, stdout, stderr) =
            (child.stdin.take(), child.stdout.take(), child.stderr.take());
        let group = ProcessGroup {
            child: Some(child),
            guard: self.clone(),
        };
        let pipes = Pipes {
            stdin: Sender::from_owned_fd(pipe(stdin)?)?,
            stdout: Receiver::from_owned_fd(pipe(stdout)?)?,
            stderr: Receiver::from_owned_fd(pipe(stderr)?)?,
        };
        Ok((group, pipes))
    }

    fn send(&self, sign: char, child: &Child) {
        // One write, so that the lines of several threads do not mix.
        let line = format!("{sign}{}\n", child.id());
        if let Some(mut pipe) = self.0.as_deref()
            && let Err(error) = pipe.write_all(line.as_bytes())
        {
            tracing::warn!(%error, "the guard process is gone; child processes would outlive a crash");
        }
    }
}

fn pipe(stream: Option<impl Into<OwnedFd>>) -> io::Result<OwnedFd> {
    stream
        .map(Into::into)
        .ok_or_else(|| io::ErrorKind::BrokenPipe.into())
}

impl ProcessGroup {
    /// Sends SIGTERM to all its processes.
    pub fn terminate(&self) {
        if let Some(child) = &self.child {
            let _ = kill_process_group(Pid::from_child(child), Signal::TERM);
        }
    }

    /// Waits for the end of the child, and kills what it leaves behind. Safe to cancel.
    pub async fn wait(&mut self) -> io::Result<ExitStatus> {
        let mut changes = signal(SignalKind::child())?;
        let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        let pid = Pid::from_child(self.child.as_ref().ok_or(io::ErrorKind::NotFound)?);
        while waitid(WaitId::Pid(pid), options)?.is_none() {
            changes.recv().await;
        }
        self.kill().ok_or(io::ErrorKind::NotFound)?.wait()
    }

    fn kill(&mut self) -> Option<Child> {
        let child = self.child.take()?;
        let _ = kill_process_group(Pid::from_child(&child), Signal::KILL);
        self.guard.send('-', &child);
        Some(child)
    }
}

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        if let Some(mut child) = self.kill() {
            // A process that waits for a disk takes its time to end.
            let _ = std::thread::Builder::new().spawn(move || child.wait());
        }
    }
}

/// How a process has ended, as the predicate of a sentence.
pub fn ending(status: ExitStatus) -> String {
    match status.code() {
        Some(code) => format!("exited with code {code}"),
        None => format!(
            "was killed by signal {}",
            status.signal().unwrap_or_default()
        ),
    }
}

/// Copies a stream to the log, each line behind `name`. Returns the last line that is not empty.
pub async fn log_lines(
    name: &str,
    stream: Receiver,
    mut mask: impl FnMut(String) -> String,
) -> String {
    let (mut stream, mut last) = (BufReader::new(stream), String::new());
    loop {
        let mut line = Vec::new();
        let mut limited = (&mut stream).take(limits::WORKER_LINE_BYTES as u64);
        if !matches!(limited.read_until(b'\n', &mut line).await, Ok(1..)) {
            return last;
        }
        let line = String::from_utf8_lossy(line.trim_ascii_end());
        if !line.is_empty() {
            last = mask(line.into_owned()).replace(char::is_control, " ");
            output::note(&format!("[{name}] {last}"));
        }
        // A flood of lines must not delay a deadline.
        tokio::task::coop::consume_budget().await;
    }
}

/// `crane guard`: kills the groups that are left when its standard input ends.
pub async fn guard() -> io::Result<()> {
    // A service manager sends SIGTERM to all processes, and this one has to be the last.
    let _ignored = (
        signal(SignalKind::interrupt())?,
        signal(SignalKind::terminate())?,
    );
    let mut groups = HashSet::new();
    for line in io::stdin().lines().map_while(Result::ok) {
        match line.parse::<i32>() {
            Ok(group @ 2..) => groups.insert(group),
            Ok(group) => groups.remove(&group.saturating_neg()),
            Err(_) => continue,
        };
    }
    for group in groups.into_iter().filter_map(Pid::from_raw) {
        let _ = kill_process_group(group, Signal::KILL);
    }
    Ok(())
}
