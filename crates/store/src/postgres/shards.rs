//! Shard ownership in PostgreSQL: taking a lease (*joining*), taking over shards, and handing them to another node. An
//! *incarnation* is one lease of a node, and is identified by its *generation* number. A shard's *epoch* rises whenever
//! its owner changes.
//!
//! A takeover has a fixed order. First, the old incarnation is declared dead, under the lock of its row and only if its
//! lease has expired, so that it cannot renew any more. Then the epochs of its shards are raised, which waits for
//! appends in progress. Only then is the journal read. Each of these is a separate statement, and if a node dies
//! between them, the next node can repeat them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crane_core::{Epoch, Generation, NodeName, ShardId, limits};
use tokio_postgres::Row;
use tokio_postgres::types::Type;

use super::connect::Conn;
use super::problem::Problem;
use super::shared::Shared;
use super::types::{big, unsigned};
use super::{lock, replica_identity, sql};
use crate::leases::{Death, NodeLease, Owner, ShardRow, ShardTable};
use crate::{Error, Fence};
use crane_system::boot_time;

/// A duration as the statements take it.
pub(crate) fn millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

/// Returns the lease that this node holds, or takes a new one.
pub(crate) async fn join(shared: &Shared) -> Result<Owner, Error> {
    shared.still_open()?;
    shared.lease.lose_if_over("no renewal was answered");
    let mut retries = shared.retries("join");
    loop {
        if let Some(owner) = shared.lease.owner() {
            return Ok(owner);
        }
        let result = async {
            super::renewal::prepare(shared).await?;
            let loan = shared.pool.get(&shared.connector).await?;
            let conn = loan.conn()?;
            follow_timeline(conn).await?;
            conn.execute(sql::FORGET_NODES, &[]).await?;
            conn.execute(sql::FORGET_COMMITS, &[]).await?;
            let ttl = millis(shared.lease.ttl());
            let (node, application) = (&**shared.lease.node(), &*shared.connector.application);
            let sent = boot_time();
            let level = i32::from(crate::features::FEATURE_LEVEL);
            let rows = conn
                .query(sql::JOIN, &[&node, &application, &ttl, &level])
                .await?;
            let row = rows.first().ok_or_else(|| no_row("join"))?;
            Ok((Generation(unsigned(row.try_get(0)?)), sent))
        };
        if let Some((generation, sent)) = retries.judge(result.await).await? {
            lock(&shared.connector.confirmed).incarnation = big(generation.0);
            let owner = shared.lease.granted(generation, sent);
            // Joining was a successful write, so any outage is over.
            shared.outage.end();
            tracing::info!(node = %owner.node, %generation, place = %shared.connector.place, "joined");
            return Ok(owner);
        }
    }
}

fn no_row(what: &str) -> Problem {
    Problem::Lost(format!("the database answered nothing to {what}").into())
}

/// Detects a failover by a change of the server's timeline. The new server may have older epochs, which could be given
/// out twice, so all epochs are raised by a large step and every lease is ended.
pub(crate) async fn follow_timeline(conn: &Conn) -> Result<(), Problem> {
    let Some(timeline) = timeline(conn).await? else {
        return Ok(());
    };
    let shards = match note_timeline(conn, timeline).await {
        // The standby may have the schema of an older version.
        Err(problem) if replica_identity::may_be_missing(&problem) => {
            replica_identity::add_missing(&conn.client).await?;
            note_timeline(conn, timeline).await?
        }
        raised => raised?,
    };
    if shards > 0 {
        tracing::warn!(
            shards,
            "the database has failed over; all epochs were raised"
        );
    }
    Ok(())
}

/// The server's timeline. Some hosted databases do not tell it.
async fn timeline(conn: &Conn) -> Result<Option<i64>, Problem> {
    let rows = conn.client.query_typed(sql::TIMELINE, &[]).await;
    match rows.map_err(Problem::from) {
        Ok(rows) => Ok(rows.first().ok_or_else(|| no_row("timeline"))?.try_get(0)?),
        Err(Problem::Refused { detail, .. }) => {
            tracing::debug!(%detail, "the database does not tell its timeline");
            Ok(None)
        }
        Err(problem) => Err(problem),
    }
}

/// Returns the number of shards whose epochs it has raised.
async fn note_timeline(conn: &Conn, timeline: i64) -> Result<u64, Problem> {
    let raised = conn
        .client
        .execute_typed(sql::FOLLOW_TIMELINE, &[(&timeline, Type::INT8)])
        .await;
    Ok(raised?)
}

