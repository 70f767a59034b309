//! Stores, lists and deletes *caps*, the cluster-wide limits on rate, tokens and parallel calls.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crane_core::cap::{Cap, Resource, Settings, Stalled};
use crane_core::{Timestamp, limits};

use super::{ReadError, Runtime};
use crate::admission::caps::Caps;

impl Runtime {
    /// This node's part in the caps.
    pub fn caps(&self) -> &Caps {
        &self.services.caps
    }

    /// The steps and workflow functions of this node that hold slots under caps while their nested calls wait.
    pub fn stalled_callers(&self) -> Vec<Stalled> {
        self.services.tasks.lock().stalls().into_values().collect()
    }

    /// All caps as they are stored, by name.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn stored_caps(&self) -> Result<Arc<BTreeMap<Arc<str>, Arc<Cap>>>, ReadError> {
        self.caps().refresh().await?;
        Ok(self.caps().rows().current())
    }

    /// Stores a cap in place of the one with this name. It holds on this node when this returns. Returns the cap and
    /// whether it is new, or `None` if there are [`limits::CAPS`] others.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn put_cap(
        &self,
        name: &str,
        settings: &Settings,
    ) -> Result<Option<(Cap, bool)>, ReadError> {
        let is_full = self.stored_caps().await?.len() >= limits::CAPS;
        let (now, mut is_new) = (self.services.clock.now(), false);
        let put = self.caps().rows().update(name, |old| {
            is_new = old.is_none();
            match old {
                None if is_full => Err(()),
                Some(old) if old.settings == *settings => Ok(Some(old.clone())),
                _ => Ok(Some(Cap {
                    settings: settings.clone(),
                    created_at: old.map_or(now, |old| old.created_at),
                    updated_at: old.map_or(now, |old| now.max(Timestamp(old.updated_at.0 + 1))),
                })),
            }
        });
        let put = put.await?.ok().flatten();
        Ok(put.map(|cap| (cap, is_new)))
    }

    /// Deletes a cap, and lets the calls that wait for it go. Returns whether there was one.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn delete_cap(&self, name: &str) -> Result<bool, ReadError> {
        let rows = self.caps().rows();
        let deleted = rows.update(name, |old| old.map(|_| None).ok_or(()));
        Ok(deleted.await?.is_ok())
    }

    /// For each cap on a declared tool whose lease is longer than `lease`, the longest such lease.
    pub fn longer_leases_of_caps(&self, lease: Duration) -> BTreeMap<Arc<str>, Duration> {
        if self.caps().is_empty() {
            return BTreeMap::new();
        }
        let mut tools = self.task_service().catalog();
        tools.retain(|tool| tool.definition.lease > lease);
        let caps = self.caps().rows().current();
        let leases = caps.iter().filter_map(|(name, cap)| {
            let capped = tools.iter().filter(|tool| {
                let (name, endpoint) = (tool.name.as_str(), None);
                cap.settings.applies(Resource::Call { name, endpoint })
            });
            let longest = capped.map(|tool| tool.definition.lease).max()?;
            Some((name.clone(), longest))
        });
        leases.collect()
    }
}
