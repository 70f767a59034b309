"""Drives the runs of tests/stores/races.tar.gz and drops.tar.gz, before they are stored and afterwards."""

import json
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import quote
from urllib.request import Request, urlopen

from kit.waiting import eventually

RACES = (Path(__file__).parent / "races/contests.py").read_text()
DROPS = (Path(__file__).parent / "drops/claims.py").read_text()
VERSION = {"CRANE_CODE_VERSION": "v1"}
"""The variables of each worker. A child run waits for the code version that has called it."""


@dataclass
class Runs:
    """The runs of a node. Each is known by the only value of its input."""

    url: str

    def api(self, path: str, body: object = None) -> Any:
        data = None if body is None else json.dumps(body).encode()
        with urlopen(Request(f"{self.url}/api/v1{path}", data, {"content-type": "application/json"})) as response:
            return json.load(response)

    def get(self, name: str) -> Any:
        def find() -> Any:
            roots = self.api("/runs")
            children = [child for root in roots for child in self.api(f"/runs?parent={root['run_id']}")]
            runs = (self.api(f"/runs/{run['run_id']}") for run in roots + children)
            return next((run for run in runs if list(run["input"].values()) == [name]), None)

        return eventually(find)

    def start(self, workflow: str, name: str, *needs: str) -> None:
        """Starts a run once its worker has declared the workflow and what that needs."""
        eventually(
            lambda: {tool["name"] for tool in self.api("/tools")}, holds=lambda names: names >= {workflow, *needs}
        )
        self.api("/runs", {"workflow": workflow, "input": {"name": name}})

    def send(self, name: str, *signals: str) -> None:
        """Sends signals, each with its name as its data."""
        run = self.get(name)["run_id"]
        for signal in signals:
            self.api(f"/runs/{run}/signals/{quote(signal, safe='')}", signal)

    def await_waits(self, name: str, *signals: str) -> None:
        """Waits until a run waits for all of these signals."""
        run = self.get(name)["run_id"]
        eventually(
            lambda: {wait["text"] for wait in self.api("/waits?limit=100") if wait["run_id"] == run},
            holds=lambda found: found >= set(signals),
        )

    def ended(self, name: str) -> Any:
        run = self.get(name)["run_id"]
        return eventually(lambda: self.api(f"/runs/{run}"), holds=lambda found: found["completed_at"])

    def events(self, name: str) -> list[str]:
        return [event["type"] for event in self.api(f"/runs/{self.get(name)['run_id']}/events?last=100")]


def begin_races(runs: Runs) -> None:
    """Leaves each workflow once after its first race, and once in the middle of it."""
    for name in ("lost", "racing"):
        runs.start("shop", name, "fulfil")
        runs.await_waits(f"{name} before", "shipped")
    runs.send("lost", "give-up")
    runs.await_waits("lost", "go")
    runs.await_waits("racing", "give-up")
    for name, signals, waits in (("decided", "ab", ["go"]), ("undecided", "", ["a", "b"])):
        runs.start("vote", name)
        runs.send(name, *signals, "open")
        runs.await_waits(name, *waits)


def end_shop(runs: Runs, name: str, *, drops: bool) -> None:
    """Lets both children of a shop lose their races. With `drops`, the second one is expected to stop."""
    if name == "racing":
        runs.send(name, "give-up")
        runs.await_waits(name, "go")
    runs.send(name, "go")
    runs.await_waits(f"{name} after", "shipped")
    runs.send(name, "give-up")
    runs.await_waits(name, "end")
    if not drops:
        runs.send(f"{name} after", "shipped")
    runs.ended(f"{name} after")
    runs.send(f"{name} before", "shipped")
    runs.ended(f"{name} before")
    runs.send(name, "end")


def end_votes(runs: Runs) -> None:
    runs.send("undecided", "b")
    runs.await_waits("undecided", "go")
    runs.send("undecided", "a")
    for name in ("decided", "undecided"):
        runs.send(name, "c", "d", "go")


def end_races(runs: Runs, *, drops: bool) -> None:
    for name in ("lost", "racing"):
        end_shop(runs, name, drops=drops)
    end_votes(runs)


def begin_claim(runs: Runs, name: str) -> None:
    """Leaves a run that has dropped a step, and is in the middle of a race."""
    runs.start("claim", name, "peek")
    runs.await_waits(name, "give.up")
    runs.send(name, "ada@example.com", "late", "give.up")
    runs.await_waits(name, "no", "yes")


def end_claim(runs: Runs, name: str) -> None:
    runs.send(name, "yes", "no")
