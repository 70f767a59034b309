"""A day on PostgreSQL with a synchronous standby. Its events follow each other in one deployment."""

import time
from collections.abc import Generator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager

import events
import firewall
import pytest
from deployment import Deployment
from events import NO_STORE, PARTITION
from kit import Node, Postgres, eventually
from nginx import PAGES
from tiers import IS_FULL, longer

SHARDS = 512
LEASED = "SELECT count(*) FROM crane.shards JOIN crane.nodes USING (incarnation) WHERE NOT dead AND lease_until > now()"
NEWEST_LEASE = "SELECT max(incarnation) FROM crane.nodes"
PROBE = {"plan": {"steps": [{"id": "a", "tool": "echo", "input": {}}]}}


@pytest.fixture(scope="module")
def primary() -> Generator[Postgres]:
    with Postgres() as server:
        yield server


@pytest.fixture(scope="module")
def standby(primary: Postgres) -> Generator[Postgres]:
    with Postgres(standby_of=primary) as server:
        primary.sql("ALTER SYSTEM SET synchronous_standby_names = '*'")
        primary.sql("SELECT pg_reload_conf()")
        eventually(lambda: primary.sql("SELECT sync_state FROM pg_stat_replication") == "sync")
        yield server


@pytest.fixture(scope="module")
def day(tmp_path_factory: pytest.TempPathFactory, primary: Postgres, standby: Postgres) -> Generator[Deployment]:
    hosts = f"127.0.0.1:{primary.port},127.0.0.1:{standby.port}"
    store = primary.config.replace(primary.url, f"postgres://crane@{hosts}/postgres?target_session_attrs=read-write")
    with ExitStack() as stack:
        yield Deployment(stack, tmp_path_factory.mktemp("postgresql"), store)


@pytest.mark.long
def test_a_rollout(day: Deployment) -> None:
    events.roll_out(day)


@pytest.mark.parametrize("seconds", longer(0.5, 5))
def test_the_proxy_restarts(day: Deployment, seconds: float) -> None:
    events.restart_proxy(day, seconds)


@pytest.mark.parametrize("status", longer(*PAGES))
def test_the_proxy_serves_a_page(day: Deployment, status: int) -> None:
    events.serve_page(day, status)


@pytest.mark.parametrize("node", [0, *longer(1, 2)])
def test_a_node_is_cut_off(day: Deployment, node: int) -> None:
    events.outage(day, day.cut_off([day.nodes[node]]), {PARTITION})


def test_the_database_stalls(day: Deployment, primary: Postgres) -> None:
    events.outage(day, primary.frozen(), {NO_STORE})


@pytest.mark.long
def test_the_standby_stalls(day: Deployment, standby: Postgres) -> None:
    events.outage(day, standby.frozen(), {NO_STORE})


def test_the_primary_is_switched_off(day: Deployment, primary: Postgres, standby: Postgres) -> None:
    """The shards count as served once each has an owner with a lease, and new runs complete through every node."""
    seconds, lease = 0.0, ""

    def probe(node: Node) -> None:
        run = eventually(lambda: node.ask("POST", "/runs", PROBE).json.get("run_id"))
        eventually(lambda: node.ask("GET", f"/runs/{run}").json["status"] == "completed", pause=0.5)

    @contextmanager
    def failover() -> Generator[None]:
        nonlocal seconds, lease
        # The old primary stays silent for the rest of the day.
        day.stack.enter_context(firewall.blocked([primary.port]))
        primary.kill()
        yield
        promoted = time.monotonic()
        assert standby.sql("SELECT pg_promote()") == "t"
        eventually(lambda: int(standby.sql(LEASED)), holds=lambda leased: leased == SHARDS, pause=0.5)
        with ThreadPoolExecutor(12) as pool:
            list(pool.map(probe, day.nodes * 4))
        seconds, lease = time.monotonic() - promoted, standby.sql(NEWEST_LEASE)
        print(f"all shards were served {seconds:.1f} s after the promotion")

    events.outage(day, failover(), {NO_STORE}, seconds=0)
    if IS_FULL:
        assert seconds <= 15
        # A node that was late may still get its first lease from the new primary.
        assert int(standby.sql(NEWEST_LEASE)) - int(lease) < len(day.nodes), "the nodes keep losing their leases"


def test_the_books_are_right(day: Deployment) -> None:
    events.close_books(day)
