"""A warning that comes after the end of its run is shown like any other."""

import subprocess
import urllib.request

import pytest
from kit import eventually

import crane
from crane._engine import skipped

pytestmark = pytest.mark.filterwarnings("ignore::crane.ReplayWarning")

worker = crane.Worker()


@crane.step
async def note(number: int) -> None:
    pass


@worker.workflow
async def long_job(ctx: crane.Flow) -> None:
    """Has enough events for a digest, from which lists read an ended run."""
    for number in range(30):
        await note(number)
    try:
        await ctx.signal("done")
    finally:
        await note(-1)


def test_a_late_warning_is_stored_once_and_every_reader_has_it(monkeypatch: pytest.MonkeyPatch) -> None:
    def send_twice_after_the_end(*args: object) -> object:
        eventually(lambda: run.get().status == "cancelled")
        before.append((run.get().warnings, list(client.list(warnings=True))))
        send(*args)
        put_off = send(*args)
        sent.append(put_off)
        return put_off

    send, before, sent = vars(skipped.SkippedCalls)["_send"], list[object](), list[object]()
    monkeypatch.setattr(skipped.SkippedCalls, "_send", send_twice_after_the_end)
    with crane.testing.server(worker) as server:
        run, client = long_job.start(), server.client()
        eventually(lambda: client.waits(kind="signal"))
        run.cancel()
        assert (eventually(lambda: sent), before) == ([[]], [(None, [])])
        assert [(one.kind, one.count) for one in run.get().warnings or ()] == [("skipped_clean_up", 1)]
        assert [one.run_id for one in client.list(warnings=True)] == [run.run_id]
        assert "[skipped_clean_up]" in subprocess.check_output(
            [crane.testing.binary(), "runs", "show", run.run_id], text=True
        )
        with urllib.request.urlopen(f"{server.url}/metrics") as response:
            assert 'crane_run_warnings_total{kind="skipped_clean_up"} 1\n' in response.read().decode()
