"""Hooks and follow links on three nodes, one of which is killed."""

import http.client
import json
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from itertools import count
from pathlib import Path

import senders
from following import Stream
from kit import PATIENCE, Node, cluster, eventually

COPIES = 100
SETTINGS = 'secrets.S = { env = "S", hooks = ["paid"] }\n'
PLAN = {
    "hook": {"verify": "stripe", "secrets": ["S"], "labels": {"event": "${body.id}"}},
    "steps": [{"id": "ask", "wait": {"ask": "Which day?"}}],
}


def deliver(nodes: list[Node], first: int, event: object) -> str:
    """Sends a webhook until it is acknowledged, as senders do, and returns its run."""
    body, turns = json.dumps(event), count(first)

    def attempt() -> str | None:
        headers = {"Content-Type": "application/json", **senders.of_stripe(body)}
        with suppress(OSError, http.client.HTTPException):
            response = nodes[next(turns) % len(nodes)].send("POST", "/hooks/paid", body, headers)
            if response.status in (200, 202):
                return response.json["run_id"]
            assert response.status == 503, response
        return None

    return eventually(attempt, lambda: event, pause=1)


def runs_of(node: Node, event: str) -> list[str]:
    return [run["run_id"] for run in node.api("GET", f"/runs?label=event={event}&limit=100")]


def test_a_hundred_copies_make_one_run_while_a_node_is_killed(tmp_path: Path) -> None:
    with cluster(tmp_path, SETTINGS, {"S": senders.SECRET}) as nodes:
        nodes[0].api("PUT", "/plans/paid", PLAN)
        probe = deliver(nodes, 0, {"id": "probe"})
        owner = nodes[0].until(probe, "waiting")["node"]
        victim = next(node for node in nodes if node.folder.name == owner)
        maker, reader = (node for node in nodes if node is not victim)
        link = maker.api("POST", f"/runs/{probe}/follow", {"answer": True})["url"]
        together = threading.Barrier(COPIES + 1)

        def copy(number: int) -> str:
            together.wait(PATIENCE)
            return deliver(nodes, number, {"id": "evt_1", "attempt": number % 2})

        with Stream(reader, link) as stream, ThreadPoolExecutor(COPIES) as pool:
            [question] = stream.until(status="waiting")["questions"]
            copies = pool.map(copy, range(COPIES))
            together.wait(PATIENCE)
            victim.kill()
            [run] = set(copies)
            assert runs_of(reader, "evt_1") == runs_of(maker, "evt_1") == [run]

            # The control: webhooks with other ids are found as other runs.
            others = list(pool.map(lambda number: deliver(nodes, number, {"id": f"other{number}"}), range(3)))
            assert [runs_of(reader, f"other{number}") for number in range(3)] == [[other] for other in others]
            assert len({run, *others}) == 4

            # A link of one node works on another, through the takeover of its run.
            path, headers = question["url"].removeprefix(reader.url), {"Content-Type": "application/json"}
            eventually(lambda: maker.send("POST", path, '"Monday"', headers).status == 200)
            assert stream.until(status="completed")["result"] == "Monday"

        assert maker.send("POST", "/hooks/paid", "{}").status == 401
        assert [one["node"] for one in reader.api("GET", "/refused-hooks?limit=1")] == [maker.folder.name]
