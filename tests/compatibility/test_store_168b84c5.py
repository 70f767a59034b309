"""The open runs and threads of tests/stores/168b84c5.tar.gz continue with today's Python SDK.

tests/it/upgrade/release_168b84c5.rs checks that the store opens whole.
"""

from collections.abc import Iterator
from pathlib import Path

import crane
import pytest
import stores
from kit.model import Model
from test_controls import changed

KEPT = stores.report("168b84c5")
APPLICATION = (Path(__file__).parent / "168b84c5/shop.py").read_text()
TENANT = "acme"


@pytest.fixture
def node(tmp_path: Path) -> Iterator[crane.testing.Server]:
    """Its model repeats the messages that it gets."""
    with (
        Model(lambda request: ", ".join(message["content"] for message in request.json["messages"])) as model,
        stores.node("168b84c5", tmp_path, model.config() + KEPT["config"], CRANE_CODE_VERSION="v1") as node,
    ):
        yield node


def test_the_waiting_workflows_continue_and_repeat_no_call(node: crane.testing.Server) -> None:
    with stores.worker(node, APPLICATION) as worker:
        for run_id, waiting in KEPT["waiting"].items():
            worker.client.answer(run_id, waiting["step"], "Monday")
            run = worker.finish(run_id)
            assert (run.status, run.result) == ("completed", waiting["result"]), run
        assert worker.printed() == []


def test_the_threads_continue_with_their_state(node: crane.testing.Server) -> None:
    with stores.worker(node, APPLICATION) as worker:
        client = worker.client
        for key, behind in KEPT["asking"].items():
            thread = client.thread("talk", key, tenant=TENANT)
            client.approve(thread.get().running.run_id, "talk.refund.1")
            assert worker.finish(behind).result == "3 so far"
            assert thread.get().state == ["refund", "refunded 500", "behind"]
        for key, delayed in KEPT["delayed"].items():
            thread = client.thread("talk", key, tenant=TENANT)
            before = thread.get().state
            client.skip_timer(delayed)
            assert worker.finish(delayed).result == "6 so far"
            assert thread.get().state == [*before, "missed refund", "later"]
        [turn] = client.thread("helpdesk", "agent", tenant=TENANT).get().delayed
        client.skip_timer(turn.run_id)
        assert worker.finish(turn.run_id).result == "first question, first answer, later"
        assert worker.printed() == ["CALLED refund"] * 2


def test_a_workflow_is_held_if_a_call_is_not_the_recorded_one(node: crane.testing.Server) -> None:
    """The negative control."""
    run_id, waiting = next(iter(KEPT["waiting"].items()))
    with stores.worker(node, changed(APPLICATION, ("fill(cart, item)", "fill(cart, item.upper())"))) as worker:
        worker.client.answer(run_id, waiting["step"], "Monday")
        run = worker.finish(run_id)
        assert (run.status, run.waiting_for.kind, worker.printed()) == ("waiting", "diverged", [])
