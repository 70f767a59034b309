//! Keeps the [free names](crate::workflow::signal_name) of a workflow's signals apart from the plan and from links.
//!
//! The plan language takes only ids. So all waits for free names have the same stand-in in their forms, and their real
//! names are in their recorded targets. A run can thus wait for any number of such names.
//!
//! The buffer keeps a signal under a *key*. That of a link to one item of a loop is its place, such as `paid@page.3`, which
//! is a free name too. So the key of a name with an `@` has another `@` in front, as no place has.

use std::sync::Arc;

use crate::event::AddedEvent;
use crate::ids::Seq;
use crate::run::{LinkPlace, Run};

/// The key of the signals that are sent to this name.
pub(in crate::run) fn key_of(name: &str) -> Arc<str> {
    match name.contains('@') {
        true => format!("@{name}").into(),
        false => name.into(),
    }
}

/// The name or the place to which the signals with this key were sent.
pub(in crate::run) fn name_of_key(key: &str) -> &str {
    key.strip_prefix('@').unwrap_or(key)
}

/// The place of the waits that can take the signals with this key.
pub(super) fn place_of_key(key: &str) -> LinkPlace {
    LinkPlace::read(key).unwrap_or_else(|| LinkPlace::anywhere(name_of_key(key)))
}

/// Whether a name reads like the place of a link to one item.
fn is_like_a_place(name: &str) -> bool {
    LinkPlace::read(name).is_some_and(|place| place.item.is_some())
}

/// The key under which `signal_received` puts a signal. What reads like a place counts as one, unless `signal_named` follows.
pub(super) fn key_of_received(name: &Arc<str>) -> Arc<str> {
    match is_like_a_place(name) {
        true => name.clone(),
        false => key_of(name),
    }
}

/// The event that must follow `signal_received` for a signal that was sent to this name, if any.
pub(super) fn clarification(name: &Arc<str>) -> Option<AddedEvent> {
    is_like_a_place(name).then(|| AddedEvent::SignalNamed { name: name.clone() })
}

impl Run {
    /// Folds `signal_named`, which has the number `seq`, and is about the event before it.
    pub(in crate::run) fn fold_signal_named(&mut self, name: &str, seq: Seq) {
        let key = key_of(name);
        let received = Seq(seq.0.saturating_sub(1));
        self.facts.signals.rekey(received, name, &key);
        self.note_waits(&key);
    }
}
