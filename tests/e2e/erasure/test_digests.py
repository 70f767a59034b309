"""Lists and searches answer for long ended runs as their events would, without reading those."""

import json
import re
import signal
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest
from customers import SETTINGS, command, echo, erase_tenant, parts_with, runs_of, submit
from kit import Node, Postgres, cluster, eventually
from kit.clusters import wait_for_owners
from tiers import longer

MANY = {**echo("${item}"), "id": "many", "for_each": list(range(40))}
FAIL = {"id": "end", "depends_on": ["many"], "tool": "fail", "input": {"kind": "permanent", "message": "Out of Stock"}}


def long_run(node: Node, status: str, *steps: object, **request: object) -> str:
    plan = {"name": "orders", "steps": [MANY, *steps], "output": "${input}"}
    return submit(node, "/runs", {"plan": plan, "labels": {"customer": "acme", "node": ""}, **request}, status)[
        "run_id"
    ]


def whole_reads(node: Node) -> int:
    """How often lists and searches have read the events of a long ended run."""
    return sum(map(int, re.findall(r"(?m)^crane_run_digest_misses_total (\d+)", node.send("GET", "/metrics").text)))


def summary(node: Node, run: str) -> Any:
    """Returns the summary of a run, and checks it against the outcome, which is always made from the events."""
    outcome = node.api("GET", f"/runs/{run}?view=summary&wait=1ms")
    expected = json.dumps({name: value for name, value in outcome.items() if name not in ("result", "failure")})
    assert json.dumps(node.api("GET", f"/runs/{run}?view=summary")) == expected
    assert expected in map(json.dumps, node.api("GET", "/runs?view=summary&limit=100"))
    return outcome


def wait_for_digests(node: Node) -> None:
    def reads_none() -> bool:
        before = whole_reads(node)
        runs_of(node, "view=summary")
        return whole_reads(node) == before

    eventually(reads_none)


@pytest.fixture
def node(tmp_path: Path) -> Iterator[Node]:
    with Node(tmp_path, SETTINGS) as node:
        yield node


@pytest.mark.parametrize("store", ["embedded", *longer("replicated", "postgresql")])
def test_the_first_list_after_a_restart_reads_no_events(tmp_path: Path, store: str) -> None:
    with ExitStack() as stack:
        database = stack.enter_context(Postgres()) if store == "postgresql" else None
        if store == "embedded":
            nodes = [stack.enter_context(Node(tmp_path, SETTINGS))]
        else:
            nodes = stack.enter_context(cluster(tmp_path, SETTINGS + (database.config if database else "")))
            wait_for_owners(nodes, evenly=True)
        node = nodes[0]
        small = long_run(node, "completed", input={"text": 'a parcel\0,"node":""', "password": "hunter2"})
        large = long_run(node, "completed", input={"text": "parcel " * 20_000})
        failed = long_run(node, "failed", FAIL, labels={"customer": "zenith"})
        node.api("PUT", f"/runs/{small}/scores/helpful", {"value": 1})
        if database:
            eventually(lambda: database.sql("SELECT count(*) FROM crane.run_digests") == "3")
        node.kill(signal.SIGTERM)
        node.start().ready()
        if len(nodes) > 1:
            wait_for_owners(nodes, evenly=True)

        for query, expected in {
            "text=out+of+stock": [failed],
            "text=customer%3Dacme": [large, small],
            "text=ORDERS&label=customer=zenith": [failed],
            f"text={large}": [large],
            "text=absent": [],
            "tool=fail": [failed],
            "content=parcel": [small],
            "content=hunter2": [],
            "retrying=false&paused=false&warnings=false": [failed, large, small],
        }.items():
            assert runs_of(node, f"view=summary&{query}") == expected, query
        assert [bool(summary(node, run).get("scores")) for run in (small, large, failed)] == [True, False, False]
        assert failed in node.crane("runs", "list").stdout
        assert failed in node.crane("runs", "bulk", "retry", "--tool", "fail", "--preview").stdout
        assert whole_reads(node) == 0

        if database:
            database.sql("UPDATE crane.run_digests SET form = 'older', digest = replace(digest, 'orders', 'stale')")
            summary(node, small)
            assert whole_reads(node) >= 3
            wait_for_digests(node)
            erase_tenant(node, "acme")
            assert database.sql("SELECT run_id FROM crane.run_digests") == failed


def test_a_retry_and_its_undos_show_at_once(node: Node) -> None:
    book = {**echo(1), "undo": {"tool": "echo"}}
    go = {"id": "go", "depends_on": ["many", "say"], "wait": {"signal": "go"}}
    run = long_run(node, "waiting", book, go)
    node.api("DELETE", f"/runs/{run}")
    node.until(run, "cancelled")
    wait_for_digests(node)
    assert summary(node, run)["undo"]
    node.api("POST", f"/runs/{run}/retry")
    node.until(run, "waiting")
    assert summary(node, run)["status"] == "waiting"
    node.api("POST", f"/runs/{run}/signals/go", {})
    node.until(run, "completed")
    wait_for_digests(node)
    assert summary(node, run)["status"] == "completed"


def test_a_check_of_an_unknown_outcome_shows_at_once(node: Node) -> None:
    pay = {**FAIL, "input": {"kind": "timeout"}, "pure": False, "delivery": "at_most_once"}
    run = long_run(node, "failed", pay)
    assert summary(node, run)["unknown_outcome_count"] == 1
    node.api("POST", f"/runs/{run}/mark-checked", {})
    assert "unknown_outcome_count" not in summary(node, run)
    # Such a run has no digest. This is also the control of the count.
    assert whole_reads(node) == 4


def test_a_backup_keeps_digests_and_a_scrub_only_those_of_other_tenants(node: Node, tmp_path: Path) -> None:
    long_run(node, "completed", input={"who": "gone"})
    kept = long_run(node, "completed", input={"who": "kept"}, labels={"customer": "zenith"})
    wait_for_digests(node)
    erase_tenant(node, "acme")
    node.kill(signal.SIGTERM)
    data = tmp_path / "crane-data"
    # Only a preview is written like this.
    assert parts_with(data, "who: gone")
    command(node, "store", "scrub")
    assert parts_with(data, "who: kept") and not parts_with(data, "who: gone")
    command(node, "store", "backup", "backup")
    data.rename(tmp_path / "old")
    (tmp_path / "backup").rename(data)
    node.start().ready()
    assert summary(node, kept)["preview"]["input"] == "who: kept"
    assert whole_reads(node) == 0
