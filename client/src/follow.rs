//! A run of a server, folded here from its events: the same run as on the node, and so the same live
//! view, tables and reports.

use crane_core::run::read::{Unreadable, record_of};
use crane_core::{Record, Run, RunId};

use super::events::Events;
use super::{Client, Error};

/// Follows one run from its first event on.
#[derive(Debug)]
pub struct Follower {
    events: Events,
    run: Run,
}

impl Client {
    /// Follows a run, from its first event on.
    pub fn follow(&self, id: RunId) -> Follower {
        Follower {
            events: self.events(id),
            run: Run::empty(id),
        }
    }

    /// The run as its events so far make it.
    ///
    /// # Errors
    /// As [`Client::run`], or when the events do not make a run.
    pub async fn folded(&self, id: RunId) -> Result<Run, Error> {
        let mut run = Run::empty(id);
        for event in self.events_so_far(id).await? {
            let json = serde_json::to_string(&event).map_err(|error| self.invalid(&error))?;
            self.fold(&mut run, &json)?;
        }
        Ok(run)
    }

    /// Applies an event; `None` if it is of a type that a newer server has added.
    fn fold(&self, run: &mut Run, event: &str) -> Result<Option<Record>, Error> {
        let record = match record_of(run, event) {
            Ok(record) => record,
            Err(Unreadable::Type { seq, .. }) => {
                run.skip(seq);
                return Ok(None);
            }
            Err(error) => return Err(self.invalid(&error)),
        };
        run.apply(&record).map_err(|error| self.invalid(&error))?;
        Ok(Some(record))
    }
}

impl Follower {
    /// The run as it was after the last event that was returned.
    pub fn run(&self) -> &Run {
        &self.run
    }

    /// The next event; `None` after the terminal event of the current round. Events of types that a newer server
    /// has added are passed over.
    ///
    /// # Errors
    /// As [`Events::next`], or when the events do not make a run.
    pub async fn next(&mut self) -> Result<Option<Record>, Error> {
        while let Some(json) = self.events.next_json().await? {
            let record = self.events.client().fold(&mut self.run, &json)?;
            if record.is_some() {
                return Ok(record);
            }
        }
        Ok(None)
    }
}
