"""Erasing on a node that is alone: what goes, what stays, and what is refused."""

import os
import signal
import tarfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from customers import (
    ASK,
    LIST_TODOS,
    SETTINGS,
    command,
    echo,
    erase_tenant,
    has_file,
    parts_with,
    runs_of,
    send,
    start,
    todo,
    upload,
)
from kit import ROOT, Node, eventually

RUNS = int(os.environ.get("CRANE_ERASED_RUNS", "1200"))


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    with Node(tmp_path_factory.mktemp("node"), SETTINGS) as node:
        yield node


def test_a_run_goes_with_its_children_forks_and_own_files(node: Node) -> None:
    own, shared = upload(node, "a", "own"), upload(node, "a", "shared")
    steps = echo([own, shared]), {**echo("${item}"), "id": "each", "for_each": [1, 2], "child_runs": True}
    run = start(node, "a", "completed", *steps, key="order-1")
    children = runs_of(node, f"parent={run}")
    fork = node.until(node.api("POST", f"/runs/{run}/fork", {})["run_id"], "completed")["run_id"]
    open_fork = node.api("POST", f"/runs/{fork}/fork", {"plan": {"steps": [ASK]}})["run_id"]
    other = start(node, "a", "completed", echo(shared))

    response = node.ask("POST", f"/runs/{run}/erase")
    assert (response.status, response.json["status"]) == (202, "completed"), response
    result = response.json["result"]
    assert result["runs"] >= 5 and (result["stopped"], result["files"]) == (1, 1)
    assert "crane store scrub" in result["note"]
    assert {node.ask("GET", f"/runs/{gone}").status for gone in [run, *children, fork, open_fork]} == {404}
    assert runs_of(node, "label=customer=a") == [other]
    assert (has_file(node, own), has_file(node, shared)) == (False, True)
    assert f"run {run}" in [entry["subject"] for entry in node.api("GET", "/audit") if entry["action"] == "erase"]

    repeated = send(node, "a", *steps, key="order-1")
    assert (repeated.status, repeated.json["error_type"]) == (410, "gone")
    assert node.ask("POST", f"/runs/{run}/erase").status == 404
    assert send(node, "b", echo(1), key="order-1").status == 201


def test_an_unfinished_run_and_the_child_of_one_are_refused(node: Node) -> None:
    child = {**echo(1), "for_each": [1], "child_runs": True}
    parent = start(node, "c", "waiting", child, {**ASK, "depends_on": ["say"]})
    [ended] = eventually(lambda: runs_of(node, f"parent={parent}&status=completed"))
    assert "cancel it" in node.crane("runs", "erase", parent, code=1).stderr
    refused = node.ask("POST", f"/runs/{ended}/erase")
    assert refused.status == 409 and parent in refused.json["detail"]
    node.crane("runs", "cancel", parent)
    assert node.crane("runs", "erase", parent).stdout == "erased 2 runs and 0 files\n"


def test_no_plan_can_use_the_tool_of_the_job(node: Node) -> None:
    assert send(node, "a", {"id": "a", "tool": "crane:erase", "input": {}}).status == 422
    job = node.api("POST", "/tenants/nobody/erase?wait=60s")
    assert job["result"]["runs"] == 0
    assert node.ask("POST", f"/runs/{job['run_id']}/fork", {}).status == 422


def test_a_tenants_runs_are_stopped_without_undos(node: Node) -> None:
    undone = {**echo(1), "undo": {"tool": "sleep", "input": {"milliseconds": 1}}}
    steps = [undone, {**ASK, "depends_on": ["say"]}]
    family = {"id": "each", "for_each": [1, 2], "child_runs": True, "depends_on": ["say"], "steps": [
        {**undone, "id": "inner"}, {**ASK, "depends_on": ["inner"]},
    ]}  # fmt: skip

    def undos_after(tenant: str, end: str) -> float:
        parent = start(node, tenant, "waiting", undone, family)
        start(node, tenant, "waiting", *steps)
        eventually(lambda: len(runs_of(node, f"parent={parent}&waiting_for=ask")) == 2)
        before = calls_of_sleep()
        if end == "erase":
            assert erase_tenant(node, tenant)["stopped"] == 4
        else:
            node.crane("runs", "cancel", parent)
        return calls_of_sleep() - before

    def calls_of_sleep() -> float:
        return sum(tool["calls"] for tool in node.api("GET", "/stats")["tools"] if tool["name"] == "sleep")

    assert undos_after("cancelled", "cancel") == 3
    assert undos_after("erased", "erase") == 0


def test_a_tenants_todos_and_settings_go(node: Node) -> None:
    for tenant in "de":
        start(node, tenant, "completed", todo("note", "call back"))
        node.api("PUT", f"/tenants/{tenant}", {"weight": 5})
    assert node.crane("tenants", "erase", "d").stdout == "erased 1 run and 0 files\n"
    for tenant, todos, weight in [("d", 0, 1), ("e", 1, 5)]:
        listed = start(node, tenant, "completed", LIST_TODOS)
        assert node.api("GET", f"/runs/{listed}/result")["total_count"] == todos
        assert node.api("GET", f"/tenants/{tenant}")["weight"] == weight


