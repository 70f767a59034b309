//! `crane attach`: the internal command through which an SDK gives a *script* (the user's program) an embedded node. It
//! finds or starts the node of the data directory, and keeps it running for as long as the script lives. A script's
//! *note* is a file that lets its next process rejoin its runs after a kill. The script is also a worker: its *session*
//! is the id of that worker process, and only workers of its *group* get the tasks of its runs.
//!
//! ```text
//!   script ── pipes ──> crane attach ── starts, restarts ──> crane attach --node      one for the directory
//!                            ├── shares the lock `users` <── waits for that lock, and then ends
//!                            └── locks its note, which outlives a script that was killed
//! ```
//!
//! An SDK starts this command, and reads one line of JSON: a [`Greeting`], or `{"error": TEXT}`. When the script exits
//! on its own, even with an error, the SDK writes the line `done`, which removes the note. It leaves that line out if
//! the next process should continue the runs, as after Ctrl-C. Every process that counts as alive holds a file lock, so
//! nothing has to be cleaned up after `kill -9`.

mod keeper;
mod node;
mod note;

use std::ffi::OsString;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use crane_client::{Client, Error, Options};
use rustix::process::getppid;
use serde::Serialize;
use serde_json::json;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use super::blocking::{block_on, block_on_one_thread};
use super::endpoint::Contact;
use super::failure::Failure;
use super::folder::Folder;
use super::place::{ConfigFile, Data};
use crate::output;
use keeper::Keeper;
use note::{Note, Script};

/// How often the node and the script are checked for their end.
const LOOK: Duration = Duration::from_millis(100);
/// How long a node may take to end a dead worker's sessions. After that, their leases run out instead.
const ENDING_SESSIONS: Duration = Duration::from_secs(3);

#[derive(Debug, Args)]
pub(super) struct Arguments {
    /// The script that needs a node
    #[arg(long, value_name = "PATH", required_unless_present = "node")]
    script: Option<PathBuf>,

    /// Directory that holds the runs [default: ./crane-data]
    #[arg(long = "data-dir", alias = "data", value_name = "DIR")]
    directory: Option<PathBuf>,

    /// The session of a living script whose earlier `crane attach` has ended; it keeps its key
    #[arg(long, value_name = "SESSION")]
    session: Option<String>,

    /// Be the node that scripts share
    #[arg(long, conflicts_with = "script")]
    node: bool,

    /// The script's arguments. Of several killed processes, it continues one that had the same
    #[arg(last = true, value_name = "ARGUMENTS")]
    arguments: Vec<OsString>,

    #[command(flatten)]
    config: ConfigFile,
}

/// What the script needs to know.
#[derive(Serialize)]
struct Greeting<'a> {
    server: &'a str,
    token: &'a str,
    /// The console's address, with the token.
    console: String,
    /// The worker group that stands for the script.
    group: &'a str,
    /// The session of the script's worker.
    session: &'a str,
    /// The beginning of the idempotency keys of its runs.
    key: &'a str,
    /// Whether a killed process has used that key.
    resumed: bool,
}

/// Executes `crane attach`.
pub(super) fn run(arguments: &Arguments) -> Result<u8, Failure> {
    let data = Data::named(arguments.directory.clone(), arguments.config.clone());
    match arguments.node {
        true => block_on(node::serve(&data)),
        false => block_on_one_thread(attach(arguments, &data)),
    }
}

async fn attach(arguments: &Arguments, data: &Data) -> Result<u8, Failure> {
    let mut ended = Box::pin(end_of_script());
    let attached = tokio::select! {
        biased;
        attached = Box::pin(begin(arguments, data)) => attached,
        _ = &mut ended => return Ok(0),
    };
    let (mut keeper, note) = match attached {
        Ok(attached) => attached,
        Err(failure) => {
            let message = failure.message().unwrap_or_default();
            let error = json!({ "error": message.trim_start_matches("error: ") });
            output::print_data(&error.to_string())?;
            return Ok(failure.code());
        }
    };
    let is_known = end_sessions(keeper.contact(), note.dead_sessions()).await;
    greet(keeper.contact(), &note)?;
    let is_done = tokio::select! {
        is_done = ended => is_done,
        failure = Box::pin(keep(&mut keeper, &note, is_known)) => return Err(failure),
    };
    // Release the note first, since the script's next process may already be looking for it.
    let session = note.session().to_owned();
    note.release(is_done);
    end_sessions(keeper.contact(), &[session]).await;
    keeper.leave().await;
    Ok(0)
}

