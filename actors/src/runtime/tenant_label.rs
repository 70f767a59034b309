//! The tenant label of a store. Another one would give its runs, keys and files to other tenants, so it never changes.

use crane_core::Json;
use crane_store::{Error, RowWrite, RunStore, Table, Write, commit};
use serde_json::json;

use crate::node::error::StartError;

/// The shared table with the label, and the key of its only row.
const TABLE: &str = "crane.tenant-label.1";
const KEY: &str = "label";

/// Records the label in a store that has none, and refuses a store that has another one.
pub(super) async fn agree(store: &dyn RunStore, label: Option<&str>) -> Result<(), StartError> {
    let table = Table::shared(TABLE);
    let own = label.map(|label| Json::from_value(&json!(label)));
    let mut stored = store.row(&table, KEY).await?;
    if stored.is_none() && own.is_some() {
        let mut write = RowWrite::new(table.clone(), [(KEY.to_owned(), own.clone())].into());
        write.expected.insert(KEY.to_owned(), None);
        stored = match commit(store, Write::Rows(write)).await {
            Ok(()) => return Ok(()),
            Err(Error::RowChanged { .. }) => store.row(&table, KEY).await?,
            Err(error) => return Err(error.into()),
        };
    }
    let stored = stored.map(|row| row.to_value());
    match stored.as_ref().and_then(|row| row.as_str()) {
        Some(stored) if Some(stored) != label => Err(StartError::TenantLabel {
            stored: stored.to_owned(),
            configured: label.map(str::to_owned),
        }),
        Some(_) | None => Ok(()),
    }
}
