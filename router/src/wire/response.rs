//! Answers.

use bytes::Bytes;
use crane_core::{NodeName, RunId, RunStatus, Seq, Timestamp};
use serde::Serialize;

use super::{NotUnderstood, VERSION, versioned};
use crate::protocol::{Events, Found, Listing, Outline, RenderedRun, Response};

mod code {
    pub(super) const RUN: u8 = 0;
    pub(super) const EVENTS: u8 = 1;
    pub(super) const NOT_FOUND: u8 = 2;
    pub(super) const REFUSED: u8 = 3;
    pub(super) const LISTED: u8 = 4;
    pub(super) const LOCAL: u8 = 5;
    pub(super) const PROMISED: u8 = 6;
    pub(super) const TAKEN: u8 = 7;
}

/// An answer about a run.
pub(crate) fn encode_response(response: &Response) -> Vec<u8> {
    match response {
        Response::Run(rendered) => {
            let mut bytes = Vec::with_capacity(4 + rendered.text.len());
            let created = u8::from(rendered.created);
            bytes.extend([VERSION, code::RUN, number(rendered.status), created]);
            bytes.extend_from_slice(&rendered.text);
            bytes
        }
        Response::Events(events) => {
            let mut bytes = Vec::with_capacity(12 + events.bytes.len());
            let cursor = events
                .text
                .as_ref()
                .and_then(|cursor| serde_json::to_vec(cursor).ok());
            let flags = u8::from(events.ended)
                | u8::from(events.more) << 1
                | u8::from(cursor.is_some()) << 2;
            bytes.extend([VERSION, code::EVENTS, flags]);
            bytes.extend(events.seen.0.to_be_bytes());
            if let Some(cursor) = cursor {
                bytes.extend(cursor);
                bytes.push(b'\n');
            }
            bytes.extend_from_slice(&events.bytes);
            bytes
        }
        Response::NotFound => vec![VERSION, code::NOT_FOUND],
        Response::Refused(error) => with_json(code::REFUSED, error),
    }
}

/// An answer about a run.
pub(crate) fn decode_response(bytes: Vec<u8>) -> Result<Response, NotUnderstood> {
    let bytes = Bytes::from(bytes);
    let mut rest = Reader(versioned(&bytes)?);
    match rest.byte()? {
        code::RUN => {
            let status = status(rest.byte()?)?;
            let created = rest.byte()? != 0;
            Ok(Response::Run(RenderedRun {
                status,
                created,
                text: bytes.slice_ref(rest.0),
            }))
        }
        code::EVENTS => {
            let flags = rest.byte()?;
            Ok(Response::Events(Events {
                ended: flags & 1 != 0,
                more: flags & 2 != 0,
                seen: Seq(u64::from_be_bytes(rest.take()?)),
                text: (flags & 4 != 0).then(|| json(rest.line()?)).transpose()?,
                bytes: bytes.slice_ref(rest.0),
            }))
        }
        code::NOT_FOUND => Ok(Response::NotFound),
        code::REFUSED => Ok(Response::Refused(json(rest.0)?)),
        other => Err(unknown(other)),
    }
}

fn number(status: RunStatus) -> u8 {
    let place = RunStatus::ALL.iter().position(|known| *known == status);
    let number = place.and_then(|place| u8::try_from(place).ok());
    number.unwrap_or(u8::MAX)
}

fn status(number: u8) -> Result<RunStatus, NotUnderstood> {
    let status = RunStatus::ALL.get(usize::from(number)).copied();
    status.ok_or_else(|| NotUnderstood::new("a status is not known"))
}

/// Bytes of a listed run.
const LISTED_RUN: usize = 16 + 1 + 8 + 8 + 1 + 8;

