"""The runs of tests/stores/payments.tar.gz keep all that guards a payment, and end without making one twice."""

from pathlib import Path

import stores
from kit import run_crane
from store_payments import APPLICATION, EFFECTS, VERSION, Desk, continue_runs, missing_facts


def test_each_stored_fact_has_its_consequence_and_nothing_is_paid_twice(tmp_path: Path) -> None:
    with stores.node("payments", tmp_path, "", **VERSION) as node, stores.worker(node, APPLICATION) as worker:
        desk = Desk(node.url)
        assert missing_facts(desk) == []
        continue_runs(desk)
        assert sorted(worker.printed()) == sorted(f"EFFECT {effect}" for effect in EFFECTS)
    run_crane(tmp_path, "check")