/// Takes the shards among `shards` that nobody owns, or whose owner is dead.
pub(crate) async fn acquire(shared: &Shared, shards: &[ShardId]) -> Result<Vec<Fence>, Error> {
    let mut retries = shared.retries("acquire");
    loop {
        let owner = join(shared).await?;
        let result = async {
            let mut loan = shared.pool.get(&shared.connector).await?;
            let taken = take(shared, loan.conn()?, &owner, shards).await;
            if matches!(taken, Err(Problem::Lost(_))) {
                loan.give_up();
            }
            taken
        };
        if let Some(mut fences) = retries.judge(result.await).await? {
            fences.sort_unstable();
            shared.jobs.describe_missing(fences.iter().map(|f| f.shard));
            return Ok(fences);
        }
    }
}

/// The shards that may be taken, with their epochs, and whose they were.
#[derive(Default)]
struct Candidates {
    shards: Vec<i16>,
    epochs: Vec<i64>,
    expired: BTreeSet<i64>,
    applications: BTreeSet<String>,
}

async fn take(
    shared: &Shared,
    conn: &Conn,
    owner: &Owner,
    shards: &[ShardId],
) -> Result<Vec<Fence>, Problem> {
    let me = big(owner.generation.0);
    let wanted: Vec<i16> = shards.iter().map(|shard| number(*shard)).collect();
    let ttl = millis(shared.lease.ttl());
    let rows = conn
        .query(sql::OWNERS, &[&wanted, &me, &owner.node.as_str(), &ttl])
        .await?;
    if rows.is_empty() {
        // After a failover, no shard is available while a node is still awaited. Pause, since the caller asks again at
        // once.
        tokio::time::sleep(limits::STORE_PAUSE).await;
    }
    let candidates = candidates(&rows)?;
    if candidates.shards.is_empty() {
        return Ok(Vec::new());
    }
    if !candidates.expired.is_empty() {
        let expired: Vec<i64> = candidates.expired.iter().copied().collect();
        conn.execute(sql::DECLARE_DEAD, &[&expired, &false]).await?;
    }
    let taken = conn
        .query(sql::TAKE, &[&candidates.shards, &candidates.epochs, &me])
        .await;
    if let Err(problem) = &taken
        && problem.is_lock_timeout()
    {
        // A statement of the dead node holds a lock: its connection is ended, and the caller
        // tries again.
        let applications: Vec<&str> = candidates.applications.iter().map(|a| &**a).collect();
        tracing::warn!(?applications, "ending the connections of dead nodes");
        conn.execute(sql::END_CONNECTIONS, &[&applications]).await?;
    }
    fences(&taken?)
}

fn candidates(rows: &[Row]) -> Result<Candidates, Problem> {
    let mut found = Candidates::default();
    for row in rows {
        let (free, expired): (bool, bool) = (row.try_get(2)?, row.try_get(3)?);
        if !free && !expired {
            continue;
        }
        found.shards.push(row.try_get(0)?);
        found.epochs.push(row.try_get(1)?);
        if expired {
            found.expired.extend(row.try_get::<_, Option<i64>>(4)?);
        }
        found
            .applications
            .extend(row.try_get::<_, Option<String>>(5)?);
    }
    Ok(found)
}

/// Releases shards, so that they have no owner.
pub(crate) async fn release(shared: &Shared, held: &[Fence]) -> Result<(), Error> {
    let moved = hand_over(shared, "release", held, None).await?;
    tracing::debug!(shards = moved.len(), "released");
    Ok(())
}

/// Hands shards over to `heir`, or to nobody.
pub(crate) async fn hand_over(
    shared: &Shared,
    op: &'static str,
    held: &[Fence],
    heir: Option<Generation>,
) -> Result<Vec<Fence>, Error> {
    let Some(me) = shared.incarnation() else {
        // Without a lease, this node has already lost its shards.
        return Ok(Vec::new());
    };
    let (shards, epochs): (Vec<i16>, Vec<i64>) = held
        .iter()
        .map(|fence| (number(fence.shard), big(fence.epoch.0)))
        .unzip();
    let heir = heir.map(|heir| big(heir.0));
    let mut retries = shared.retries(op);
    loop {
        let result = async {
            let loan = shared.pool.get(&shared.connector).await?;
            let rows = loan
                .conn()?
                .query(sql::HAND_OVER, &[&shards, &epochs, &me, &heir])
                .await?;
            fences(&rows)
        };
        if let Some(mut fences) = retries.judge(result.await).await? {
            fences.sort_unstable();
            return Ok(fences);
        }
    }
}

