"""The runs of tests/stores/fallbacks.tar.gz follow their fallback and outlast their outage."""

from pathlib import Path

import httpx
import stores
from kit.model import Model, refusal
from kit.waiting import eventually

APPLICATION = (Path(__file__).parent / "fallbacks/desk.py").read_text()


def test_a_stored_error_is_replayed_and_a_stored_outage_is_waited_out(tmp_path: Path) -> None:
    with (
        Model(lambda _: refusal(500) if len(model.requests) == 1 else "first") as model,
        stores.node("fallbacks", tmp_path, model.config("first") + model.config("second")) as node,
    ):
        assert httpx.get(f"{node.url}/api/v1/tools/wait_out", timeout=60).json()["outage"] == "7d"
        with stores.worker(node, APPLICATION) as worker:
            client = worker.client
            (wait,) = (wait for wait in client.waits() if wait.kind == "approval")
            (patient,) = (run.run_id for run in client.list() if run.run_id != wait.run_id)
            # After two days of outage, the pause is a minute.
            eventually(lambda: model.requests and client.get(patient).status == "waiting")
            client.skip_timer(patient)
            assert worker.finish(patient).result == "first"

            client.approve(wait.run_id, wait.step)
            assert worker.finish(wait.run_id).result == "second after 529: busy"
    assert len(model.requests) == 2
