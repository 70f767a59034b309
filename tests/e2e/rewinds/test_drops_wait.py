"""Drops, and all that has come with them, wait until the last node of a cluster knows them."""

from typing import Any

from kit import Node, Postgres, eventually

CALLS = [
    {"id": "a", "step": "search", "options": {"idempotent": True, "interruptible": True}},
    {"id": "b", "wait": {"signal": "order.paid"}},
    {"id": "c", "step": "pay"},
]


def try_drops(node: Node, session: str) -> tuple[bool, list[str], int, bool]:
    """Returns whether drops are offered, the refusals of calls, the status of a signal, and whether a drop counted."""
    run = node.api("POST", "/runs", {"workflow": "order"})["run_id"]
    poll = {"session": session, "tools": ["order"], "slots": 0, "workflow_slots": 1, "wait": "20s"}
    (task,) = node.api("POST", "/work", poll)["tasks"]

    def send(**entry: object) -> Any:
        body = {"session": session, "entries": [{"task": task["task"], "rules": 3, **entry}]}
        return node.api("POST", "/work/calls", body)["entries"][0]

    record = send(n=1, calls=CALLS).get("record", [])
    send(n=2, drop=["c"])
    status = node.ask("POST", f"/runs/{run}/signals/order.paid", {}).status
    events = [event["type"] for event in node.api("GET", f"/runs/{run}/events?last=100")]
    refusals = [item["error"]["message"] for item in record if "error" in item]
    # Otherwise a later try could get this function, once its lease has ended.
    node.api("DELETE", f"/runs/{run}")
    return "drop" in task["accepts"], refusals, status, "call_dropped" in events


def test_drops_wait_for_the_last_node() -> None:
    with Postgres() as database, Node(settings=database.config) as node:
        node.api("PUT", "/tools/order", {"workflow": {}})
        # An earlier node leaves this column 0.
        database.sql("UPDATE crane.nodes SET feature_level = 0")
        # The node has asked when it started, and keeps that answer for a moment.
        sessions = (f"early-{number}" for number in range(1_000))
        eventually(lambda: try_drops(node, next(sessions)), holds=lambda found: not found[0])
        is_offered, refusals, status, is_dropped = try_drops(node, "early")
        assert (is_offered, status, is_dropped) == (False, 422, False)
        assert [refusal.endswith("finish the upgrade first") for refusal in refusals] == [True, True]

        database.sql("UPDATE crane.nodes SET feature_level = 1")
        sessions = (f"late-{number}" for number in range(1_000))
        found = eventually(lambda: try_drops(node, next(sessions)), holds=lambda found: found[0])
        assert found == (True, [], 202, True)
