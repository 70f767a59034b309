"""Runs that the release 40949179 has left waiting continue with today's node and SDK."""

from contextlib import ExitStack
from pathlib import Path

import pytest

import crane
from harness import SDKS
from workflows.sites import Case, Site, until


def waits_for(case: Case, text: str) -> str:
    """Returns the address of the wait."""

    def find() -> str | None:
        assert case.summary()["status"] in ("queued", "running", "waiting"), case.describe()
        waits = [wait for wait in case.site.api("GET", "/waits") if wait["run_id"] == case.id]
        assert all(wait["kind"] != "diverged" for wait in waits), case.describe()
        return next((wait["step"] for wait in waits if wait["text"] == text), None)

    return until(find, case.describe)


@pytest.mark.older
@pytest.mark.parametrize("verb", ["approve", "reject"])
def test_continues_runs_without_repeated_step_or_hold(
    language: str, verb: str, earlier: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
):
    habits = {"other_run": [], "timeout": ["late"], "forgotten": ["forgotten"], "edited": []}
    if language == "python":
        habits |= {"forgotten": list[str](), "pool": ["sum 5"]}
    if verb == "reject":
        habits = {"edited": list[str]()}
    with ExitStack() as stack:
        server = crane.testing.Server(tmp_path)
        stack.callback(server.kill)
        with monkeypatch.context() as older:
            older.setenv("CRANE_BIN", str(earlier / "crane"))
            server.start()
        (tmp_path / "workers").mkdir()
        site = Site(language, tmp_path / "workers", server)
        stack.callback(site.close)
        site.sdks = earlier / "sdks"
        site.spawn("left", app="left")
        cases = {habit: site.submit("left", {"habit": habit}) for habit in habits}
        for habit, case in cases.items():
            waits_for(case, "Old?" if habit == "edited" else "upgraded")
        site.stop("left")
        (edited := cases["edited"]).open("edited")
        edited.post(f"steps/{waits_for(edited, 'Old?')}/{verb}")
        site.revive("left")
        edited.post(f"steps/{waits_for(edited, 'New?')}/approve")
        waits_for(edited, "upgraded")
        site.stop("left")
        assert not [event for case in cases.values() for event in case.events("value_recorded")]

        site.sdks = SDKS
        site.restart_node()
        # The second replay has a record with calls of both releases.
        site.revive("left")
        for case in cases.values():
            case.signal("upgraded")
            waits_for(case, "replayed")
        site.stop("left")
        site.revive("left")
        for habit, case in cases.items():
            case.signal("replayed")
            assert case.result() == ["first", "second"] * (habit == "other_run")
            assert case.effects() == [
                *(f"effect:{text}" for text in ["before", *habits[habit]]),
                "pay:once",
                "effect:after",
            ]
            assert not [step for step in case.steps() if step.startswith(("start_run", "square"))]
        assert len(site.api("GET", "/runs")) == len(cases) + ("other_run" in cases)


@pytest.mark.older
def test_says_that_earlier_node_has_no_threads(earlier: Path, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setenv("CRANE_BIN", str(earlier / "crane"))
    chat = crane.Worker().workflow(lambda: None, name="chat", thread={"key": "a"})
    with crane.testing.server() as server, server.client() as client:
        for request in (chat.run, chat.thread("a").get, lambda: client.submit(prompt="calculate 1 + 1", delay="1s")):
            with pytest.raises(crane.ApiError, match="too old for threads"):
                request()
