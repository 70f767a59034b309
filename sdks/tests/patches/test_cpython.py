"""CPython's own tests give the same results beside a worker. They need a Python that has its package `test`."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = [pytest.mark.cpython, pytest.mark.timeout(1200)]

HANDLES = " ".join(f"test_asyncio.test_{one}" for one in ("events.HandleTests", "events.TimerTests", "futures"))
# Many of their tests measure times, so they need a quiet machine.
WHOLE = [pytest.param(f"test_{one}", marks=pytest.mark.long) for one in ("asyncio", "concurrent_futures", "threading")]


def differences(folder: Path, way: str, modules: str) -> dict[str, str]:
    def start(way: str) -> "subprocess.Popen[bytes]":
        (folder / way).mkdir()
        command = [sys.executable, Path(__file__).with_name("cpython.py"), way, "results", *modules.split()]
        return subprocess.Popen(command, cwd=folder / way)

    assert [process.wait() for process in [start("plain"), start(way)]] == [0, 0]
    plain, changed = (json.loads((folder / one / "results").read_text()) for one in ("plain", way))
    passed = [test for test in plain if plain[test] == "passed"]
    print(f"{len(passed)} of {len(plain)} pass without Crane")
    assert len(passed) > max(50, 0.9 * len(plain))
    return {test: changed.get(test, "not run") for test in passed if changed.get(test) != "passed"}


@pytest.mark.parametrize("modules", ["test_httplib", pytest.param(HANDLES, id="handles"), *WHOLE])
def test_results_are_the_same_beside_a_worker(tmp_path: Path, modules: str):
    found = differences(tmp_path, "serving", modules)
    assert not found, "\n".join(f"{test}: {text}" for test, text in found.items())


def test_notices_a_patch_that_drops_keywords(tmp_path: Path):
    assert "unexpected keyword" in str(differences(tmp_path, "faulty", "test_httplib"))
