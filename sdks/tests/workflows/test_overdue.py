"""A step that goes on after its timeout or a cancellation keeps its place under a cap. See apps/lingering.py."""

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

import crane
from proxy import Proxy
from workflows.sites import ENDS, Case, Site, until

pytestmark = pytest.mark.alternating


@pytest.fixture
def narrow(language: str, tmp_path: Path) -> Iterator[Site]:
    with crane.testing.server() as server, closing(Site(language, tmp_path, server)) as site:
        site.api("PUT", "/caps/narrow", {"on": ["work"], "parallel": 1})
        yield site


def leave_behind(site: Site, way: str) -> Case:
    """Returns a run that has gone on without its step, whose body runs until the gate `return` opens."""
    case = site.submit("lingering", {"way": way})
    case.reach("work:slow")
    if way == "caught":
        case.reach("caught")
        return case
    if way == "cancelled":
        case.cancel()
    case.end(way)
    return case


@pytest.mark.parametrize("way", ["caught", "failed", "cancelled"])
def test_keeps_place_until_step_returns(narrow: Site, way: str):
    narrow.spawn("lingering", app="lingering")
    slow = leave_behind(narrow, way)
    # Each takes a poll, so by the last the worker has said what it still holds.
    later = [narrow.submit("lingering", {"way": "quick"}) for _ in range(3)]
    for case in later:
        until(lambda case=case: case.summary()["status"] in ENDS or "narrow" in str(case.steps()), case.describe)
    assert [case.effects() for case in later] == [[]] * 3
    slow.open("return")
    assert [case.result() for case in later] == [None] * 3


@pytest.mark.parametrize("way", ["failed", "cancelled"])
def test_names_ended_task_until_step_returns(narrow: Site, way: str):
    with Proxy(narrow.server.url) as proxy:
        narrow.spawn("lingering", proxy.url, app="lingering")
        slow = leave_behind(narrow, way)
        (task,) = (task["task"] for exchange in proxy.exchanges for task in exchange.response.get("tasks", ()))
        narrow.api("DELETE", "/caps/narrow")
        for _ in range(3):
            narrow.submit("lingering", {"way": "quick"}).result()
        assert task in proxy.exchanges[-1].request["holding"]
        slow.open("return")
        until(lambda: task not in proxy.exchanges[-1].request["holding"])
