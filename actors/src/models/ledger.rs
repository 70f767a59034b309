//! The ledger enforces daily spending limits for each value of a label, such as a tenant. A call first reserves the
//! cost of its estimated input and its longest output, and settles the real cost afterward. The accounts are rows that
//! all nodes of a store share.
//!
//! ```text
//!   DAY/LABEL=HASH              an account: what is spent, and what is reserved
//!   DAY/RUN/STEP/ATTEMPT        a reservation that is not settled
//! ```
//!
//! One conditional write changes a reservation and its accounts together, so it counts exactly once and
//! two nodes cannot take the same money. A reservation that a crash leaves behind stays for its day.

mod tables;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use crane_core::event::Labels;
use crane_core::model::{Completion, ModelCall, ModelFailure, TieredPrice};
use crane_core::money::Usd;
use crane_core::tool::{ErrorKind, ToolError};
use crane_core::{Json, Timestamp, limits};
use crane_store::rows::Conflicts;
use crane_store::{Error, RowQuery, RowWrite, RunStore, Table, Write};
use serde::{Deserialize, Serialize};
use serde_json::json;
use sha2::{Digest, Sha256};
use tokio::sync::Mutex;
use tokio::time::Instant;

use self::tables::Tables;
use super::outage;
use crate::ports::model::LabelBudget;
use crate::ports::tool::Origin;
use crate::support::background::background;
use crate::support::clock::Clock;
use crate::tools::entry::WaitLimit;

const DAY_MICROS: i64 = 86_400_000_000;

/// The budgets of labels.
pub(crate) struct Ledger {
    budgets: BTreeMap<String, LabelBudget>,
    tables: Tables,
    store: Arc<dyn RunStore>,
    clock: Clock,
    locks: [Mutex<()>; limits::LABEL_BUDGET_LOCKS],
    /// The day on which this node has removed old rows.
    swept: AtomicI64,
}

/// The budget of one value of a label on one day.
struct Account {
    key: String,
    /// `label=value`
    name: String,
    limit: Usd,
    lock: usize,
}

/// The row of an account. Amounts are billionths of a dollar.
#[derive(Default, Serialize, Deserialize)]
struct Balance {
    spent: u64,
    reserved: u64,
    /// Until when a reservation may still be settled, in microseconds since 1970.
    open_until: i64,
}

/// The money that one call needs from the accounts of one table.
struct Charge {
    ledger: Arc<Ledger>,
    table: Table,
    key: String,
    accounts: Vec<Account>,
    price: TieredPrice,
    amount: Usd,
}

#[derive(Clone, Copy, PartialEq)]
enum Booking {
    /// Reserves money for a request that may take this long.
    Reserve(Duration),
    Settle(Usd),
}

/// Why a reservation does not fit.
struct Shortfall {
    error: ToolError,
    /// Whether it may fit when the calls in progress are settled.
    may_pass: bool,
}

/// Money that is reserved for a call; empty if its run has no label with a budget. When it is dropped, it
/// is spent as a whole if the request was sent, and returned otherwise.
pub(crate) struct LabelReservation {
    charges: Vec<Charge>,
    cost: Usd,
}

impl Ledger {
    pub(crate) fn new(
        budgets: BTreeMap<String, LabelBudget>,
        tenant_label: Option<Arc<str>>,
        store: Arc<dyn RunStore>,
        clock: Clock,
    ) -> Arc<Self> {
        let budgeted = budgets
            .iter()
            .filter(|(_, budget)| budget.usd_per_day.is_some());
        Arc::new(Self {
            tables: Tables::new(tenant_label, budgeted.map(|(label, _)| label.as_str())),
            budgets,
            store,
            clock,
            locks: std::array::from_fn(|_| Mutex::new(())),
            swept: AtomicI64::new(0),
        })
    }

    /// The required labels that a run lacks.
    pub(crate) fn missing<'a>(&'a self, labels: &'a Labels) -> impl Iterator<Item = &'a String> {
        let required = self.budgets.iter().filter(|(_, budget)| budget.required);
        required
            .map(|(label, _)| label)
            .filter(|label| labels.get(*label).is_none_or(String::is_empty))
    }

    /// Waits until a call fits into its budgets, if only calls in progress are in its way. Writes nothing.
    pub(crate) async fn wait_for_room(
        self: &Arc<Self>,
        call: &ModelCall,
        price: Option<&TieredPrice>,
        labels: &Labels,
        limit: WaitLimit,
    ) -> Result<(), ToolError> {
        for charge in self.charges(call, price, labels, None).await? {
            let end = Instant::now() + limit.cap(limits::LABEL_BUDGET_WAIT);
            while let Some(shortfall) = charge.shortfall().await.map_err(unusable)? {
                if !shortfall.may_pass || Instant::now() >= end {
                    return Err(shortfall.error);
                }
                tokio::time::sleep(limits::LABEL_BUDGET_POLL).await;
            }
        }
        Ok(())
    }

