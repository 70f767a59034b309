//! The client against a server of the test, which does on purpose what servers and networks do at
//! their worst.

mod addresses;
mod calls;
mod in_process;
mod server;
mod streams;
mod tls;
mod token_file;

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use super::{Client, Options};
use server::Server;

/// The notifications of all clients of tests; each test looks for those that name its own server.
static NOTIFICATIONS: Mutex<Vec<String>> = Mutex::new(Vec::new());

fn notify(line: &str) {
    NOTIFICATIONS
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .push(line.to_owned());
}

/// The notifications about a server.
fn notifications_about(server: &Server) -> Vec<String> {
    let all = NOTIFICATIONS.lock().unwrap_or_else(PoisonError::into_inner);
    let about = |line: &&String| line.contains(&server.address);
    all.iter().filter(about).cloned().collect()
}

fn options(address: &str) -> Options {
    Options {
        notify,
        ..Options::new(address)
    }
}

fn client(server: &Server) -> Client {
    Client::new(options(&server.address)).unwrap()
}

/// A client that gives up a response after this time without a byte.
fn impatient(server: &Server, silence: Duration) -> Client {
    Client::with_silence(options(&server.address), silence).unwrap()
}
