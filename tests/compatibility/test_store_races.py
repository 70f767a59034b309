"""Runs that were stored in the middle of a race go on by the rules under which each of their calls was made.

A node that knew no drops and the SDK of the release 01e03355 have written tests/stores/races.tar.gz. drops.tar.gz has
the events of drops.
"""

import subprocess
from pathlib import Path

import pytest
import stores
from kit import ROOT
from store_races import DROPS, RACES, VERSION, Runs, end_claim, end_races

RELEASE = "01e03355"


def released_sdk(folder: Path) -> Path:
    archive = subprocess.run(["git", "archive", RELEASE, "sdks/python/src"], cwd=ROOT, check=True, capture_output=True)
    subprocess.run(["tar", "-x"], input=archive.stdout, cwd=folder, check=True)
    return folder / "sdks/python/src"


@pytest.mark.parametrize("sdk", [RELEASE, "current"])
def test_only_calls_that_a_new_sdk_makes_after_the_upgrade_are_dropped(sdk: str, tmp_path: Path) -> None:
    drops = sdk != RELEASE
    variables = VERSION if drops else VERSION | {"PYTHONPATH": str(released_sdk(tmp_path))}
    with stores.node("races", tmp_path, "", **variables) as node, stores.worker(node, RACES) as worker:
        runs = Runs(node.url)
        end_races(runs, drops=drops)

        for shop in ("lost", "racing"):
            statuses = [runs.ended(name)["status"] for name in (shop, f"{shop} before", f"{shop} after")]
            assert statuses == ["completed", "completed", "cancelled" if drops else "completed"]
            assert runs.events(shop).count("call_dropped") == drops
        effects = ["paid", "refunded"] if drops else ["paid"]
        assert worker.printed() == [f"{effect} {shop} after" for shop in ("lost", "racing") for effect in effects]

        # Without drops, the wait that loses a race consumes a signal that is already there.
        kept = "d" if drops else ""
        assert runs.ended("decided")["result"] == {"before": "a", "after": "c", "left": kept}
        assert runs.ended("undecided")["result"] == {"before": "b", "after": "c", "left": f"a{kept}"}


def test_dropped_calls_and_returned_signals_stay_so(tmp_path: Path) -> None:
    added = {"call_dropped", "interruption_allowed", "signal_returned", "signal_named", "clean_up_set"}
    with stores.node("drops", tmp_path, "", **VERSION) as node, stores.worker(node, DROPS) as worker:
        runs = Runs(node.url)
        for name in ("first", "second"):
            assert set(runs.events(name)) >= added
            end_claim(runs, name)
            runs.ended(name)
        for name in ("done", "first", "second"):
            run = runs.ended(name)
            assert run["result"] == ["give.up", "yes", "late", "ada@example.com"]
            assert (run["unused_signals"], run["undo"]["completed"]) == ({"no": 1}, 1)
            steps = run["execution_log"]
            assert [step["target"] for step in steps if step.get("dropped")] == ["search"]
            assert [step["target"] for step in steps if step.get("signal_returned")] == ["signal:late"]
        assert worker.printed() == ["unlocked first", "unlocked second"]
