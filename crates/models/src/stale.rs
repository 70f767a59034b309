//! Removes *stale* reasoning from requests: earlier reasoning blocks that the provider refuses to accept back. Claude
//! binds each block to everything before it, so a block goes stale when instructions or tools change, or results are
//! shortened. OpenAI and Google bind theirs to the account.
//!
//! ```text
//!   body ── without the marked reasoning ──> 400 for stale reasoning ── its blocks are marked; the caller asks again
//! ```
//!
//! A *mark* is the hash of a refused block and everything before it. So later turns are not refused again and keep
//! their new reasoning, and another conversation with the same block after a different beginning keeps it too. Only the
//! sent request changes: the record has all blocks, and a node that has forgotten a mark learns it from one more
//! refusal.

mod blocks;

use std::collections::{HashSet, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};

use crane_core::limits;
use serde_json::Value;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::failure::Words;
use crate::provider::Wire;
use crate::wire::draft::list;

/// A refusal is about stale reasoning if, for one of these rows, it contains a phrase from each list.
const SIGNS: &[&[&[&str]]] = &[
    &[&["bound to a different conversation"]],
    &[&["`signature` in `thinking`", "`data` in `redacted_thinking`"]],
    &[&["thinking.signature", "must contain thinking"]],
    // Crane masks secrets in reasoning too, which modifies it.
    &[&["thinking"], &["cannot be modified"]],
    &[&["invalid_encrypted_content"]],
    &[&["encrypted content"], &["could not be"]],
    &[&["corrupted thought signature", "invalid thought signature"]],
    &[&["thought signature is not valid"]],
];
/// The members of a body that stand before its messages.
const HEAD: [&str; 5] = [
    "system",
    "instructions",
    "systemInstruction",
    "system_instruction",
    "tools",
];

/// The reasoning that one model has refused since its node started.
#[derive(Debug, Default)]
pub(crate) struct StaleReasoning(Mutex<Marks>);

/// The marks of refused blocks, and of the openings of their conversations.
#[derive(Debug, Default)]
struct Marks {
    all: HashSet<u64>,
    /// The oldest first.
    order: VecDeque<u64>,
    refusals: u64,
}

impl StaleReasoning {
    fn marks(&self) -> MutexGuard<'_, Marks> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// From how many refusals it has learned.
    pub(crate) fn refusals(&self) -> u64 {
        self.marks().refusals
    }

    /// A cheap check of whether a conversation with this beginning has had stale reasoning, so that the rest is worth
    /// scanning. `earlier` is the JSON of messages that precede those in the body.
    pub(crate) fn concerns(&self, wire: Wire, body: &Value, earlier: Option<&[u8]>) -> bool {
        if self.refusals() == 0 {
            return false;
        }
        let first = earlier.and_then(|json| {
            let mut messages = serde_json::Deserializer::from_slice(json).into_iter::<Value>();
            messages.next()?.ok()
        });
        let first = first.as_ref().unwrap_or(&body[blocks::messages(wire)][0]);
        let opening = blocks::hash(head(body), first);
        self.marks().all.contains(&opening)
    }

    /// Removes the marked reasoning from a body.
    pub(crate) fn leave_out(&self, wire: Wire, body: &mut Value) {
        let mut found = marks_of(wire, body);
        let marks = self.marks();
        found.retain(|(_, mark)| marks.all.contains(mark));
        drop(marks);
        let places = found.into_iter().map(|(place, _)| place);
        blocks::remove(wire, body, &places.collect());
    }

    /// Marks the reasoning in a body that was refused for it, and returns whether it has any.
    pub(crate) fn learn(&self, wire: Wire, sent: &Value, refusal: &Words) -> bool {
        // This caller has asked for the error.
        let insists = sent["thinking"]["block_binding"]["prefix_mismatch_behavior"] == "error";
        if insists {
            return false;
        }
        let mut found = marks_of(wire, sent);
        // The blocks before the one that Anthropic names are still good.
        let named = refusal.number_after("messages.");
        if let Some(first) = named.filter(|_| wire == Wire::Anthropic)
            && found.iter().any(|(place, _)| *place == first)
        {
            found.retain(|(place, _)| *place >= first);
        }
        if found.is_empty() {
            return false;
        }
        let opening = blocks::hash(head(sent), &sent[blocks::messages(wire)][0]);
        let mut marks = self.marks();
        marks.refusals += 1;
        for mark in found.into_iter().map(|(_, mark)| mark).chain([opening]) {
            marks.add(mark);
        }
        true
    }

    /// Whether a refusal is about stale reasoning.
    pub(crate) fn is_cause_of(refusal: &Words) -> bool {
        SIGNS.iter().any(|signs| refusal.have(signs))
    }
}

impl Marks {
    fn add(&mut self, mark: u64) {
        if self.all.insert(mark) {
            self.order.push_back(mark);
        }
        if self.order.len() > limits::MODEL_STALE_BLOCKS
            && let Some(oldest) = self.order.pop_front()
        {
            self.all.remove(&oldest);
        }
    }
}

fn head(body: &Value) -> u64 {
    (HEAD.into_iter()).fold(0, |hash, name| blocks::hash(hash, &body[name]))
}

/// The place and the mark of each message with reasoning.
fn marks_of(wire: Wire, body: &Value) -> Vec<(usize, u64)> {
    let (mut before, mut marks) = (head(body), Vec::new());
    for (place, message) in list(&body[blocks::messages(wire)]).iter().enumerate() {
        let signed = blocks::signed(wire, message);
        if !signed.is_empty() {
            let add = |hash, value: &Value| xxh3_64_with_seed(value.to_string().as_bytes(), hash);
            let mark = signed.into_iter().chain([&body["model"]]).fold(before, add);
            marks.push((place, mark));
        }
        before = blocks::hash(before, message);
    }
    marks
}
