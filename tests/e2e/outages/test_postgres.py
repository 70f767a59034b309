"""A node keeps or regains its database through failovers, stalls and new passwords."""

import os
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import pytest
from kit import Node, Postgres, Process, Relay, eventually
from kit.clusters import cluster, wait_for_owners
from kit.ports import reserve_port
from kit.programs import tool

RUN = {"plan": {"steps": [{"id": "a", "tool": "echo", "input": {}}]}}
WAITING = "FROM pg_stat_activity WHERE wait_event = 'SyncRep'"


@pytest.fixture(scope="module")
def server() -> Iterator[Postgres]:
    with Postgres() as running:
        rules = running.folder / "data" / "pg_hba.conf"
        rules.write_text("host app all all password\n" + rules.read_text())
        running.sql("SELECT pg_reload_conf()")
        yield running


@pytest.fixture
def database(server: Postgres) -> Iterator[Postgres]:
    """A server with the database `app`, which an ordinary role of that name owns."""
    server.sql("CREATE ROLE app LOGIN PASSWORD 'first'")
    server.sql("CREATE DATABASE app OWNER app")
    yield server
    wait_for_standbys(server, "")
    server.sql("DROP DATABASE app (FORCE)")
    server.sql("DROP ROLE app")


def settings(*ports: int, lease: str = "3s") -> str:
    hosts = ",".join(f"127.0.0.1:{port}" for port in ports)
    url = f"postgres://app:first@{hosts}/app?target_session_attrs=read-write"
    return f'store.url = "{url}"\nstore.allow_unsafe = true\ncluster.lease = "{lease}"\n'


def complete_a_run(node: Node) -> str:
    def attempt() -> str | None:
        node.check_alive()
        run = node.ask("POST", "/runs?wait=5s", RUN).json
        return run["run_id"] if run.get("status") == "completed" else None

    return eventually(attempt, lambda: node.log)


def wait_for_standbys(database: Postgres, names: str) -> None:
    database.sql(f"ALTER SYSTEM SET synchronous_standby_names = '{names}'")
    database.sql("SELECT pg_reload_conf()")


def standbys(node: Node) -> list[float]:
    return [node.metric(f'crane_store_standbys{{mode="{mode}"}}') for mode in ("synchronous", "asynchronous")]


def end_connections(database: Postgres) -> None:
    database.sql("SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE datname = 'app'")


@pytest.mark.parametrize("hosts", ["both", pytest.param("a proxy", marks=pytest.mark.long)])
def test_a_failover_ends_while_the_old_primary_is_silent(database: Postgres, hosts: str) -> None:
    with Postgres(standby_of=database) as standby, Relay(database.url) as old, Relay(old.url) as proxy:
        ports = [old.port, standby.port] if hosts == "both" else [proxy.port]
        with Node(settings=settings(*ports)) as node:
            wait_for_standbys(database, "FIRST 1 (other, WalReceiver)")
            eventually(lambda: database.sql("SELECT sync_state FROM pg_stat_replication") == "sync")
            before = complete_a_run(node)

            old.hang()
            standby.sql("SELECT pg_promote()")
            proxy.urls = [standby.url]
            complete_a_run(node)
            assert node.until(before, "completed")
            eventually(lambda: node.metric("crane_shards_owned") == 512)
            eventually(lambda: standbys(node) == [0, 0])

            # The last good host comes first for the three or more new connections, unless a stall makes it fail.
            tried = old.accepted
            end_connections(standby)
            complete_a_run(node)
            assert old.accepted < tried + 3, node.log
            assert eventually(lambda: node.ask("GET", "/rewind").json.get("marks") == [])


@pytest.mark.long
def test_a_node_starts_while_its_first_host_never_answers(database: Postgres) -> None:
    with Relay(database.url) as silent:
        silent.hang()
        with Node(settings=settings(silent.port, database.port)) as node:
            complete_a_run(node)
            assert silent.accepted


def test_a_lease_is_kept_although_connecting_takes_more_than_a_third_of_it(database: Postgres) -> None:
    def renewed_until() -> str:
        return database.sql("SELECT max(lease_until) FROM crane.nodes WHERE lease_until > joined_at + '3.1s'")

    with (
        Relay(database.url) as slow,
        Node(settings=database.config.replace(str(database.port), str(slow.port))) as node,
    ):
        slow.delay = 0.1
        slow.cut()
        for _ in range(3):
            eventually(renewed_until, lambda: node.log, holds=renewed_until().__ne__)
        complete_a_run(node)


