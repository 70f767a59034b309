"""The runs of tests/stores/repeats.tar.gz still know which calls they may repeat, and end without paying twice."""

from pathlib import Path

import stores
from kit import run_crane
from store_repeats import AGES, APPLICATION, EFFECTS, VERSION, Desk, continue_runs, missing_facts


def test_each_stored_fact_has_its_consequence_and_nothing_is_paid_twice(tmp_path: Path) -> None:
    with stores.node("repeats", tmp_path, "", **VERSION) as node, stores.worker(node, APPLICATION) as worker:
        desk = Desk(node.url)
        assert missing_facts(desk, *AGES) == []
        continue_runs(desk)
        assert worker.printed() == EFFECTS
    run_crane(tmp_path, "check")
