//! Named values in a shared table, of which every node keeps a copy: what operators set while nodes run.
//!
//! ```text
//!   revision     a random number, which every write replaces
//!   name/NAME    a value
//! ```
//!
//! A refresh reads the revision, and the values only if that has changed.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crane_core::Json;
use crane_store::rows::Conflicts;
use crane_store::{Error, RowQuery, RowWrite, RunStore, Table, Write};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::{Mutex, watch};

const REVISION: &str = "revision";
const PREFIX: &str = "name/";

/// All values of a table, by name.
pub(crate) type Values<T> = Arc<BTreeMap<Arc<str>, Arc<T>>>;

/// This node's copy of a table.
pub(crate) struct SharedRows<T> {
    table: Table,
    store: Arc<dyn RunStore>,
    values: watch::Sender<Values<T>>,
    is_empty: AtomicBool,
    /// The copy is at least as new as this revision. The lock keeps an old read from replacing a newer write.
    revision: Mutex<Option<Json>>,
}

impl<T: Serialize + DeserializeOwned> SharedRows<T> {
    /// A copy that is empty until the first [`Self::refresh`].
    pub(crate) fn new(table: &str, store: Arc<dyn RunStore>) -> Self {
        Self {
            table: Table::shared(table),
            store,
            values: watch::Sender::default(),
            is_empty: AtomicBool::new(true),
            revision: Mutex::default(),
        }
    }

    /// Whether there are no values. It takes no lock.
    pub(crate) fn is_empty(&self) -> bool {
        self.is_empty.load(Ordering::Acquire)
    }

    pub(crate) fn current(&self) -> Values<T> {
        self.values.borrow().clone()
    }

    pub(crate) fn get(&self, name: &str) -> Option<Arc<T>> {
        if self.is_empty() {
            return None;
        }
        self.values.borrow().get(name).cloned()
    }

    /// Changes whenever the copy may have changed.
    pub(crate) fn changes(&self) -> watch::Receiver<Values<T>> {
        self.values.subscribe()
    }

    /// Reads what other nodes have written.
    pub(crate) async fn refresh(&self) -> Result<(), Error> {
        let mut known = self.revision.lock().await;
        let revision = self.store.row(&self.table, REVISION).await?;
        if revision == *known {
            return Ok(());
        }
        let query = RowQuery::page(self.table.name.clone(), PREFIX, None, usize::MAX);
        let rows = self.store.rows(query).await?;
        let values = rows.iter().filter_map(|row| {
            let name = row.key.strip_prefix(PREFIX)?;
            Some((name.into(), Arc::new(self.read(name, &row.value)?)))
        });
        let values = Arc::new(values.collect());
        self.change(|copy| *copy = values);
        *known = revision;
        Ok(())
    }

    /// Replaces a value with what `change` makes of the stored one; `None` deletes it. The result is durable and in
    /// this node's copy when this returns. `change` is called again if another node has written in the meantime.
    pub(crate) async fn update<E>(
        &self,
        name: &str,
        mut change: impl FnMut(Option<&T>) -> Result<Option<T>, E>,
    ) -> Result<Result<Option<T>, E>, Error> {
        let _turn = self.revision.lock().await;
        let key = format!("{PREFIX}{name}");
        let mut conflicts = Conflicts::default();
        loop {
            let stored = self.store.row(&self.table, &key).await?;
            let old = stored.as_ref().and_then(|row| self.read(name, row));
            let new = match change(old.as_ref()) {
                Ok(new) => new,
                Err(refusal) => return Ok(Err(refusal)),
            };
            let row = new.as_ref().map(to_row).transpose()?;
            let written = self.write(&key, stored, row.clone()).await;
            if conflicts.check(written)?.is_none() {
                continue;
            }
            let value = row.and_then(|row| self.read(name, &row));
            self.change(|copy| match value {
                Some(value) => drop(Arc::make_mut(copy).insert(name.into(), Arc::new(value))),
                None => drop(Arc::make_mut(copy).remove(name)),
            });
            return Ok(Ok(new));
        }
    }

    async fn write(&self, key: &str, old: Option<Json>, new: Option<Json>) -> Result<(), Error> {
        if old == new {
            return Ok(());
        }
        let revision = getrandom::u64().map_err(|error| Error::Fatal(error.to_string().into()))?;
        let rows = [
            (key.to_owned(), new),
            (REVISION.to_owned(), Some(to_row(&revision)?)),
        ];
        let mut write = RowWrite::new(self.table.clone(), rows.into());
        write.expected.insert(key.to_owned(), old);
        crane_store::commit(self.store.as_ref(), Write::Rows(write)).await
    }

    fn change(&self, change: impl FnOnce(&mut Values<T>)) {
        self.values.send_modify(|copy| {
            change(copy);
            self.is_empty.store(copy.is_empty(), Ordering::Release);
        });
    }

    /// A row that only a newer version can read is left to the nodes of that version.
    fn read(&self, name: &str, row: &Json) -> Option<T> {
        let warn = |error: &serde_json::Error| {
            tracing::warn!(table = %self.table.name, name, %error, "a row cannot be read and is ignored");
        };
        serde_json::from_str(row.as_str()).inspect_err(warn).ok()
    }
}

fn to_row(value: &impl Serialize) -> Result<Json, Error> {
    let value =
        serde_json::to_value(value).map_err(|error| Error::Fatal(error.to_string().into()))?;
    Ok(Json::from_value(&value))
}

impl<T> fmt::Debug for SharedRows<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("SharedRows").field(&self.table.name).finish()
    }
}

#[cfg(test)]
mod tests {
    use crane_store::memory::MemoryStore;

    use super::*;

    async fn add(rows: &SharedRows<u32>, name: &str, more: u32) {
        let sum = |old: Option<&u32>| Ok::<_, ()>(Some(old.unwrap_or(&0) + more));
        rows.update(name, sum).await.unwrap().unwrap();
    }

    #[tokio::test]
    async fn a_write_holds_here_at_once_and_elsewhere_after_a_refresh() {
        let store = Arc::new(MemoryStore::new());
        let [here, there] = [(); 2].map(|()| SharedRows::<u32>::new("sums", store.clone()));
        add(&here, "revision", 1).await;
        assert_eq!(here.get("revision").as_deref(), Some(&1));
        assert!(there.is_empty());
        tokio::join!(add(&here, "revision", 10), add(&there, "revision", 100));
        here.refresh().await.unwrap();
        assert_eq!(here.get("revision").as_deref(), Some(&111));

        let changes = here.changes();
        here.refresh().await.unwrap();
        assert!(!changes.has_changed().unwrap());
        let delete = there.update("revision", |_| Ok::<_, ()>(None));
        delete.await.unwrap().unwrap();
        here.refresh().await.unwrap();
        assert!(changes.has_changed().unwrap() && here.is_empty());
    }
}
