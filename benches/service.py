#!/usr/bin/env python3
"""What a node costs its clients: speed over HTTP, memory, and the time from kill -9 to progress.

    cargo build --profile dist
    python3 benches/service.py [--dir DIR] [--rounds 5] [speed] [memory] [restart]
    python3 benches/service.py --against OLDER_CRANE speed

The load generator (`crane bench`) runs on the same cores. One line of JSON a figure. Nothing else
should run meanwhile. With --against, two programs take turns; the older one's generator loads both,
and `ratio` is the median of the rounds' ratios of runs a second.
"""

import argparse
import json
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

from quick import scaled

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "tests"))
from kit import Node
from kit.web_client import connect

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
CRANE = subprocess.check_output([os.path.join(ROOT, "packaging", "program")], text=True).strip()
# Shape, runs at a time, runs. Two programs are compared by throughput alone.
THROUGHPUT = [("chain:1", 64, 60_000), ("chain:10", 64, 30_000), ("diamond", 256, 60_000),
              ("fanout:100", 16, 4_000)]
LATENCY = [("chain:10", 1, 1_000), ("fanout:100", 1, 500)]


class Subject(Node):
    """A started `crane serve` on a directory of its own."""

    def __init__(self, directory, program=CRANE, generator=CRANE):
        self.program = program
        self.generator = generator
        super().__init__(Path(directory), command=[os.path.abspath(program)])
        self.ready()

    def bench(self, shape, concurrency, runs):
        out = subprocess.run(
            [self.generator, "bench", "--server", f"http://127.0.0.1:{self.port}", "--shape", shape,
             "--concurrency", str(concurrency), "--runs", str(scaled(runs)), "-o", "json"],
            check=True, stdout=subprocess.PIPE, text=True).stdout
        return json.loads(out)

    def megabytes(self):
        """Resident memory now and at most, in MB."""
        return [round(self.memory(name) / 1_024_000) for name in ("VmRSS", "VmHWM")]


def fdatasync(directory, count=1_000):
    """Median time of an fdatasync of 4 KiB into a file that was written before, in ms."""
    path = os.path.join(directory, "probe")
    file = os.open(path, os.O_RDWR | os.O_CREAT)
    os.pwrite(file, bytes(4_096 * count), 0)
    os.fsync(file)
    times = []
    for index in range(count):
        os.pwrite(file, b"x" * 4_096, index * 4_096)
        begun = time.perf_counter()
        os.fdatasync(file)
        times.append((time.perf_counter() - begun) * 1e3)
    os.close(file)
    os.unlink(path)
    return statistics.median(times)


def show(**figures):
    print(json.dumps(figures), flush=True)


def median(values):
    return round(statistics.median(values), 3)


def speed(directory, rounds, against=None):
    programs = [against, CRANE] if against else [CRANE]
    nodes = [Subject(os.path.join(directory, str(place)), program, programs[0])
             for place, program in enumerate(programs)]
    results = {}
    # The speed of a shared machine drifts within seconds, so two programs take many short turns.
    turns, share = (3 * rounds, 10) if against else (rounds, 1)
    for _ in range(turns):
        for shape, concurrency, runs in THROUGHPUT if against else THROUGHPUT + LATENCY:
            for node in nodes:
                one = node.bench(shape, concurrency, runs // share)
                if concurrency == 1:
                    one["fdatasync_ms"] = fdatasync(directory)
                results.setdefault((shape, concurrency, node.program), []).append(one)
    for (shape, concurrency, program), all_of in results.items():
        names = ("runs_per_second", "p50_ms", "p99_ms", "errors", "fdatasync_ms")
        figures = {name: median([one[name] for one in all_of]) for name in names if name in all_of[0]}
        if against and program != against:
            rounds_of_both = zip(all_of, results[shape, concurrency, against])
            figures["ratio"] = median([new["runs_per_second"] / old["runs_per_second"]
                                       for new, old in rounds_of_both])
        show(shape=shape, concurrency=concurrency, **({"program": program} if against else {}), **figures)
    for node in nodes:
        node.kill()


def memory(directory, _rounds):
    node = Subject(directory)
    show(runs=0, rss_mb=node.megabytes())
    for more, total in ((30_000, 30_000), (270_000, 300_000)):
        node.bench("chain:10", 64, more)
        show(runs=total, rss_mb=node.megabytes())
    node.kill()


def restart(directory, rounds):
    """Kills a node with 100,000 unfinished runs; a run that was under way must go on."""
    node, sleepers = Subject(directory), scaled(100_000)
    steps = [{"id": f"s{n}", "tool": "sleep", "input": {"milliseconds": 20},
              "depends_on": [f"s{n - 1}"] if n else []} for n in range(3_000)]
    sleeper = {"steps": [{"id": "a", "tool": "sleep", "input": {"milliseconds": 3_600_000},
                          "timeout": "2h"}]}

    def submit(connection, plan):
        connection.request("POST", "/api/v1/runs", json.dumps({"plan": plan}),
                           {"content-type": "application/json"})
        answer = connection.getresponse()
        body = json.loads(answer.read())
        assert answer.status == 201, body
        return body["run_id"]

    chain = submit(connect(node.url), {"steps": steps})

    def work(count):
        connection = connect(node.url)
        for _ in range(count):
            submit(connection, sleeper)

    threads = [threading.Thread(target=work, args=(sleepers // 16,)) for _ in range(16)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()

    def done():
        run = node.api("GET", f"/runs/{chain}")
        return sum(step["status"] == "completed" for step in run["execution_log"])

    times = []
    for _ in range(rounds):
        time.sleep(1.5)
        before = done()
        begun = time.perf_counter()
        node.kill()
        node.start().ready(pause=0.005)
        while done() <= before + 1:
            time.sleep(0.004)
        times.append(time.perf_counter() - begun)
    show(unfinished=sleepers + 1, kills=rounds, seconds_to_progress=median(times),
         at_most=round(max(times), 3))
    node.kill()


def main():
    tasks = {"speed": speed, "memory": memory, "restart": restart}
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("tasks", nargs="*", metavar="TASK", help=", ".join(tasks))
    parser.add_argument("--dir", default=os.path.join(ROOT, "target"))
    parser.add_argument("--rounds", type=int, default=scaled(5))
    parser.add_argument("--against", metavar="PROGRAM", help="another crane to compare the speed with")
    arguments = parser.parse_args()
    unknown = set(arguments.tasks) - set(tasks)
    if unknown:
        parser.error(f"no such task: {', '.join(sorted(unknown))}")
    for name in arguments.tasks or tasks:
        directory = tempfile.mkdtemp(prefix="service-", dir=arguments.dir)
        try:
            more = {"against": arguments.against} if name == "speed" else {}
            tasks[name](directory, arguments.rounds, **more)
        finally:
            shutil.rmtree(directory, ignore_errors=True)


if __name__ == "__main__":
    main()
