"""What a node sends to a distant PostgreSQL."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest
from kit import Node, Postgres, eventually
from kit.distance import Distance

RUN = {"plan": {"steps": [{"id": "a", "tool": "echo"}]}}


@pytest.fixture(scope="module")
def distance() -> Iterator[Distance]:
    with Postgres() as database, Distance(database) as distance:
        yield distance


@pytest.fixture(scope="module")
def node(distance: Distance) -> Iterator[Node]:
    with Node(settings=distance.config + 'cluster.lease = "60s"') as node:
        distance.delay = 0.01
        for _ in range(2):
            complete(node)
        yield node


def complete(node: Node) -> None:
    assert node.api("POST", "/runs?wait=60s", RUN)["status"] == "completed"


def test_ordinary_appends_are_prepared_and_ask_for_no_verdicts(node: Node, distance: Distance) -> None:
    for _ in range(3):
        complete(node)
    appends = [one.text for one in distance.statements if "INTO journal" in one.text]
    assert sum(text.startswith("PREPARE") for text in appends) in (1, 2)
    assert not any("AS same" in text for text in appends)


def test_a_write_does_not_wait_for_the_round_trip_of_another_shard(node: Node, distance: Distance) -> None:
    def writes_under_way() -> int:
        texts = (one.text for one in distance.statements if not one.answered)
        return sum("note_commit" in text and "UPDATE nodes" not in text for text in texts)

    with ThreadPoolExecutor(5) as clients:
        distance.hang()
        try:
            runs = [clients.submit(complete, node)]
            eventually(writes_under_way)
            # Their shards are random, so one of them has another than the first.
            runs += [clients.submit(complete, node) for _ in range(4)]
            eventually(writes_under_way, holds=lambda count: count == 2)
        finally:
            distance.restore()
        for run in runs:
            run.result()
