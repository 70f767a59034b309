"""A node, the provider, and the workers and tickets of one test."""

import os
import random
import re
import uuid
from collections import Counter
from dataclasses import dataclass
from itertools import count
from typing import Any
from urllib.request import urlopen

import crane
from frameworks.provider import Account, Provider
from frameworks.workers import Launcher, Process, is_javascript
from workflows.sites import ENDS, Case, Site, is_held, until

AGENTS = [
    f"{app}.desk"
    for app in (
        "openai_loop",
        "anthropic_loop",
        "gemini_loop",
        "openai_agents",
        "pydantic_agent",
        "langgraph_agent",
        "smol_agent",
        "vercel_agent",
        "claude_agent",
    )
]
TRIES_ALL_POINTS = os.environ.get("CRANE_POINTS") == "all"
TRIES_ONE_POINT = os.environ.get("CRANE_POINTS") == "one"

tally = Counter[tuple[str, str]]()
"""What the crashes have led to, by kind of crash. It is printed at the end."""


def sample(points: list[str], size: int, *, first: str = "", seed: str = "") -> list[str]:
    """Chooses the points of a test, beginning with one that matters most."""
    if TRIES_ALL_POINTS:
        return points
    others = [point for point in points if point != first]
    random.Random(os.environ.get("CRANE_SEED", "") + seed).shuffle(others)
    return ([first] * bool(first) + others)[: 1 if TRIES_ONE_POINT else size]


class Ticket(Case):
    """A run of an agent, with its account at the provider."""

    def __init__(self, site: Site, run: dict[str, Any], flow: str, account: Account) -> None:
        super().__init__(site, run, flow)
        self.account = account

    def describe(self) -> str:
        account = self.account
        facts = f"stop at: {account.stop_at}\npoints: {list(account.points)}\npaid: {account.paid}"
        return f"{super().describe()}\n{facts}\neffects: {account.effects}"

    def await_stop(self) -> None:
        """Waits until the agent stands at the point of its account."""
        while not self.account.has_stopped.wait(1):
            run = self.summary()
            assert run["status"] not in ENDS and not is_held(run), self.describe()

    def decide(self, answer: str) -> None:
        """Answers for a held run, and waits until the list of runs shows that."""
        super().decide(answer)
        until(lambda: not is_held(self.summary()), self.describe)

    def paid(self) -> Counter[str]:
        """The answers by stage, all of which must have come through a node."""
        assert all(request.has_key for request in self.account.requests), self.describe()
        return Counter(self.account.paid)

    def warnings(self) -> dict[str, str]:
        """The messages of the run's warnings, by kind, without the one that the apps get for reporting their points."""
        warnings: list[dict[str, str]] = self.get().get("warnings", [])
        return {one["kind"]: one["message"] for one in warnings if one["kind"] != "unrecorded_io"}

    def expect_one_refund(self) -> None:
        """Waits for the report, which must name the only refund."""
        result = str(self.result())
        assert len(self.account.receipts) == 1 and self.account.receipts[0] in result, self.describe()


@dataclass
class Baseline:
    """What an agent does without Crane."""

    paid: Counter[str]
    effects: Counter[str]
    points: list[str]
    result: Any


class Lab:
    """Each worker that it starts lives three days after the one before."""

    _baselines: dict[str, Baseline] = {}

    def __init__(self, provider: Provider, launcher: Launcher, server: crane.testing.Server) -> None:
        self.provider = provider
        self.site = Site("python", launcher.folder, server)
        self._launcher = launcher
        self._numbers = count()
        self._workers: list[tuple[Process, str]] = []
        self._dead: list[str] = []
        self._tickets: list[Ticket] = []
        (launcher.folder / "log").write_text("")

    def baseline(self, flow: str) -> Baseline:
        """Runs a function without Crane, once in each host."""
        if flow not in self._baselines:
            for host in range(len(self._launcher.hosts)):
                account = self.provider.open()
                result = self._launcher.alone(flow, account.ticket, host)
                assert not any(request.has_key for request in account.requests)
                facts = Counter(account.paid), Counter(account.effects), sorted(account.points)
                self._baselines[flow] = Baseline(*facts, result)
        return self._baselines[flow]

    def hire(self, *flows: str, **settings: Any) -> None:
        """Starts a worker for each language of the flows, and waits until they serve."""
        number = next(self._numbers)
        settings = {"url": self.site.server.url, "number": number, "days": 3 * number, **settings}
        for language in {is_javascript(flow) for flow in flows}:
            name = uuid.uuid4().hex
            own = [flow for flow in flows if is_javascript(flow) == language]
            self._workers.append((self._launcher.serve({**settings, "serve": own, "name": name}), ""))
            self._workers[-1] = (self._workers[-1][0], self._session(name))
        self._dismiss()

    def _session(self, name: str) -> str:
        def find() -> list[str]:
            return [worker["session"] for worker in self.site.api("GET", "/workers") if worker["worker"] == name]

        until((self.site.folder / name).exists, self.site.log)
        return until(find, self.site.log)[0]

    def kill_workers(self) -> None:
        """Kills all workers with their children, and tells the node, so that no lease has to pass."""
        self._dead = [session for _, session in self._workers]
        self._end_workers()
        self._dismiss()

    def _end_workers(self) -> None:
        while self._workers:
            self._workers.pop()[0].kill()

    def _dismiss(self) -> None:
        """Also for later, since a dead worker's last poll may still be on its way."""
        for session in filter(None, self._dead):
            self.site.api("DELETE", f"/workers/{session}")

    def start(self, flow: str, stop_at: str = "", *, node: str = "", **request: Any) -> Ticket:
        """Starts a run with a new account, whose agent stops at the point `stop_at`. `node` chooses its owner."""
        name = flow.replace(".", "-")

        def start_at_node() -> Ticket | None:
            account = self.provider.open("start" if node else stop_at)
            run = self.site.api("POST", "/runs", {"workflow": name, "input": {"ticket": account.ticket}, **request})
            self._tickets.append(ticket := Ticket(self.site, run, name, account))
            if not node:
                return ticket
            if ticket.get()["node"] == node:
                account.move_stop(stop_at)
                return ticket
            ticket.cancel()
            return None

        # A node that has just joined has few shards, and gets the others one by one.
        return until(start_at_node, lambda: f"{node} gets no runs")

    def kill_at(self, flow: str, *points: str, **settings: Any) -> list[Ticket]:
        """Starts a run for each point, replaces the worker when all stand there, and waits for their ends."""
        if not self._workers:
            self.hire(flow, **settings)
        tickets = [self.start(flow, point) for point in points]
        for ticket in tickets:
            ticket.await_stop()
        self.kill_workers()
        for ticket in tickets:
            ticket.account.may_continue.set()
        self.hire(flow, **settings)
        for ticket in tickets:
            ticket.rest()
        return tickets

    def metrics(self) -> str:
        """All metrics of the node."""
        with urlopen(f"{self.site.server.url}/metrics") as response:
            return response.read().decode()

    def metric(self, name: str, *labels: str) -> float:
        """The sum of those series of a metric that have these labels."""
        lines = [line for line in self.metrics().splitlines() if re.match(rf"{name}\b", line)]
        return sum(float(line.split()[-1]) for line in lines if all(label in line for label in labels))

    def close(self) -> None:
        """Leaves nothing that could disturb the next test."""
        print(self.site.log()[-6000:])
        try:
            self.kill_workers()
        finally:
            for ticket in self._tickets:
                ticket.account.may_continue.set()
        self.site.tidy()