/// A page of the runs of a node.
pub(crate) fn encode_listing(listed: &Listing) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(10 + LISTED_RUN * listed.runs.len());
    bytes.extend([VERSION, code::LISTED]);
    bytes.extend((listed.total as u64).to_be_bytes());
    for (run, outline) in &listed.runs {
        bytes.extend(run.to_bytes());
        bytes.push(number(outline.status));
        bytes.extend(outline.seq.0.to_be_bytes());
        bytes.extend(outline.created_at.0.to_be_bytes());
        bytes.push(u8::from(outline.completed_at.is_some()));
        bytes.extend(outline.completed_at.unwrap_or_default().0.to_be_bytes());
    }
    bytes
}

/// A page of the runs of a node.
pub(crate) fn decode_listing(bytes: &[u8]) -> Result<Listing, NotUnderstood> {
    let mut rest = Reader(versioned(bytes)?);
    match rest.byte()? {
        code::LISTED => {}
        other => return Err(unknown(other)),
    }
    let total = u64::from_be_bytes(rest.take()?);
    let mut runs = Vec::with_capacity(rest.0.len() / LISTED_RUN);
    while !rest.0.is_empty() {
        let run = RunId::from_bytes(rest.take()?);
        let status = status(rest.byte()?)?;
        let seq = Seq(u64::from_be_bytes(rest.take()?));
        let created_at = Timestamp(i64::from_be_bytes(rest.take()?));
        let has_ended = rest.byte()? != 0;
        let completed_at = Timestamp(i64::from_be_bytes(rest.take()?));
        let outline = Outline {
            status,
            seq,
            created_at,
            completed_at: has_ended.then_some(completed_at),
        };
        runs.push((run, outline));
    }
    let total = usize::try_from(total).unwrap_or(usize::MAX);
    Ok(Listing { total, runs })
}

/// What came of looking for the run of a key.
pub(crate) fn encode_found(found: &Found) -> Vec<u8> {
    match found {
        Found::Local => vec![VERSION, code::LOCAL],
        Found::Promised(members) => with_json(code::PROMISED, members),
        Found::Taken(members) => with_json(code::TAKEN, members),
    }
}

/// What came of looking for the run of a key.
pub(crate) fn decode_found(bytes: &[u8]) -> Result<Found, NotUnderstood> {
    let mut rest = Reader(versioned(bytes)?);
    let code = rest.byte()?;
    let members = || json::<Vec<NodeName>>(rest.0);
    match code {
        code::LOCAL => Ok(Found::Local),
        code::PROMISED => Ok(Found::Promised(members()?)),
        code::TAKEN => Ok(Found::Taken(members()?)),
        other => Err(unknown(other)),
    }
}

fn with_json(code: u8, value: &impl Serialize) -> Vec<u8> {
    let mut bytes = vec![VERSION, code];
    // Memory is the only sink, and every key is a text: this cannot fail.
    if let Err(error) = serde_json::to_writer(&mut bytes, value) {
        tracing::error!(%error, "an answer cannot be written");
    }
    bytes
}

fn json<T: serde::de::DeserializeOwned>(bytes: &[u8]) -> Result<T, NotUnderstood> {
    serde_json::from_slice(bytes).map_err(NotUnderstood::new)
}

fn unknown(code: u8) -> NotUnderstood {
    NotUnderstood::new(format!("answer {code} is not known"))
}

/// Takes fields off the front.
struct Reader<'a>(&'a [u8]);

impl Reader<'_> {
    fn take<const N: usize>(&mut self) -> Result<[u8; N], NotUnderstood> {
        let short = || NotUnderstood::new("it ends in the middle");
        let (field, rest) = self.0.split_first_chunk().ok_or_else(short)?;
        self.0 = rest;
        Ok(*field)
    }

    fn line(&mut self) -> Result<&[u8], NotUnderstood> {
        let end = self.0.iter().position(|byte| *byte == b'\n');
        let (line, rest) = self
            .0
            .split_at(end.ok_or_else(|| NotUnderstood::new("a line has no end"))? + 1);
        self.0 = rest;
        Ok(line)
    }

    fn byte(&mut self) -> Result<u8, NotUnderstood> {
        self.take::<1>().map(|[byte]| byte)
    }
}
