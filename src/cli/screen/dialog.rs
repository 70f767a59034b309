//! Asks a person the questions of runs on the terminal, and sends the answers to the runs.

use std::convert::Infallible;

use crane_api_types::{ErrorType, Role};
use crane_client::{Asker, Client, Error};
use crane_core::plan::Finding;
use serde_json::Value;

use super::Screen;
use super::questions::Question;
use super::terminal::Terminal;
use crate::cli::session::LocalNode;
use crate::cli::target::Connection;
use crate::output;

/// Why an answer was not recorded, for the person who typed it.
enum NotRecorded {
    /// Another try may succeed.
    Again(String),
    /// The token may not answer.
    Forbidden(String),
}

/// Records an answer.
async fn send(client: &Client, question: &Question, data: &Value) -> Result<(), NotRecorded> {
    let asker = Asker {
        step: question.step.as_str(),
        since: Some(question.since),
    };
    match client.answer(question.run, asker, data).await {
        Ok(_) => Ok(()),
        Err(Error::Refused(refusal)) if !refusal.findings.is_empty() => {
            let lines = Vec::from_iter(refusal.findings.iter().map(Finding::to_string));
            Err(NotRecorded::Again(lines.join("\n")))
        }
        Err(Error::Refused(refusal)) if refusal.error_type == ErrorType::Forbidden => {
            Err(NotRecorded::Forbidden(refusal.detail))
        }
        // The response may have been lost after the node recorded it.
        Err(error) => Err(NotRecorded::Again(format!(
            "the answer was not confirmed: {error}"
        ))),
    }
}

/// The questions of a screen and the person who answers them.
pub(super) struct Dialog<'a> {
    screen: &'a Screen,
    connection: &'a Connection<'a>,
    terminal: Option<Terminal>,
    /// Whether this user may approve; `None` until the first approval comes up.
    may_approve: Option<bool>,
}

impl<'a> Dialog<'a> {
    /// Without a terminal, it prints the commands that answer.
    pub(super) fn new(
        screen: &'a Screen,
        connection: &'a Connection<'a>,
        terminal: Option<Terminal>,
    ) -> Self {
        screen.live().set_asks(terminal.is_some());
        Self {
            screen,
            connection,
            terminal,
            may_approve: None,
        }
    }

    /// Asks each question of the screen in turn.
    pub(super) async fn ask_all(mut self) -> Infallible {
        loop {
            let mut question = self.screen.questions.next().await;
            Box::pin(question.complete(&self.connection.client)).await;
            // Start listening, since somebody else may answer from another command.
            self.connection.local.and_then(LocalNode::listen);
            self.ask(&question).await;
        }
    }

    /// Asks on the terminal if it can, and otherwise prints the command that answers.
    async fn ask(&mut self, question: &Question) {
        if self.terminal.is_some() && question.is_approval() && !self.may_approve().await {
            // With a terminal, the live view leaves questions out.
            output::note(&question.text(self.screen.live().is_of_several()));
            output::note("this token may not approve; that needs the role operate");
        } else if question.is_for_people()
            && let Some(terminal) = self.terminal.take()
        {
            self.terminal = self.prompt(question, terminal).await;
            if self.terminal.is_some() {
                return;
            }
            self.screen.live().set_asks(false);
        }
        output::note(&question.how_to_answer(&self.connection.option));
    }

    /// Whether this user may approve. If that is unknown, the node decides when it gets the answer.
    async fn may_approve(&mut self) -> bool {
        if self.may_approve.is_none() {
            // A user with groups may be an approver, which only the run can decide.
            let me = self.connection.client.me().await;
            let role = me.ok().filter(|me| me.groups.is_empty()).map(|me| me.role);
            self.may_approve = Some(!matches!(role, Some(Role::Read | Role::Submit)));
        }
        self.may_approve == Some(true)
    }

    /// Asks until the question has an answer, from here or from elsewhere. Gives the terminal back, unless
    /// nothing more can be typed there.
    async fn prompt(&self, question: &Question, mut terminal: Terminal) -> Option<Terminal> {
        let screen = self.screen;
        screen.live().hold(true);
        terminal.forget();
        output::note(&question.text(screen.live().is_of_several()));
        let has_input = tokio::select! {
            biased;
            () = screen.questions.closed(question) => true,
            () = self.read_answer(question, &mut terminal) => false,
        };
        // The cursor may still stand behind the prompt.
        match has_input {
            true if screen.questions.is_open(question) => output::note(""),
            true if terminal.is_reading() => output::note("no answer is needed any more"),
            true => {}
            false => output::note(""),
        }
        screen.live().hold(false);
        has_input.then_some(terminal)
    }

    /// Reads lines until one is a valid answer, and records it. Returns only at the end of the input, or if
    /// the token may not answer.
    async fn read_answer(&self, question: &Question, terminal: &mut Terminal) {
        while let Some(line) = terminal.line(&question.prompt()).await {
            let sent = match question.read(&line) {
                Ok(data) => Box::pin(send(&self.connection.client, question, &data)).await,
                Err(problem) => Err(NotRecorded::Again(problem.to_owned())),
            };
            match sent {
                // The answer's event will close the question, which cancels this future.
                Ok(()) => std::future::pending().await,
                Err(NotRecorded::Again(problem)) => output::note(&problem),
                Err(NotRecorded::Forbidden(problem)) => return output::note(&problem),
            }
        }
    }
}
