#!/usr/bin/env python3
"""How fast the console opens a large run, and what a flood of events costs the browser. Needs chromedriver.

    python3 benches/console.py target/dist/crane

Processor time is that of the page's whole process, as Chromium reports it. Each figure is printed with its target.
"""

import argparse
import os
import statistics
import sys
import tempfile
import time
from pathlib import Path

from quick import scaled

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "tests"))
from kit import Node
from kit.browser import start_chromium

STEPS = scaled(10_000)
WAIT = """const [selector, done] = arguments;
const look = () => (document.querySelector(selector) ? done(performance.now()) : setTimeout(look, 20));
look();"""


class Page:
    def __init__(self, browser):
        self.browser = browser
        browser.devtools("Emulation.setDeviceMetricsOverride", width=1280, height=1200, deviceScaleFactor=1, mobile=False)

    def ask(self, command, **body):
        return self.browser.send(f"/{command}", body)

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
    run = "/runs/" + node.api("POST", "/runs", {"plan": {"steps": steps}})["run_id"]
    browser.open(f"{node.url}/#{run}")
    browser.wait(".box")
    used, start = browser.processor(), time.perf_counter()
    node.api("POST", f"{run}/signals/start", {})
    browser.wait(".title [data-status=completed]")
    used, seconds = browser.processor() - used, time.perf_counter() - start
    events = node.api("GET", f"{run}?view=summary")["seq"]
    print(f"following {events / seconds:.0f} events a second for {seconds:.1f} s: {used / seconds:.0%} of a core (target: under 100% at 2,000)")

    times = []
    for _ in range(scaled(5)):
        browser.open(f"{node.url}/#{run}")
        times.append((browser.wait(".step"), browser.wait("main:has(.box):has(.event):has(#side h2)")))
    first, whole = (statistics.median(column) for column in zip(*times))
    print(f"opening {STEPS} steps: status and timeline after {first:.2f} s, everything after {whole:.2f} s (target: 2 s)")


def main(program, directory):
    with Node(command=[program]) as node, start_chromium(Path(directory)) as browser:
        measure(Page(browser), node)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=os.path.abspath)
    with tempfile.TemporaryDirectory() as scratch:
        main(parser.parse_args().program, scratch)
