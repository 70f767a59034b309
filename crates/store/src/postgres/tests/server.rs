//! A private PostgreSQL server from the installed binaries, on a Unix socket in a directory of its
//! own. It ends with the last test that uses it, or with the process, however that ends.

#[path = "programs.rs"]
mod programs;

use std::cell::OnceCell;
use std::fs;
use std::io::Write as _;
use std::os::unix::fs::{MetadataExt as _, chown};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use programs::{installed, unprivileged};

/// The superuser of the server, who may do everything.
const ADMIN: &str = "crane";

/// Runs the server and waits until its input ends, which it does when the test process does.
const WATCH: &str = r#"
"$1/postgres" -D "$2/data" -k "$2" -c listen_addresses= -c shared_buffers=64MB \
    -c max_connections=200 -c autovacuum_naptime=5s $3 >>"$2/log" 2>&1 &
server=$!
cat >/dev/null
kill -QUIT $server 2>/dev/null
wait $server
rm -rf "$2"
"#;

/// The server that the tests of this process share while one of them needs it, and how many do.
static SHARED: Mutex<(Option<&'static Server>, usize)> = Mutex::new((None, 0));

thread_local! {
    /// Each test has a thread, which is over when what it holds is gone.
    static USER: OnceCell<User> = const { OnceCell::new() };
}

/// A test that uses the shared server. The last one waits for the server's end, so that no test leaves a
/// process behind.
struct User(&'static Server);

impl User {
    fn new() -> Self {
        let mut shared = SHARED.lock().unwrap_or_else(PoisonError::into_inner);
        let start = || &*Box::leak(Box::new(Server::start("")));
        let server = *shared.0.get_or_insert_with(start);
        shared.1 += 1;
        Self(server)
    }
}

impl Drop for User {
    fn drop(&mut self) {
        let mut shared = SHARED.lock().unwrap_or_else(PoisonError::into_inner);
        shared.1 -= 1;
        if shared.1 == 0 {
            shared.0 = None;
            self.0.end();
        }
    }
}

/// A PostgreSQL server of this process alone.
pub(crate) struct Server {
    bin: PathBuf,
    dir: PathBuf,
    /// The user that runs the server when the test runs as root, which PostgreSQL refuses.
    user: Option<(u32, u32)>,
    watchers: Mutex<Vec<Child>>,
    databases: AtomicU32,
}

impl Server {
    /// The one of this process, for as long as this thread lives.
    pub(crate) fn shared() -> &'static Self {
        USER.with(|user| user.get_or_init(User::new).0)
    }

    /// One of the test's own, with these options in addition.
    pub(crate) fn start(options: &str) -> Self {
        Self::start_with(|_| options.to_owned())
    }

    /// Starts a server of the test's own. `prepare` puts files into its directory, and returns further options that
    /// name those files.
    pub(crate) fn start_with(prepare: impl FnOnce(&Path) -> String) -> Self {
        let server = Self {
            bin: installed(),
            dir: tempfile::tempdir().expect("a directory").keep(),
            user: rustix::process::geteuid().is_root().then(unprivileged),
            watchers: Mutex::default(),
            databases: AtomicU32::new(0),
        };
        let options = prepare(&server.dir);
        if let Some((uid, gid)) = server.user {
            let files = fs::read_dir(&server.dir).expect("the directory is there");
            let files = files.map(|file| file.expect("a file").path());
            for path in files.chain([server.dir.clone()]) {
                chown(path, Some(uid), Some(gid)).expect("it changes hands");
            }
        }
        server.make_data();
        server.run(&options);
        server
    }

    /// Makes the data directory. `initdb` takes longer than most tests, so they copy what the first one has made.
    fn make_data(&self) {
        let (data, template) = (self.dir.join("data"), self.template());
        if template.exists() {
            copy(&template, &data);
            return;
        }
        let mut initdb = self.command("initdb");
        initdb.args([
            "-U",
            ADMIN,
            "-A",
            "trust",
            "-E",
            "UTF8",
            "--no-locale",
            "-N",
            "-D",
        ]);
        let made = initdb.arg(&data).output().expect("initdb runs");
        let said = String::from_utf8_lossy(&made.stderr);
        assert!(made.status.success(), "initdb: {said}");
        let draft = tempfile::tempdir_in(template.with_file_name("")).expect("a directory");
        copy(&data, &draft.path().join("data"));
        // Another test may have been quicker.
        let _ = fs::rename(draft.path().join("data"), template);
    }

    /// The place of the copied data directory: beside the test's program, and apart for each build of PostgreSQL and user.
    fn template(&self) -> PathBuf {
        let build = fs::metadata(self.bin.join("initdb")).expect("initdb is there");
        let user = rustix::process::geteuid().as_raw();
        let name = format!("postgres-{}-{}-{user}", build.ino(), build.mtime());
        let program = std::env::current_exe().expect("this test's own path");
        program.with_file_name(name)
    }

    /// Starts it, again.
    pub(crate) fn run(&self, options: &str) {
        let mut watch = Command::new("sh");
        watch
            .args(["-c", WATCH, "watch"])
            .args([&self.bin, &self.dir])
            .arg(options)
            .stdin(Stdio::piped())
            .current_dir("/");
        self.as_user(&mut watch);
        let child = watch.spawn().expect("sh runs");
        self.watchers
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .push(child);
        let ready = || {
            let mut ask = self.command("pg_isready");
            ask.args(["-q", "-h"]).arg(&self.dir);
            ask.status().is_ok_and(|status| status.success())
        };
        self.until("the server takes connections", ready);
    }

    /// Ends it: at once, as a crash would, or after it has closed its connections.
    pub(crate) fn stop(&self, at_once: bool) {
        let signal = if at_once { Signal::QUIT } else { Signal::INT };
        self.signal(signal);
        let gone = || !self.dir.join("data/postmaster.pid").exists();
        if at_once {
            // Its file stays, as after a crash; the socket's lock does as well.
            let pid = self.pid();
            self.until("the server is gone", || {
                kill_process(pid, Signal::URG).is_err() || is_zombie(pid)
            });
            let _ = fs::remove_file(self.dir.join("data/postmaster.pid"));
        }
        self.until("the server is gone", gone);
    }

    /// Ends it for good, and waits until it has.
    fn end(&self) {
        let watchers = &mut *self.watchers.lock().unwrap_or_else(PoisonError::into_inner);
        for mut watcher in watchers.drain(..) {
            drop(watcher.stdin.take());
            // Its exit code does not matter: the server is gone.
            let _ = watcher.wait();
        }
    }

    fn signal(&self, signal: Signal) {
        kill_process(self.pid(), signal).expect("the server is signaled");
    }

    fn pid(&self) -> Pid {
        let text = fs::read_to_string(self.dir.join("data/postmaster.pid"));
        let text = text.expect("the server is running");
        let number = text.lines().next().and_then(|line| line.parse().ok());
        number.and_then(Pid::from_raw).expect("a process id")
    }

    /// The directory of its socket.
    pub(crate) fn dir(&self) -> &Path {
        &self.dir
    }

    /// Where a database is, for one of its users.
    pub(crate) fn url(&self, database: &str) -> String {
        format!("host={} user={ADMIN} dbname={database}", self.dir.display())
    }

    /// A new, empty database; its name.
    pub(crate) fn database(&self) -> String {
        let number = self.databases.fetch_add(1, Ordering::Relaxed);
        let name = format!("test_{number}");
        self.psql(
            "postgres",
            &format!("CREATE DATABASE {name} TEMPLATE template0"),
        );
        name
    }

    /// Loads what `pg_dump` has written.
    pub(crate) fn restore(&self, database: &str, dump: &[u8]) {
        let dump = String::from_utf8_lossy(dump);
        // Older versions of psql lack these two commands.
        let is_known =
            |line: &&str| !line.starts_with("\\restrict") && !line.starts_with("\\unrestrict");
        let lines: Vec<&str> = dump.lines().filter(is_known).collect();
        self.psql(database, &lines.join("\n"));
    }

    /// Carries out SQL; what it prints.
    pub(crate) fn psql(&self, database: &str, sql: &str) -> String {
        let mut child = self
            .command("psql")
            .args([
                "-qAtX",
                "-v",
                "ON_ERROR_STOP=1",
                "-U",
                ADMIN,
                "-d",
                database,
                "-h",
            ])
            .arg(&self.dir)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("psql runs");
        let mut input = child.stdin.take().expect("its input");
        input.write_all(sql.as_bytes()).expect("it reads");
        drop(input);
        let output = child.wait_with_output().expect("psql ends");
        let (out, err) = (output.stdout, output.stderr);
        assert!(
            output.status.success(),
            "{sql}: {}",
            String::from_utf8_lossy(&err)
        );
        String::from_utf8_lossy(&out).trim().to_owned()
    }

    /// One of its programs, as its user.
    pub(crate) fn command(&self, program: &str) -> Command {
        let mut command = Command::new(self.bin.join(program));
        command.current_dir("/");
        self.as_user(&mut command);
        command
    }

    fn as_user(&self, command: &mut Command) {
        if let Some((uid, gid)) = self.user {
            command.uid(uid).gid(gid);
        }
    }

    fn until(&self, what: &str, condition: impl Fn() -> bool) {
        #[allow(clippy::disallowed_methods, reason = "no runtime here")]
        let deadline = Instant::now() + Duration::from_secs(30);
        while !condition() {
            #[allow(clippy::disallowed_methods, reason = "no runtime here")]
            let late = Instant::now() > deadline;
            let log = || fs::read_to_string(self.dir.join("log")).unwrap_or_default();
            assert!(!late, "waited in vain until {what}\n{}", log());
            thread::sleep(Duration::from_millis(10));
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.end();
    }
}

/// Copies a directory with its owners and permissions.
fn copy(from: &Path, to: &Path) {
    let status = Command::new("cp").arg("-a").args([from, to]).status();
    assert!(
        status.expect("cp runs").success(),
        "cannot copy {}",
        from.display()
    );
}

fn is_zombie(pid: Pid) -> bool {
    let stat = fs::read_to_string(format!("/proc/{}/stat", pid.as_raw_nonzero()));
    stat.map_or(true, |stat| stat.contains(") Z "))
}
