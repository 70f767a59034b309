//! *Attachments*: small values, such as a result that arrives after its timeout, that any node can add to a run, even
//! after it has ended. They are removed with the run.
//!
//! An attachment is stored as a *receipt*, the saved result of a row write under its idempotency key, which lives as
//! long as its run. The receipt belongs to the table of erasure's tombstones (*marks*), so its write can require that
//! the run was not erased. PostgreSQL keeps its marks elsewhere. There, retention removes an attachment whose write
//! raced with the erasure.

use std::collections::BTreeMap;

use crane_core::{Json, RunId};

use super::MARKS;
use crate::{Error, Receipt, RowWrite, RunStore, Write, commit};

/// Stores a value with a run, unless it has one under this name; that is durable when this returns.
///
/// # Errors
/// [`Error::RowChanged`] if the run was erased, or the store fails.
pub async fn attach(
    store: &dyn RunStore,
    run: RunId,
    name: &str,
    value: Json,
) -> Result<(), Error> {
    let write = RowWrite {
        receipt: Some(Receipt {
            key: key(run, name),
            run: Some(run),
            result: value,
        }),
        expected: BTreeMap::from([(run.to_string(), None)]),
        ..RowWrite::new(MARKS.clone(), BTreeMap::new())
    };
    commit(store, Write::Rows(write)).await
}

/// The value that [`attach`] has stored.
///
/// # Errors
/// When the store fails.
pub async fn attachment(
    store: &dyn RunStore,
    run: RunId,
    name: &str,
) -> Result<Option<Json>, Error> {
    store.receipt(&MARKS, &key(run, name)).await
}

pub(super) fn key(run: RunId, name: &str) -> String {
    format!("attached/{run}/{name}")
}
