#!/usr/bin/env python3
"""Two figures of the replicated store. Needs a release build, and for `join` twice the history in free disk space.

benches/replicated.py PROGRAM one         a node without a cluster and a cluster of one, in turn
benches/replicated.py PROGRAM join GIB    a second node copies so much history while the first is under full load
"""

import http.client
import json
import os
import statistics
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress

from quick import scaled

API, CLUSTER = 18180, 17980


def request(number, path, body=None):
    with closing(http.client.HTTPConnection("127.0.0.1", API + number, timeout=60)) as connection:
        connection.request("POST" if body else "GET", path, body, {"content-type": "application/json"})
        response = connection.getresponse()
        return response.status, response.read().decode()


def is_ready(number):
    with suppress(OSError):
        return request(number, "/api/v1/health/ready")[0] == 200


def metric(number, name):
    lines = request(number, "/metrics")[1].splitlines()
    return next(float(line.split()[1]) for line in lines if line.startswith(name))


@contextmanager
def node(program, data, number, in_cluster):
    environment = os.environ | {"CRANE__STORE__RETENTION_BYTES": "1000GiB", "CRANE__LIMITS__INLINE_BYTES": "1MiB"}
    if in_cluster:
        environment |= {
            "CRANE__NODE__NAME": f"node{number}",
            "CRANE__CLUSTER__LISTEN": f"127.0.0.1:{CLUSTER + number}",
            "CRANE__CLUSTER__SEEDS": f"127.0.0.1:{CLUSTER}",
        }
    command = [program, "serve", "--data", f"{data}/{number}", "--listen", f"127.0.0.1:{API + number}"]
    with subprocess.Popen(command, env=environment, stdout=subprocess.DEVNULL) as process:
        try:
            yield process
        finally:
            process.kill()


def wait_until_ready(process, number):
    while not is_ready(number):
        if process.poll() is not None:
            sys.exit(f"node {number} has exited")
        time.sleep(0.2)
    time.sleep(1)


def bench(program):
    """The figures of five seconds of full load on the first node."""
    command = [program, "bench", "--server", f"http://127.0.0.1:{API}", "--concurrency", "192"]
    command += ["--duration", f"{max(scaled(5000), 1500)}ms"]
    figures = json.loads(subprocess.run([*command, "-o", "json"], capture_output=True, check=False).stdout)
    assert not figures["errors"], figures
    return figures


def one(program):
    rates = {False: [], True: []}
    for in_cluster in [False, True] * scaled(3):
        with tempfile.TemporaryDirectory() as data, node(program, data, 0, in_cluster) as process:
            wait_until_ready(process, 0)
            rates[in_cluster].append(round(bench(program)["steps_per_second"]))
    ratio = statistics.median(rates[True]) / statistics.median(rates[False])
    return {"without_a_cluster": rates[False], "cluster_of_one": rates[True], "ratio": round(ratio, 2)}


def fill(gib):
    """Adds runs of 1 MB, whose values stay in their events."""
    steps = [{"id": f"s{n}", "tool": "echo", "input": {"text": "${input.text}"}} for n in range(16)]
    body = json.dumps({"plan": {"steps": steps}, "input": {"text": os.urandom(15_000).hex()}})
    with ThreadPoolExecutor(8) as pool:
        while metric(0, 'crane_storage_bytes{class="history"}') < gib * 2**30:
            for status, text in pool.map(lambda _: request(0, "/api/v1/runs?wait=30s", body), range(128)):
                assert status == 201, text


def join(program, gib):
    with tempfile.TemporaryDirectory() as data:
        with node(program, data, 0, False) as process:
            wait_until_ready(process, 0)
            fill(scaled(float(gib)))
        with node(program, data, 0, True) as process:
            wait_until_ready(process, 0)
            before = [bench(program) for _ in range(3)]
            with node(program, data, 1, True) as second:
                begun, during = time.monotonic(), []
                while not is_ready(1) and second.poll() is None:
                    during.append(bench(program))
                assert second.poll() is None, "the second node has exited"
                seconds, copied = time.monotonic() - begun, metric(1, "crane_replication_copy_bytes_total")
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
