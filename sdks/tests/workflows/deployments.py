"""Workers with several versions of one workflow, which is apps/deployed.py or its twin."""

import itertools
import os
import uuid
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any, TypeVar
from unittest import mock

from workflows.sites import ENDS, Case, Site, is_held, until

T = TypeVar("T")
R = TypeVar("R")

AMOUNTS = {"v1": 5, "v2": 6, "v3": 5}
"""What each version pays. A run is held by code that has another amount than its record."""


class Deployment:
    """The workers and runs of a new workflow. Without `has_versions`, the node cannot tell the workers apart."""

    def __init__(self, site: Site, urls: Iterable[str] = (), has_versions: bool = True, slots: int = 1) -> None:
        self.site = site
        self.workflow = f"order_{uuid.uuid4().hex[:8]}"
        self.cases: list[Case] = []
        self._urls = list(urls) or [site.server.url]
        self._has_versions = has_versions
        self._slots = slots
        self._numbers = itertools.count()

    def spawn(self, code: str, new_runs: bool = True) -> str:
        """Starts a worker at the next node, and returns its name. With few slots, most waits end with a replay."""
        name = f"{self.workflow}-{code}-{(number := next(self._numbers))}"
        first = number % len(self._urls)
        url = ",".join(self._urls[first:] + self._urls[:first])
        variables = {"CRANE_CODE_VERSION": code if self._has_versions else "any", "CRANE_NEW_RUNS": f"{new_runs:d}"}
        settings = {"workflow": self.workflow, "code": code, "amount": AMOUNTS[code], "workflow_slots": self._slots}
        with mock.patch.dict(os.environ, variables):
            self.site.spawn(name, url, "deployed", lease=15, **settings)
        return name

    def crash(self, worker: str) -> None:
        """Kills a worker, and does not tell the node."""
        with self.site.workers.pop(worker) as process:
            process.kill()

    def start(self, count: int, *signals: str) -> list[Case]:
        """Starts runs, and waits until they have paid."""
        request: dict[str, Any] = {"workflow": self.workflow, "input": {"signals": signals}}
        requests = (request | {"labels": {"order": uuid.uuid4().hex}} for _ in range(count))
        runs = each(lambda one: self.site.api("POST", "/runs", one), requests)
        cases = [Case(self.site, run, self.workflow) for run in runs]
        self.cases += cases
        assert not self.settle(cases, signals[0])
        return cases

    def signal(self, name: str) -> None:
        """Sends a signal to all runs."""
        each(lambda case: case.signal(name), self.cases)

    def settle(self, cases: list[Case], signal: str = "") -> list[Case]:
        """Waits until runs wait for a signal or have completed. Returns those that are held instead."""

        def look(case: Case) -> dict[str, Any] | None:
            run = case.get()
            assert run["status"] not in ("failed", "cancelled"), case.describe()
            waits = (step["waiting_for"] for step in run["execution_log"] if step.get("waiting_for"))
            is_there = any(wait.get("text") == signal for wait in waits)
            return run if is_there or is_held(run) or run["status"] in ENDS else None

        return [case for case in cases if is_held(until(partial(look, case), case.describe))]

    def strays(self) -> list[Case]:
        """The runs that more than one version has had."""
        return [case for case in self.cases if len(set(case.notes())) > 1]


def each(action: Callable[[T], R], items: Iterable[T]) -> list[R]:
    with ThreadPoolExecutor(8) as pool:
        return list(pool.map(action, items))
