//! The rows of a thread's state. A large state is kept in pieces, so that a turn writes only the pieces that are new.
//!
//! ```text
//!   whole:      state        ["a long", "text"]
//!   in pieces:  state/order  [1,0]      state/1  "[\"a lo"      state/0  "ng\", \"text\"]"
//! ```
//!
//! One write changes all of these rows, and one read gets them. They never contain text of an earlier state. The
//! numbers of the pieces are reused, so that a read does not have to skip a growing number of deleted rows.

use std::collections::{BTreeMap, BTreeSet};

use crane_core::{Json, RunId, limits};
use crane_store::tables::THREADS;
use crane_store::{Error, RowQuery, chunks};

use super::rows::{self, Rows, parse, row};
use crate::triggers::services::Services;

/// The rows of one state.
pub(super) struct Pieces {
    /// The key of the whole state, with which those of its pieces begin.
    key: String,
    rows: BTreeMap<String, Json>,
}

impl Pieces {
    pub(super) async fn read(services: &Services, line: RunId) -> Result<Self, Error> {
        let key = rows::key(line, "state");
        let query = RowQuery::page(THREADS, &key, None, usize::MAX);
        let rows = services.store.rows(query).await?.into_iter();
        let rows = rows.inspect(|row| services.memory.count(&row.value));
        let rows = rows.map(|row| (row.key, row.value)).collect();
        Ok(Self { key, rows })
    }

    pub(super) fn size(&self) -> usize {
        self.rows.values().map(Json::size).sum()
    }

    pub(super) fn is_cut(&self) -> bool {
        self.rows.contains_key(&self.key_of("order"))
    }

    /// Reassembles the state from its rows.
    pub(super) fn join(&self) -> Result<Option<Json>, Error> {
        let Some(order) = self.rows.get(&self.key_of("order")) else {
            return Ok(self.rows.get(&self.key).cloned());
        };
        let mut text = String::with_capacity(self.size());
        for number in parse::<Vec<usize>>(order)? {
            let key = self.key_of(number);
            let missing = || Error::Fatal(format!("the row {key} of a thread is missing").into());
            text.push_str(&parse::<String>(self.rows.get(&key).ok_or_else(missing)?)?);
        }
        Ok(Some(Json::from_string(text)))
    }

    /// The change that deletes all rows of the state.
    pub(super) fn deletion(&self) -> Rows {
        self.rows.keys().map(|key| (key.clone(), None)).collect()
    }

    /// The change that turns these rows into the pieces of a new state; `None` if that state is better written whole.
    pub(super) fn change_to(&self, state: &Json) -> Result<Option<Rows>, Error> {
        // A state that is damaged can still be replaced.
        let Ok(Some(old)) = self.join() else {
            return Ok(None);
        };
        let text = state.as_str();
        if old.as_str() == text {
            return Ok(Some(Rows::new()));
        }
        let Some(parts) = chunks::plan_after(old.as_str().as_bytes(), text.as_bytes()) else {
            return Ok(None);
        };
        drop(old);
        let pieces = parts.into_iter().map(|part| row(&&text[part.range]));
        let pieces: Vec<Json> = pieces.collect::<Result<_, _>>()?;
        let stored = |number| Some((self.rows.get(&self.key_of(number))?.as_str(), number));
        let stored: BTreeMap<&str, usize> = (0..limits::STATE_PIECES).filter_map(stored).collect();
        let number_of = |piece: &Json| stored.get(piece.as_str()).copied();
        let kept: BTreeSet<usize> = pieces.iter().filter_map(number_of).collect();
        let mut free = (0..limits::STATE_PIECES).filter(|number| !kept.contains(number));
        let (mut change, mut order) = (self.deletion(), Vec::new());
        for piece in pieces {
            let Some(number) = number_of(&piece).or_else(|| free.next()) else {
                return Ok(None);
            };
            change.insert(self.key_of(number), Some(piece));
            order.push(number);
        }
        change.insert(self.key_of("order"), Some(row(&order)?));
        change.retain(|key, value| self.rows.get(key) != value.as_ref());
        Ok(Some(change))
    }

    fn key_of(&self, part: impl std::fmt::Display) -> String {
        format!("{}/{part}", self.key)
    }
}
