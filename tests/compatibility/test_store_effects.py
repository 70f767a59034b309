"""The runs of tests/stores/effects.tar.gz continue: one has a call in doubt, and one waits for its `Approve`."""

from pathlib import Path

import stores
from kit.waiting import eventually

APPLICATION = (Path(__file__).parent / "effects/payouts.py").read_text()


def test_a_call_in_doubt_is_found_by_its_old_reference(tmp_path: Path) -> None:
    with stores.node("effects", tmp_path, "") as node, stores.worker(node, APPLICATION) as worker:
        client = worker.client
        (approval,), (doubt,) = client.waits(), client.waits(kind="outcome")
        assert (approval.text, client.get(approval.run_id).on_behalf_of) == ("Pay?", "ada@example.com")
        client.approve(approval, approval.step)
        assert eventually(lambda: client.get(approval.run_id).result) == "paid 700"
        client.try_now(doubt.run_id, doubt.step)
        # The step has put its reference into its error.
        assert eventually(lambda: client.get(doubt.run_id).result) == f"found {doubt.outcome.error[-32:]}"