    /// Reserves the most that a call can cost; that is durable when this returns. `None` if it does not fit.
    pub(crate) async fn reserve(
        self: &Arc<Self>,
        call: &ModelCall,
        price: Option<&TieredPrice>,
        labels: &Labels,
        origin: Option<&Origin>,
        timeout: Duration,
    ) -> Result<Option<LabelReservation>, ToolError> {
        let mut reservation = LabelReservation {
            charges: self.charges(call, price, labels, origin).await?,
            cost: Usd(0),
        };
        for place in 0..reservation.charges.len() {
            let booked = reservation.charges[place].book(Booking::Reserve(timeout));
            if booked.await?.is_some() {
                reservation.charges.truncate(place);
                reservation.settle(None).await;
                return Ok(None);
            }
        }
        Ok(Some(reservation))
    }

    /// The money that a call needs today, as one charge for each table; none if its run has no label with a budget.
    /// There are two charges only if a second label got a budget on a day whose accounts are spread over many tables.
    async fn charges(
        self: &Arc<Self>,
        call: &ModelCall,
        price: Option<&TieredPrice>,
        labels: &Labels,
        origin: Option<&Origin>,
    ) -> Result<Vec<Charge>, ToolError> {
        let day = self.clock.now().0.div_euclid(DAY_MICROS);
        let accounts = self.accounts(day, labels).await.map_err(unusable)?;
        let Some(Account { name, .. }) = accounts.values().flatten().next() else {
            return Ok(Vec::new());
        };
        let price = price.ok_or_else(|| {
            let model = &call.model;
            let message = format!("{name} has a daily budget, but model {model} has no price; set models.{model}.price");
            ToolError::new(ErrorKind::Budget, message)
        })?;
        let key = match origin {
            Some(of) => format!("{day:06}/{}/{}/{}", of.run, of.index.0, of.attempt),
            None => format!(
                "{day:06}/{:x}",
                getrandom::u64().map_err(|error| ToolError::transient(problem(error)))?
            ),
        };
        self.sweep_once(day);
        let charges = accounts.into_iter().map(|(table, accounts)| Charge {
            ledger: self.clone(),
            table,
            key: key.clone(),
            accounts,
            price: price.clone(),
            amount: price.at_most(&call.estimate),
        });
        Ok(charges.collect())
    }

    async fn accounts(
        &self,
        day: i64,
        labels: &Labels,
    ) -> Result<BTreeMap<Table, Vec<Account>>, Error> {
        let mut accounts = BTreeMap::<_, Vec<_>>::new();
        for (label, budget) in &self.budgets {
            let (Some(value), Some(limit)) = (labels.get(label), budget.usd_per_day) else {
                continue;
            };
            // A value may have characters that a key must not have.
            let hash = Sha256::digest(value);
            let table = self
                .tables
                .of(self.store.as_ref(), day, label, hash[0])
                .await?;
            accounts.entry(table).or_default().push(Account {
                key: format!("{day:06}/{label}={}", URL_SAFE_NO_PAD.encode(hash)),
                name: format!("{label}={value}"),
                limit,
                lock: usize::from(hash[0]) % self.locks.len(),
            });
        }
        Ok(accounts)
    }

    /// Starts to remove old days, once a day. Yesterday stays for calls that cross midnight.
    fn sweep_once(self: &Arc<Self>, day: i64) {
        if self.swept.fetch_max(day, Ordering::Relaxed) >= day {
            return;
        }
        let ledger = self.clone();
        background(async move {
            for table in ledger.tables.all() {
                if let Err(error) = ledger
                    .remove_before(&table, format!("{:06}", day - 1))
                    .await
                {
                    tracing::warn!(%error, "budgets of past days were not removed");
                    return ledger.swept.store(0, Ordering::Relaxed);
                }
            }
        });
    }

    async fn remove_before(&self, table: &Table, first: String) -> Result<(), Error> {
        loop {
            let page = RowQuery {
                limit: limits::WRITE_ROWS,
                ..RowQuery::shared(table.name.clone())
            };
            let rows = self.store.rows(page).await?.into_iter();
            let old: BTreeMap<_, _> = rows
                .filter(|row| row.key < first)
                .map(|row| (row.key, None))
                .collect();
            if old.is_empty() {
                return Ok(());
            }
            let write = RowWrite::new(table.clone(), old);
            crane_store::commit(self.store.as_ref(), Write::Rows(write)).await?;
        }
    }
}

impl Charge {
    /// Why the charge does not fit into its budgets at the moment, if it does not.
    async fn shortfall(&self) -> Result<Option<Shortfall>, Error> {
        let now = self.ledger.clock.now();
        for account in &self.accounts {
            let stored = self.ledger.store.row(&self.table, &account.key).await?;
            let balance = stored.as_ref().map_or_else(Balance::default, Balance::read);
            if let Some(shortfall) = account.shortfall(&balance, self.amount, now) {
                return Ok(Some(shortfall));
            }
        }
        Ok(None)
    }

