//! The horizon: retention in a store that is, or once was, replicated.
//!
//! All members must agree on which runs exist, but their history segments differ. So a command of the log moves the
//! horizon, and with it every run that ended before that time is gone. Its record stays in history until the rest of
//! its segment is gone too. The file `HORIZON` shows a start which records to skip.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use crane_core::Timestamp;

use super::layout::{At, replace_file};
use crate::{Error, Summary};

/// The name of the file.
pub(crate) const FILE: &str = "HORIZON";
/// The horizon before retention has removed anything.
pub(crate) const NONE: Timestamp = Timestamp(i64::MIN);

/// Whether a run ended before the horizon.
pub(crate) fn is_past(summary: &Summary, horizon: Timestamp) -> bool {
    summary.status.is_ended() && summary.completed_at.unwrap_or(summary.created_at) < horizon
}

/// The horizon of the store in `root`; `None` if the store was never replicated.
pub(crate) fn read(root: &Path) -> Result<Option<Timestamp>, Error> {
    let path = root.join(FILE);
    let text = match fs::read_to_string(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        read => read.at("cannot read", &path)?,
    };
    let number = text
        .split(' ')
        .next()
        .and_then(|number| number.parse().ok());
    match number.map(Timestamp) {
        Some(horizon) if line(horizon) == text => Ok(Some(horizon)),
        Some(_) | None => Err(Error::Corrupt {
            file: path.display().to_string(),
            offset: 0,
            detail: "its checksum is wrong".to_owned(),
        }),
    }
}

/// Stores a horizon. The journal must have retired all runs before it.
pub(crate) fn write(root: &Path, horizon: Timestamp) -> Result<(), Error> {
    replace_file(&root.join(FILE), &line(horizon))
}

fn line(Timestamp(micros): Timestamp) -> String {
    format!("{micros} {:08x}\n", crc32c::crc32c(&micros.to_le_bytes()))
}
