"""Crane refuses a PgBouncer that shares backends, leaves nothing in its pool, and takes one that pools sessions."""

import os
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path

import psycopg
import pytest
from kit import Node, Postgres, Process, eventually, reserve_port, run_crane, tool

RUN = {"plan": {"steps": [{"id": "a", "tool": "echo", "input": {}}]}}
REFUSAL = "is behind a pooler in transaction or statement mode"
TRACES = """SELECT name FROM pg_settings WHERE source = 'session' AND name <> 'application_name'
    UNION ALL SELECT statement FROM pg_prepared_statements
    UNION ALL SELECT locktype FROM pg_locks WHERE locktype = 'advisory'"""


@pytest.fixture(scope="module")
def database():
    with Postgres() as running:
        yield running


class Pooler(Process):
    """A PgBouncer in front of `database`, with these lines in its settings."""

    def __init__(self, folder: Path, database: Postgres, port: int, lines: str) -> None:
        self.url = f"postgresql://crane@127.0.0.1:{port}/postgres"
        self.config = f'store.url = "{self.url}?target_session_attrs=read-write"\nstore.durable_without_fsync = true\n'
        (folder / "users").write_text('"crane" ""\n')
        (folder / "pgbouncer.ini").write_text(
            f"[databases]\npostgres = host=127.0.0.1 port={database.port}\n"
            f"[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {port}\nunix_socket_dir =\n"
            f"auth_type = trust\nauth_file = users\n{'' if os.geteuid() else 'user = nobody'}\n{lines}\n"
        )
        super().__init__(folder, tool("pgbouncer"), "pgbouncer.ini", log="pooler")

    def connect(self):
        return psycopg.connect(self.url, autocommit=True, prepare_threshold=None)

    def restart_in(self, mode: str) -> None:
        self.kill()
        with (self.folder / "pgbouncer.ini").open("a") as file:
            file.write(f"pool_mode = {mode}\n")
        starts = self.log.count("process up")
        self.start().printed("process up", starts + 1)

    def traces(self, size: int):
        """What clients have left in the backends of a pool of this size. It also fills the pool."""
        with ExitStack() as stack:
            clients = [stack.enter_context(self.connect()) for _ in range(size)]
            # Each open transaction keeps another backend.
            for client in clients:
                stack.enter_context(client.transaction())
            return [row for client in clients for row in client.execute(TRACES)]


@contextmanager
def pooler(folder: Path, database: Postgres, lines: str) -> Iterator[Pooler]:
    with reserve_port() as port, Pooler(folder, database, port, lines) as running:
        running.printed("process up")
        yield running


@contextmanager
def application(pool: Pooler, clients: int) -> Iterator[None]:
    """Clients that keep the pool busy."""
    ended, started = threading.Event(), threading.Barrier(clients + 1)

    def work():
        with pool.connect() as client:
            started.wait()
            for _ in range(100_000):
                if ended.is_set():
                    return
                client.execute("SELECT pg_sleep(random() / 100)")

    with ThreadPoolExecutor(clients + 1) as threads:
        working = [threads.submit(work) for _ in range(clients)]
        try:
            started.wait(60)
            yield
        finally:
            ended.set()
        for one in working:
            one.result()


def assert_refused(folder: Path, *command: object) -> None:
    ended = run_crane(folder, *command, code=None)
    assert ended.returncode and REFUSAL in ended.stderr and "pool_mode = session" in ended.stderr, ended


def complete_a_run(node: Node) -> None:
    eventually(lambda: node.ask("POST", "/runs?wait=5s", RUN).json.get("status") == "completed", lambda: node.log)


@pytest.mark.parametrize(
    ("size", "clients", "lines"),
    [
        pytest.param(5, 0, "", id="idle"),
        pytest.param(1, 0, "", id="one backend"),
        # As many backends as the connections that look for a pooler.
        pytest.param(4, 0, "server_round_robin = 1", id="round robin"),
        pytest.param(8, 4, "", id="busy"),
        pytest.param(2, 6, "", id="saturated"),
    ],
)
def test_a_pool_of_transactions_is_refused_and_stays_clean(database, tmp_path, size, clients, lines):
    with pooler(tmp_path, database, f"pool_mode = transaction\ndefault_pool_size = {size}\n{lines}") as pool:
        (tmp_path / "crane.toml").write_text(pool.config)
        assert pool.traces(size) == []
        with application(pool, clients), reserve_port() as port:
            assert_refused(tmp_path, "serve", "--listen", f"127.0.0.1:{port}")
        assert pool.traces(size) == []


def test_every_command_refuses_a_pool_of_statements(database, tmp_path):
    with Node(tmp_path) as node:
        node.stop()
    with pooler(tmp_path, database, "pool_mode = statement\ndefault_pool_size = 1") as pool:
        assert_refused(tmp_path, "store", "copy", "--to", pool.url, "--durable-without-fsync")
        (tmp_path / "crane.toml").write_text(pool.config)
        assert_refused(tmp_path, "check", "--config", "crane.toml")
        assert_refused(tmp_path, "store", "rewound", "--config", "crane.toml")
        with pool.connect() as client:
            assert client.execute(TRACES).fetchall() == []


def test_a_running_node_waits_while_its_pooler_shares_backends(database, tmp_path):
    with pooler(tmp_path, database, "pool_mode = session") as pool, Node(settings=pool.config) as node:
        complete_a_run(node)
        pool.restart_in("transaction")
        node.printed(REFUSAL)
        assert pool.traces(20) == []
        pool.restart_in("session")
        complete_a_run(node)


def test_a_pool_of_sessions_needs_no_spare_backend(database, tmp_path):
    with Node(tmp_path, database.config) as node:
        node.stop()
    with pooler(tmp_path, database, "pool_mode = session\ndefault_pool_size = 1") as pool:
        (tmp_path / "crane.toml").write_text(pool.config)
        run_crane(tmp_path, "check", "--config", "crane.toml")


def test_a_direct_connection_needs_no_others_to_look_for_a_pooler(database, tmp_path):
    with Node(tmp_path, database.config) as node:
        node.stop()
    before = len(database.log)
    (tmp_path / "crane.toml").write_text(f'store.url = "{database.url}?options=-c%20log_statement%3Dall"')
    run_crane(tmp_path, "check", "--config", "crane.toml")
    statements = database.log[before:]
    assert "SET search_path" in statements and "concat(pg_backend_pid()" not in statements
