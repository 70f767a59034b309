"""What nodes notice of a PostgreSQL server by themselves, and what must not alarm them."""

import json
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from kit import Node, Postgres, Relay, cluster, eventually, python_worker, run_crane, wait_for_owners
from tiers import longer

ECHO = {"plan": {"steps": [{"id": "a", "tool": "echo", "input": {}}]}}
SHOP = """
import crane

@crane.step(idempotent=False)
async def pay() -> None:
    print("has paid")

@crane.workflow
async def order(ctx: crane.Flow) -> None:
    await ctx.signal("go", int)
    await pay()

crane.serve()
"""


@pytest.fixture(scope="module")
def server() -> Iterator[Postgres]:
    with Postgres() as running:
        yield running


@pytest.fixture
def database(server: Postgres) -> Postgres:
    wait_for_standbys(server, "")
    server.sql("DROP SCHEMA IF EXISTS crane CASCADE")
    return server


@pytest.fixture
def proxy(database: Postgres) -> Iterator[Relay]:
    with Relay(database.url) as relay:
        yield relay


def through(proxy: Relay, database: Postgres) -> str:
    return database.config.replace(str(database.port), str(proxy.port))


def wait_for_standbys(database: Postgres, names: str) -> None:
    database.load(f"ALTER SYSTEM SET synchronous_standby_names = '{names}'; SELECT pg_reload_conf()")


def fail_over(proxy: Relay, standby: Postgres) -> None:
    proxy.refuse()
    standby.promote()
    proxy.urls = [standby.url]
    proxy.restore()


def marks(database: Postgres) -> list[str]:
    row = database.sql("SELECT value FROM crane.table_rows WHERE name = 'crane.rewinds.1' AND key = 'marks'")
    return [mark["extent"] for mark in json.loads(row)["marks"]] if row else []


def served(node: Node, path: str, body: object, key: str = "once") -> Any:
    """Repeats a request while the worker or the shard is missing."""
    headers = {"idempotency-key": key}
    return eventually(lambda: node.ask("POST", path, body, headers), holds=lambda found: found.status < 300).json


def until(node: Node, run: str, holds: Callable[[Any], object]) -> Any:
    return eventually(lambda: node.ask("GET", run).json, lambda: node.log, holds=holds)


def complete_a_run(node: Node) -> None:
    eventually(lambda: node.ask("POST", "/runs?wait=5s", ECHO).json.get("status") == "completed", lambda: node.log)


def order(node: Node, key: str = "once") -> str:
    run = "/runs/" + served(node, "/runs", {"workflow": "order", "input": {}}, key)["run_id"]
    until(node, run, lambda found: found.get("waiting_for"))
    return run


def is_paid_on_signal(node: Node, run: str) -> bool:
    """Whether the order completes. Otherwise its payment is in doubt."""

    def has_settled(found: Any) -> bool:
        return found.get("status") == "completed" or bool(found.get("calls_in_doubt"))

    served(node, f"{run}/signals/go", 1)
    return until(node, run, has_settled)["status"] == "completed"


@pytest.mark.parametrize("size", [1, *longer(3)])
def test_nodes_notice_a_lossy_failover(database: Postgres, proxy: Relay, tmp_path: Path, size: int) -> None:
    names = [f"node{number}" for number in range(size)]
    with (
        cluster(settings=through(proxy, database), names=names) as nodes,
        python_worker(tmp_path, SHOP, nodes[0].url) as worker,
    ):
        wait_for_owners(nodes)
        runs = [order(nodes[0], str(number)) for number in range(size * size)]
        with Postgres(standby_of=database) as standby:
            standby.detach()
            assert all(is_paid_on_signal(nodes[0], run) for run in runs)
            fail_over(proxy, standby)
            for node in nodes:
                complete_a_run(node)
            assert not any(is_paid_on_signal(nodes[-1], run) for run in runs)
            assert (marks(standby), worker.log.count("has paid")) == (["certain"], len(runs))


@pytest.mark.long
def test_a_running_node_outwaits_the_load_of_a_dump(database: Postgres, proxy: Relay, tmp_path: Path) -> None:
    """The server and its timeline stay the same, as with a snapshot of its disk."""
    with Node(settings=through(proxy, database)) as node, python_worker(tmp_path, SHOP, node.url) as worker:
        run = order(node)
        tables, word, triggers = database.dump("--clean").partition("CREATE TRIGGER")
        assert is_paid_on_signal(node, run)
        proxy.refuse()
        database.load(tables)
        proxy.restore()
        node.printed("the schema is incomplete")
        database.load(word + triggers.partition("\\unrestrict")[0])
        complete_a_run(node)
        assert not is_paid_on_signal(node, run)
        assert (marks(database), worker.log.count("has paid")) == (["certain"], 1)


def test_each_load_of_a_dump_is_one_possible_rewind(database: Postgres) -> None:
    with Node(settings=database.config) as node:
        node.stop()
        database.load(database.dump("--clean"))
        checked = run_crane(node.folder, "check", "--config", "crane.toml")
        assert "rewound" in checked.stdout + checked.stderr
        assert marks(database) == []
        node.start().ready().stop()
        assert marks(database) == ["possible"]

        # This one keeps all OIDs, and brings a mark along.
        tables = database.sql("SELECT string_agg(tablename, ',') FROM pg_tables WHERE schemaname = 'crane'")
        database.load(f"SET search_path TO crane; TRUNCATE {tables};\n" + database.dump("--data-only"))
        node.start().ready().stop()
        assert marks(database) == ["possible"] * 2

        database.load(database.dump("--clean"))
        run_crane(node.folder, "store", "rewound", "--config", "crane.toml")
        complete_a_run(node.start().ready())
        assert marks(database)[-1] == "certain"


def test_a_synchronous_failover_marks_nothing(database: Postgres, proxy: Relay) -> None:
    with Postgres(standby_of=database) as standby:
        wait_for_standbys(database, "*")
        eventually(lambda: database.sql("SELECT sync_state FROM pg_stat_replication") == "sync")
        with Node(settings=through(proxy, database)) as node:
            complete_a_run(node)
            # A commit is lost, but nobody has heard of it.
            standby.detach()
            eventually(lambda: database.sql("SELECT pid FROM pg_stat_activity WHERE wait_event = 'SyncRep'"))
            fail_over(proxy, standby)
            complete_a_run(node)
            assert marks(standby) == []


def test_a_vacuum_a_crash_and_a_restart_mark_nothing(database: Postgres) -> None:
    with Node(settings=database.config) as node:
        complete_a_run(node)
        database.load("VACUUM FREEZE crane.marker, crane.commits; VACUUM FULL crane.marker, crane.commits")
        for end in (database.kill, database.stop):
            end()
            database.start()
            complete_a_run(node)
        assert marks(database) == []


@pytest.mark.long
def test_pg_upgrade_marks_nothing(database: Postgres) -> None:
    with Node(settings=database.config) as node:
        complete_a_run(node)
        database.upgrade()
        complete_a_run(node)
        node.restart()
        assert marks(database) == []
