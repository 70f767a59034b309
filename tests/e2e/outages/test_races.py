"""Limits over restarts and takeovers, declarations that a node has missed, and what a node remembers of old runs."""

import itertools
import json
import signal
import uuid
from contextlib import ExitStack
from typing import Any

import pytest
from kit import Node, Postgres, cluster, eventually, wait_for_owners

LONG = pytest.mark.long
ONCE = {"idempotent": False, "lease": "5m", "timeout": "10m"}
BUSY = {"id": "a", "tool": "sleep", "input": {"milliseconds": 600_000}, "timeout": "1h"}
PAY = {"id": "pay", "step": "pay", "options": {"idempotent": False}}


def plan(tool: str) -> dict[str, Any]:
    return {"plan": {"steps": [{"id": "a", "tool": tool}]}}


def insist(node: Node, method: str, path: str, body: object = None) -> Any:
    """Repeats a request while the cluster is not available. Any refusal fails."""
    key = {"idempotency-key": uuid.uuid4().hex} if path == "/runs" else {}
    response = eventually(lambda: node.ask(method, path, body, key), holds=lambda got: got.status < 500)
    assert response.status < 300, response.text
    return response.json


def poll(node: Node, session: str, tool: str = "t", slots: int = 1, **more: object) -> Any:
    request = {"session": session, "tools": [tool], "slots": slots, "workflow_slots": slots, "wait": "300ms", **more}
    return insist(node, "POST", "/work", request)["tasks"]


def take(node: Node, session: str, tool: str = "t") -> Any:
    return eventually(lambda: poll(node, session, tool))[0]


def enter(node: Node, session: str, task: Any, n: int, **entry: object) -> Any:
    request = {"session": session, "entries": [{"task": task["task"], "n": n, **entry}]}
    return node.api("POST", "/work/calls", request)["entries"][0]


def complete(node: Node, task: Any) -> None:
    assert node.api("POST", "/work", {"results": [{"task": task["task"], "output": 1}]})["refused"] == []


def until_recorded(node: Node, task: Any, event: str = "step_taken") -> None:
    path = f"/runs/{task['run_id']}/events"
    eventually(lambda: event in node.ask("GET", path, headers={"accept": "application/json"}).text)


@pytest.mark.parametrize("ending", [signal.SIGKILL, pytest.param(signal.SIGTERM, marks=LONG)], ids=["kill", "term"])
@pytest.mark.parametrize("limit", ["cap", "max_parallel"])
def test_the_task_of_a_paused_run_keeps_its_place_over_a_restart(limit: str, ending: int) -> None:
    with Node() as node:
        node.api("PUT", "/tools/t", ONCE | ({} if limit == "cap" else {"max_parallel": 1}))
        if limit == "cap":
            node.api("PUT", "/caps/bank", {"on": ["t"], "parallel": 1})
        run = node.api("POST", "/runs", plan("t"))["run_id"]
        held = take(node, "first")
        node.api("POST", f"/runs/{run}/pause")
        node.api("POST", "/runs", plan("t"))
        node.kill(ending)
        node.start().ready()
        assert poll(node, "second", wait="1s") == []
        complete(node, held)
        take(node, "second")


@pytest.mark.parametrize("ending", [signal.SIGKILL, pytest.param(signal.SIGTERM, marks=LONG)], ids=["kill", "term"])
@pytest.mark.parametrize("kind", ["tool", "max_parallel", "function", "step"])
def test_no_place_is_granted_before_its_holder_is_loaded(kind: str, ending: int) -> None:
    """The restarted node has one slot. One of many busy runs takes it, so the holder's run has to wait."""
    is_tool = kind in ("tool", "max_parallel")
    with Node(settings='[node]\ndrain_timeout = "1s"') as node:
        limit = {"max_parallel": 1} if kind == "max_parallel" else {}
        node.api("PUT", "/tools/t", (ONCE if is_tool else {"lease": "5m", "workflow": {}}) | limit)
        if not limit:
            node.api("PUT", "/caps/bank", {"on": ["pay" if kind == "step" else "t"], "parallel": 1})
        request = plan("t") if is_tool else {"workflow": "t"}
        node.api("POST", "/runs", request)
        held = take(node, "first")
        if kind == "step":
            assert enter(node, "first", held, 1, calls=[PAY])["start"]
        until_recorded(node, held)
        rival = node.api("POST", "/runs", request)["run_id"]
        function = take(node, "second") if kind == "step" else None
        numbers = itertools.count(1)

        def rival_starts() -> Any:
            if function:
                answer = enter(node, "second", function, next(numbers), calls=[PAY])
                # A call that has its place is only ready while its run has no slot.
                return answer.get("start") or answer.get("ready")
            return poll(node, "second")

        assert not rival_starts()
        if function:
            until_recorded(node, function)
        else:
            until_recorded(node, {"run_id": rival}, "step_waiting")
        busy = [node.api("POST", "/runs", {"plan": {"steps": [BUSY]}})["run_id"] for _ in range(20)]
        node.kill(ending)
        node.variables["CRANE__LIMITS__ACTIVE_RUNS"] = "1"
        node.start().ready()
        # This loads the rival without a slot, even if it is refused.
        node.ask("POST", f"/runs/{rival}/signals/wake", {})
        assert not any(rival_starts() for _ in range(3))
        for run in busy:
            node.api("DELETE", f"/runs/{run}")
        assert not rival_starts()
        if is_tool:
            complete(node, held)
        elif function:
            enter(node, "first", held, 2, results=[{"id": "pay", "attempt": 1, "output": 1}])
        else:
            enter(node, "first", held, 1, end={"output": 1})
        eventually(rival_starts)


