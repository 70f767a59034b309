#!/usr/bin/env python3
"""Two figures of the replicated store. Needs a release build, and for `join` twice the history in free disk space.

benches/replicated.py PROGRAM one         a node without a cluster and a cluster of one, in turn
benches/replicated.py PROGRAM join GIB    a second node copies so much history while the first is under full load
"""

import json
import os
import statistics
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

from quick import scaled

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "tests"))
from kit import Node

CLUSTER = 17980


def node(program, data, number, in_cluster):
    environment = {"CRANE__STORE__RETENTION_BYTES": "1000GiB", "CRANE__LIMITS__INLINE_BYTES": "1MiB"}
    if in_cluster:
        environment |= {
            "CRANE__NODE__NAME": f"node{number}",
            "CRANE__CLUSTER__LISTEN": f"127.0.0.1:{CLUSTER + number}",
            "CRANE__CLUSTER__SEEDS": f"127.0.0.1:{CLUSTER}",
        }
    return closing(Node(Path(data, str(number)), variables=environment, command=[os.path.abspath(program)]))


def bench(program, first):
    """The figures of five seconds of full load on the first node."""
    command = [program, "bench", "--server", first.url, "--concurrency", "192"]
    command += ["--duration", f"{max(scaled(5000), 1500)}ms"]
    figures = json.loads(subprocess.run([*command, "-o", "json"], capture_output=True, check=False).stdout)
    assert not figures["errors"], figures
    return figures


def one(program):
    rates = {False: [], True: []}
    for in_cluster in [False, True] * scaled(3):
        with tempfile.TemporaryDirectory() as data, node(program, data, 0, in_cluster) as first:
            first.ready(patience=3600)
            time.sleep(1)
            rates[in_cluster].append(round(bench(program, first)["steps_per_second"]))
    ratio = statistics.median(rates[True]) / statistics.median(rates[False])
    return {"without_a_cluster": rates[False], "cluster_of_one": rates[True], "ratio": round(ratio, 2)}


def fill(first, gib):
    """Adds runs of 1 MB, whose values stay in their events."""
    steps = [{"id": f"s{n}", "tool": "echo", "input": {"text": "${input.text}"}} for n in range(16)]
    body = {"plan": {"steps": steps}, "input": {"text": os.urandom(15_000).hex()}}
    with ThreadPoolExecutor(8) as pool:
        while first.metric('crane_storage_bytes{class="history"}') < gib * 2**30:
            for response in pool.map(lambda _: first.ask("POST", "/runs?wait=30s", body), range(128)):
                assert response.status == 201, response


def join(program, gib):
    with tempfile.TemporaryDirectory() as data:
        with node(program, data, 0, False) as first:
            first.ready(patience=3600)
            time.sleep(1)
            fill(first, scaled(float(gib)))
        with node(program, data, 0, True) as first:
            first.ready(patience=3600)
            time.sleep(1)
            before = [bench(program, first) for _ in range(3)]
            with node(program, data, 1, True) as second:
                begun, during = time.monotonic(), []
                while not second.is_ready():
                    during.append(bench(program, first))
                seconds, copied = time.monotonic() - begun, second.metric("crane_replication_copy_bytes_total")
    return {
        "seconds_to_ready": round(seconds),
        "copied_gib": round(copied / 2**30, 1),
        "p99_ms_before": [round(window["p99_ms"]) for window in before],
        "p99_ms_during": [round(window["p99_ms"]) for window in during],
    }


if __name__ == "__main__":
    match sys.argv[1:]:
        case [program, "one"]:
            print(json.dumps(one(program)))
        case [program, "join", gib]:
            print(json.dumps(join(program, gib)))
        case _:
            sys.exit(__doc__)
