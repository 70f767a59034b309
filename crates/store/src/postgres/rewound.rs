//! Detects that the database was *rewound*, which means that it lost acknowledged commits, as after a restore. The
//! rewind is recorded as a *mark*, so that runs do not blindly repeat at-most-once calls.
//!
//! An open store checks each new connection before it uses it. If one of the store's [commits](super::commits) is gone,
//! the rewind is certain. The table `marker` has one row whose columns repeat its own `xmin` and table OID, and they
//! stop matching when a dump is loaded. If that is the only sign, the rewind is possible. The trigger `follow_rewind`
//! ends all leases in the transaction that writes the mark.

use std::sync::Mutex;

use crane_core::Json;
use crane_core::run::{Extent, Rewinds};
use tokio::runtime::Handle;
use tokio_postgres::Row;
use tokio_postgres::types::Type;

use super::commits::{Commit, Confirmed};
use super::connect::{Conn, Connector, Purpose};
use super::problem::Problem;
use super::reads::json_of;
use super::rows::{self, Calls};
use super::types::Time;
use super::{Options, format1, lock, migrate, replica_identity, sql};
use crate::rewinds::{KEY, encode, parse};
use crate::tables::REWINDS;
use crate::{Error, RowWrite, Table};

/// Selects three signs of a rewind: whether any of the given commits ($1, $2) is lost, whether a certain rewind was
/// marked after the node took its lease (the *incarnation* $3), and whether the marker row was loaded from a dump.
const SIGNS: &str =
    "SELECT EXISTS (SELECT FROM unnest($1, $2) mine (series, number) WHERE NOT EXISTS (
            SELECT FROM commits c WHERE c.series = mine.series AND c.number >= mine.number)),
        EXISTS (SELECT FROM migrations WHERE name = 'rewound' AND checksum > $3),
        (SELECT bool_and(xmin = written_in AND tableoid = relation) FROM marker) IS NOT TRUE";

/// Selects the timestamp for a new mark. It returns no row while a dump is still being loaded, since a dump creates the
/// triggers last.
const TIME: &str = "SELECT greatest(clock_timestamp(), (SELECT max(created_at) FROM runs) + interval '1 microsecond') \
     FROM pg_trigger WHERE tgrelid = 'table_rows'::regclass AND tgname = 'follow_rewind'";

const HAS_MARKER: &str = "SELECT WHERE to_regclass('marker') IS NOT NULL";

const INCOMPLETE: &str = "the schema is incomplete; if a dump is being loaded, wait for its end, \
     and if it is of an older version, stop all nodes and run `crane store rewound`";

