//! Secrets that a command prints, such as tokens that expire. The command runs when its value is needed and too old,
//! and all who need it meanwhile wait for that one run.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use crane_core::limits;
use futures_util::future::BoxFuture;
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::{valid, value_of_file};

/// Runs a program with its arguments, and returns what it printed. An error is worded to follow a subject in a
/// sentence, and contains none of the output. Dropping the future ends the program.
pub type RunCommand = fn(Vec<String>) -> BoxFuture<'static, Result<Vec<u8>, String>>;

/// A command and its latest value, which its clones share.
#[derive(Clone)]
pub struct SecretCommand {
    words: Vec<String>,
    refresh: Duration,
    run: RunCommand,
    latest: Arc<Mutex<Latest>>,
}

/// The outcomes of the latest runs, each with the time at which it came.
#[derive(Default)]
struct Latest {
    value: Option<(Instant, String)>,
    failure: Option<(Instant, String)>,
}

impl SecretCommand {
    /// The program and arguments in `words`, whose output is used for `refresh`.
    pub fn new(words: Vec<String>, refresh: Duration, run: RunCommand) -> Self {
        Self {
            words,
            refresh,
            run,
            latest: Arc::default(),
        }
    }

    pub(super) async fn read(&self) -> Result<String, String> {
        let mut latest = self.latest.lock().await;
        if let Some(value) = younger(latest.value.as_ref(), self.refresh) {
            return Ok(value);
        }
        let pause = limits::SECRET_COMMAND_PAUSE.min(self.refresh);
        let problem = match younger(latest.failure.as_ref(), pause) {
            Some(problem) => problem,
            None => match self.fetch().await {
                Ok(value) => {
                    latest.value = Some((Instant::now(), value.clone()));
                    return Ok(value);
                }
                Err(problem) => {
                    tracing::warn!(problem, "the command of a secret has failed");
                    latest.failure = Some((Instant::now(), problem.clone()));
                    problem
                }
            },
        };
        // Tokens are refreshed well before they expire, so a short outage of their issuer need not stop any call.
        younger(latest.value.as_ref(), self.refresh.saturating_mul(2)).ok_or(problem)
    }

    async fn fetch(&self) -> Result<String, String> {
        let time = limits::SECRET_COMMAND_TIME;
        let printed = tokio::time::timeout(time, (self.run)(self.words.clone())).await;
        let printed = printed.unwrap_or_else(|_| Err(format!("has not ended within {time:?}")));
        let value = printed.and_then(|printed| {
            let text = value_of_file(printed).map_err(|_| "has not printed text")?;
            valid(&text).map_err(|problem| format!("has printed too little: {problem}"))
        });
        value.map_err(|problem| format!("{self:?} {problem}; run it yourself to see its output"))
    }
}

fn younger(outcome: Option<&(Instant, String)>, age: Duration) -> Option<String> {
    let (since, text) = outcome?;
    (since.elapsed() < age).then(|| text.clone())
}

impl PartialEq for SecretCommand {
    fn eq(&self, other: &Self) -> bool {
        (&self.words, self.refresh) == (&other.words, other.refresh)
    }
}

impl Eq for SecretCommand {}

impl fmt::Debug for SecretCommand {
    /// Without the arguments, which may contain a credential.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let program = self.words.first().map_or("", String::as_str);
        write!(f, "the command {program}")
    }
}

#[cfg(test)]
mod tests {
    use std::cell::{Cell, RefCell};
    use std::collections::VecDeque;

    use futures_util::future::join_all;
    use tokio::time::{advance, sleep};

    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    thread_local! {
        static OUTCOMES: RefCell<VecDeque<Result<&'static str, &'static str>>> = RefCell::default();
        static RUNS: Cell<usize> = const { Cell::new(0) };
    }

    /// A command that takes a second for each of these outcomes, and then never ends.
    fn command(outcomes: &[Result<&'static str, &'static str>]) -> SecretCommand {
        OUTCOMES.set(outcomes.iter().copied().collect());
        RUNS.set(0);
        SecretCommand::new(vec!["az".into(), "p4ssword".into()], MINUTE, |_| {
            RUNS.set(RUNS.get() + 1);
            let outcome = OUTCOMES.with_borrow_mut(VecDeque::pop_front);
            Box::pin(async move {
                sleep(Duration::from_secs(1)).await;
                match outcome {
                    Some(outcome) => outcome.map(Vec::from).map_err(String::from),
                    None => std::future::pending().await,
                }
            })
        })
    }

    #[tokio::test(start_paused = true)]
    async fn runs_once_for_all_callers_and_again_after_the_refresh() {
        let command = command(&[Ok("first\n"), Ok("second\n")]);
        for value in join_all((0..50).map(|_| command.read())).await {
            assert_eq!(value.unwrap(), "first");
        }
        assert_eq!(RUNS.get(), 1);
        advance(MINUTE).await;
        assert_eq!(command.clone().read().await.unwrap(), "second");
        assert_eq!(command.read().await.unwrap(), "second");
    }

    #[tokio::test(start_paused = true)]
    async fn keeps_a_value_for_one_more_period_while_the_command_fails() {
        let command = command(&[Ok("first"), Err("exited with code 1"), Ok("abc")]);
        command.read().await.unwrap();
        advance(MINUTE).await;
        assert_eq!(command.read().await.unwrap(), "first");
        advance(MINUTE).await;
        let problem = command.read().await.unwrap_err();
        assert!(problem.starts_with("the command az has printed too little"));
        assert!(!problem.contains("abc") && !problem.contains("p4ssword"));
    }

    #[tokio::test(start_paused = true)]
    async fn a_command_that_hangs_fails_all_callers_at_once() {
        let command = command(&[]);
        for value in join_all((0..50).map(|_| command.read())).await {
            assert!(value.unwrap_err().contains("has not ended within 30s"));
        }
        assert_eq!(RUNS.get(), 1);
    }
}
