//! What the models of each tenant have cost today.
//!
//! ```text
//!   model_settled ──> unwritten, in memory ── every ten seconds, and at the stop ──> the tenant's row
//! ```
//!
//! A call causes no write of its own, so a node that is killed loses its last seconds. Budgets do not depend on this.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crane_core::tenant::Tenant;
use crane_core::{Event, Json, Record, Timestamp, limits};
use crane_store::tables::TENANT_COSTS as TABLE;
use crane_store::{Error, RowQuery, RowWrite, RunStore, Table, Write, commit};
use futures_util::{StreamExt as _, stream};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::support::background::background;

const DAY_MICROS: i64 = 86_400_000_000;

/// The use of models on one day.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DailyCost {
    /// The day in UTC, counted from 1970.
    pub day: i64,
    /// The known price, in the unit of [`crane_core::money::Usd`].
    pub cost: u64,
    /// Input and output.
    pub tokens: u64,
}

impl DailyCost {
    /// Zero usage for the day that contains this time.
    pub fn none_at(time: Timestamp) -> Self {
        Self {
            day: time.0.div_euclid(DAY_MICROS),
            ..Self::default()
        }
    }

    /// Adds the use of the same day. A later day takes the place of an earlier one.
    pub fn add(&mut self, other: Self) {
        if other.day > self.day {
            *self = other;
        } else if other.day == self.day {
            self.cost = self.cost.saturating_add(other.cost);
            self.tokens = self.tokens.saturating_add(other.tokens);
        }
    }
}

/// The row of a tenant.
#[derive(Serialize, Deserialize)]
struct CostRow {
    tenant: Tenant,
    used: DailyCost,
    /// A random nonce. Without it, the store would mistake equal sums from two nodes for a single repeated write.
    write: u64,
}

#[derive(Debug, Default)]
struct Unwritten {
    costs: BTreeMap<Tenant, DailyCost>,
    has_timer: bool,
}

/// The costs that a node has counted.
#[derive(Debug)]
pub(crate) struct Costs {
    store: Arc<dyn RunStore>,
    unwritten: Mutex<Unwritten>,
    /// Locked while costs move from memory to the store. The value is the day on which old rows were last removed.
    writing: tokio::sync::Mutex<i64>,
}

impl Costs {
    pub(super) fn new(store: Arc<dyn RunStore>) -> Arc<Self> {
        Arc::new(Self {
            store,
            unwritten: Mutex::default(),
            writing: tokio::sync::Mutex::default(),
        })
    }

    fn lock(&self) -> MutexGuard<'_, Unwritten> {
        self.unwritten
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn note(self: &Arc<Self>, records: &[Record], tenant: impl Fn() -> Tenant) {
        for record in records {
            if let Event::ModelSettled(end) = &record.event
                && let Some(usage) = end.usage
            {
                let used = DailyCost {
                    cost: end.cost_usd.map_or(0, |cost| cost.0),
                    tokens: usage.total(),
                    ..DailyCost::none_at(record.at)
                };
                self.count(tenant(), used);
            }
        }
    }

    fn count(self: &Arc<Self>, tenant: Tenant, used: DailyCost) {
        let mut unwritten = self.lock();
        unwritten.costs.entry(tenant).or_default().add(used);
        if !std::mem::replace(&mut unwritten.has_timer, true) {
            let costs = Arc::downgrade(self);
            background(async move {
                tokio::time::sleep(limits::TENANT_COSTS_FLUSH).await;
                if let Some(costs) = costs.upgrade() {
                    costs.lock().has_timer = false;
                    costs.write_all().await;
                }
            });
        }
    }

    /// Adds the costs that this node has counted to the tenants' rows. A failed write is tried again next time.
    pub(crate) async fn write_all(self: &Arc<Self>) {
        let mut swept = self.writing.lock().await;
        let costs = std::mem::take(&mut self.lock().costs);
        let Some(day) = costs.values().map(|used| used.day).max() else {
            return;
        };
        let write = |(tenant, used): (Tenant, DailyCost)| async move {
            if let Err(error) = self.write(&tenant, used).await {
                tracing::debug!(%error, "the cost of a tenant is written later");
                self.count(tenant, used);
            }
        };
        stream::iter(costs)
            .for_each_concurrent(limits::TENANT_COST_WRITES, write)
            .await;
        if *swept < day && self.remove_before(day).await.is_ok() {
            *swept = day;
        }
    }

