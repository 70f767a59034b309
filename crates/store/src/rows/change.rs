//! Optimistic updates of rows that other nodes may change at the same time. An update reads the rows, writes on the
//! condition that they are unchanged, and starts over on a conflict, at most [`limits::ROW_TRIES`] times.

use crane_core::{Json, limits};

use super::{RowWrite, Table};
use crate::{Error, RunStore, Write, commit};

/// Counts the failed attempts of one change. It is for writers that [`update`] does not suit, such as those that hold
/// a lock from the read to the write.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Conflicts(u32);

impl Conflicts {
    /// The result of an attempt, or `None` if a row has changed and the writer must begin again.
    ///
    /// # Errors
    /// Any other error of the attempt; [`Error::Unavailable`] if it was the last one.
    pub fn check<T>(&mut self, attempt: Result<T, Error>) -> Result<Option<T>, Error> {
        let Err(Error::RowChanged { table, key }) = attempt else {
            return attempt.map(Some);
        };
        self.0 += 1;
        if self.0 < limits::ROW_TRIES {
            return Ok(None);
        }
        let problem = format!("others keep changing row {key:?} of table {table}; try again");
        Err(Error::Unavailable(problem.into()))
    }
}

/// Changes rows of a shared table. `stage` gets an empty write, and reads what it needs. It returns the write with
/// the new rows, if any, and the expected ones, and the result that holds if the write succeeds.
///
/// # Errors
/// The errors of `stage` and of [`Conflicts::check`].
pub async fn update<T, E, F>(
    store: &dyn RunStore,
    table: &str,
    stage: impl Fn(RowWrite) -> F,
) -> Result<T, E>
where
    E: From<Error>,
    F: Future<Output = Result<(RowWrite, T), E>>,
{
    let mut conflicts = Conflicts::default();
    loop {
        let (write, result) = stage(RowWrite::new(Table::shared(table), [].into())).await?;
        if write.rows.is_empty() {
            return Ok(result);
        }
        let written = commit(store, Write::Rows(write)).await;
        if conflicts.check(written)?.is_some() {
            return Ok(result);
        }
    }
}

/// Returns a row of a shared table, and creates it as `new` if it is missing. If nodes race, all get the first writer's
/// value.
///
/// # Errors
/// The errors of [`update`].
pub async fn get_or_create(
    store: &dyn RunStore,
    table: &str,
    key: &str,
    new: &Json,
) -> Result<Json, Error> {
    let stage = |mut write: RowWrite| async move {
        if let Some(stored) = store.row(&write.table, key).await? {
            return Ok((write, stored));
        }
        write.expected.insert(key.to_owned(), None);
        write.rows.insert(key.to_owned(), Some(new.clone()));
        Ok((write, new.clone()))
    };
    update(store, table, stage).await
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;
    use crate::memory::MemoryStore;

    fn number(number: u32) -> Json {
        Json::from_value(&number.into())
    }

    /// Sets a row to 0, while a rival changes it after each of the first `rivals` reads. Returns the attempts.
    async fn contend(rivals: u32) -> (Result<(), Error>, u32) {
        let (store, attempts) = (&MemoryStore::new(), &AtomicU32::new(0));
        let stage = |mut write: RowWrite| async move {
            let read = store.row(&write.table, "a").await?;
            let attempt = attempts.fetch_add(1, Ordering::Relaxed) + 1;
            if attempt <= rivals {
                let mut rival = write.clone();
                rival.rows.insert("a".to_owned(), Some(number(attempt)));
                commit(store, Write::Rows(rival)).await?;
            }
            write.expected.insert("a".to_owned(), read);
            write.rows.insert("a".to_owned(), Some(number(0)));
            Ok::<_, Error>((write, ()))
        };
        let result = update(store, "sums", stage).await;
        (result, attempts.load(Ordering::Relaxed))
    }

    #[tokio::test]
    async fn a_change_begins_again_until_its_limit() {
        assert!(matches!(contend(3).await, (Ok(()), 4)));
        let (result, attempts) = contend(u32::MAX).await;
        assert_eq!(attempts, limits::ROW_TRIES);
        assert!(matches!(result, Err(Error::Unavailable(why)) if why.contains("table sums")));
    }

    #[test]
    fn another_error_ends_a_change() {
        let failed = Conflicts::default().check::<()>(Err(Error::Fatal("gone".into())));
        assert!(matches!(failed, Err(Error::Fatal(_))));
    }

    #[tokio::test]
    async fn all_who_create_a_row_get_the_same_value() {
        let (store, values) = (MemoryStore::new(), [1, 2, 3].map(number));
        let create = |value| get_or_create(&store, "keys", "a", value);
        let (one, other) = tokio::join!(create(&values[0]), create(&values[1]));
        let later = create(&values[2]).await.unwrap();
        assert_ne!(later, values[2]);
        assert_eq!([one.unwrap(), other.unwrap()], [later.clone(), later]);
    }
}
