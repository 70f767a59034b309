#!/usr/bin/env python3
"""What a provider counts of three nodes under a cap: in steady state, and while nodes are killed and paused.

    python3 benches/caps.py target/dist/crane [--without-caps]

It also measures the time that a cap adds to a call on a node that does not own the caps. It fails if the provider sees
more than a cap allows; `--without-caps` shows that it would. It needs PostgreSQL's programs and Linux. One
line of JSON a figure.
"""

import argparse
import json
import os
import signal
import statistics
import sys
import time
from collections.abc import Generator, Iterable
from contextlib import contextmanager
from itertools import accumulate, pairwise
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "tests"))
from kit import Node, Postgres, Request, Response, Server, cluster, eventually

IS_QUICK = os.environ.get("CRANE_BENCH_QUICK") == "1"
STEADY_SECONDS = 1 if IS_QUICK else 15
CHAIN = 20 if IS_QUICK else 100
LEASE_SECONDS = 3
RATE, BURST, PARALLEL = 30, 10, 6
CALL_SECONDS = 0.3


class Provider(Server):
    """Notes when each request begins and ends."""

    def __init__(self, seconds: float) -> None:
        self.calls: list[tuple[float, float]] = []

        def respond(_: Request) -> Response:
            began = time.monotonic()
            time.sleep(seconds)
            self.calls.append((began, time.monotonic()))
            return Response(204)

        super().__init__(respond, for_load=True)
        self.host = f"127.0.0.1:{self.server_port}"

    def starts(self) -> list[float]:
        return sorted(began for began, _ in self.calls)

    def most_at_once(self) -> int:
        changes = sorted([(began, 1) for began, _ in self.calls] + [(ended, -1) for _, ended in self.calls])
        return max(accumulate(change for _, change in changes))

    def largest_burst(self) -> float:
        """The most calls in any time T, less RATE x T."""
        ahead = [number - RATE * began for number, began in enumerate(self.starts())]
        return max(now - least + 1 for now, least in zip(ahead, accumulate(ahead, min), strict=True))


def owners(node: Node) -> list[str | None]:
    """The owner of each shard. That of the first owns the caps."""
    return [shard.get("owner") for shard in node.api("GET", "/cluster")["shards"]]


def is_settled(node: Node) -> bool:
    """Whether each node has shards, and none is moving."""
    shards = owners(node)
    time.sleep(1.5)
    return set(shards) == {"n0", "n1", "n2"} and owners(node) == shards


@contextmanager
def settled_cluster() -> Generator[dict[str, Node]]:
    names, settings = ["n0", "n1", "n2"], f'cluster.lease = "{LEASE_SECONDS}s"\ntools.http.allow = ["127.0.0.1/32"]'
    with Postgres(durable=True) as database, cluster(settings=database.config + settings, names=names) as nodes:
        eventually(lambda: is_settled(nodes[0]), lambda: "the shards keep moving")
        yield dict(zip(names, nodes, strict=True))


def by_role(nodes: dict[str, Node], asked: Node) -> list[Node]:
    """The owner of the caps, and then the others."""
    owner = owners(asked)[0]
    return [nodes[name] for name in sorted(nodes, key=lambda name: name != owner)]


def start_loop(node: Node, provider: Provider, calls: int, at_once: int) -> str:
    """Starts calls on this very node. A run's id decides where it is, so runs that land elsewhere are never let go."""
    name = node.variables["CRANE__NODE__NAME"]
    step = {"id": "call", "tool": "http", "input": {"url": f"http://{provider.host}/"}, "depends_on": ["go"]}
    steps = [{"id": "go", "wait": {"signal": "go"}}, step | {"for_each": list(range(calls)), "max_parallel": at_once}]
    runs = (node.api("POST", "/runs", {"plan": {"steps": steps}}) for _ in range(100))
    run: str = next(run["run_id"] for run in runs if run["node"] == name)
    node.api("POST", f"/runs/{run}/signals/go", {})
    return run


@contextmanager
def load(nodes: list[Node], provider: Provider, limits: dict[str, object] | None) -> Generator[None]:
    """Puts a cap on the provider, and keeps calls to it waiting on each of the nodes."""
    path = f"/caps/p{provider.server_port}"
    if limits:
        nodes[0].api("PUT", path, {"on": [f"http:{provider.host}"]} | limits)
    runs = [start_loop(node, provider, 1000 if IS_QUICK else 3000, 16) for node in nodes]
    eventually(lambda: len(provider.calls) > BURST, lambda: "no call has arrived")
    yield
    for run in runs:
        # It may have ended, or be moving to a node that has just returned.
        nodes[0].ask("DELETE", f"/runs/{run}")