    async fn write(&self, tenant: &Tenant, more: DailyCost) -> Result<(), Error> {
        let key = tenant.hash_text();
        let stored = self.store.row(&Table::shared(TABLE), &key).await?;
        let known = stored.as_ref().and_then(read);
        let mut row = CostRow {
            tenant: tenant.clone(),
            used: known.map(|row| row.used).unwrap_or_default(),
            write: getrandom::u64().map_err(|error| Error::Fatal(error.to_string().into()))?,
        };
        row.used.add(more);
        self.replace(key, stored, Some(Json::from_value(&json!(row))))
            .await
    }

    async fn replace(
        &self,
        key: String,
        old: Option<Json>,
        new: Option<Json>,
    ) -> Result<(), Error> {
        let mut write = RowWrite::new(Table::shared(TABLE), [(key.clone(), new)].into());
        write.expected.insert(key, old);
        commit(self.store.as_ref(), Write::Rows(write)).await
    }

    /// Removes the rows of the tenants that have used nothing since yesterday began.
    async fn remove_before(&self, today: i64) -> Result<(), Error> {
        for row in self.store.rows(RowQuery::shared(TABLE)).await? {
            if read(&row.value).is_some_and(|known| known.used.day < today - 1) {
                self.replace(row.key, Some(row.value), None).await?;
            }
        }
        Ok(())
    }

    /// The stored costs of all tenants, or of only one.
    pub(crate) async fn written(
        &self,
        only: Option<&Tenant>,
    ) -> Result<Vec<(Tenant, DailyCost)>, Error> {
        let query = RowQuery {
            prefix: only.map(Tenant::hash_text).unwrap_or_default(),
            ..RowQuery::shared(TABLE)
        };
        let rows = self.store.rows(query).await?;
        let rows = rows.iter().filter_map(|row| read(&row.value));
        Ok(rows.map(|row| (row.tenant, row.used)).collect())
    }

    /// The costs that this node has counted but not begun to write.
    pub(crate) fn unwritten(&self) -> BTreeMap<Tenant, DailyCost> {
        self.lock().costs.clone()
    }

    /// Removes all that names the tenant.
    pub(crate) async fn forget(&self, tenant: &Tenant) -> Result<(), Error> {
        let _writing = self.writing.lock().await;
        self.lock().costs.remove(tenant);
        let write = RowWrite::new(Table::shared(TABLE), [(tenant.hash_text(), None)].into());
        commit(self.store.as_ref(), Write::Rows(write)).await
    }
}

fn read(row: &Json) -> Option<CostRow> {
    serde_json::from_str(row.as_str()).ok()
}

#[cfg(test)]
mod tests {
    use crane_store::memory::MemoryStore;

    use super::*;

    fn used(day: i64, cost: u64) -> DailyCost {
        DailyCost {
            day,
            cost,
            tokens: 2 * cost,
        }
    }

    #[tokio::test]
    async fn adds_up_what_nodes_write_at_once_and_begins_each_day_anew() {
        let store = Arc::new(MemoryStore::new());
        let [here, there] = [(); 2].map(|()| Costs::new(store.clone()));
        let (acme, idle) = (Tenant::new("acme"), Tenant::default());
        here.count(idle.clone(), used(7, 1));
        here.count(acme.clone(), used(7, 5));
        there.count(acme.clone(), used(7, 5));
        // The loser of a race writes in its next turn.
        for _ in 0..2 {
            tokio::join!(here.write_all(), there.write_all());
        }
        assert!(here.unwritten().is_empty() && there.unwritten().is_empty());
        let written = here.written(Some(&acme)).await.unwrap();
        assert_eq!(written, [(acme.clone(), used(7, 10))]);
        assert_eq!(here.written(None).await.unwrap().len(), 2);

        there.count(acme.clone(), used(9, 3));
        there.write_all().await;
        here.count(acme.clone(), used(8, 100));
        here.write_all().await;
        assert_eq!(
            here.written(None).await.unwrap(),
            [(acme.clone(), used(9, 3))]
        );
        here.forget(&acme).await.unwrap();
        assert_eq!(here.written(None).await.unwrap(), []);
    }
}
