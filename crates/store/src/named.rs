//! Helpers that the integrity checks of all stores share. They collect the payloads that events refer to (*name*), and
//! report those that are missing or damaged.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use crane_core::payload::PayloadHash;
use crane_core::{Event, Json, RunId};

use crate::Error;
use crate::embedded::{Finding, Report};

/// The payloads that events name, each with its bytes, by run.
#[derive(Default)]
pub(crate) struct NamedPayloads(pub(crate) HashMap<RunId, BTreeSet<(PayloadHash, usize)>>);

/// A payload that events name.
pub(crate) struct NamedPayload {
    pub(crate) hash: PayloadHash,
    pub(crate) bytes: usize,
    runs: BTreeSet<RunId>,
}

impl NamedPayloads {
    /// Notes the payload that an event names, if any.
    pub(crate) fn note(&mut self, run: RunId, event: &Event) {
        if let Some(payload) = event.value().and_then(Json::reference) {
            self.0
                .entry(run)
                .or_default()
                .insert((payload.hash, payload.bytes));
        }
    }

    /// Merges these collections, and returns each payload once.
    pub(crate) fn distinct<const N: usize>(places: [Self; N]) -> Vec<NamedPayload> {
        let mut all: BTreeMap<_, BTreeSet<RunId>> = BTreeMap::new();
        for (run, payloads) in places.into_iter().flat_map(|place| place.0) {
            for payload in payloads {
                all.entry(payload).or_default().insert(run);
            }
        }
        all.into_iter()
            .map(|((hash, bytes), runs)| NamedPayload { hash, bytes, runs })
            .collect()
    }
}

impl NamedPayload {
    /// Counts the payload, and adds a finding for each run that cannot rely on what was `read` from `place`.
    ///
    /// # Errors
    /// The error in `read`, unless it reports damage.
    pub(crate) fn check(
        &self,
        place: &str,
        read: Result<Option<Vec<u8>>, Error>,
        has_reference: impl Fn(RunId) -> bool,
        report: &mut Report,
    ) -> Result<(), Error> {
        report.payloads += 1;
        report.payload_bytes += self.bytes as u64;
        let (offset, damage) = match read {
            Ok(Some(text)) if text.len() == self.bytes && PayloadHash::of(&text) == self.hash => {
                (None, None)
            }
            Ok(Some(_)) => (
                None,
                Some("is damaged: its hash or size differs".to_owned()),
            ),
            Ok(None) => (None, Some("is missing".to_owned())),
            Err(Error::Corrupt { offset, detail, .. }) => {
                (Some(offset), Some(format!("is damaged: {detail}")))
            }
            Err(error) => return Err(error),
        };
        for run in &self.runs {
            let problem = match &damage {
                Some(damage) => damage,
                None if has_reference(*run) => continue,
                None => "has no reference of this run, and may be removed before it",
            };
            report.findings.push(Finding {
                file: place.to_owned(),
                offset,
                run: Some(*run),
                detail: format!("payload {} {problem}", self.hash),
            });
        }
        Ok(())
    }
}
