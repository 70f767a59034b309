//! Which programs are known to ask another model when one fails.
//!
//! A request waits while its model's breaker is open, which carries most programs through an outage. But a program with a
//! fallback needs the error, and nothing in its request says so. So the node remembers what the runs of each program did
//! after the failures that opened the breaker.

use std::collections::HashSet;
use std::sync::{Arc, Mutex, PoisonError};

use crane_core::limits;
use crane_core::run::{Effect, Run};

/// The name of a plan or a workflow, and the entry of a model.
type Program = (Option<Arc<str>>, Arc<str>);

/// The programs that have replaced a model by another one.
#[derive(Debug, Default)]
pub(crate) struct Fallbacks(Mutex<HashSet<Program>>);

impl Fallbacks {
    /// After a turn, notes the fallbacks that the run took, and marks the proxied calls that are known to have one.
    pub(crate) fn follow(&self, run: &mut Run, effects: &mut [Effect]) {
        let replaced = run.take_replaced_models();
        let calls = effects.iter_mut().filter_map(|effect| match effect {
            Effect::StartStep(start) if start.proxied.is_some() => start.model.as_deref_mut(),
            _ => None,
        });
        let mut calls = calls.peekable();
        if replaced.is_empty() && calls.peek().is_none() {
            return;
        }
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if known.len() >= limits::PROXY_KNOWN_FALLBACKS {
            known.clear();
        }
        let program = |model| (run.plan_name().cloned(), model);
        known.extend(replaced.into_iter().map(program));
        for call in calls {
            call.has_fallback = known.contains(&program(call.model.clone()));
        }
    }
}
