"""What operators see of an outage: the metrics, the health checks and the default log."""

import json
import signal
from pathlib import Path
from typing import Any

import pytest
from kit import Model, Node, Postgres, Reply, cluster, eventually, python_worker
from kit.clusters import members, wait_for_owners
from kit.wires import Call

UNAVAILABLE = "crane_store_unavailable_seconds"
UNOWNED = "crane_shards_unowned_seconds"

SHOP = """
    import asyncio, os
    import crane

    async def hang(name: str) -> None:
        print("began", name)
        await asyncio.Event().wait()

    @crane.tool(idempotent=False, lease="3s", timeout="10m")
    async def transfer() -> None:
        await hang("transfer")

    @crane.step(idempotent=False)
    async def pay() -> None:
        await hang("pay")

    @crane.step(idempotent=False)
    async def reserve(room: str) -> None:
        pass

    @crane.workflow(lease="3s")
    async def order() -> None:
        await pay()

    @crane.workflow(lease="3s")
    async def trip() -> None:
        await reserve(os.environ["ROOM"])
        await hang("trip")

    crane.serve()
"""


def incidents(node: Node, words: str) -> list[str]:
    """Returns the run of each line in the log that has these words."""
    return sorted(json.loads(line)["run_id"] for line in node.log.splitlines() if words in line)


def unknown_outcomes(node: Node) -> list[float]:
    return [node.metric(f'crane_unknown_outcomes_total{{kind="{kind}"}}') for kind in ("step", "tool", "undo")]


def cluster_health(node: Node) -> str:
    return node.ask("GET", "/health").json["checks"]["cluster"]["detail"] or ""


def wait_for_outage(node: Node) -> None:
    """Scrapes until the store has been away for a while and the lease is lost. Every scrape must succeed."""
    assert node.send("GET", "/metrics").status == 200
    eventually(lambda: node.metric(UNAVAILABLE) > 2 and node.metric("crane_shards_owned") == 0, pause=1)
    assert node.metric("crane_leases_lost_total") >= 1
    assert not node.is_ready()


def test_each_unknown_outcome_and_held_run_is_counted_and_logged_once(tmp_path: Path) -> None:
    def submit(**request: Any) -> str:
        return node.api("POST", "/runs", request)["run_id"]

    def plan(*steps: dict[str, Any]) -> str:
        return submit(plan={"steps": steps})

    model = Model(lambda request: "Sorry" if "tool_call_id" in str(request.json) else Reply(calls=[Call("transfer")]))
    transfer = {"tool": "transfer", "input": {}}
    failure = {"id": "b", "depends_on": ["a"], "tool": "calculator", "input": {"expression": "1/0"}}
    agent = {"prompt": "Pay", "tools": [{"name": "transfer", "approve": "never"}]}
    with model, Node(settings=model.config()) as node:
        assert unknown_outcomes(node) == [0, 0, 0]
        with python_worker(tmp_path, SHOP, node.url, {"ROOM": "7"}) as worker:
            paths = ["/tools/order", "/tools/trip", "/tools/transfer"]
            eventually(lambda: all(node.ask("GET", path).status == 200 for path in paths), lambda: worker.log)
            held, cancelled = submit(workflow="trip"), plan({"id": "a", **transfer})
            unknown = [
                cancelled,
                submit(workflow="order"),
                plan({"id": "a", **transfer}),
                plan({"id": "a", "tool": "agent", "input": agent}),
                plan({"id": "a", "tool": "echo", "undo": transfer}, failure),
            ]
            worker.printed("began", 6)
        node.ask("DELETE", f"/runs/{cancelled}")
        with python_worker(tmp_path, SHOP, node.url, {"ROOM": "8"}):
            for run in unknown:
                assert node.until(run, "completed", "failed", "cancelled")["unknown_outcomes"]
            eventually(lambda: node.metric('crane_waits{kind="diverged"}') == 1, pause=1)
        eventually(lambda: incidents(node, "outcome of a call is unknown") == sorted(unknown), lambda: node.log)
        assert unknown_outcomes(node) == [1, 3, 1]
        assert eventually(lambda: incidents(node, "a run is held")) == [held]


def test_metrics_and_health_show_a_stopped_and_a_frozen_database() -> None:
    with Postgres() as database, Node(settings=database.config) as node:
        node.api("POST", "/runs", {"plan": {"steps": [{"id": "a", "wait": {"approval": "Pay?"}}]}})
        waits = 'crane_waits{kind="approval"}'
        eventually(lambda: node.metric(waits) == 1)

        database.kill()
        wait_for_outage(node)
        assert node.metric(waits) == 1, "the last value stays"
        assert node.metric('crane_store_errors_total{op="renew"}') > 0
        assert "the lease has ended" in node.log
        database.start()
        eventually(lambda: cluster_health(node), holds=lambda detail: detail.startswith("it lost its lease"))
        eventually(lambda: node.ready().metric(UNAVAILABLE) == 0)

        with database.frozen():
            wait_for_outage(node)
        eventually(lambda: node.ready().metric(UNAVAILABLE) == node.metric(UNOWNED) == 0, pause=1)


def test_a_node_that_cannot_reach_the_owner_of_the_shards_is_not_ready() -> None:
    def is_cut_off(node: Node) -> bool:
        return "512 of 512 shards have no owner" in cluster_health(node) and not node.is_ready()

    with Postgres() as database, members(settings=database.config, names=["a", "b"]) as (owner, other):
        wait_for_owners([owner.start().ready()])
        # It refuses the owner's gossip, as if the network between them were down.
        other.variables = {**other.variables, "CRANE__CLUSTER__ID": "another"}
        other.start().ready()
        # On a busy machine the first owner can lose its lease, and the roles are swapped.
        if eventually(lambda: next(filter(is_cut_off, [other, owner]), None), pause=1) is owner:
            owner, other = other, owner
        assert other.metric(UNOWNED) > 0
        owner.ready()
        owner.kill()
        eventually(lambda: other.is_ready() and not cluster_health(other), pause=1)


@pytest.mark.long
def test_metrics_tell_a_graceful_stop_from_a_death_and_answer_without_a_quorum() -> None:
    with cluster(names=["a", "b", "c"]) as nodes:
        wait_for_owners(nodes, evenly=True)
        last, stopped, killed = nodes
        stopped.kill(signal.SIGTERM)
        wait_for_owners([last, killed])
        eventually(lambda: last.is_ready() and last.metric(UNOWNED) == 0)
        killed.kill()
        wait_for_outage(last)
        assert last.metric('crane_cluster_link_down_seconds{link="a/b"}') == 0
        eventually(lambda: last.metric('crane_cluster_link_down_seconds{link="a/c"}') > 0)
        eventually(lambda: last.metric("crane_replication_has_leader") == 0)