@pytest.mark.parametrize(
    ("store", "ending"),
    [
        ("replicated", signal.SIGKILL),
        pytest.param("replicated", signal.SIGTERM, marks=LONG),
        pytest.param("postgres", signal.SIGKILL, marks=LONG),
        pytest.param("postgres", signal.SIGTERM, marks=LONG),
    ],
)
def test_a_cap_holds_when_its_owner_ends_with_the_run_that_has_its_place(store: str, ending: int) -> None:
    with ExitStack() as stack:
        settings = stack.enter_context(Postgres()).config if store == "postgres" else ""
        nodes = stack.enter_context(cluster(settings=settings))
        wait_for_owners(nodes, evenly=True)
        name = eventually(lambda: insist(nodes[0], "GET", "/cluster")["shards"][0].get("owner"))
        owner = nodes.pop(int(name[-1]))
        node = nodes[0]
        insist(node, "PUT", "/tools/t", ONCE)
        insist(node, "PUT", "/caps/bank", {"on": ["t"], "parallel": 1})
        while (run := insist(node, "POST", "/runs", plan("t")))["node"] != name:
            insist(node, "DELETE", f"/runs/{run['run_id']}")
            node.until(run["run_id"], "cancelled")
        take(node, "first")
        insist(node, "POST", f"/runs/{run['run_id']}/pause")
        insist(node, "POST", "/runs", plan("t"))
        owner.kill(ending)

        def is_counted() -> bool:
            assert poll(node, "second") == []
            shards = insist(node, "GET", "/cluster")["shards"]
            has_moved = all(shard.get("owner") not in (None, name) for shard in shards)
            return has_moved and insist(node, "GET", "/caps/bank").get("running") == 1

        eventually(is_counted)
        assert poll(node, "second", wait="1s") == []


@LONG
def test_a_node_that_was_stopped_during_a_declaration_takes_a_plan_with_the_tool() -> None:
    with cluster(settings='cluster.lease = "20s"') as nodes:
        wait_for_owners(nodes, evenly=True)
        losses = nodes[0].log.count("a node is down")
        nodes[2].process.send_signal(signal.SIGSTOP)
        nodes[0].printed("a node is down", losses + 1)
        insist(nodes[0], "PUT", "/tools/new", {})
        nodes[2].process.send_signal(signal.SIGCONT)
        insist(nodes[2], "POST", "/runs?plan=only", plan("new"))
        for _ in range(10):
            insist(nodes[2], "POST", "/runs", plan("new"))


def test_a_run_does_not_stream_the_text_of_an_earlier_one_with_its_id() -> None:
    with Node(settings='store.retention_age = "2s"') as node:
        node.api("PUT", "/tools/t", ONCE)

        def stream(text: str | None) -> tuple[str, str]:
            run = node.api("POST", "/runs", plan("t"), {"idempotency-key": "rent"})["run_id"]
            task = take(node, "s")
            with node.connect() as connection:
                connection.request("GET", f"/api/v1/runs/{run}/events")
                response = connection.getresponse()
                if text:
                    pieces = [{"task": task["task"], "n": 1, "text": text}]
                    assert node.ask("POST", "/work/text", {"session": "s", "texts": pieces}).status == 204
                complete(node, task)
                events = [json.loads(line[5:]) for line in response if line.startswith(b"data:")]
            return run, "".join(event["text"] for event in events if "from" in event)

        run, text = stream("Dear Ada")
        assert text == "Dear Ada"
        eventually(lambda: node.ask("GET", f"/runs/{run}").status == 404)
        assert stream(None) == (run, "")
