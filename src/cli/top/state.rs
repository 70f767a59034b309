//! What `crane top` shows, and what its keys do.

use crane_core::RunId;
use ratatui::termion::event::Key;

use super::overview::{Overview, RunChange};

/// What the user asks for.
pub(super) enum Intent {
    Follow(RunId),
    Change(RunChange, RunId),
    Quit,
}

pub(super) struct TopState {
    pub(super) overview: Overview,
    /// Why the overview is out of date.
    pub(super) outage: Option<String>,
    /// The position of the selected run.
    pub(super) selected: usize,
    /// A change that waits for confirmation. It stays tied to its run even if the list moves.
    pub(super) question: Option<(RunChange, RunId)>,
    /// The outcome of the last change, until the next key.
    pub(super) notice: Option<String>,
}

impl TopState {
    pub(super) fn new(overview: Overview) -> Self {
        Self {
            overview,
            outage: None,
            selected: 0,
            question: None,
            notice: None,
        }
    }

    fn selected_run(&self) -> Option<RunId> {
        self.overview
            .runs
            .get(self.selected)
            .map(|(run, _)| run.run_id)
    }

    fn select(&mut self, position: usize) {
        self.selected = position.min(self.overview.runs.len().saturating_sub(1));
    }

    /// The selection moves with its run.
    pub(super) fn update(&mut self, overview: Result<Overview, String>) {
        let id = self.selected_run();
        match overview {
            Ok(mut overview) => {
                overview.paused = overview.paused.or(self.overview.paused);
                (self.overview, self.outage) = (overview, None);
            }
            Err(error) => self.outage = Some(error),
        }
        let moved = self
            .overview
            .runs
            .iter()
            .position(|(run, _)| Some(run.run_id) == id);
        self.select(moved.unwrap_or(self.selected));
    }

    pub(super) fn press(&mut self, key: Key) -> Option<Intent> {
        self.notice = None;
        match (key, self.question.take()) {
            (Key::Char('q') | Key::Ctrl('c'), _) => return Some(Intent::Quit),
            (Key::Char('y'), Some((change, id))) => return Some(Intent::Change(change, id)),
            (Key::Char('\n'), None) => return self.selected_run().map(Intent::Follow),
            (Key::Up | Key::Char('k'), _) => self.select(self.selected.saturating_sub(1)),
            (Key::Down | Key::Char('j'), _) => self.select(self.selected + 1),
            (Key::Char('c'), _) => self.question = Some((RunChange::Cancel, self.selected_run()?)),
            (Key::Char('r'), _) => self.question = Some((RunChange::Retry, self.selected_run()?)),
            _ => {}
        }
        None
    }
}
