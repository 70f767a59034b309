//! Keeps an embedded node running for a *script*, which is a user's program with an SDK. It finds or starts the node of
//! the data directory, and restarts it at the same address if it ends. A node's `Contact` is its address, token and
//! process id, and the *holder* is the process that has the directory open.
//!
//! If another command has the directory open, the script uses that command's node. When `crane run` ends, a node for
//! the scripts is started in its place. When `crane serve` ends, none is started, since that server could then not
//! start again.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use crane_core::limits;
use crane_store::embedded;
use tokio::time::{Instant, sleep};

use crate::cli::endpoint::{self, Contact, Holder};
use crate::cli::failure::Failure;
use crate::cli::folder::{CLOSING, Folder, RETRY, try_lock};
use crate::{output, process};

/// How long a script waits for a command that has the directory open and does not listen.
const PATIENCE: Duration = Duration::from_secs(20);
/// After waiting this long, the script prints what it is waiting for.
const SILENCE: Duration = Duration::from_secs(2);
/// A node that starts this soon after the last script has left keeps the token, so that an open console still works.
const RELOAD: Duration = Duration::from_secs(3_600);
/// A longer log is emptied when a node starts.
const LOG_BYTES: u64 = 1 << 20;

/// Keeps the node alive for one script, and restarts it when necessary.
pub(super) struct Keeper {
    starter: Starter,
    contact: Contact,
    /// The lock that keeps the node from ending.
    users: File,
    /// When the node was found.
    since: Instant,
    /// The pause before the next restart.
    pause: Duration,
    /// The latest warning, which is not printed twice.
    warning: String,
}

impl Keeper {
    /// Returns when the directory has a node that listens. `config` is the configuration file, if one was named.
    pub(super) async fn start(folder: Folder, config: Option<&Path>) -> Result<Self, Failure> {
        let users = folder.hold_node();
        let users = users.map_err(|error| folder.unusable(&error))?;
        let mut starter = Starter {
            folder,
            config: config.map(Path::to_owned),
            child: None,
        };
        Ok(Self {
            contact: starter.find_or_start().await?,
            starter,
            users,
            since: Instant::now(),
            pause: Duration::ZERO,
            warning: String::new(),
        })
    }

    pub(super) fn contact(&self) -> &Contact {
        &self.contact
    }

    fn is_running(&self) -> bool {
        embedded::holder(self.starter.folder.data()) == Some(self.contact.process)
    }

    /// Restarts the node if it has ended, and returns whether a new node replaced it. Fails if the script cannot reach
    /// the new node.
    pub(super) async fn restart_if_ended(&mut self) -> Result<bool, Failure> {
        // Reaps a node that has ended.
        self.starter.ended();
        if self.is_running() {
            return Ok(false);
        }
        let Some(found) = self.successor().await else {
            return Ok(false);
        };
        // A server has a new token after each start, and may not need any.
        let has_token = found.token == self.contact.token || found.holder == Holder::Server;
        if found.address != self.contact.address || !has_token {
            return Err(Failure::failed(format!(
                "the node at {} has ended, and another one has {} open; start the script again",
                self.contact.address,
                self.starter.folder.data().display()
            )));
        }
        (self.contact, self.since) = (found, Instant::now());
        self.warning.clear();
        Ok(true)
    }

    /// The node that follows the one that has ended, if there is one by now.
    async fn successor(&mut self) -> Option<Contact> {
        if self.contact.holder == Holder::Server {
            let address = &self.contact.address;
            self.warn(format!(
                "`crane serve` at {address} has ended; start it again, or start this script again"
            ));
            return Contact::find(self.starter.folder.data());
        }
        if self.since.elapsed() > limits::RESTART_PAUSE_MAX + self.pause {
            self.pause = Duration::ZERO;
        }
        sleep(self.pause).await;
        self.pause = (2 * self.pause).clamp(limits::RESTART_PAUSE, limits::RESTART_PAUSE_MAX);
        let started = self.starter.find_or_start().await;
        self.since = Instant::now();
        if let Some(message) = started.as_ref().err().and_then(Failure::message) {
            let reason = message.trim_start_matches("error: ");
            self.warn(format!("the node has ended, and does not start: {reason}"));
        }
        started.ok()
    }

    fn warn(&mut self, warning: String) {
        if self.warning != warning {
            output::note(&format!("crane: {warning}"));
            self.warning = warning;
        }
    }

