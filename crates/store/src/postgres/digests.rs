//! Reads and writes the table `run_digests`. A *digest* is a cached summary of a long run, which saves reading its
//! events.

use crane_core::RunId;
use crane_core::run::view::Digest;

use super::connect::Params;
use super::reads::query;
use super::shared::Shared;
use super::types::{Time, Uuid, big};
use crate::Error;

const READ: &str = "SELECT digest FROM run_digests WHERE run_id = $1 AND form = $2
    AND seq = (SELECT j.seq FROM journal j WHERE j.run_id = $1 ORDER BY j.after DESC LIMIT 1)";

/// Stores a digest, and locks the run so that it is not removed meanwhile. Losing a digest is harmless, so this never
/// waits for that lock, the disk or a standby.
const PUT: &str = "INSERT INTO run_digests (run_id, seq, form, digest)
    SELECT run_id, $3::bigint, $4::text, $5::text FROM runs
    WHERE run_id = $1 AND completed_at = $2 AND set_config('synchronous_commit', 'off', true) = 'off'
    FOR KEY SHARE SKIP LOCKED
    ON CONFLICT (run_id) DO UPDATE SET seq = excluded.seq, form = excluded.form, digest = excluded.digest";

/// As [`RunStore::digest`](crate::RunStore::digest).
pub(super) async fn read(shared: &Shared, run: RunId) -> Result<Option<Digest>, Error> {
    let params: Params<'_> = &[&Uuid(run), &Digest::FORM];
    let rows = query(shared, "summary", READ, params).await?;
    let text = rows.first().and_then(|row| row.try_get::<_, &str>(0).ok());
    Ok(text.and_then(Digest::decode))
}

/// As [`RunStore::put_digest`](crate::RunStore::put_digest).
pub(super) async fn put(shared: &Shared, digest: &Digest) {
    let Some(text) = digest.encode() else { return };
    let (run, ended) = (Uuid(digest.run), Time(digest.completed_at()));
    let params: Params<'_> = &[&run, &ended, &big(digest.seq.0), &Digest::FORM, &text];
    if let Err(error) = query(shared, "rows", PUT, params).await {
        tracing::debug!(run_id = %digest.run, %error, "the digest of a run was not stored");
    }
}
