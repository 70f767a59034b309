//! Remembers *dismissed* sessions, whose worker process is known to be dead. The next sweep counts their tasks as lost,
//! without waiting for their leases to expire.

use std::collections::HashMap;

use crane_core::{Timestamp, limits};

use crate::tasks::messages::{Dismissal, TIMED};

/// When sessions were dismissed. They are remembered for the runs that are loaded later.
#[derive(Debug, Default)]
pub(super) struct Dismissed {
    /// The dismissals by the session name that the worker chose. Each has the name of the API token that it applies to,
    /// or `None` for any token.
    by_name: HashMap<String, Vec<(Option<String>, Timestamp)>>,
}

impl Dismissed {
    pub(super) fn add(&mut self, dismissal: &Dismissal, now: Timestamp) {
        if self.by_name.len() >= limits::DISMISSED_SESSIONS {
            let latest = |known: &[(_, Timestamp)]| known.iter().map(|(_, at)| *at).max();
            let oldest = self.by_name.values().map(|known| latest(known)).min();
            self.by_name.retain(|_, known| Some(latest(known)) > oldest);
        }
        let known = self.by_name.entry(dismissal.session.clone()).or_default();
        known.retain(|(token, _)| *token != dismissal.token);
        known.push((dismissal.token.clone(), now));
    }

    /// When a session was last dismissed, under its own name or under that name without the suffix `.N` or the prefix
    /// [`TIMED`].
    pub(super) fn at(&self, session: &str) -> Option<Timestamp> {
        if self.by_name.is_empty() {
            return None;
        }
        let (token, name) = session.split_once('/')?;
        let stem = name
            .rsplit_once('.')
            .filter(|(_, number)| number.parse::<u64>().is_ok());
        let names = std::iter::once(name).chain(stem.map(|(stem, _)| stem));
        let names = names.flat_map(|name| std::iter::once(name).chain(name.strip_prefix(TIMED)));
        let known = names.filter_map(|name| self.by_name.get(name)).flatten();
        known
            .filter(|(of, _)| of.as_deref().is_none_or(|of| of == token))
            .map(|(_, at)| *at)
            .max()
    }

    /// Whether a session was dismissed so recently that its requests may still be in flight.
    pub(super) fn is_recent(&self, session: &str, now: Timestamp) -> bool {
        let at = self.at(session);
        at.is_some_and(|at| now.since(at) < limits::TASK_LEASE)
    }
}
