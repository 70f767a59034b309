"""A worker continues through the failures of a cluster: no task runs twice, and no result is lost.

The door is the node that the worker sends its requests to. An owner is a node that has some of the runs.
"""

import json
import time
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest
from kit import eventually

import crane
from cluster import Cluster
from harness import Harness

RUNS = 50
STEPS = 20
TASKS = RUNS * STEPS
LEASE_SECONDS = 12
PLAN = [
    {"id": f"s{n}", "tool": "quiet", "delivery": "at_most_once" if n % 2 else "at_least_once", "on_error": "continue"}
    for n in range(STEPS)
]


@pytest.fixture
def stack() -> Iterator[ExitStack]:
    with ExitStack() as stack:
        yield stack


def door(cluster: Cluster) -> str:
    """Looks the door up, because a worker also leaves a node that is only slow."""
    while len(doors := {worker["node"] for worker in cluster.get("/workers")}) != 1:
        time.sleep(0.2)
    return doors.pop()


def owners(cluster: Cluster) -> set[str]:
    return {run.get("node") for run in cluster.get(f"/runs?limit={RUNS}")}


def count_events(cluster: Cluster, runs: list[crane.Run]) -> Counter[str]:
    return Counter(event["type"] for run in runs for event in cluster.get(f"/runs/{run.run_id}/events"))


def outlast_lease(cluster: Cluster, runs: list[crane.Run]) -> None:
    """Checks that all tasks are still held a lease after their shards have moved. No event marks that moment."""
    cluster.wait_for_owners()
    time.sleep(LEASE_SECONDS + 2)
    assert count_events(cluster, runs)["step_attempt_lost"] == 0


@pytest.mark.server_rule
@pytest.mark.timeout(300)
@pytest.mark.only_in("typescript")
@pytest.mark.long
def test_runs_each_task_once_when_nodes_and_database_die(language: str, stack: ExitStack):
    """One set of tasks goes through all failures, since each failure costs a lease."""
    reader = stack.enter_context(ThreadPoolExecutor(1))
    cluster = Cluster(stack)
    system = Harness(language, stack, cluster.join("a"))
    worker = system.worker(url=cluster.join("b").url, slots=TASKS, lease=LEASE_SECONDS)
    assert worker.stdout
    reports = reader.submit(worker.stdout.readlines)
    runs = [system.client.submit(PLAN) for _ in range(RUNS)]
    eventually(lambda: count_events(cluster, runs)["step_taken"] >= TASKS, pause=1)

    # The door, while another node has runs.
    eventually(lambda: owners(cluster) == set(cluster.nodes), pause=1)
    cluster.kill(door(cluster))
    cluster.join("c")
    outlast_lease(cluster, runs)

    # An owner that is not the door.
    eventually(lambda: owners(cluster) == set(cluster.nodes), pause=1)
    cluster.kill(min(cluster.nodes.keys() - {door(cluster)}))
    cluster.join("d")
    outlast_lease(cluster, runs)

    # Both. The only other node is younger than the worker.
    eventually(lambda: owners(cluster) == set(cluster.nodes), pause=1)
    cluster.kill(door(cluster))
    outlast_lease(cluster, runs)

    # The database, while all tasks end.
    (last,) = cluster.nodes.values()
    cluster.database.kill()
    worker.skip_log()
    worker.open_gate()
    worker.expect_log("trying again")
    cluster.database.start()

    with crane.sync.Client(last.url, retry_for=100) as client:
        assert {client.wait(run).status for run in runs} == {"completed"}
    events = count_events(cluster, runs)
    assert (events["step_completed"], events["step_attempt_lost"]) == (TASKS, 0)
    worker.terminate()
    assert worker.wait() == 0
    starts = Counter(json.loads(line)["key"] for line in reports.result())
    assert list(starts.values()) == [1] * TASKS
