//! The large table beside nodes of an older version, and beside the open transactions of others.

use super::kit::{Database, until, waiting};
use crate::conformance::{large_row, put_large};
use crate::{ClusterFeature, Error, RunStore as _};

/// How a version without the large table takes a lease.
pub(super) const OLD_JOIN: &str = "INSERT INTO nodes (incarnation, node, application, joined_at, lease_until) \
     VALUES (nextval('incarnations'), 'old', 'old', now(), now() + interval '1 hour')";
const STEPS: &str = "SELECT count(*) FROM migrations";

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn no_older_node_is_in_a_cluster_that_has_written_it() {
    let database = Database::shared();
    let store = database.open("a").await;
    let steps = database.sql(STEPS);
    database.sql(OLD_JOIN);
    assert!(!store.keeps_large_tables().await.unwrap());
    let refused = put_large(&store, "a", Some("1")).await;
    assert!(matches!(refused, Err(Error::Unsuitable(why)) if why.contains("finish the upgrade")));

    database.sql("UPDATE nodes SET lease_until = now() WHERE node = 'old'");
    assert!(store.keeps_large_tables().await.unwrap());
    assert_eq!(database.sql(STEPS), steps);
    put_large(&store, "a", Some("1")).await.unwrap();
    assert_ne!(database.sql(STEPS), steps);
    let refused = database.client().await.batch_execute(OLD_JOIN).await;
    assert!(
        format!("{refused:?}").contains("upgrade node old"),
        "{refused:?}"
    );
    assert_eq!(
        large_row(&database.open("b").await, "a").await.as_deref(),
        Some("1")
    );
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_write_waits_only_for_its_own_rows() {
    let database = Database::shared();
    let (store, other) = (database.open("a").await, database.client().await);
    put_large(&store, "first", Some("0")).await.unwrap();
    let open = "BEGIN; SELECT large_writes(0, '{NULL}', '{NULL}', '{1}', '{a}', '{1}', '{1}', '{a}', '{NULL}', '{a}')";
    other.batch_execute(open).await.unwrap();
    put_large(&store, "b", Some("1")).await.unwrap();

    let mut write = crate::conformance::large_write([("a", Some("2"))]);
    write.expected.insert("a".to_owned(), None);
    let watcher = database.client().await;
    let commit = async {
        until("the write waits", async || waiting(&watcher).await > 0).await;
        other.batch_execute("COMMIT").await.unwrap();
    };
    let (lost, ()) = tokio::join!(crate::commit(&store, crate::Write::Rows(write)), commit);
    assert!(matches!(lost, Err(Error::RowChanged { .. })), "{lost:?}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn features_are_supported_once_no_older_node_has_a_lease() {
    let database = Database::shared();
    let store = database.open("a").await;
    database.sql(OLD_JOIN);
    database.sql("UPDATE nodes SET keeps_large_tables = true");
    assert!(!store.keeps_additions().await.unwrap());
    database.sql("UPDATE nodes SET keeps_additions = true");
    assert!(!store.supports(ClusterFeature::StatedCauses).await.unwrap());
    database.sql("UPDATE nodes SET keeps_additions = false WHERE node = 'old'");
    database.sql("UPDATE nodes SET lease_until = now() WHERE node = 'old'");
    assert!(store.keeps_additions().await.unwrap());
    // A feature with a level waits an hour for a node that has crashed.
    assert!(!store.supports(ClusterFeature::StatedCauses).await.unwrap());
    database.sql("UPDATE nodes SET lease_until = now() - interval '61 minutes' WHERE node = 'old'");
    assert!(store.supports(ClusterFeature::StatedCauses).await.unwrap());
}