/// Releases all shards and the lease. It is tried only once, since a lease that is not released expires anyway.
pub(crate) async fn leave(shared: &Shared) {
    let Some(owner) = shared.lease.give_back() else {
        return;
    };
    let me = big(owner.generation.0);
    let result: Result<(), Problem> = async {
        let loan = shared.pool.get(&shared.connector).await?;
        let conn = loan.conn()?;
        conn.execute(sql::RELEASE_ALL, &[&me]).await?;
        conn.execute(sql::LEAVE, &[&me]).await?;
        Ok(())
    }
    .await;
    if let Err(problem) = result {
        let detail = problem.detail();
        tracing::warn!(%detail, "the lease could not be given back; it will run out");
    }
}

/// Declares an incarnation dead. If the reason (`ground`) is an expired lease, the expiry is verified under the lock of
/// its row.
pub(crate) async fn declare_dead(
    shared: &Shared,
    which: Generation,
    ground: Death,
) -> Result<bool, Error> {
    let which = vec![big(which.0)];
    let anyway = ground == Death::Gone;
    let mut retries = shared.retries("declare_dead");
    loop {
        let result = async {
            let loan = shared.pool.get(&shared.connector).await?;
            let conn = loan.conn()?;
            conn.execute(sql::DECLARE_DEAD, &[&which, &anyway]).await?;
            let rows = conn.query(sql::IS_DEAD, &[&which[0]]).await?;
            let row = rows.first().ok_or_else(|| no_row("declare_dead"))?;
            Ok(row.try_get::<_, bool>(0)?)
        };
        if let Some(dead) = retries.judge(result.await).await? {
            return Ok(dead);
        }
    }
}

/// A string that identifies this schema.
pub(crate) async fn identity(shared: &Shared) -> Result<String, Error> {
    let rows = super::reads::query(shared, "identity", sql::IDENTITY, &[]).await?;
    let made: Option<i64> = rows.first().and_then(|row| row.try_get(0).ok());
    let made = made.ok_or_else(|| Error::Corrupt {
        file: "the table of migrations".to_owned(),
        offset: 0,
        detail: "its first row is missing".to_owned(),
    })?;
    Ok(format!("{made:x}"))
}

/// Reads the owners of all shards and the leases of all nodes.
pub(crate) async fn table(shared: &Shared) -> Result<ShardTable, Error> {
    let mut retries = shared.retries("table");
    loop {
        let result = async {
            let loan = shared.pool.get(&shared.connector).await?;
            let conn = loan.conn()?;
            // Read the shards first, so that each owner has a row among the nodes that are read next.
            let shards = conn.query(sql::SHARDS, &[]).await?;
            let nodes = conn.query(sql::NODES, &[]).await?;
            read_table(&shards, &nodes)
        };
        if let Some(table) = retries.judge(result.await).await? {
            return Ok(table);
        }
    }
}

fn read_table(shards: &[Row], nodes: &[Row]) -> Result<ShardTable, Problem> {
    let mut table = ShardTable::default();
    let mut owners = BTreeMap::new();
    for row in nodes {
        let number: i64 = row.try_get(0)?;
        let owner = Owner {
            node: NodeName::new(row.try_get::<_, &str>(1)?),
            generation: Generation(unsigned(number)),
        };
        let is_dead: bool = row.try_get(3)?;
        if !is_dead {
            table.leases.push(NodeLease {
                owner: owner.clone(),
                remaining: Duration::from_millis(unsigned(row.try_get(2)?)),
            });
        }
        owners.insert(number, owner);
    }
    for row in shards {
        let number: Option<i64> = row.try_get(2)?;
        let owner = |number| {
            let removed = || Owner {
                node: NodeName::new("removed"),
                generation: Generation(unsigned(number)),
            };
            owners.get(&number).cloned().unwrap_or_else(removed)
        };
        table.shards.push(ShardRow {
            owner: number.map(owner),
            epoch: Epoch(unsigned(row.try_get(1)?)),
        });
    }
    Ok(table)
}

fn fences(rows: &[Row]) -> Result<Vec<Fence>, Problem> {
    rows.iter()
        .map(|row| {
            Ok(Fence {
                shard: shard(row.try_get(0)?),
                epoch: Epoch(unsigned(row.try_get(1)?)),
            })
        })
        .collect()
}

fn shard(number: i16) -> ShardId {
    ShardId(u16::try_from(number).unwrap_or(u16::MAX))
}

/// A shard as `smallint`.
pub(crate) fn number(shard: ShardId) -> i16 {
    i16::try_from(shard.0).unwrap_or(i16::MAX)
}