def steady(nodes: list[Node], limits: dict[str, object]) -> float:
    """The share of the cap that is used."""
    provider = Provider(CALL_SECONDS if "parallel" in limits else 0)
    with load(nodes, provider, limits):
        since = time.monotonic()
        time.sleep(STEADY_SECONDS + CALL_SECONDS)
    until = since + STEADY_SECONDS
    if "parallel" in limits:
        busy = sum(max(0, min(ended, until) - max(began, since)) for began, ended in provider.calls)
        return busy / (PARALLEL * STEADY_SECONDS)
    return sum(since <= began < until for began in provider.starts()) / (RATE * STEADY_SECONDS)


def added_milliseconds(node: Node) -> float:
    """The difference between the median times of a call in a chain with a cap that is never reached, and without."""
    free, capped = Provider(0), Provider(0)
    node.api("PUT", "/caps/wide", {"on": [f"http:{capped.host}"], "rate": "100000/1s", "parallel": 1000})
    for provider in [free, capped] * (1 if IS_QUICK else 3):
        expected = len(provider.calls) + CHAIN
        start_loop(node, provider, CHAIN, 1)
        eventually(lambda one=provider, count=expected: len(one.calls) >= count, lambda: "the chain has not ended")
    without, under = (statistics.median(b - a for a, b in pairwise(one.starts())) for one in (free, capped))
    return 1000 * (under - without)


def resumed(providers: Iterable[Provider]) -> None:
    since = time.monotonic()
    for provider in providers:
        eventually(
            lambda one=provider: sum(at > since for at in one.starts()) > 2 * BURST, lambda: "calls have not resumed"
        )


def pause(node: Node, seconds: float) -> None:
    node.process.send_signal(signal.SIGSTOP)
    time.sleep(seconds)
    node.process.send_signal(signal.SIGCONT)


def disturbed(nodes: dict[str, Node], has_caps: bool) -> dict[str, float]:
    quick, slow, everywhere = Provider(0), Provider(CALL_SECONDS), list(nodes.values())
    began = time.monotonic()
    with (
        load(everywhere, quick, {"rate": f"{RATE}/1s", "burst": BURST} if has_caps else None),
        load(everywhere, slow, {"parallel": PARALLEL} if has_caps else None),
    ):
        for role, fault in [(0, "kill"), (1, "pause"), (0, "pause"), (1, "kill")][: (1 if IS_QUICK else 4) * has_caps]:
            node = by_role(nodes, everywhere[0])[role]
            if fault == "kill":
                node.kill()
                resumed([quick, slow])
                node.start().ready()
            else:
                pause(node, 2 * LEASE_SECONDS)
            resumed([quick, slow])
    longest = [max(b - a for a, b in pairwise(provider.starts())) for provider in (quick, slow)]
    return {
        "above_the_rate": max(number + 1 - BURST - RATE * (at - began) for number, at in enumerate(quick.starts())),
        # The time between a permit and its request varies, which can add a little to this.
        "largest_burst": quick.largest_burst(),
        "most_at_once": slow.most_at_once(),
        "longest_stop_under_rate": longest[0],
        "longest_stop_under_parallel": longest[1],
    }


def show(figure: str, **values: float) -> None:
    print(json.dumps({"figure": figure} | {name: round(value, 3) for name, value in values.items()}), flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program")
    parser.add_argument("--without-caps", action="store_true", help="the control, which has to fail")
    arguments = parser.parse_args()
    os.environ["CRANE_BIN"] = os.path.abspath(arguments.program)
    with settled_cluster() as nodes:
        if not arguments.without_caps:
            owner, other, third = by_role(nodes, nodes["n0"])
            show("added to a call", milliseconds=added_milliseconds(other))
            for where, some in (("one node", [other]), ("three nodes", [owner, other, third])):
                rate = steady(some, {"rate": f"{RATE}/1s", "burst": BURST})
                show(
                    f"share of the cap, with calls on {where}", rate=rate, parallel=steady(some, {"parallel": PARALLEL})
                )
        figures = disturbed(nodes, not arguments.without_caps)
    show(f"under faults, with burst {BURST} and parallel {PARALLEL}", **figures)
    if figures["above_the_rate"] > 0 or figures["most_at_once"] > PARALLEL:
        sys.exit("the provider has seen more than the cap")


if __name__ == "__main__":
    main()
