//! The newest plans of models, so that the same prompt is not paid for again.

use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};

use crane_core::{Json, limits};
use tokio::time::Instant;

/// Plans by a hash of all that their model was asked, oldest first.
#[derive(Debug, Default)]
pub(crate) struct PromptCache(Mutex<VecDeque<(u128, Instant, Json)>>);

impl PromptCache {
    pub(crate) fn get(&self, key: u128) -> Option<Json> {
        let plans = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (_, made, plan) = plans.iter().find(|(known, ..)| *known == key)?;
        (made.elapsed() < limits::PROMPT_CACHE_TIME).then(|| plan.clone())
    }

    /// A run of this plan has failed, so the next prompt gets a new one.
    pub(crate) fn forget(&self, plan: &Json) {
        self.0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .retain(|(.., kept)| kept != plan);
    }

    pub(crate) fn put(&self, key: u128, plan: &Json) {
        if plan.size() > limits::PROMPT_CACHE_PLAN_BYTES {
            return;
        }
        let mut plans = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        plans.retain(|(known, ..)| *known != key);
        if plans.len() == limits::PROMPT_CACHE {
            plans.pop_front();
        }
        plans.push_back((key, Instant::now(), plan.clone()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn forgets_plans_by_number_and_by_age() {
        let cache = PromptCache::default();
        for key in 0..=limits::PROMPT_CACHE {
            cache.put(key as u128, &Json::null());
        }
        assert!(cache.get(0).is_none() && cache.get(1).is_some());
        tokio::time::advance(limits::PROMPT_CACHE_TIME).await;
        assert!(cache.get(1).is_none());
    }
}
