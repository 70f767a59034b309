#!/usr/bin/env python3
"""How fast the console opens a large run, and what a flood of events costs the browser. Needs chromedriver.

    python3 benches/console.py target/dist/crane

Processor time is that of the page's whole process, as Chromium reports it. Each figure is printed with its target.
"""

import argparse
import json
import os
import re
import statistics
import subprocess
import tempfile
import time
import urllib.request

from quick import scaled

STEPS = scaled(10_000)
FLAGS = """--headless --window-size=1280,1200 --disable-gpu --disable-quic --no-first-run --disable-sync
--disable-background-networking --disable-component-update""".split()
WAIT = """const [selector, done] = arguments;
const look = () => (document.querySelector(selector) ? done(performance.now()) : setTimeout(look, 20));
look();"""


def call(url, body=None, method=None):
    data = None if body is None else json.dumps(body).encode()
    return json.load(urllib.request.urlopen(urllib.request.Request(url, data, {"content-type": "application/json"}, method=method)))


class Browser:
    def __init__(self, driver):
        options = {"goog:chromeOptions": {"args": FLAGS + ["--no-sandbox"] * (os.geteuid() == 0)}, "timeouts": {"script": 300_000}}
        self.url = f"{driver}/session/" + call(f"{driver}/session", {"capabilities": {"alwaysMatch": options}})["value"]["sessionId"]

    def ask(self, command, **body):
        return call(f"{self.url}/{command}", body)["value"]

    def open(self, url):
        self.ask("url", url="about:blank")
        self.ask("url", url=url)

    def wait(self, selector):
        """Seconds from the start of the page until it has this element."""
        return self.ask("execute/async", script=WAIT, args=[selector]) / 1000

    def processor(self):
        self.ask("goog/cdp/execute", cmd="Performance.enable", params={})
        metrics = self.ask("goog/cdp/execute", cmd="Performance.getMetrics", params={})["metrics"]
        return next(metric["value"] for metric in metrics if metric["name"] == "ProcessTime")


def measure(browser, node):
    naps = {"tool": "sleep", "input": {"milliseconds": 90}, "for_each": [0] * (STEPS - 2), "max_parallel": 100}
    steps = [{"id": "go", "wait": {"signal": "start"}}, {"id": "each", "depends_on": ["go"], **naps}]
    run = "/runs/" + call(f"{node}/api/v1/runs", {"plan": {"steps": steps}})["run_id"]
    browser.open(f"{node}/#{run}")
    browser.wait(".box")
    used, start = browser.processor(), time.perf_counter()
    call(f"{node}/api/v1{run}/signals/start", {})
    browser.wait(".title [data-status=completed]")
    used, seconds = browser.processor() - used, time.perf_counter() - start
    events = call(f"{node}/api/v1{run}?view=summary")["seq"]
    print(f"following {events / seconds:.0f} events a second for {seconds:.1f} s: {used / seconds:.0%} of a core (target: under 100% at 2,000)")

    times = []
    for _ in range(scaled(5)):
        browser.open(f"{node}/#{run}")
        times.append((browser.wait(".step"), browser.wait("main:has(.box):has(.event):has(#side h2)")))
    first, whole = (statistics.median(column) for column in zip(*times))
    print(f"opening {STEPS} steps: status and timeline after {first:.2f} s, everything after {whole:.2f} s (target: 2 s)")


def printed(process, pattern):
    return next(match[1] for line in process.stdout if (match := re.search(pattern, line)))


def main(program, directory):
    commands = [program, "serve", "--listen", "127.0.0.1:0"], ["chromedriver", "--port=0"]
    node, driver = (subprocess.Popen(command, cwd=directory, stdout=subprocess.PIPE, text=True) for command in commands)
    try:
        browser = Browser("http://127.0.0.1:" + printed(driver, r"successfully on port (\d+)"))
        try:
            measure(browser, printed(node, r"(http://[\d.:]+)"))
        finally:
            call(browser.url, method="DELETE")
    finally:
        for process in node, driver:
            process.terminate()
            process.wait()


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=os.path.abspath)
    with tempfile.TemporaryDirectory() as scratch:
        main(parser.parse_args().program, scratch)
