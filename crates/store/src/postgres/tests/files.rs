//! The chunks of files in their table: what the checker sees.

use std::sync::Arc;

use super::kit::Database;
use crate::conformance::{sample_content, upload_file};
use crate::files::{self, CHUNK_BYTES};
use crate::postgres::verify;
use crate::{Error, RunStore};

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_damaged_chunk_is_refused_and_the_checker_finds_it() {
    let database = Database::shared();
    let store: Arc<dyn RunStore> = Arc::new(database.open("a").await);
    let record = upload_file(&store, &sample_content(CHUNK_BYTES + 9)).await;
    let report = verify(database.options("check")).await.unwrap();
    assert_eq!((report.files, report.findings), (1, vec![]));
    for (damage, text) in [
        (
            "UPDATE file_chunks SET data = set_byte(data, 3, 255 - get_byte(data, 3))",
            "checksum",
        ),
        ("DELETE FROM file_chunks", "missing"),
    ] {
        database.sql(&format!("{damage} WHERE number = 1"));
        let read = files::read_chunk(&*store, &record, 1).await;
        assert!(matches!(read, Err(Error::Corrupt { .. })), "{damage}");
        let findings = verify(database.options("check")).await.unwrap().findings;
        assert!(
            matches!(&findings[..], [only] if only.detail.contains(text)),
            "{findings:?}"
        );
    }
}