def test_no_backends_pile_up_while_the_standby_is_away(database: Postgres) -> None:
    with Node(settings=settings(database.port, lease="1600ms")) as node:
        wait_for_standbys(database, "away")

        def writers_have_given_up() -> bool:
            # As a load balancer asks. Each probe is a commit on both connections that write.
            node.is_ready()
            return node.metric('crane_store_errors_total{op="append"}') >= 8

        eventually(writers_have_given_up, lambda: node.log)
        assert int(database.sql(f"SELECT count(*) {WAITING} AND query LIKE '%emit_message%'")) in (1, 2)
        wait_for_standbys(database, "")
        complete_a_run(node)


def test_only_what_the_standby_has_is_acknowledged(database: Postgres) -> None:
    def waiting_append() -> str:
        return database.sql(f"SELECT pid {WAITING} AND query LIKE '%fence AS MATERIALIZED%'")

    with ThreadPoolExecutor() as pool, Node(settings=settings(database.port, lease="60s")) as node:
        complete_a_run(node)
        wait_for_standbys(database, "away")
        # The setting has reached the checkpointer, which makes commits wait, when that has answered.
        eventually(lambda: database.sql("SHOW synchronous_standby_names"))
        database.sql("CHECKPOINT")
        submitted = pool.submit(node.ask, "POST", "/runs", RUN)
        first = eventually(waiting_append)

        # PostgreSQL now reports success, with a warning.
        database.sql(f"SELECT pg_cancel_backend({first})")
        eventually(lambda: submitted.done() or waiting_append() not in ("", first))
        assert not submitted.done() or submitted.result().status >= 500
        wait_for_standbys(database, "")
        complete_a_run(node)


@pytest.mark.long
def test_an_ordinary_role_tells_the_modes_of_standbys(database: Postgres) -> None:
    with Node(settings=settings(database.port)) as node:
        assert standbys(node) == [0, 0]
        with Postgres(standby_of=database):
            for names, expected in [("*", [1, 0]), ("", [0, 1]), ('ANY 1 (a,"walreceiver")', [1, 0]), ("a", [0, 1])]:
                wait_for_standbys(database, names)
                eventually(lambda: standbys(node), holds=expected.__eq__)


def test_both_recipes_change_the_password_of_a_running_node(database: Postgres, tmp_path: Path) -> None:
    def log_in_as(credentials: str, name: str = "app") -> None:
        (tmp_path / "url").write_text(f"postgres://{credentials}@127.0.0.1:{database.port}/{name}\n")

    log_in_as("app:first")
    with Node(tmp_path, 'store.url_file = "url"\nstore.allow_unsafe = true\n') as node:
        # The new password is late, and the file leads to another store meanwhile.
        log_in_as("crane", "postgres")
        database.sql("ALTER ROLE app PASSWORD 'second'")
        end_connections(database)
        assert node.ask("POST", "/runs", RUN).status >= 500
        node.printed("another database, which takes a restart")
        log_in_as("app:second")
        complete_a_run(node)

        database.sql("CREATE ROLE app2 LOGIN PASSWORD 'third' IN ROLE app")
        log_in_as("app2:third")
        database.sql("ALTER ROLE app NOLOGIN")
        end_connections(database)
        complete_a_run(node)
        node.restart()
        assert "third" not in node.log


@pytest.mark.long
def test_three_nodes_behind_pgbouncer_outlast_a_restart_of_the_database(database: Postgres) -> None:
    with ExitStack() as stack:
        port, folder = stack.enter_context(reserve_port()), database.folder
        (folder / "users").write_text('"app" "first"\n')
        (folder / "pgbouncer.ini").write_text(
            f"[databases]\napp = host=127.0.0.1 port={database.port} pool_mode=session pool_size=40\n"
            f"[pgbouncer]\nserver_login_retry = 1\nlisten_addr = 127.0.0.1\nlisten_port = {port}\nunix_socket_dir =\n"
            "auth_type = scram-sha-256\nauth_file = users\n" + ("" if os.geteuid() else "user = nobody\n")
        )
        stack.enter_context(Process(folder, tool("pgbouncer"), "pgbouncer.ini", log="pooler")).printed("process up")
        nodes = stack.enter_context(cluster(settings=settings(port)))
        wait_for_owners(nodes)
        before = complete_a_run(nodes[0])
        database.kill()
        database.start()
        for node in nodes:
            complete_a_run(node.ready())
        wait_for_owners(nodes)
        assert nodes[1].until(before, "completed")
        assert nodes[1].api("GET", "/rewind")["marks"] == []
