"""A day on the replicated store. Its events follow each other in one deployment."""

from collections.abc import Generator
from contextlib import ExitStack, contextmanager

import events
import pytest
from deployment import Deployment
from events import NO_LEADER, NO_STORE, PARTITION
from kit import eventually
from nginx import PAGES
from tiers import longer


@pytest.fixture(scope="module")
def day(tmp_path_factory: pytest.TempPathFactory) -> Generator[Deployment]:
    with ExitStack() as stack:
        yield Deployment(stack, tmp_path_factory.mktemp("replicated"))


def test_a_rollout(day: Deployment) -> None:
    events.roll_out(day)


@pytest.mark.parametrize("seconds", [*longer(0.5), 5])
def test_the_proxy_restarts(day: Deployment, seconds: float) -> None:
    events.restart_proxy(day, seconds)


@pytest.mark.parametrize("status", [404, *longer(*sorted(PAGES.keys() - {404}))])
def test_the_proxy_serves_a_page(day: Deployment, status: int) -> None:
    events.serve_page(day, status)


@pytest.mark.parametrize("role", longer("follower", "leader"))
def test_a_node_is_cut_off(day: Deployment, role: str) -> None:
    leads = role == "leader"
    nodes = eventually(lambda: [node for node in day.nodes if node.metric("crane_replication_leader") == leads])
    events.outage(day, day.cut_off(nodes[:1]), {PARTITION, NO_STORE})


@pytest.mark.long
def test_all_nodes_are_cut_apart(day: Deployment) -> None:
    events.outage(day, day.cut_off(day.nodes), {PARTITION, NO_STORE, NO_LEADER})


def test_the_quorum_is_lost(day: Deployment) -> None:
    @contextmanager
    def two_nodes_down() -> Generator[None]:
        for node in day.nodes[1:]:
            node.kill()
        yield
        for node in day.nodes[1:]:
            node.start()

    events.outage(day, two_nodes_down(), {NO_STORE, NO_LEADER})


def test_the_books_are_right(day: Deployment) -> None:
    events.close_books(day)
