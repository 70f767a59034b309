"""Concurrency keys and child runs do not read from PostgreSQL what their node has just written.

A node that stalls checks its queues on a timer, so the best of several runs counts.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from uuid import UUID

import pytest
from kit import Node, Postgres, eventually, members, wait_for_owners
from kit.distance import Distance

ECHO = [{"id": "a", "tool": "echo", "input": {}}]


@dataclass
class Rig:
    database: Postgres
    distance: Distance
    node: Node

    def submit(self, **plan: object) -> str:
        return self.node.api("POST", "/runs", {"plan": plan})["run_id"]

    def settle(self) -> None:
        """Waits until all runs have ended and left their queues, without making the node read."""
        left = "SELECT FROM runs WHERE completed_at IS NULL UNION ALL SELECT FROM table_rows WHERE key LIKE 'head/%'"
        eventually(lambda: self.database.sql(f"SELECT EXISTS ({left})") == "f")

    def reads(self, run: str, since: int = 0) -> int:
        """Loads and summaries of a run."""
        statements = self.distance.statements[since:]
        return sum("WHERE r.run_id = $1" in it.text and UUID(run).bytes in it.parameters for it in statements)

    def of_queues(self, since: int) -> list[str]:
        """The writes to queues, and the reads of their heads."""
        statements = [it for it in self.distance.statements[since:] if b"head/" in it.parameters]
        return ["write" if "row_writes" in it.text else "read" for it in statements]


@pytest.fixture(scope="module")
def rig() -> Iterator[Rig]:
    with (
        Postgres() as database,
        Distance(database) as distance,
        members(settings=distance.config + 'cluster.lease = "20s"', names=["n0"]) as [node],
    ):
        wait_for_owners([node.start().ready()])
        yield Rig(database, distance, node)


def test_a_free_key_is_taken_by_two_writes_and_no_read(rig: Rig) -> None:
    def costs() -> tuple[list[str], int]:
        since = len(rig.distance.statements)
        run = rig.submit(steps=ECHO, concurrency={"key": "free"})
        rig.settle()
        return rig.of_queues(since)[:2], rig.reads(run)

    assert (["write", "write"], 0) in (costs() for _ in range(5))


def test_one_write_hands_a_key_to_the_next_run(rig: Rig) -> None:
    def costs() -> tuple[int, int]:
        holder = rig.submit(steps=[{"id": "a", "wait": "1h"}], concurrency={"key": "busy"})
        queued = [rig.submit(steps=ECHO, concurrency={"key": "busy"}) for _ in range(4)]
        since = len(rig.distance.statements)
        rig.node.api("DELETE", f"/runs/{holder}")
        rig.settle()
        return rig.of_queues(since).count("write"), sum(rig.reads(run, since) for run in queued)

    assert (5, 0) in (costs() for _ in range(5))


def test_a_child_is_never_read(rig: Rig) -> None:
    def reads() -> int:
        since = len(rig.distance.statements)
        parent = rig.submit(steps=[{"id": "c", "for_each": [1], "child_runs": 1, "tool": "echo"}])
        rig.settle()
        loads = sum("WHERE r.run_id = $1" in it.text for it in rig.distance.statements[since:])
        return loads - rig.reads(parent)

    assert 0 in (reads() for _ in range(5))
