//! What people see of the runs that a command follows, and what they are asked.
//!
//! ```text
//!   watch ──> event ──┬─> live view
//!                     └─> open questions ──┬─> on a terminal: asked one after the other ──> the node or server
//!                                          └─> otherwise: printed with the command that answers them
//! ```
//!
//! As soon as a run of this process waits for somebody or may need a worker, other commands can reach it, see
//! [`Door`].

mod answer;
mod children;
mod dialog;
mod questions;
mod terminal;
mod unserved;

use std::convert::Infallible;
use std::sync::{Mutex, MutexGuard, PoisonError};

use crane_core::delta::StepDelta;
use crane_core::{Record, Run, RunId};

use super::door::Door;
use super::failure::Failure;
use super::place::Data;
use super::remote::Remote;
use crate::config::Config;
use crate::life::Life;
use crate::live::Live;
use crate::node::Node;
use dialog::{Dialog, Recipient};
use questions::Questions;
use terminal::Terminal;

/// The live view of some runs, and the questions that they ask.
#[derive(Debug)]
pub(super) struct Screen {
    live: Mutex<Live>,
    questions: Questions,
    /// The child runs that have not ended and may ask something.
    children: tokio::sync::watch::Sender<Vec<RunId>>,
}

impl Screen {
    pub(super) fn new(live: Live) -> Self {
        Self {
            live: Mutex::new(live),
            questions: Questions::default(),
            children: Default::default(),
        }
    }

    fn live(&self) -> MutexGuard<'_, Live> {
        self.live.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// An unfinished run resumes: shows its progress so far, and asks again what it has asked.
    pub(super) fn resumes(&self, run: &Run) {
        self.live().resumes(run);
        self.note_loaded(run);
    }

    /// The same for a run that another process executes.
    pub(super) fn joins(&self, run: &Run) {
        self.live().joins(run);
        self.note_loaded(run);
    }

    /// Shows an event; `run` is the run right after it.
    pub(super) fn event(&self, run: &Run, record: &Record) {
        self.live().event(run, record);
        self.note_event(run, record);
    }

    /// Shows text of a running step.
    pub(super) fn text(&self, run: RunId, delta: &StepDelta) {
        self.live().text(run, delta);
    }

    /// Does `work`, which follows runs of `node` on this screen. Meanwhile their questions are asked on the
    /// terminal, if there is one.
    pub(super) async fn attend<T>(
        &self,
        node: &Node,
        data: &Data,
        work: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        let config = data.find()?;
        let terminal = Terminal::of_this_process();
        let mut desk = Desk {
            screen: self,
            node,
            config,
            dialog: Dialog::new(self, Recipient::Node(node), data.option(), terminal),
            door: None,
        };
        if !node.runtime().desk().records().is_empty() {
            desk.open_door();
        }
        let (url, option) = (
            desk.door.as_ref().map(|door| door.url().to_owned()),
            data.option(),
        );
        let outcome = {
            let asking = Box::pin(desk.ask_all());
            tokio::select! {
                biased;
                outcome = work => outcome,
                never = Box::pin(self.follow_children(async |id| self.follow_here(node, id).await)) => match never {},
                never = asking => match never {},
                never = unserved::report(node, url, &option) => match never {},
            }
        };
        // The last answer may have ended the work at once.
        self.live().hold(false);
        if let Some(door) = desk.door.filter(|_| outcome.is_ok()) {
            door.close(node).await;
        }
        outcome
    }

    /// The same for runs of a server.
    pub(super) async fn attend_server<T>(
        &self,
        server: &Remote,
        work: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        self.at_server(server, Terminal::of_this_process(), work)
            .await
    }

    /// As [`Self::attend_server`], for a user who only watches: it prints how to answer, and never asks.
    pub(super) async fn watch_server<T>(
        &self,
        server: &Remote,
        work: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        self.at_server(server, None, work).await
    }

    async fn at_server<T>(
        &self,
        server: &Remote,
        terminal: Option<Terminal>,
        work: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        let recipient = Recipient::Server(&server.client);
        let dialog = Dialog::new(self, recipient, server.option.clone(), terminal);
        let outcome = tokio::select! {
            biased;
            outcome = work => outcome,
            never = Box::pin(dialog.ask_all()) => match never {},
            never = Box::pin(self.follow_children(async |id| self.follow_on_server(&server.client, id).await)) => match never {},
        };
        // The last answer may have ended the work at once.
        self.live().hold(false);
        outcome
    }
}

/// Asks the questions of runs of this process, and lets other commands reach them.
struct Desk<'a> {
    screen: &'a Screen,
    node: &'a Node,
    config: Config,
    dialog: Dialog<'a>,
    door: Option<Door>,
}

impl Desk<'_> {
    async fn ask_all(&mut self) -> Infallible {
        loop {
            let question = tokio::select! {
                question = self.screen.questions.next() => question,
                // A step is about to send somebody the link that answers the run.
                () = self.node.runtime().public_url_wanted() => {
                    self.open_door();
                    continue;
                }
            };
            self.open_door();
            self.dialog.ask(&question).await;
        }
    }

    /// Listens from now on, for other commands and for those who open a link.
    fn open_door(&mut self) {
        if self.door.is_some() {
            return;
        }
        self.door = Door::open(self.node, &self.config, Life::default());
        if let Some(door) = &self.door {
            let url = self.config.api.public_url.as_deref();
            self.node
                .runtime()
                .set_public_url(url.unwrap_or(door.url()));
        }
    }
}
