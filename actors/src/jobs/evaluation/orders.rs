//! Caches the *orders* (checked requests) of the evaluations that a node is working on. An order lists all cases, so it
//! is too large to be part of each step's input, or to be parsed by each step.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use crane_core::RunId;
use crane_core::evaluation::Order;
use crane_core::event::Accepted;
use serde::Deserialize;
use serde_json::Value;

use crate::support::error::ReadError;
use crate::support::services::Services;

/// The input of the run of an evaluation.
#[derive(Deserialize)]
pub(crate) struct StoredInput {
    pub(crate) request: Value,
    pub(crate) order: Order,
}

impl StoredInput {
    pub(crate) async fn read(services: &Services, accepted: &Accepted) -> Result<Self, ReadError> {
        let input = services.payloads.whole(&accepted.input).await?;
        serde_json::from_str(input.as_str())
            .map_err(|error| ReadError::Damaged(format!("the order of an evaluation: {error}")))
    }
}

/// Each order stays for as long as a step uses it.
#[derive(Debug, Default)]
pub(crate) struct Orders(Mutex<HashMap<RunId, Weak<Order>>>);

impl Orders {
    pub(super) async fn of(
        &self,
        services: &Services,
        id: RunId,
        accepted: &Accepted,
    ) -> Result<Arc<Order>, ReadError> {
        if let Some(order) = self.lock().get(&id).and_then(Weak::upgrade) {
            return Ok(order);
        }
        let order = Arc::new(StoredInput::read(services, accepted).await?.order);
        let mut orders = self.lock();
        orders.retain(|_, order| order.strong_count() > 0);
        orders.insert(id, Arc::downgrade(&order));
        Ok(order)
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<RunId, Weak<Order>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
