"""Every store in tests/stores moves into PostgreSQL, answers there as it does in its directory, and goes on."""

import json
import shutil
import socket
import tarfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest
from continuing import CONTINUATIONS, SUBSCRIBER, open_runs
from copying import Target, answers, differences
from kit import ROOT, Model, Node, Postgres, bearer, eventually, run_crane
from kit.clock import Clock
from kit.clusters import memberships
from kit.model import parrot
from tiers import longer

STORES = ROOT / "tests/stores"
NAMES = sorted(path.name.removesuffix(".tar.gz") for path in STORES.glob("*.tar.gz"))
AGE = 2 * 24 * 3600
"""How many seconds old a store is when it opens, as in tests/it/upgrade/archive.rs."""
SETTINGS = {"customers": 'tenants.label = "customer"\nsecrets.SIGNING = {env = "GH", hooks = ["first", "second"]}'}
MODELS = {
    **{name: ["m"] for name in ("applications", "chunked", "pieces", "168b84c5", "01e03355")},
    "40949179": ["fast"],
    "fallbacks": ["first", "second"],
}
VARYING = {
    "applications": ["suspected", "waited_ms"],
    "format-1": ["suspected", "waited_ms", "duration_ms", "time", "p50_ms", "p95_ms"],
    "01e03355": ["suspected", "waited_ms", "time"],
    **{name: ["suspected", "waited_ms", "time"] for name in ("conditions", "fallbacks", "payments")},
}
"""These stores have running steps, which each node takes up and times by itself."""
LOOKED_UP = {
    "01a2d8a4-316f-7562-8ea1-384fce83cd64",
    "01a2e024-fef5-77a1-ad51-249db8f89b29",
    "01a2e025-3445-7dc5-b8a1-1f06b9ca0d02",
    "01a2e025-4f8e-74ba-b45d-31d9cdb95894",
}
"""A run of 01e03355 and three of `payments` whose look-ups go on. Each node makes those at its own pace."""


@pytest.fixture(scope="module")
def postgres() -> Iterator[Postgres]:
    # The subscription of 40949179 names this port, so nobody else may have it.
    with socket.socket() as subscriber:

        def is_bound() -> bool:
            with suppress(OSError):
                subscriber.bind(SUBSCRIBER)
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


def with_new_runs_by_id(values: list[Any]) -> list[Any]:
    """Schedules that are due together start their runs in any order, so two nodes may list those differently."""

    def is_new_run(value: Any) -> bool:
        return isinstance(value, dict) and "run_id" in value and value.get("created_at") == "later"

    new_runs = iter(sorted(filter(is_new_run, values), key=lambda run: run["run_id"]))
    return [next(new_runs) if is_new_run(value) else value for value in values]


def without_times(answer: Any, since: str, hidden: list[str]) -> Any:
    """Hides some members, and when each of two nodes has done what was due at its start."""
    if isinstance(answer, dict):
        return {name: without_times(value, since, hidden) for name, value in answer.items() if name not in hidden}
    if isinstance(answer, list):
        steady = [value for value in answer if not (isinstance(value, dict) and value.get("run_id") in LOOKED_UP)]
        return with_new_runs_by_id([without_times(value, since, hidden) for value in steady])
    is_time = isinstance(answer, str) and answer.endswith("Z") and answer[10:11] == "T"
    return "later" if is_time and answer >= since else answer


SHORT = ["168b84c5"]


@pytest.mark.parametrize("name", [*SHORT, *longer(*(name for name in NAMES if name not in SHORT))])
def test_a_kept_store_answers_as_before_and_goes_on(name: str, postgres: Postgres, tmp_path: Path) -> None:
    report = STORES / f"{name}.json"
    kept = json.loads(report.read_text()) if report.exists() else {}
    settings = kept.get("config") or kept.get("settings") or SETTINGS.get(name, "")
    if "subscription" in kept:
        settings += f'[tools.http]\nallow = ["{SUBSCRIBER[0]}"]\n'
    stays, moves, target = unpack(name, tmp_path / "stays"), unpack(name, tmp_path / "moves"), Target(postgres)
    now = (moves / "crane-data/FORMAT").stat().st_mtime + AGE
    variables = {**set_clock(postgres, now), "GH": "made-up", "CRANE__NODE__NAME": "kept"}
    since = datetime.fromtimestamp(now - 60, UTC).isoformat()
    target.copy(moves, variables=variables)

    def view(node: Node) -> Any:
        found = {path: it for path, it in answers(node).items() if not any(run in path for run in LOOKED_UP)}
        for key, thread in kept.get("threads", {}).items():
            if "pass" in thread:
                messages = node.send("GET", "/chat/messages", headers=bearer(thread["pass"]))
                assert messages.status == 200
                found[key] = messages.json
        return without_times(found, since, VARYING.get(name, []))

    with ExitStack() as stack:
        stack.callback(shutil.rmtree, tmp_path)
        membership = memberships(stack, ["kept"])[0] if name in ("cluster", "pieces") else {}
        if name in MODELS:
            provider = stack.enter_context(Model(parrot))
            settings = "".join(provider.config(model, price=(10, 20)) for model in MODELS[name]) + settings
        token = kept.get("tokens", {}).get("shop")
        old = stack.enter_context(Node(stays, settings, variables | membership, token))
        new = stack.enter_context(Node(moves, settings, target.variables | variables, token))
        assert new.api("GET", "/runs")
        eventually(lambda: list(differences(view(old), view(new))), holds=lambda found: not found)
        old.kill()
        runs = open_runs(new)
        if name in CONTINUATIONS:
            CONTINUATIONS[name](new, kept)
        for run in runs:
            new.until(run["run_id"], "completed")
        run_crane(moves, "check", "--config", "crane.toml", variables=new.variables)
