//! Lets a *script* (a user's program with an SDK) that was killed rejoin its runs when it is started again. A *session*
//! is the random id under which one process of the script acts as a worker.
//!
//! Each process of a script has a *note*: a file named `GROUP.KEY`, which is locked while the process lives. `GROUP` is
//! the script's worker group, and `KEY` is the prefix of its runs' idempotency keys. An unlocked note belongs to a
//! process that was killed. The next process of the same script takes the note over, and so joins the runs that were
//! started with that key.

use std::ffi::OsString;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::io::Errno;
use rustix::process::{Pid, getppid, test_kill_process};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use crate::cli::folder::{RETRY, try_lock};

/// How many sessions a note remembers.
const SESSIONS: usize = 8;
/// How long the lock of a note may outlive its script.
const RELEASE: Duration = Duration::from_secs(2);

/// A script, and the arguments of one of its processes.
pub(super) struct Script {
    group: String,
    /// A hash of the arguments, since they may be secret.
    arguments: String,
}

impl Script {
    pub(super) fn new(group: String, arguments: &[OsString]) -> Self {
        let mut words = blake3::Hasher::new();
        for word in arguments {
            words.update(word.as_bytes()).update(&[0]);
        }
        Self {
            group,
            arguments: words.finalize().to_hex().to_string(),
        }
    }
}

/// What a note contains. The key is in the file's name, so a torn write does not lose it.
#[derive(Default, Serialize, Deserialize)]
struct Content {
    /// The script's process.
    process: i32,
    arguments: String,
    /// The worker sessions of the processes that have held the note, oldest first.
    sessions: Vec<String>,
}

impl Content {
    fn read(path: &Path) -> Self {
        serde_json::from_slice(&fs::read(path).unwrap_or_default()).unwrap_or_default()
    }

    fn is_gone(&self) -> bool {
        let process = Pid::from_raw(self.process.max(0));
        process.is_some_and(|process| test_kill_process(process) == Err(Errno::SRCH))
    }
}

/// The note of this process's script.
pub(super) struct Note {
    path: PathBuf,
    _lock: File,
    group: String,
    key: String,
    session: String,
    dead_sessions: Vec<String>,
    is_resumed: bool,
}

impl Note {
    /// Takes over the note of a killed process of the script, or else creates one in the folder `notes`. With
    /// `session`, it takes only the note of that session, which stays alive.
    pub(super) async fn take(
        notes: &Path,
        script: &Script,
        session: Option<&str>,
    ) -> io::Result<Self> {
        let left = left_behind(notes, script, session).await?;
        let is_resumed = left.is_some();
        let (path, mut lock) = left.map_or_else(|| create(notes, script), Ok)?;
        let session = session.map_or_else(random, |session| Ok(session.to_owned()))?;
        let mut dead_sessions = Content::read(&path).sessions;
        dead_sessions.retain(|earlier| *earlier != session);
        dead_sessions.drain(..dead_sessions.len().saturating_sub(SESSIONS));
        let content = serde_json::to_vec(&Content {
            process: Pid::as_raw(getppid()),
            arguments: script.arguments.clone(),
            sessions: [&dead_sessions, std::slice::from_ref(&session)].concat(),
        })?;
        lock.write_all(&content)?;
        lock.set_len(content.len() as u64)?;
        // The runs that are started with this key survive a power loss, so the key must survive it too.
        File::open(notes)?.sync_all()?;
        let key = path.extension().unwrap_or_default();
        Ok(Self {
            key: key.to_string_lossy().into_owned(),
            path,
            _lock: lock,
            group: script.group.clone(),
            session,
            dead_sessions,
            is_resumed,
        })
    }

    pub(super) fn group(&self) -> &str {
        &self.group
    }

    pub(super) fn key(&self) -> &str {
        &self.key
    }

    pub(super) fn session(&self) -> &str {
        &self.session
    }

    /// The sessions of the killed processes that have had this note.
    pub(super) fn dead_sessions(&self) -> &[String] {
        &self.dead_sessions
    }

    /// Whether an earlier process has had this note.
    pub(super) fn is_resumed(&self) -> bool {
        self.is_resumed
    }

    /// Leaves the note to the next process of the script, or removes it if the script `is_done`.
    pub(super) fn release(self, is_done: bool) {
        if is_done && let Err(error) = fs::remove_file(&self.path) {
            let path = self.path.display();
            tracing::warn!(%path, %error, "the next start of this script will join its runs again");
        }
    }
}

/// Locks the note of a killed process: one with the same arguments if there is one, and of those the oldest.
async fn left_behind(
    notes: &Path,
    script: &Script,
    session: Option<&str>,
) -> io::Result<Option<(PathBuf, File)>> {
    let mut candidates = Vec::new();
    for entry in fs::read_dir(notes)? {
        let path = entry?.path();
        if path.file_stem().is_some_and(|stem| *stem == *script.group) {
            let written = fs::metadata(&path).and_then(|file| file.modified()).ok();
            candidates.push((Content::read(&path), written, path));
        }
    }
    candidates.retain(|(content, ..)| {
        session.is_none() || content.sessions.last().map(String::as_str) == session
    });
    candidates
        .sort_by_key(|(content, written, _)| (content.arguments != script.arguments, *written));
    let until = Instant::now() + RELEASE;
    for (_, _, path) in candidates {
        let file = match OpenOptions::new().write(true).open(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            file => file?,
        };
        let mut is_free = try_lock(&file)?;
        // The process that holds the lock learns of its script's end a moment later.
        while !is_free && Content::read(&path).is_gone() && Instant::now() < until {
            sleep(RETRY).await;
            is_free = try_lock(&file)?;
        }
        if is_free && path.exists() {
            return Ok(Some((path, file)));
        }
    }
    Ok(None)
}

/// Creates a note. It gets its name only after it is locked, so that nobody mistakes it for the note of a killed
/// process.
fn create(notes: &Path, script: &Script) -> io::Result<(PathBuf, File)> {
    let file = tempfile::NamedTempFile::new_in(notes)?;
    file.as_file().lock()?;
    let path = notes.join(format!("{}.{}", script.group, random()?));
    let file = file.persist(&path)?;
    Ok((path, file))
}

/// A name that nobody else uses.
fn random() -> io::Result<String> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes).map_err(|error| io::Error::other(error.to_string()))?;
    Ok(format!("{:032x}", u128::from_be_bytes(bytes)))
}
