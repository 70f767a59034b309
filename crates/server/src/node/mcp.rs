//! Starts the processes of MCP servers, restricts their environment, logs their output, and ends them.

use std::io;
use std::process::Command;
use std::sync::{Arc, Mutex, PoisonError};

use crane_core::limits;
use crane_mcp::client::{Launched, Launcher, Mask, McpServers, ServerProcess};
use futures_util::future::BoxFuture;
use tokio::task::JoinSet;

use crate::config::Config;
use crate::output;
use crate::process::{self, ProcessGroup, ProcessGuard};

/// The only variables of the node that a server gets.
const INHERITED: [&str; 8] = [
    "PATH", "HOME", "USER", "LOGNAME", "LANG", "LC_ALL", "TZ", "TMPDIR",
];

/// Connects to the configured servers, and waits a limited time for their tools.
pub(super) async fn start(config: &Config) -> McpServers {
    McpServers::start(&config.mcp, Arc::new(GuardedLauncher::default())).await
}

/// Launches MCP servers under a `ProcessGuard`, which is started with the first of them.
#[derive(Default)]
struct GuardedLauncher(Mutex<Option<ProcessGuard>>);

impl Launcher for GuardedLauncher {
    fn launch(
        &self,
        name: &str,
        words: &[String],
        env: &[(String, String)],
        mask: Mask,
    ) -> io::Result<Launched> {
        let (program, arguments) = words.split_first().ok_or(io::ErrorKind::InvalidInput)?;
        let inherited = INHERITED
            .iter()
            .filter_map(|name| Some((name, std::env::var_os(name)?)));
        let mut command = Command::new(program);
        command
            .args(arguments)
            .env_clear()
            .envs(inherited)
            .envs(env.iter().cloned());
        let (group, pipes) = match &mut *self.0.lock().unwrap_or_else(PoisonError::into_inner) {
            Some(guard) => guard.spawn(&mut command)?,
            none => none.insert(ProcessGuard::start()?).spawn(&mut command)?,
        };
        let (name, mut log) = (name.to_owned(), JoinSet::new());
        log.spawn(async move { process::log_lines(&name, pipes.stderr, mask).await });
        let child = ServerChild {
            group,
            log,
            ending: None,
        };
        Ok((Box::new(child), pipes.stdout, pipes.stdin))
    }

    fn warn(&self, problem: &str) {
        output::note(&format!(
            "warning: {}",
            problem.replace(char::is_control, " ")
        ));
    }
}

struct ServerChild {
    group: ProcessGroup,
    log: JoinSet<String>,
    ending: Option<String>,
}

impl ServerProcess for ServerChild {
    fn ended(&mut self) -> BoxFuture<'_, String> {
        Box::pin(async {
            if self.ending.is_none() {
                let status = self.group.wait().await;
                self.ending =
                    Some(status.map_or_else(|error| format!("was lost: {error}"), process::ending));
                // Wait briefly for the server's last log lines, which explain its end. A process that left the group
                // may keep the pipe open.
                let _ = tokio::time::timeout(limits::MCP_GRACE, self.log.join_next()).await;
            }
            self.ending.clone().unwrap_or_default()
        })
    }

    fn terminate(&self) {
        self.group.terminate();
    }
}
