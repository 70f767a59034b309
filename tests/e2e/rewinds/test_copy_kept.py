"""Every store in tests/stores moves into PostgreSQL, answers there as it does in its directory, and goes on."""

import json
import shutil
import socket
import tarfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest
from copying import Target, answers, differences
from kit import ROOT, Node, Postgres, bearer, eventually, python_worker, run_crane
from kit.clock import Clock
from kit.clusters import memberships
from tiers import longer

STORES = ROOT / "tests/stores"
NAMES = sorted(path.name.removesuffix(".tar.gz") for path in STORES.glob("*.tar.gz"))
AGE = 2 * 24 * 3600
"""How many seconds old a store is when it opens, as in tests/it/upgrade/archive.rs."""
SETTINGS = {"customers": 'tenants.label = "customer"\nsecrets.SIGNING = {env = "GH", hooks = ["first", "second"]}'}
VARYING = {
    "applications": ["suspected", "waited_ms"],
    "format-1": ["suspected", "waited_ms", "duration_ms", "time", "p50_ms", "p95_ms"],
}
"""These stores have running steps, which each node takes up and times by itself."""
ECHO = {"steps": [{"id": "a", "tool": "echo"}]}


@pytest.fixture(scope="module")
def postgres() -> Iterator[Postgres]:
    # The subscription of 40949179 names this port, so nobody else may have it.
    with socket.socket() as subscriber:

        def is_bound() -> bool:
            with suppress(OSError):
                subscriber.bind(("127.0.0.1", 44475))
                return True
            return False

        subscriber.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        eventually(is_bound)
        with Postgres() as server:
            yield server


def unpack(name: str, folder: Path) -> Path:
    with tarfile.open(STORES / f"{name}.tar.gz") as archive:
        archive.extractall(folder / "unpacked", filter="data")
        (folder / "unpacked" / archive.getnames()[0]).rename(folder / "crane-data")
    return folder


def set_clock(postgres: Postgres, now: float) -> dict[str, str]:
    """Restarts the server at another time of day, and returns the variables that give other programs the same."""
    postgres.stop()
    clock = Clock(postgres.folder / "clock")
    clock.set(round(now - time.time()))
    postgres.variables = clock.variables
    postgres.start()
    return postgres.variables


def without_times(answer: Any, since: str, hidden: list[str]) -> Any:
    """Hides some members, and when each of two nodes has done what was due at its start."""
    if isinstance(answer, dict):
        return {name: without_times(value, since, hidden) for name, value in answer.items() if name not in hidden}
    if isinstance(answer, list):
        return [without_times(value, since, hidden) for value in answer]
    is_time = isinstance(answer, str) and answer.endswith("Z") and answer[10:11] == "T"
    return "later" if is_time and answer >= since else answer


def signal_runs(node: Node, _: Any) -> None:
    runs = [*node.api("GET", "/runs"), node.api("POST", "/runs", {"plan_name": "kept"})]
    assert len(runs) == 3
    for run in runs:
        node.api("POST", f"/runs/{run['run_id']}/signals/go", {"more": 1})
        assert node.until(run["run_id"], "completed")["result"] == 20_001


def cancel_runs(node: Node, _: Any) -> None:
    """For the stores whose runs need their own workers."""
    for run in node.api("GET", "/runs?limit=100"):
        if not run["completed_at"]:
            cancelled = node.ask("DELETE", f"/runs/{run['run_id']}")
            assert cancelled.status < 300 or "has joined turn" in cancelled.text, cancelled.text


def await_runs(node: Node, kept: Any) -> None:
    for run, result in kept["unfinished"].items():
        assert node.until(run, "completed")["result"] == result


def use_link_and_keys(node: Node, kept: Any) -> None:
    assert node.send("GET", kept["waiting"]["answer_path"]).status == 200
    again = node.api("POST", "/plans/push/try-hook", {"body": kept["hook"]["body"]})
    assert (again["duplicate"], again["run_id"]) == (True, kept["hook"]["run_id"])
    request, key = {"plan": ECHO, "labels": kept["erased"]["labels"]}, {"idempotency-key": kept["erased"]["key"]}
    assert node.ask("POST", "/runs", request, key).status == 410
    assert node.api("GET", "/tenants/acme")["weight"] == kept["weights"]["acme"]
    for run in [*kept["undelivered"], kept["evaluation"]["run_id"]]:
        node.api("GET", f"/runs/{run}")


def continue_workflows_and_threads(node: Node, kept: Any) -> None:
    application = (ROOT / "tests/compatibility/168b84c5/shop.py").read_text()
    with python_worker(node.folder, application, node.url, {"CRANE_CODE_VERSION": "v1"}) as worker:
        for run, waiting in kept["waiting"].items():
            node.api("POST", f"/runs/{run}/steps/{waiting['step']}/answer", "Monday")
            assert node.until(run, "completed")["result"] == waiting["result"]
        for key, behind in kept["asking"].items():
            asking = node.api("GET", f"/threads/talk?key={key}&tenant=acme")["running"]["run_id"]
            node.api("POST", f"/runs/{asking}/steps/talk.refund.1/approve", {})
            assert node.until(behind, "completed")["result"] == "3 so far"
        for delayed in kept["delayed"].values():
            node.api("POST", f"/runs/{delayed}/skip-timer", {})
            assert node.until(delayed, "completed")["result"] == "6 so far"
        assert worker.log.count("CALLED") == 2


CONTINUATIONS: dict[str, Callable[[Node, Any], None]] = {
    **dict.fromkeys(
        ["cluster", "console", "doubts", "loops-and-waits", "receipts", "schedules", "workers"], signal_runs
    ),
    "format-1": await_runs,
    "40949179": use_link_and_keys,
    "168b84c5": continue_workflows_and_threads,
}
SHORT = ["168b84c5"]


@pytest.mark.parametrize("name", [*SHORT, *longer(*(name for name in NAMES if name not in SHORT))])
def test_a_kept_store_answers_as_before_and_goes_on(name: str, postgres: Postgres, tmp_path: Path) -> None:
    report = STORES / f"{name}.json"
    kept = json.loads(report.read_text()) if report.exists() else {}
    settings = kept.get("config") or kept.get("settings") or SETTINGS.get(name, "")
    stays, moves, target = unpack(name, tmp_path / "stays"), unpack(name, tmp_path / "moves"), Target(postgres)
    now = (moves / "crane-data/FORMAT").stat().st_mtime + AGE
    variables = {**set_clock(postgres, now), "GH": "made-up", "CRANE__NODE__NAME": "kept"}
    since = datetime.fromtimestamp(now - 60, UTC).isoformat()
    target.copy(moves, variables=variables)

    def view(node: Node) -> Any:
        found = answers(node)
        for key, thread in kept.get("threads", {}).items():
            if "pass" in thread:
                messages = node.send("GET", "/chat/messages", headers=bearer(thread["pass"]))
                assert messages.status == 200
                found[key] = messages.json
        return without_times(found, since, VARYING.get(name, []))

    with ExitStack() as stack:
        stack.callback(shutil.rmtree, tmp_path)
        membership = memberships(stack, ["kept"])[0] if name == "cluster" else {}
        old = stack.enter_context(Node(stays, settings, variables | membership))
        new = stack.enter_context(Node(moves, settings, target.variables | variables))
        assert new.api("GET", "/runs")
        eventually(lambda: list(differences(view(old), view(new))), holds=lambda found: not found)
        CONTINUATIONS.get(name, cancel_runs)(new, kept)
        run_crane(moves, "check", "--config", "crane.toml", variables=new.variables)
