//! The folder `attach/` of a data directory. Through its lock files, the users' scripts and other commands share one
//! embedded node.
//!
//! ```text
//!   attach/users      each process that needs the node shares this lock; the node ends when it gets it alone
//!   attach/start      locked while a process looks for the node, or starts it
//!   attach/token      the node's token, which stays the same when the node restarts
//!   attach/node.log   what the node writes to standard error
//!   attach/notes/     a file for each process of a script, see `attach/note.rs`
//! ```
//!
//! The node keeps `users` until its process has ended, so nobody finds a node that is about to close.

use std::fs::{self, DirBuilder, File, OpenOptions, TryLockError};
use std::io::{self, Write as _};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::time::Instant;

use super::failure::Failure;
use crate::config::WorkerConfig;

/// How long a node may take to close.
pub(super) const CLOSING: Duration = Duration::from_secs(20);
/// The pause between two looks at a lock or a file that is expected to change soon.
pub(super) const RETRY: Duration = Duration::from_millis(5);
/// What the worker group of a script begins with.
const GROUP_PREFIX: &str = "script-";
/// Most characters of a script's name in its group.
const NAME_CHARS: usize = 24;
/// The extensions by which a script is recognized in a command.
const SCRIPTS: [&str; 7] = ["py", "js", "mjs", "cjs", "ts", "mts", "cts"];

/// Whether a worker group stands for a script.
pub(super) fn is_of_script(group: &str) -> bool {
    group.starts_with(GROUP_PREFIX)
}

/// What a script's worker group shows of the name of its file.
pub(super) fn script_name(group: &str) -> &str {
    let rest = group.strip_prefix(GROUP_PREFIX).unwrap_or(group);
    rest.rsplit_once('-').map_or(rest, |(name, _)| name)
}

/// The folder `attach` of a data directory.
#[derive(Clone, Debug)]
pub(super) struct Folder {
    data: PathBuf,
}

impl Folder {
    pub(super) fn of(data: &Path) -> Self {
        let data = data.to_owned();
        Self { data }
    }

    /// The data directory.
    pub(super) fn data(&self) -> &Path {
        &self.data
    }

    fn path(&self, name: &str) -> PathBuf {
        self.data.join("attach").join(name)
    }

    pub(super) fn notes(&self) -> PathBuf {
        self.path("notes")
    }

    pub(super) fn log(&self) -> PathBuf {
        self.path("node.log")
    }

    /// The name of a script's worker group. It does not change when the script is moved together with the data
    /// directory.
    pub(super) fn group(&self, script: &Path) -> String {
        let whole = |path: &Path| path.canonicalize().unwrap_or_else(|_| path.to_owned());
        let (path, data) = (whole(script), whole(&self.data));
        let within = data.parent().and_then(|top| path.strip_prefix(top).ok());
        let hash = blake3::hash(within.unwrap_or(&path).as_os_str().as_bytes());
        let name = path.file_stem().unwrap_or_default().to_string_lossy();
        let name = name.chars().filter(char::is_ascii_alphanumeric);
        let name: String = name.take(NAME_CHARS).collect();
        format!("{GROUP_PREFIX}{name}-{:.12}", hash.to_hex().as_str())
    }

    /// The group of the script that a worker's command starts, so that it also serves the runs of that script.
    /// `None` unless scripts have used this directory.
    pub(super) fn group_of(&self, worker: &WorkerConfig) -> Option<String> {
        let words = std::iter::once(&worker.program).chain(&worker.arguments);
        let script = words.map(Path::new).find(|path| {
            let extension = path.extension().unwrap_or_default();
            SCRIPTS.iter().any(|known| extension == *known) && path.is_file()
        })?;
        self.notes().is_dir().then(|| self.group(script))
    }

    /// The groups of the scripts that have a note. While no node runs, those are the scripts that were killed.
    pub(super) fn noted_groups(&self) -> impl Iterator<Item = String> {
        let notes = fs::read_dir(self.notes()).into_iter().flatten().flatten();
        notes
            .filter_map(|note| Some(note.path().file_stem()?.to_str()?.to_owned()))
            .filter(|group| is_of_script(group))
    }

    /// Creates what is missing, for this user alone.
    pub(super) fn create(&self) -> io::Result<()> {
        let is_new = !self.data.exists();
        let mut private = DirBuilder::new();
        private.recursive(true).mode(0o700).create(self.notes())?;
        if is_new {
            // The directory appears beside the user's source without being asked for and holds a token, so keep it out
            // of Git.
            fs::write(self.data.join(".gitignore"), "*\n")?;
        }
        Ok(())
    }

    /// The failure of a script that cannot write here.
    pub(super) fn unusable(&self, error: &io::Error) -> Failure {
        Failure::failed(format!(
            "cannot keep runs in {}: {error}; set CRANE__NODE__DATA to a directory that you can write to, or \
             CRANE_SERVER to the address of a node",
            self.data.display()
        ))
    }

    /// The lock `users`, not yet taken.
    pub(super) fn users(&self) -> io::Result<File> {
        open_lock(&self.path("users"))
    }

    /// The lock `start`, not yet taken.
    pub(super) fn start(&self) -> io::Result<File> {
        open_lock(&self.path("start"))
    }

    /// Keeps the scripts' node from ending while the returned file is open. If it is ending, this waits for that.
    pub(super) fn hold_node(&self) -> io::Result<File> {
        let (users, until) = (self.users()?, Instant::now() + CLOSING);
        loop {
            match users.try_lock_shared() {
                Ok(()) => return Ok(users),
                Err(TryLockError::Error(error)) => return Err(error),
                Err(TryLockError::WouldBlock) if Instant::now() > until => {
                    let problem = "the node of an earlier script does not end";
                    return Err(io::Error::new(io::ErrorKind::TimedOut, problem));
                }
                Err(TryLockError::WouldBlock) => std::thread::sleep(RETRY),
            }
        }
    }

    pub(super) fn token(&self) -> io::Result<String> {
        fs::read_to_string(self.path("token"))
    }

    pub(super) fn set_token(&self, token: &str) -> io::Result<()> {
        let mut file = tempfile::NamedTempFile::new_in(self.path(""))?;
        file.write_all(token.as_bytes())?;
        file.persist(self.path("token"))?;
        Ok(())
    }
}

fn open_lock(path: &Path) -> io::Result<File> {
    OpenOptions::new()
        .read(true)
        .append(true)
        .create(true)
        .open(path)
}

/// Takes a lock for this process alone, unless another one has it.
pub(super) fn try_lock(file: &File) -> io::Result<bool> {
    match file.try_lock() {
        Ok(()) => Ok(true),
        Err(TryLockError::WouldBlock) => Ok(false),
        Err(TryLockError::Error(error)) => Err(error),
    }
}