/// The signs of a rewind that a server shows.
struct Signs {
    has_lost: bool,
    /// The rewind that still needs a mark, with its cause.
    unmarked: Option<(Extent, &'static str)>,
}

/// Reads the rewind marks of the store that `options` lead to, including the mark due for a loaded dump that no node
/// has seen yet. It writes nothing.
///
/// # Errors
/// As [`PostgresStore::open`](super::PostgresStore::open), and if the schema holds no store.
pub async fn rewinds(options: &Options) -> Result<Rewinds, Error> {
    let connector = Connector::new(options, Handle::current())?;
    let read = async {
        let conn = connector.connect(Purpose::Read).await?;
        if format1::is_found(&conn.client).await? {
            return Ok(Rewinds::default());
        }
        let mut marks = parse(stored(&conn).await?.as_ref())?;
        if !conn.query(HAS_MARKER, &[]).await?.is_empty() {
            add_missing(&conn, &Confirmed::default(), &mut marks).await?;
        }
        Ok::<_, Problem>(marks)
    };
    (read.await).map_err(|problem| migrate::explain(problem, &connector))
}

/// Checks the server behind a new connection, and marks it if it was rewound.
pub(crate) async fn check(conn: &Conn, confirmed: &Mutex<Confirmed>) -> Result<(), Problem> {
    let known = lock(confirmed).clone();
    let checked = async {
        let signs = signs(conn, &known).await?;
        if signs.unmarked.is_some()
            && let Some(commit) = mark(conn, &known).await?
        {
            lock(confirmed).note(commit);
        }
        if signs.has_lost {
            lock(confirmed).forget(&known);
        }
        Ok::<_, Problem>(())
    };
    checked.await.map_err(|problem| match problem {
        // A table is missing. The node waits instead of stopping, since it would otherwise forget which commits were
        // acknowledged.
        Problem::Refused { code, detail } if &*code == "42P01" => {
            Problem::Lost(format!("{detail}: {INCOMPLETE}").into())
        }
        problem => problem,
    })
}

async fn signs(conn: &Conn, known: &Confirmed) -> Result<Signs, Problem> {
    let series: Vec<i64> = known.numbers.keys().copied().collect();
    let numbers: Vec<i64> = known.numbers.values().copied().collect();
    let rows = conn
        .client
        .query_typed(
            SIGNS,
            &[
                (&series, Type::INT8_ARRAY),
                (&numbers, Type::INT8_ARRAY),
                (&known.incarnation, Type::INT8),
            ],
        )
        .await?;
    let row = first(&rows)?;
    let (has_lost, is_marked, is_dump): (bool, bool, bool) =
        (row.try_get(0)?, row.try_get(1)?, row.try_get(2)?);
    let unmarked = if has_lost && !is_marked {
        Some((Extent::Certain, "a node found its last commit gone"))
    } else {
        is_dump.then_some((Extent::Possible, "the database was loaded from a dump"))
    };
    Ok(Signs { has_lost, unmarked })
}

/// Writes the missing mark. The row is read before the signs, so that only one of several nodes adds it.
async fn mark(conn: &Conn, known: &Confirmed) -> Result<Option<Commit>, Problem> {
    // The rewind may have led back to a schema of an older version.
    replica_identity::add_missing(&conn.client).await?;
    let before = stored(conn).await?;
    let mut marks = parse(before.as_ref())?;
    let Some(cause) = add_missing(conn, known, &mut marks).await? else {
        return Ok(None);
    };
    let row = [(KEY.to_owned(), Some(encode(&marks)))];
    let mut write = RowWrite::new(Table::shared(REWINDS), row.into());
    write.expected.insert(KEY.to_owned(), before);
    let (calls, commit) = (Calls::of(vec![(0, &write)]), Commit::default());
    let mut outcomes = calls.refused;
    for call in &calls.statements {
        let (statement, mut params) = call.statement(&0);
        params.push(&commit.series);
        params.push(&commit.number);
        outcomes.extend(call.outcomes(&conn.query(statement, &params).await?)?);
    }
    if let Some((_, Err(error))) = outcomes.pop() {
        let text = format!("the database is being marked as rewound: {error}");
        return Err(Problem::Lost(text.into()));
    }
    tracing::warn!(cause, "marked the database as rewound");
    Ok(Some(commit))
}

/// Adds the mark that the signs call for, and returns its cause.
async fn add_missing(
    conn: &Conn,
    known: &Confirmed,
    marks: &mut Rewinds,
) -> Result<Option<&'static str>, Problem> {
    let Some((extent, cause)) = signs(conn, known).await?.unmarked else {
        return Ok(None);
    };
    let Time(at) = first(&conn.query(TIME, &[]).await?)?.try_get(0)?;
    marks.mark(at, extent, cause);
    Ok(Some(cause))
}

async fn stored(conn: &Conn) -> Result<Option<Json>, Problem> {
    let shard = rows::number(None);
    let rows = conn.query(sql::ROW, &[&REWINDS, &shard, &KEY]).await?;
    Ok(rows.first().map(|row| json_of(row, 0)).transpose()?)
}

fn first(rows: &[Row]) -> Result<&Row, Problem> {
    rows.first().ok_or_else(|| Problem::Lost(INCOMPLETE.into()))
}
