"""The rewound runs of tests/stores/rows.tar.gz still know their lost rows, and end without booking anything twice."""

import tarfile
from pathlib import Path

import stores
from kit import run_crane
from store_payments import Desk
from store_rows import APPLICATION, PRINTED, VERSION, continue_runs


def test_the_question_shows_the_stored_rows_and_no_table_is_searched_again(tmp_path: Path) -> None:
    with stores.node("rows", tmp_path, "", **VERSION) as node, stores.worker(node, APPLICATION) as worker:
        continue_runs(Desk(node.url), tmp_path / "books.sql")
        assert worker.printed() == PRINTED
    run_crane(tmp_path, "check")


def test_the_store_passes_the_check_before_a_node_has_opened_it(tmp_path: Path) -> None:
    with tarfile.open(stores.STORES / "rows.tar.gz") as archive:
        archive.extractall(tmp_path, filter="data")
    run_crane(tmp_path, "check", "--data", "d")
