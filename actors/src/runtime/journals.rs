//! Copies an ended run with its children from one store into another, so that it can be replayed there.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use crane_core::payload::{Fragment, Payload, PayloadHash, fragments};
use crane_core::run::view::Lineage;
use crane_core::{Event, Json, Record, Run, RunId, limits};
use crane_store::{Append, Encoded, Filter, Write, codec, pages};
use futures_util::TryStreamExt as _;
use serde::{Deserialize, Serialize};

use super::{ReadError, Runtime};

/// The first byte of an exported journal.
const FORMAT: u8 = 1;

/// The stored events and payloads of a run and its children.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Journal {
    /// Each run, with the number of its events and their bytes in base64. The first one is the parent of the others.
    runs: Vec<(RunId, u32, String)>,
    /// The JSON text of each payload.
    payloads: Vec<String>,
}

/// Why a journal cannot be exported or imported.
#[derive(Debug, thiserror::Error)]
pub enum JournalError {
    /// It is larger than [`limits::EXPORTED_CASE_BYTES`].
    #[error(
        "the run is larger than the {} bytes that a case may have",
        limits::EXPORTED_CASE_BYTES
    )]
    TooLarge,
    /// The text is not as it was exported.
    #[error("the journal is damaged; export the run again")]
    Damaged,
    /// A later version has exported it.
    #[error("the journal has format {0}, which this version of Crane cannot read")]
    Format(u8),
    /// The store failed, or the events cannot be read.
    #[error(transparent)]
    Read(#[from] ReadError),
}

impl From<crane_store::Error> for JournalError {
    fn from(error: crane_store::Error) -> Self {
        Self::Read(error.into())
    }
}

impl Journal {
    /// Encodes the journal as one base64 string of its format number, its hash and its JSON.
    pub fn encode(&self) -> String {
        let body = serde_json::to_vec(self).unwrap_or_default();
        STANDARD.encode([&[FORMAT][..], &PayloadHash::of(&body).0, &body].concat())
    }

    /// Reads what [`Journal::encode`] has written.
    ///
    /// # Errors
    /// The text is damaged, or of a later format.
    pub fn decode(text: &str) -> Result<Self, JournalError> {
        let bytes = STANDARD.decode(text).map_err(|_| JournalError::Damaged)?;
        let (format, rest) = bytes.split_first().ok_or(JournalError::Damaged)?;
        let (hash, body) = rest.split_first_chunk().ok_or(JournalError::Damaged)?;
        match *format {
            _ if PayloadHash::of(body).0 != *hash => Err(JournalError::Damaged),
            FORMAT => serde_json::from_slice(body).map_err(|_| JournalError::Damaged),
            later => Err(JournalError::Format(later)),
        }
    }

    /// All its text, in which the names of the tools that its runs use can be found.
    pub fn text(&self) -> String {
        let events = self.runs.iter().map(|(_, _, events)| {
            String::from_utf8_lossy(&STANDARD.decode(events).unwrap_or_default()).into_owned()
        });
        events.chain(self.payloads.iter().cloned()).collect()
    }
}

/// The hash and the size of each payload that these events name.
fn named_payloads(records: &[Record]) -> BTreeMap<[u8; 32], usize> {
    let values = records.iter().filter_map(|record| record.event.value());
    let stored = values.flat_map(fragments).filter_map(|part| match part {
        Fragment::Stored(payload) => Some((payload.hash.0, payload.bytes)),
        Fragment::Text(_) => None,
    });
    stored.collect()
}

