//! Deletes (*retires*) runs that ended longer ago than the retention age. It keeps (*spares*)
//! [unchecked](crate::erasure::unchecked) runs for longer: those that ended with an unknown outcome or with undos left,
//! and that nobody has checked.
//!
//! A run is *in doubt* here if its row does not rule out that it is unchecked. The decision then needs its events and
//! its *receipts*, which are small values stored with the run, such as a person's check.

use crane_core::{RunId, Seq, Timestamp, limits};

use super::connect::Conn;
use super::problem::Problem;
use super::shared::Shared;
use super::types::{Time, Uuid};
use super::{erasure, payloads, reads, sql};
use crate::erasure::unchecked::{Verdicts, is_unchecked};

/// Deletes a batch of the runs that ended before $1, and returns how many. It skips locked runs, such as one that is
/// being reopened. A run in doubt must have ended before $3, or be listed in $4 and $5.
///
/// A `spare/` row in `large_rows` protects a run from deletion. `OFFSET 0` makes the planner look up that row for each
/// run, instead of joining the whole table.
const RETIRE: &str = "WITH old AS (
        SELECT run_id FROM runs WHERE status >= 10 AND completed_at < $1
            AND (certain_seq = seq OR completed_at < $3
                OR (run_id, seq) IN (SELECT * FROM unnest($4::uuid[], $5::bigint[])))
            AND NOT EXISTS (SELECT FROM large_rows l WHERE l.key = 'spare/' || run_id::text OFFSET 0)
        ORDER BY completed_at LIMIT $2 FOR UPDATE SKIP LOCKED
    ), events AS (
        DELETE FROM journal j USING old WHERE j.run_id = old.run_id
    ), released AS (
        UPDATE payload_references p SET named = false FROM old WHERE p.run_id = old.run_id
    ), forgotten AS (
        DELETE FROM receipts t USING old WHERE t.run_id = old.run_id
    )
    DELETE FROM runs r USING old WHERE r.run_id = old.run_id";

/// Selects a page of the runs in doubt that ended before $1 and not before $3. The page starts after the run $5, which
/// was accepted at $4.
const IN_DOUBT: &str = "SELECT created_at, run_id, seq, (SELECT count(*) FROM receipts t WHERE t.run_id = r.run_id)
    FROM runs r WHERE certain_seq IS DISTINCT FROM seq AND status >= 10 AND completed_at < $1 AND completed_at >= $3
        AND created_at < $1 AND (created_at, run_id) > ($4, $5)
    ORDER BY created_at, run_id LIMIT $2";

const RECEIPTS: &str = "SELECT key, value FROM receipts WHERE run_id = $1";

/// Applies retention. `verdicts` caches the runs that the previous pass decided to keep, and is replaced.
pub(super) async fn retire(shared: &Shared, verdicts: &mut Verdicts) -> Result<(), Problem> {
    // The database's clock may be the wrong one, so the machine's must agree that a run is old.
    let machine = shared.store_clock.as_ref().map(|clock| clock.machine());
    let now = machine.into_iter().fold(shared.now(), Ord::min);
    let before = Time(now.before(shared.retention.age));
    let long_before = Time(before.0.before(limits::UNCHECKED_TIME));
    let mut last = (Time(Timestamp(0)), Uuid(RunId::from_bytes([0; 16])));
    let (mut spared, batch) = (Verdicts::new(), limits::RETIRE_BATCH);
    // The runs in doubt that may be deleted.
    let (mut runs, mut seqs) = (Vec::<Uuid>::new(), Vec::<i64>::new());
    loop {
        let loan = shared.pool.get(&shared.connector).await?;
        let conn = loan.conn()?;
        let removed = conn
            .execute(RETIRE, &[&before, &batch, &long_before, &runs, &seqs])
            .await?;
        if removed > 0 {
            tracing::debug!(removed, "removed old runs");
            continue;
        }
        let page = conn
            .query(IN_DOUBT, &[&before, &batch, &long_before, &last.0, &last.1])
            .await?;
        if page.is_empty() {
            break;
        }
        (runs, seqs) = Default::default();
        for row in &page {
            last = (row.try_get(0)?, row.try_get(1)?);
            let (seq, receipts): (i64, i64) = (row.try_get(2)?, row.try_get(3)?);
            let key = (
                last.1.0,
                Seq(seq.unsigned_abs()),
                usize::try_from(receipts).unwrap_or(0),
            );
            if verdicts.contains_key(&key) || is_spared(conn, last.1).await? {
                spared.insert(key, true);
            } else {
                runs.push(last.1);
                seqs.push(seq);
            }
        }
    }
    *verdicts = spared;
    erasure::remove_marks(shared, &before).await?;
    payloads::release(shared).await
}

async fn is_spared(conn: &Conn, run: Uuid) -> Result<bool, Problem> {
    let rows = conn.query(sql::EVENTS, &[&vec![run]]).await?;
    let events = reads::chain(run.0, &rows, 1).unwrap_or_default();
    let mut receipts = Vec::new();
    for row in conn.query(RECEIPTS, &[&run]).await? {
        receipts.push((row.try_get(0)?, row.try_get(1)?));
    }
    // Checking a huge run takes seconds, and the renewal of the node's lease must not wait for this thread.
    Ok(tokio::task::block_in_place(|| {
        is_unchecked(run.0, &events, &receipts)
    }))
}
