//! Chooses the table for each account of the ledger, which tracks daily budgets by label.
//!
//! PostgreSQL locks a table from a write until its commit, so nodes that book in one table take turns. If the tenant
//! label is the only one with a budget, its accounts are therefore spread over many tables. All nodes must agree on
//! that for a whole day, so the first to need it records the day's choice in the row `DAY/=spread` of the main table.
//! A day that began without that row is not spread.

use std::sync::Arc;

use crane_core::Json;
use crane_store::tables::BUDGETS;
use crane_store::{Error, RowQuery, RunStore, Table, rows};
use serde_json::json;
use tokio::sync::Mutex;

/// The number of tables on a day whose accounts are spread. Stored accounts depend on this number.
const SPREAD: u8 = 64;

/// The tables of a ledger.
pub(super) struct Tables {
    tenant_label: Option<Arc<str>>,
    /// Whether this node would spread a new day.
    would_spread: bool,
    /// The last day that was asked for, and its choice.
    known: Mutex<Option<(i64, bool)>>,
}

impl Tables {
    pub(super) fn new<'a>(
        tenant_label: Option<Arc<str>>,
        budgeted: impl Iterator<Item = &'a str>,
    ) -> Self {
        Self {
            would_spread: budgeted.eq(tenant_label.as_deref()),
            tenant_label,
            known: Mutex::default(),
        }
    }

    /// The table of an account of `label`, whose value has a hash that begins with `byte`.
    pub(super) async fn of(
        &self,
        store: &dyn RunStore,
        day: i64,
        label: &str,
        byte: u8,
    ) -> Result<Table, Error> {
        if self.tenant_label.as_deref() != Some(label) {
            return Ok(Table::shared(BUDGETS));
        }
        let mut known = self.known.lock().await;
        let is_spread = match *known {
            Some((of, is_spread)) if of == day => is_spread,
            _ => known.insert((day, self.choice(store, day).await?)).1,
        };
        Ok(match is_spread {
            true => part(byte % SPREAD),
            false => Table::shared(BUDGETS),
        })
    }

    /// All tables that may have rows.
    pub(super) fn all(&self) -> impl Iterator<Item = Table> + use<> {
        let parts = self.tenant_label.as_ref().map_or(0, |_| SPREAD);
        (0..parts).map(part).chain([Table::shared(BUDGETS)])
    }

    async fn choice(&self, store: &dyn RunStore, day: i64) -> Result<bool, Error> {
        let key = format!("{day:06}/=spread");
        let today = RowQuery::page(BUDGETS, &format!("{day:06}/"), None, 1);
        let spreads = self.would_spread && store.rows(today).await?.is_empty();
        let row = Json::from_value(&json!(spreads));
        let stored = rows::get_or_create(store, BUDGETS, &key, &row).await?;
        Ok(stored.as_str() == "true")
    }
}

fn part(number: u8) -> Table {
    Table::shared(format!("{BUDGETS}.{number:02}"))
}