/// Takes a note for the script, and finds or starts the node.
async fn begin(arguments: &Arguments, data: &Data) -> Result<(Keeper, Note), Failure> {
    let loaded = data.loaded()?;
    // These models come from the environment, so the user never wrote their entries, and does not read the node's log.
    // Print the warnings once per script.
    if arguments.session.is_none() {
        for warning in loaded.warnings_about("models.from_env") {
            output::note(&format!("crane: {warning}"));
        }
    }
    let config = loaded.config;
    if config.store.postgres.is_some() {
        return Err(Failure::usage(
            "the runs are in PostgreSQL (store.url), so a script cannot start its own node; start `crane serve`, \
             and set CRANE_SERVER to its address",
        ));
    }
    let folder = Folder::of(&config.node.data);
    folder.create().map_err(|error| folder.unusable(&error))?;
    let path = arguments.script.clone().unwrap_or_default();
    let script = Script::new(folder.group(&path), &arguments.arguments);
    // Start the node first, so that a failed start leaves no note.
    let keeper = Keeper::start(folder.clone(), arguments.config.file()).await?;
    let note = Note::take(&folder.notes(), &script, arguments.session.as_deref()).await;
    Ok((keeper, note.map_err(|error| folder.unusable(&error))?))
}

fn greet(contact: &Contact, note: &Note) -> io::Result<()> {
    let (server, token) = (contact.address.as_str(), contact.token.as_str());
    output::print_data(&serde_json::to_string(&Greeting {
        server,
        token,
        // A browser does not send the part after `#` to the server.
        console: format!("{server}/#/?token={token}"),
        group: note.group(),
        session: note.session(),
        key: note.key(),
        resumed: note.is_resumed(),
    })?)
}

/// Restarts the node whenever it ends, until a restart cannot help the script. `is_known` says whether the node was
/// told which sessions are dead; it forgets them in a restart.
async fn keep(keeper: &mut Keeper, note: &Note, mut is_known: bool) -> Failure {
    loop {
        sleep(LOOK).await;
        match keeper.restart_if_ended().await {
            Ok(is_restarted) if is_restarted || !is_known => {
                is_known = end_sessions(keeper.contact(), note.dead_sessions()).await;
            }
            Ok(_) => {}
            Err(failure) => return failure,
        }
    }
}

/// Tells the node that the workers of these sessions are dead. Returns false if that is worth another try.
async fn end_sessions(contact: &Contact, sessions: &[String]) -> bool {
    if sessions.is_empty() {
        return true;
    }
    let ending = Box::pin(async {
        let client = Client::new(Options {
            token: Some(contact.token.clone()),
            ..Options::new(&contact.address)
        })?;
        for session in sessions {
            client.end_session(session).await?;
        }
        Ok::<_, Error>(())
    });
    match timeout(ENDING_SESSIONS, ending).await {
        Ok(Ok(())) => true,
        Ok(Err(Error::Refused(refusal))) => refusal.status.is_client_error(),
        Ok(Err(_)) | Err(_) => false,
    }
}

/// Waits for the end of the script, and returns whether it has written `done`.
fn end_of_script() -> impl Future<Output = bool> {
    let (sender, mut is_done) = oneshot::channel();
    std::thread::spawn(move || {
        let mut lines = io::stdin().lines().map_while(Result::ok);
        let _ = sender.send(lines.any(|line| line.trim() == "done"));
    });
    // Processes that the script has forked keep the pipe open when it is killed.
    let script = getppid();
    async move {
        loop {
            let is_gone = getppid() != script;
            match timeout(LOOK, &mut is_done).await {
                Ok(is_done) => return is_done.unwrap_or(false),
                Err(_) if is_gone => return false,
                Err(_) => {}
            }
        }
    }
}