def test_deliveries_and_a_tenants_subscriptions_go(node: Node) -> None:
    node.api("PUT", "/plans/handler", {"steps": [ASK]})
    for tenant in "fg":
        subscription = {"plan": "handler", "events": ["run.completed"], "labels": {"customer": tenant}}
        node.api("PUT", f"/subscriptions/{tenant}", subscription)
    runs = {tenant: start(node, tenant, "completed", echo(1)) for tenant in "fg"}
    deliveries = [eventually(lambda t=tenant: runs_of(node, f"label=subscription={t}"))[0] for tenant in "fg"]
    node.crane("runs", "erase", runs["f"])
    erase_tenant(node, "g")
    assert [node.ask("GET", f"/runs/{delivery}").status for delivery in deliveries] == [404, 404]
    assert [node.ask("GET", f"/subscriptions/{tenant}").status for tenant in "fg"] == [200, 404]


def test_a_job_refuses_new_runs_and_survives_a_kill(tmp_path: Path) -> None:
    with Node(tmp_path, SETTINGS + "limits.active_runs = 20\n") as node:
        busy = {"id": "busy", "tool": "sleep", "input": {"milliseconds": 600_000}}
        with ThreadPoolExecutor(8) as pool:
            assert {sent.status for sent in pool.map(lambda _: send(node, "big", busy), range(RUNS))} == {201}
        other = send(node, "small", ASK).json["run_id"]

        job = node.api("POST", "/tenants/big/erase")["run_id"]
        # A paused job does not end while the test looks at it.
        node.api("POST", f"/runs/{job}/pause")
        node.kill()
        node.start()
        node.ready()
        refused = send(node, "big", echo(1))
        assert (refused.status, refused.json["details"]) == (409, {"tenant": "big", "job": job})
        again = node.ask("POST", "/tenants/big/erase")
        assert (again.status, again.json["run_id"]) == (200, job)
        node.api("POST", f"/runs/{job}/resume")
        node.until(job, "completed")
        assert runs_of(node, "label=customer=big") == []
        node.until(other, "waiting")
        start(node, "big", "completed", echo(1))


def test_commands_on_a_data_directory(tmp_path: Path) -> None:
    with Node(tmp_path) as node:
        run = start(node, "a", "completed", echo("private-77"))
        assert node.ask("POST", "/tenants/a/erase").status == 409
        assert "is in use" in command(node, "store", "scrub", code=1)
        node.kill(signal.SIGTERM)
        assert "erased 1 run" in command(node, "runs", "erase", run)
        assert parts_with(tmp_path / "crane-data", "private-77") == {"history", "journal"}
        assert "1 record removed" in command(node, "store", "scrub")
        assert parts_with(tmp_path / "crane-data", "private-77") == set()


@pytest.mark.parametrize("name", ["kept\n", "ke\tpt", ".", ".."])
def test_a_name_that_no_path_can_hold_is_refused(node: Node, name: str) -> None:
    kept = start(node, "kept", "completed", echo(1))
    assert send(node, name, echo(1)).status == 422
    assert "a tenant's name has" in command(node, "tenants", "erase", name, code=2)
    assert kept in runs_of(node, "label=customer=kept")


def test_a_name_that_is_not_utf8_names_no_tenant(node: Node) -> None:
    assert node.ask("POST", "/tenants/m%FCller/erase").status == 404
    assert node.ask("PUT", "/tenants/%FF", {"weight": 2}).status == 404


def test_commands_for_tenants_on_a_data_directory(tmp_path: Path) -> None:
    with Node(tmp_path, SETTINGS) as node:
        start(node.ready(), "acme", "completed", echo(1))
        node.kill(signal.SIGTERM)
        command(node, "tenants", "set", "globex", "--weight", "3")
        assert "globex" in command(node, "tenants", "list")
        assert "erased 1 run" in command(node, "tenants", "erase", "acme")


def test_the_last_error_of_a_tool_goes(tmp_path: Path) -> None:
    with Node(tmp_path) as node:
        node.ready().api("PUT", "/tools/charge", {"description": "Charges."})
        run = send(node, "a", {"id": "a", "tool": "charge", "retry": {"max_attempts": 1}}).json["run_id"]
        poll = {"session": "s", "tools": ["charge"], "slots": 1, "wait": "30s"}
        [task] = node.api("POST", "/work", poll)["tasks"]
        failure = {"task": task["task"], "error": {"kind": "transient", "message": "no card of private-77"}}
        node.api("POST", "/work", {"session": "s", "results": [failure]})
        node.until(run, "failed")
        node.kill(signal.SIGTERM)
        node.start()
        assert "private-77" in node.ready().ask("GET", "/tools/charge").text
        node.crane("runs", "erase", run)
        assert "private-77" not in node.ask("GET", "/tools/charge").text
        node.kill()
        node.start()
        assert "private-77" not in node.ready().ask("GET", "/tools/charge").text


def test_a_kept_store_keeps_its_erased_run_hidden(tmp_path: Path) -> None:
    """`tests/stores/make-erased` has written it."""
    with tarfile.open(ROOT / "tests/stores/erased.tar.gz") as archive:
        archive.extractall(tmp_path / "crane-data")
    assert "history" in parts_with(tmp_path / "crane-data", "private-77")
    with Node(tmp_path, 'store.retention_age = "18250d"\n') as node:
        assert len(runs_of(node, "label=customer=a")) == 1
        assert send(node, "a", echo("private-77"), key="erased").status == 410
        node.kill(signal.SIGTERM)
        command(node, "store", "scrub")
        assert parts_with(tmp_path / "crane-data", "private-77") == set()