    /// Releases the node. If this was the last user of a node that scripts started, waits up to `CLOSING` for the node
    /// to end and free the directory.
    pub(super) async fn leave(self) {
        let until = Instant::now() + CLOSING;
        let _ = self.users.unlock();
        while self.contact.holder == Holder::Scripts && self.is_running() && Instant::now() < until
        {
            // Users share the lock, and the node takes it alone.
            let has_users = self.users.try_lock().is_err() && self.users.try_lock_shared().is_ok();
            let _ = self.users.unlock();
            if has_users {
                return;
            }
            sleep(RETRY).await;
        }
    }
}

/// What starts the scripts' node.
struct Starter {
    folder: Folder,
    config: Option<PathBuf>,
    /// The node that this process has started, until it has ended.
    child: Option<Child>,
}

impl Starter {
    async fn find_or_start(&mut self) -> Result<Contact, Failure> {
        let folder = self.folder.clone();
        let unusable = |error: io::Error| folder.unusable(&error);
        let turn = folder.start().map_err(unusable)?;
        while !try_lock(&turn).map_err(unusable)? {
            sleep(RETRY).await;
        }
        let (begun, mut is_noted, mut logged) = (Instant::now(), false, None);
        loop {
            if let Some(contact) = Contact::find(folder.data()) {
                if contact.holder == Holder::Command {
                    folder.set_token(&contact.token).map_err(unusable)?;
                }
                return Ok(contact);
            }
            let (ended, holder) = (self.ended(), embedded::holder(folder.data()));
            match (holder, ended.zip(logged)) {
                // Our own node is still starting. Its recovery has no time limit.
                _ if self.child.is_some() => {}
                (None, Some((status, from))) => return Err(self.failure(status, from)),
                (None, None) => logged = Some(self.spawn().map_err(unusable)?),
                (Some(other), _) => wait_for(&folder, other, begun.elapsed(), &mut is_noted)?,
            }
            sleep(RETRY).await;
        }
    }

    /// How the node has ended, if it has since the last call.
    fn ended(&mut self) -> Option<ExitStatus> {
        let status = self.child.as_mut()?.try_wait().ok()??;
        self.child = None;
        Some(status)
    }

    /// Starts the node, and returns where its lines begin in the log.
    fn spawn(&mut self) -> io::Result<u64> {
        let folder = &self.folder;
        // Keep the old token while living scripts know it, or while an open console may still show a killed script's
        // runs.
        let has_notes = fs::read_dir(folder.notes())?.next().is_some();
        let last_left = fs::metadata(folder.notes())?.modified()?;
        let is_reload = last_left.elapsed().is_ok_and(|since| since < RELOAD);
        if !(has_notes || is_reload) || !folder.token().is_ok_and(|token| !token.is_empty()) {
            folder.set_token(&endpoint::new_token()?)?;
        }
        // In a container, the new node may get the process id of the one that has left this file.
        Contact::remove(folder.data());
        let mut log = OpenOptions::new();
        let log = log.append(true).create(true).open(folder.log())?;
        if log.metadata()?.len() > LOG_BYTES {
            log.set_len(0)?;
        }
        let from = log.metadata()?.len();
        let mut node = Command::new(std::env::current_exe()?);
        node.args(["attach", "--node", "--data-dir"])
            .arg(folder.data());
        if let Some(file) = &self.config {
            node.arg("--config").arg(file);
        }
        node.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log);
        self.child = Some(node.spawn()?);
        Ok(from)
    }

    /// Why the node has ended before it listened. Its lines in the log begin at `from`.
    fn failure(&self, status: ExitStatus, from: u64) -> Failure {
        let (path, mut lines) = (self.folder.log(), String::new());
        // Without the log, the exit code has to do.
        let _ = File::open(&path).and_then(|mut log| {
            log.seek(SeekFrom::Start(from))?;
            log.take(LOG_BYTES).read_to_string(&mut lines)
        });
        Failure::failed(match format!("\n{lines}").split_once("\nerror: ") {
            Some((_, reason)) => reason.trim_end().to_owned(),
            None => format!(
                "the node {} while it was starting; see {}",
                process::ending(status),
                path.display()
            ),
        })
    }
}

/// Says that the script waits for another process, and fails when it has `waited` for too long.
fn wait_for(
    folder: &Folder,
    process: u32,
    waited: Duration,
    is_noted: &mut bool,
) -> Result<(), Failure> {
    let data = folder.data().display();
    if waited > PATIENCE {
        return Err(Failure::failed(format!(
            "{data} is in use by process {process}, which accepts no connections; wait for its end, or set \
             CRANE__NODE__DATA to another directory"
        )));
    }
    if waited > SILENCE && !std::mem::replace(is_noted, true) {
        output::note(&format!(
            "crane: waiting for process {process}, which has {data} open"
        ));
    }
    Ok(())
}
