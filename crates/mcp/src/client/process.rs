//! What the client needs from its program: child processes, and a place for warnings.

use futures_util::future::BoxFuture;
use tokio::net::unix::pipe::{Receiver, Sender};

/// Hides secrets in a line.
pub type Mask = Box<dyn Fn(String) -> String + Send + Sync>;

/// The process of a server with its standard output and standard input.
pub type Launched = (Box<dyn ServerProcess>, Receiver, Sender);

/// Starts the processes of servers.
pub trait Launcher: Send + Sync {
    /// Starts the server `name` with a clean environment plus `env`, and logs its standard error through `mask`.
    ///
    /// # Errors
    /// A program that cannot be started.
    fn launch(
        &self,
        name: &str,
        command: &[String],
        env: &[(String, String)],
        mask: Mask,
    ) -> std::io::Result<Launched>;

    /// Shows a problem of a server to the operator.
    fn warn(&self, problem: &str);
}

/// A process and its children, which are killed when this is dropped.
pub trait ServerProcess: Send {
    /// Waits for the process to end, and returns a phrase such as `exited with code 1`. Safe to cancel and to repeat.
    fn ended(&mut self) -> BoxFuture<'_, String>;

    /// Asks it to end.
    fn terminate(&self);
}