impl Runtime {
    /// The journal of a run and its children; it has no runs if there is no such run.
    ///
    /// # Errors
    /// It is too large, or cannot be read.
    pub async fn export_journal(&self, id: RunId) -> Result<Journal, JournalError> {
        let store = &self.services.store;
        let (mut journal, mut named, mut bytes) = (Journal::default(), BTreeMap::new(), 0);
        let (mut unread, mut counted) = (vec![id], BTreeSet::new());
        while let Some(id) = unread.pop() {
            let Some(image) = store.load(id).await? else {
                continue;
            };
            bytes += image.events.bytes.len();
            let mut records = codec::decode(&image.events)?;
            let run = self.services.fold_records(id, &records);
            let run = run.map_err(ReadError::from)?;
            for (hash, size) in named_payloads(&records) {
                bytes += usize::from(counted.insert(hash)) * size;
            }
            if bytes > limits::EXPORTED_CASE_BYTES {
                return Err(JournalError::TooLarge);
            }
            for record in &mut records {
                self.hide_credentials(&mut record.event, &run).await?;
            }
            named.extend(named_payloads(&records));
            let Encoded { count, bytes } = codec::encode(&records);
            journal.runs.push((id, count, STANDARD.encode(bytes)));
            unread.extend(self.children_of(id).await?);
        }
        for (hash, size) in named {
            let text = store.payload(PayloadHash(hash), 0..size).await?;
            let text = text.and_then(|bytes| String::from_utf8(bytes).ok());
            let missing = || ReadError::Damaged(format!("a payload of run {id} is missing"));
            journal.payloads.push(text.ok_or_else(missing)?);
        }
        Ok(journal)
    }

    /// Hides the credentials in an event, which a replay does not need because it calls no tool. A value that contained
    /// any is then inline, and no longer a payload.
    async fn hide_credentials(&self, event: &mut Event, run: &Run) -> Result<(), ReadError> {
        let mut whole = event.clone();
        if let Some(value) = whole.value_mut() {
            *value = self.payloads().whole(value).await?;
        }
        if let Cow::Owned(hidden) = whole.without_credentials(run.id, run.plan.as_deref()) {
            *event = hidden;
        }
        Ok(())
    }

    async fn children_of(&self, parent: RunId) -> Result<Vec<RunId>, crane_store::Error> {
        let filter = Filter {
            lineage: Lineage::ChildrenOf(parent),
            ..Filter::default()
        };
        let list = |page| self.services.store.list(filter.clone(), page);
        let (mut pages, mut children) = (pages(None, limits::BULK_PAGE, list), Vec::new());
        while let Some(listed) = pages.try_next().await? {
            children.extend(listed.runs.iter().map(|(id, _)| *id));
        }
        Ok(children)
    }

    /// Stores the journal's runs that this node does not have yet, and returns the id of the first. The node must not
    /// be part of a cluster.
    ///
    /// # Errors
    /// The journal is damaged, or the store fails.
    pub async fn import_journal(&self, journal: Journal) -> Result<RunId, JournalError> {
        let store = self.services.store.as_ref();
        let first = journal.runs.first().ok_or(JournalError::Damaged)?.0;
        let mut payloads = BTreeMap::new();
        for text in journal.payloads {
            serde_json::from_str::<serde::de::IgnoredAny>(&text)
                .map_err(|_| JournalError::Damaged)?;
            let payload = Payload::of(Json::from_string(text));
            payloads.insert(payload.hash.0, payload);
        }
        for (id, count, events) in journal.runs {
            if store.summary(id).await?.is_some() {
                continue;
            }
            let bytes = STANDARD.decode(events).map_err(|_| JournalError::Damaged)?;
            let records = codec::decode(&Encoded { count, bytes })?;
            let run = self.services.fold_records(id, &records);
            let run = run.map_err(ReadError::from)?;
            let fence = self.services.terms.fence(id.shard());
            let fence = fence.ok_or(ReadError::NotOwner(id.shard()))?;
            let named = named_payloads(&records).into_keys();
            let named: Option<_> = named.map(|hash| payloads.get(&hash).cloned()).collect();
            let append = Append {
                payloads: named.ok_or(JournalError::Damaged)?,
                ..Append::new(fence.epoch, &run, &records)
            };
            crane_store::commit(store, Write::Append(append)).await?;
        }
        Ok(first)
    }
}
