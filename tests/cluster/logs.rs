//! What a failed test leaves behind, in a folder below `target/ci/cluster` that it prints.
//!
//! | file | content |
//! |---|---|
//! | `timeline.txt` | the seed, the cluster's shape, and when it was disturbed and calm |
//! | `NODE.log`, `postgres.log` | the logs of the nodes, across all their starts, and of the database |
//! | `findings.txt` | what the checker has found |
//! | `effects.txt`, `disturbances.txt`, `events.txt`, `streams.txt` | what the checker has judged |
//!
//! The last two rows are missing if the test has failed before its check. Times are in UTC, as in the nodes' logs.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::{Instant, SystemTime, UNIX_EPOCH};
use std::{env, fs, io, thread};

use crane_core::Timestamp;

use crate::checker::Disturbance;
use crate::database::Database;
use crate::fleet::Shape;
use crate::load::Observed;
use crate::system;

/// The logs of one cluster. They are kept if this is dropped by a panic, or if CRANE_KEEP is set.
pub(crate) struct Logs {
    /// Has a folder with a `log` for each node.
    nodes: PathBuf,
    database: Option<PathBuf>,
    /// The lines of the test's own files, by name.
    files: Mutex<BTreeMap<&'static str, Vec<String>>>,
}

impl Logs {
    pub(crate) fn new(shape: &Shape, nodes: &Path, database: Option<&Database>) -> Self {
        let logs = Self {
            nodes: nodes.to_owned(),
            database: database.map(Database::log),
            files: Mutex::default(),
        };
        logs.note(&format!("CRANE_SEED={} {shape:?}", system::seed()));
        logs
    }

    /// Adds what happens now to the timeline.
    pub(crate) fn note(&self, what: &str) {
        let now = time_of(Instant::now());
        self.add("timeline.txt", [format!("{now} {what}")]);
    }

    /// Adds the checker's findings, and the history in which it has found them.
    pub(crate) fn add_check(
        &self,
        seen: &Observed,
        disturbances: &[Disturbance],
        wrong: &[String],
    ) {
        self.note(&format!("the checker has {} findings", wrong.len()));
        self.add("findings.txt", wrong.iter().cloned());
        let effects = seen.effects.iter().enumerate().map(|(number, effect)| {
            let (at, node, key) = (time_of(effect.at), effect.node, &effect.key);
            format!("{at} effect {number} by {node}: {key}")
        });
        self.add("effects.txt", effects);
        let disturbances = disturbances.iter().map(|one| {
            let (from, to) = (time_of(one.from), time_of(one.to));
            format!("{from} to {to} {} of {:?}", one.what, one.nodes)
        });
        self.add("disturbances.txt", disturbances);
        for (run, events) in &seen.events {
            self.add(
                "events.txt",
                events.iter().map(|event| format!("{run} {event}")),
            );
        }
        let streams = seen.histories.iter();
        self.add(
            "streams.txt",
            streams.map(|(run, history)| format!("{run} {history:?}")),
        );
    }

    fn add(&self, file: &'static str, lines: impl IntoIterator<Item = String>) {
        let mut files = self.files.lock().unwrap();
        files.entry(file).or_default().extend(lines);
    }

    /// Writes all files into a new folder below `parent`, and returns that folder.
    fn keep(&mut self, parent: &Path) -> io::Result<PathBuf> {
        let test = thread::current()
            .name()
            .unwrap_or("test")
            .replace("::", "-");
        fs::create_dir_all(parent)?;
        let folder = tempfile::Builder::new()
            .prefix(&format!("{test}-"))
            .tempdir_in(parent)?
            .keep();
        let files = self.files.get_mut().unwrap_or_else(PoisonError::into_inner);
        for (name, lines) in files {
            fs::write(folder.join(name), lines.join("\n") + "\n")?;
        }
        for node in fs::read_dir(&self.nodes)? {
            let node = node?;
            let log = node.path().join("log");
            if log.exists() {
                fs::copy(log, folder.join(node.file_name()).with_extension("log"))?;
            }
        }
        if let Some(log) = &self.database {
            fs::copy(log, folder.join("postgres.log"))?;
        }
        Ok(folder)
    }
}

impl Drop for Logs {
    fn drop(&mut self) {
        if !thread::panicking() && env::var_os("CRANE_KEEP").is_none() {
            return;
        }
        let parent = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("ci/cluster");
        match self.keep(&parent) {
            Ok(folder) => println!("the logs are in {}", folder.display()),
            Err(error) => println!("cannot keep the logs in {}: {error}", parent.display()),
        }
    }
}

/// The time of day at an instant of the past.
pub(crate) fn time_of(instant: Instant) -> Timestamp {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    Timestamp(0).after(now).before(instant.elapsed())
}
