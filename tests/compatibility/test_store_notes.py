"""The runs of tests/stores/notes.tar.gz, which v2 has held or asked again, continue after the rollback to v1."""

from pathlib import Path

import stores
from kit.waiting import eventually

APPLICATION = (Path(__file__).parent / "notes/claims.py").read_text()


def test_a_rollback_follows_the_stored_notes(tmp_path: Path) -> None:
    with (
        stores.node("notes", tmp_path, "", CRANE_CODE_VERSION="v1") as node,
        stores.worker(node, APPLICATION) as worker,
    ):
        client = worker.client
        # The second question was about the amount of v2, so there is a third.
        for step in ("offer.approval.2", "offer.approval.3"):
            (wait,) = eventually(lambda step=step: [wait for wait in client.waits() if wait.step == step])
            client.approve(wait.run_id, step)
        runs = eventually(lambda: list(client.list()), holds=lambda runs: all(run.completed_at for run in runs))
        assert sorted(str(client.get(run.run_id).result) for run in runs) == ["40", "4200", "4200", "reminded"]
