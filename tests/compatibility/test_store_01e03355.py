"""tests/stores/01e03355.tar.gz opens whole, and its open runs continue with today's Python SDK.

That release was killed on it. tests/stores/01e03355.json has its settings, and what the release has reported of it.
"""

import hashlib
import json
import sqlite3
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import crane
import pytest
import stores
from kit import bearer, eventually, fetch, run_crane
from kit.model import Model, parrot
from store_01e03355 import APPLICATION, CALLS, CODE_VERSION, IDS, KEPT, Shop, continue_runs


@pytest.fixture
def node(tmp_path: Path) -> Iterator[crane.testing.Server]:
    variables = {"CRANE_CODE_VERSION": CODE_VERSION, "CRANE_TOKEN": KEPT["tokens"]["shop"]}
    with (
        Model(parrot) as model,
        stores.node("01e03355", tmp_path, model.config() + KEPT["config"], **variables) as node,
    ):
        yield node


@pytest.fixture
def shop(node: crane.testing.Server) -> Shop:
    return Shop(node.url, node.directory)


def digest(value: object) -> str:
    return hashlib.sha256(json.dumps(value, sort_keys=True).encode()).hexdigest()[:16]


def losses(found: Any, expected: Any, path: str) -> Iterator[str]:
    """Yields each place at which an answer lacks what the release has reported. Objects may have gained members."""
    if isinstance(found, dict) and isinstance(expected, dict):
        for name, member in expected.items():
            yield from losses(found.get(name), member, f"{path}/{name}")
    elif isinstance(found, list) and isinstance(expected, list) and len(found) == len(expected):
        for number, pair in enumerate(zip(found, expected, strict=True)):
            yield from losses(*pair, f"{path}/{number}")
    elif found != expected:
        yield f"{path}: {expected!r:.200} became {found!r:.200}"


def digest_of_steps(run: Any) -> str:
    completed = [step for step in run["execution_log"] if step["status"] == "completed"]
    return digest([[step.get(name) for name in ("id", "status", "error", "output", "settled")] for step in completed])


def report_of_thread(shop: Shop, key: str) -> dict[str, Any]:
    """Each key has a diary, whose states share chunks, and a chat."""
    query = f"key={key}&tenant=acme"
    turns = shop.api(f"/threads/diary/turns?{query}")["turns"]
    order = {"workflow": "talk", "input": {"chat": key}, "labels": {"customer": "acme"}, "reasoning": True}
    messages = fetch(f"{shop.url}/chat/messages", headers=bearer(shop.api("/passes", order)["token"])).json
    return {
        "state": digest(shop.api(f"/threads/diary?{query}")["state"]),
        "turns": digest([[turn[name] for name in ("run_id", "status", "input", "result")] for turn in turns]),
        "arguments": digest([shop.api(f"/runs/{turn['run_id']}/steps/diary.measure.1/input") for turn in turns]),
        "messages": [
            [one.get("metadata", {}).get("status"), [part.get("text") or part["url"] for part in one["parts"]]]
            for one in messages
        ],
    }


def lost(shop: Shop, *kinds: str) -> list[str]:
    """Compares these parts of the release's report with today's answers."""
    runs = {name: shop.api(f"/runs/{IDS[name]}") for name in KEPT["runs"] if "runs" in kinds}
    found = {
        "runs": lambda: runs,
        "steps": lambda: {name: digest_of_steps(run) for name, run in runs.items()},
        "threads": lambda: {key: report_of_thread(shop, key) for key in KEPT["threads"]},
        "waits": lambda: shop.api("/waits?outcomes=true&limit=100"),
        "rewind": lambda: shop.api("/rewind"),
    }
    return [loss for kind in kinds for loss in losses(found[kind](), KEPT[kind], kind)]


def test_the_store_opens_whole(node: crane.testing.Server, shop: Shop) -> None:
    assert lost(shop, "runs", "steps", "threads", "waits", "rewind") == []

    # The negative control.
    shop.api("/threads/diary/erase?key=fresh&tenant=acme", {})
    assert {loss.partition(":")[0] for loss in lost(shop, "threads", "waits")} == {
        "waits",
        *(f"threads/fresh/{part}" for part in ("state", "turns", "arguments")),
    }


def test_the_open_runs_continue_and_repeat_no_call(node: crane.testing.Server, shop: Shop) -> None:
    with stores.worker(node, APPLICATION) as worker:
        continue_runs(shop)
        printed = eventually(worker.printed, holds=lambda lines: len(lines) >= len(CALLS))
        assert sorted(printed) == sorted(f"CALLED {call}" for call in CALLS)
    node.kill()
    run_crane(node.directory, "check")


def test_a_claim_is_booked_twice_if_its_reference_is_not_found(node: crane.testing.Server, shop: Shop) -> None:
    """The negative control. This run's transaction was committed, but its result has not reached the node."""
    with closing(sqlite3.connect(node.directory / "books.db")) as books, books:
        books.execute("UPDATE crane_transactions SET reference = 'other' || reference")
    with stores.worker(node, APPLICATION):
        shop.name_the_day("fresh-committed")
    assert list(shop.booked().values()).count("fresh-committed") == 2
