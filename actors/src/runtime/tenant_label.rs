//! Records and checks the label whose values are a store's tenants. It never changes, since another label would give
//! the store's runs, keys and files to other tenants.

use crane_core::Json;
use crane_store::tables::TENANT_LABEL;
use crane_store::{RunStore, Table, rows};
use serde_json::json;

use crate::node::error::StartError;

/// The key of the only row.
const KEY: &str = "label";

/// Records the label in a store that has none, and refuses a store that has another one.
pub(super) async fn agree(store: &dyn RunStore, label: Option<&str>) -> Result<(), StartError> {
    let stored = match label.map(|label| Json::from_value(&json!(label))) {
        Some(own) => Some(rows::get_or_create(store, TENANT_LABEL, KEY, &own).await?),
        None => store.row(&Table::shared(TENANT_LABEL), KEY).await?,
    };
    let stored = stored.map(|row| row.to_value());
    match stored.as_ref().and_then(|row| row.as_str()) {
        Some(stored) if Some(stored) != label => Err(StartError::TenantLabel {
            stored: stored.to_owned(),
            configured: label.map(str::to_owned),
        }),
        Some(_) | None => Ok(()),
    }
}
