"""A wrong clock on one node deletes nothing in a shared store, and a node follows the correction of its clock."""

import time
from collections.abc import Iterator
from contextlib import ExitStack
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest
from kit import Model, Node, Postgres, eventually, python_worker
from kit.clock import Clock
from kit.clusters import members, wait_for_owners

HOUR = 3600
DAY = 24 * HOUR
PLAN = {"steps": [{"id": "a", "tool": "echo", "input": {}}]}
CHAT = """
import crane

@crane.workflow(thread={"key": "${input.customer}", "keep": "1d"})
def chat(customer: str) -> None:
    pass

crane.serve()
"""


@pytest.fixture
def clock(tmp_path: Path) -> Clock:
    return Clock(tmp_path / "clock")


@pytest.fixture(scope="module")
def server() -> Iterator[Postgres]:
    with Postgres() as running:
        yield running


@pytest.fixture
def database(server: Postgres) -> Postgres:
    server.sql("DROP SCHEMA IF EXISTS crane CASCADE")
    return server


def served(node: Node, method: str, path: str, body: object = None) -> Any:
    """Repeats a request while shards move."""
    response = eventually(lambda: node.ask(method, path, body), holds=lambda found: found.status < 500)
    assert response.status < 300, response.text
    return response.json


def hours_ahead(node: Node) -> int:
    """Compares the time at which a new run ends, from which its retention counts, with the true one."""
    ended = eventually(lambda: served(node, "POST", "/runs?wait=10s", {"plan": PLAN}).get("completed_at"))
    return round((datetime.fromisoformat(ended).timestamp() - time.time()) / HOUR)


def submit_for(node: Node, seconds_from_now: int) -> str:
    at = datetime.fromtimestamp(time.time() + seconds_from_now, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    return served(node, "POST", "/runs", {"plan": PLAN, "at": at})["run_id"]


def complete_a_turn(node: Node, folder: Path) -> str:
    with python_worker(folder, CHAT, node.url):
        turn = {"workflow": "chat", "input": {"customer": "ada"}}
        run = eventually(lambda: node.ask("POST", "/runs", turn).json.get("run_id"))
        eventually(lambda: served(node, "GET", f"/runs/{run}")["status"] == "completed")
        return run


def wait_for_offset(node: Node, seconds: int) -> None:
    eventually(lambda: node.metric("crane_clock_offset_seconds"), holds=lambda found: abs(found - seconds) < 30)


def test_a_node_follows_a_clock_that_is_set_back_and_forth(clock: Clock) -> None:
    clock.set(2 * HOUR)
    with Node(variables=clock.variables) as node:
        assert hours_ahead(node) == 2
        clock.set(0)
        eventually(lambda: hours_ahead(node) == 0)
        later = submit_for(node, HOUR)

        # Its ticks are earlier than the time at which the node has started, and yet not missed.
        node.api("PUT", "/plans/tick", {**PLAN, "schedule": {"every": "1s", "catch_up": "none"}})
        eventually(lambda: len(node.api("GET", "/runs?status=completed&plan=tick")) > 1)
        assert node.api("GET", f"/runs/{later}")["status"] != "completed"

        clock.set(2 * HOUR)
        node.until(later, "completed")


@pytest.mark.long
def test_the_minute_of_a_quota_ends_although_the_clock_is_set_back(clock: Clock) -> None:
    question = {"plan": {"steps": [{"id": "a", "tool": "llm", "input": {"prompt": "Hi"}}]}}
    clock.set(2 * HOUR)
    with (
        Model(lambda _: "Hello") as model,
        Node(settings=model.config(more="requests_per_minute = 1"), variables=clock.variables) as node,
    ):
        node.until(node.api("POST", "/runs", question)["run_id"], "completed")
        clock.set(0)
        eventually(lambda: hours_ahead(node) == 0)
        node.until(node.api("POST", "/runs", question)["run_id"], "completed")


@pytest.mark.parametrize("store", ["postgres", "replicated"])
def test_a_wrong_clock_changes_nothing_in_a_shared_store(
    store: str, clock: Clock, tmp_path: Path, request: pytest.FixtureRequest
) -> None:
    with ExitStack() as stack:
        if store == "postgres":
            nodes = [stack.enter_context(Node(settings=request.getfixturevalue("database").config))]
        else:
            nodes = stack.enter_context(members())
            for node in [node.start() for node in nodes]:
                node.ready()
        run = complete_a_turn(nodes[0], tmp_path)
        later = submit_for(nodes[0], HOUR)

        # Of a replicated store, only two voters are left, whose clocks disagree.
        wrong = nodes[0]
        wrong.stop()
        for absent in nodes[2:]:
            absent.kill()
        clock.set(40 * DAY)
        wrong.variables |= clock.variables
        wrong.start().ready()

        for offset in (40 * DAY, -40 * DAY):
            assert served(wrong, "GET", "/threads/chat?key=ada")["turns"] == 1
            clock.set(offset)
            wait_for_offset(wrong, offset)
            assert [hours_ahead(wrong) for _ in range(4)] == [0] * 4
            assert served(wrong, "GET", f"/runs/{run}")["status"] == "completed"
            assert served(wrong, "GET", f"/runs/{later}")["status"] != "completed"
        assert "the clock of this machine differs" in wrong.log


@pytest.mark.long
def test_the_time_of_a_replicated_store_is_that_of_most_voters_and_not_the_leaders(tmp_path: Path) -> None:
    with members() as nodes:
        clocks = {node: Clock(tmp_path / str(node.port)) for node in nodes}
        for node in nodes:
            node.variables |= clocks[node].variables
            node.start()
        wait_for_owners([node.ready() for node in nodes])
        leader, second, third = sorted(nodes, key=lambda node: -node.metric("crane_replication_leader"))

        clocks[leader].set(2 * DAY)
        wait_for_offset(leader, 2 * DAY)
        assert {hours_ahead(node) for node in nodes * 4} == {0}

        clocks[second].set(2 * DAY)
        for node, offset in [(third, -2 * DAY), (leader, 0), (second, 0)]:
            wait_for_offset(node, offset)
        eventually(lambda: {hours_ahead(node) for node in nodes * 4} == {48})


@pytest.mark.long
def test_a_node_has_the_time_of_its_store_from_its_start(database: Postgres, clock: Clock) -> None:
    clock.set(50)
    with Node(settings=database.config, variables=clock.variables) as node:
        created = served(node, "POST", "/runs", {"plan": PLAN})["created_at"]
        assert datetime.fromisoformat(created).timestamp() < time.time() + 5


@pytest.mark.long
def test_a_database_whose_clock_is_ahead_deletes_nothing(clock: Clock, tmp_path: Path) -> None:
    with Postgres() as database, Node(settings=database.config) as node:
        run = complete_a_turn(node, tmp_path)
        database.kill()
        database.variables = {**clock.variables, "FAKETIME": "+40d"}
        database.start()
        wait_for_offset(node, -40 * DAY)
        assert hours_ahead(node) == 0

        node.restart()
        assert served(node, "GET", "/threads/chat?key=ada")["turns"] == 1
        assert served(node, "GET", f"/runs/{run}")["status"] == "completed"


def test_retention_runs_on_time_on_a_quiet_service(database: Postgres) -> None:
    with Node(settings=database.config + 'store.retention_age = "2s"\n') as node:
        run = served(node, "POST", "/runs", {"plan": PLAN})["run_id"]
        eventually(lambda: node.ask("GET", f"/runs/{run}").status == 404)
