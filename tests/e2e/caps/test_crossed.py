"""Crossed caps whose callers are on different nodes, so that none of them sees the circle alone."""

from pathlib import Path
from typing import Any

from kit import eventually
from kit.clusters import cluster, wait_for_owners


def test_a_circle_over_nodes_is_named(tmp_path: Path) -> None:
    with cluster(tmp_path) as nodes:
        wait_for_owners(nodes, evenly=True)

        def api(method: str, path: str, body: object = None) -> Any:
            return nodes[0].ask(method, path, body).json

        def send(task: Any, **call: str) -> Any:
            entries = [{"task": task["task"], "calls": [call]}]
            return api("POST", "/work/calls", {"session": task["run_id"], "entries": entries})["entries"][0]

        api("PUT", "/tools/job", {"workflow": {}, "lease": "5m"})
        by_node: dict[str, Any] = {}
        while len(by_node) < 2:
            run = nodes[len(by_node)].ask("POST", "/runs", {"workflow": "job"}).json
            poll = {"session": run["run_id"], "tools": ["job"], "workflow_slots": 1, "wait": "20s"}
            by_node[run["node"]] = api("POST", "/work", poll)["tasks"][0]
        for task, cap in zip(by_node.values(), ("crm", "bank"), strict=True):
            api("PUT", f"/caps/{cap}", {"on": [cap], "parallel": 1})
            eventually(lambda task=task, cap=cap: send(task, id="a", step=cap).get("start"))
        for task, cap in zip(by_node.values(), ("bank", "crm"), strict=True):
            send(task, id="b", parent="a", step=cap)
        for task in by_node.values():
            [warning] = eventually(lambda task=task: api("GET", f"/runs/{task['run_id']}").get("warnings"))
            assert warning["kind"] == "crossed_caps" and '"crm" -> "bank"' in warning["message"]
