//! Caps: their settings, the protocol step by step, and a simulated cluster with faults.

mod protocol;
mod settings;
mod simulation;
mod world;

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::{Value, json};

use super::*;
use crate::tenant::Tenant;

/// The time after so many milliseconds.
fn at(millis: i64) -> Timestamp {
    Timestamp(millis * 1_000)
}

/// The caps of an object with the limits of each. What they are on does not matter to an owner.
fn rules(caps: &Value, is_inherited: bool) -> BTreeMap<Arc<str>, Rule> {
    let caps = caps.as_object().unwrap().iter().map(|(name, limits)| {
        let mut document = limits.clone();
        document["on"] = json!(["model:*"]);
        let cap = Arc::new(Cap {
            settings: Settings::read(&document).unwrap(),
            created_at: at(0),
            updated_at: at(0),
        });
        (name.as_str().into(), Rule { cap, is_inherited })
    });
    caps.collect()
}

fn subject(tenant: &str, caps: &[&str]) -> Subject {
    Subject {
        resource: caps.concat().into(),
        tenant: Tenant::new(tenant),
        caps: caps.iter().map(|cap| (*cap).into()).collect(),
    }
}