    /// Writes a reservation or a settlement durably, unless it was already written or does not fit.
    async fn book(&self, booking: Booking) -> Result<Option<Shortfall>, ToolError> {
        let ordered: BTreeSet<usize> = self.accounts.iter().map(|account| account.lock).collect();
        let mut held = Vec::new();
        for lock in ordered {
            held.push(self.ledger.locks[lock].lock().await);
        }
        let (mut conflicts, mut may_be_made) = (Conflicts::default(), false);
        loop {
            let booked = self.try_book(booking, may_be_made).await;
            match conflicts.check(booked).map_err(unusable)? {
                Some(shortfall) if may_be_made || shortfall.is_none() => return Ok(shortfall),
                Some(_) | None => may_be_made = true,
            }
        }
    }

    /// Tries once to write a booking. Unless `may_be_made` is set, it does not read the reservation first, and the
    /// write fails if the booking was made before.
    async fn try_book(
        &self,
        booking: Booking,
        may_be_made: bool,
    ) -> Result<Option<Shortfall>, Error> {
        let (store, now) = (self.ledger.store.as_ref(), self.ledger.clock.now());
        let mut write = RowWrite::new(self.table.clone(), BTreeMap::new());
        let reserves = matches!(booking, Booking::Reserve(_));
        let amount = self.amount.0;
        let row = |is_there: bool| is_there.then(|| Json::from_value(&json!(amount)));
        let stored = match may_be_made {
            true => store.row(&write.table, &self.key).await?,
            false => row(!reserves),
        };
        if stored.is_some() == reserves {
            return Ok(None);
        }
        write.expected.insert(self.key.clone(), stored);
        write.rows.insert(self.key.clone(), row(reserves));
        for account in &self.accounts {
            let stored = store.row(&write.table, &account.key).await?;
            let mut balance = stored.as_ref().map_or_else(Balance::default, Balance::read);
            match booking {
                Booking::Reserve(timeout) => {
                    if let Some(shortfall) = account.shortfall(&balance, self.amount, now) {
                        return Ok(Some(shortfall));
                    }
                    balance.reserved = balance.reserved.saturating_add(amount);
                    balance.open_until = balance.open_until.max(now.after(timeout).0);
                }
                Booking::Settle(cost) => {
                    balance.reserved = balance.reserved.saturating_sub(amount);
                    balance.spent = balance.spent.saturating_add(cost.0);
                }
            }
            write.expected.insert(account.key.clone(), stored);
            write
                .rows
                .insert(account.key.clone(), Some(Json::from_value(&json!(balance))));
        }
        crane_store::commit(store, Write::Rows(write)).await?;
        Ok(None)
    }

    async fn settle(&self, cost: Usd) {
        if let Err(error) = self.book(Booking::Settle(cost)).await {
            tracing::warn!(%error, reservation = self.key, "reservation was not settled and counts as spent");
        }
    }
}

impl Balance {
    /// An unreadable row leaves nothing to spend.
    fn read(row: &Json) -> Self {
        serde_json::from_str(row.as_str()).unwrap_or(Self {
            spent: u64::MAX,
            ..Self::default()
        })
    }
}

impl Account {
    fn shortfall(&self, balance: &Balance, amount: Usd, now: Timestamp) -> Option<Shortfall> {
        let Self { name, limit, .. } = self;
        let unspent = limit.0.saturating_sub(balance.spent);
        let left = Usd(unspent.saturating_sub(balance.reserved));
        (amount > left).then(|| Shortfall {
            may_pass: amount.0 <= unspent && now.0 < balance.open_until,
            error: ToolError::over_daily_budget(name, format_args!(
                "{left} of {limit} is left, and the call may cost {amount}; retry after 00:00 UTC, or raise usd_per_day"
            )),
        })
    }
}

#[allow(
    clippy::needless_pass_by_value,
    reason = "it is the argument of map_err"
)]
fn unusable(error: Error) -> ToolError {
    outage::failure(&error, problem(&error))
}

fn problem(error: impl std::fmt::Display) -> String {
    format!("cannot update the budget of a label: {error}")
}

impl LabelReservation {
    /// Records that the request is about to be sent, so that dropping the reservation spends it.
    pub(crate) fn spend(&mut self) {
        self.cost = self.charges.first().map_or(Usd(0), |charge| charge.amount);
    }

    /// Replaces the reservation with the cost of its request; `None` if that was not sent.
    pub(crate) async fn settle(mut self, result: Option<&Result<Completion, ModelFailure>>) {
        while let Some(charge) = self.charges.last() {
            self.cost = match result {
                Some(Ok(answer)) => charge.price.of_answer(answer).unwrap_or(charge.amount),
                Some(Err(failure)) if failure.is_billed => charge.amount,
                Some(Err(_)) | None => Usd(0),
            };
            charge.settle(self.cost).await;
            self.charges.pop();
        }
    }
}

impl Drop for LabelReservation {
    fn drop(&mut self) {
        while let Some(charge) = self.charges.pop()
            && tokio::runtime::Handle::try_current().is_ok()
        {
            let cost = self.cost;
            background(async move { charge.settle(cost).await });
        }
    }
}
