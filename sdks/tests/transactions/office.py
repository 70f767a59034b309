"""A worker with the databases of its libraries. Each test starts one run for each library, all at the same time.

In PostgreSQL, a library has a role and a schema of its name. One whose name ends in `.db` has that file of SQLite.
"""

import fcntl
import json
import os
import re
import socket
import sqlite3
import subprocess
import sys
from collections.abc import Callable, Generator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import psycopg
from kit import ROOT, Postgres, Relay, eventually
from kit.relay import Direction

import crane
from harness import BUILD, SDKS
from workflows.sites import Case, Site

ORMS = ["drizzle", "kysely", *(["prisma"] if (BUILD / "installed/generated").exists() else [])]
"""The libraries for which the manual prints an adapter."""
LIBRARIES = {
    ("python", "postgresql"): "sqlalchemy psycopg2 async_sqlalchemy asyncpg django psycopg async_psycopg pool".split(),
    ("python", "sqlite"): ["sqlalchemy.db", "async_sqlalchemy.db", "django.db", "sqlite3.db"],
    ("typescript", "postgresql"): ["pg", "interface", *ORMS],
    ("typescript", "sqlite"): ["interface.db"],
}
BOOK = "INSERT INTO bookings (claim) VALUES ('RUN')"
THRICE = {"max_attempts": 3, "initial": "1ms"}

# A commit with a booking waits while a test has the advisory lock 1.
_SCHEMA = """CREATE ROLE {0} LOGIN; CREATE SCHEMA AUTHORIZATION {0}; SET ROLE {0};
    CREATE TABLE bookings (id serial PRIMARY KEY, claim text, parent int REFERENCES bookings INITIALLY DEFERRED);
    CREATE FUNCTION hold() RETURNS trigger LANGUAGE plpgsql SET lock_timeout = 0
        AS 'BEGIN PERFORM pg_advisory_xact_lock_shared(1); RETURN NULL; END';
    CREATE CONSTRAINT TRIGGER hold AFTER INSERT ON bookings INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION hold()"""
# SQLite locks this byte when it begins to commit, and then waits for the readers, who lock the range behind it.
_PENDING_BYTE = 0x40000000


def printed(text: str) -> str:
    """The one block of the manual's page that has this text."""
    blocks = re.findall(r"(?s)```\w+\n(.*?)```", (ROOT / "docs/transactions.md").read_text())
    (block,) = (one for one in blocks if text in one)
    return block


class CountingRelay(Relay):
    """Counts how often a response follows a request."""

    round_trips = 0
    _last: Direction = "response"

    def _carry(self, direction: Direction, source: socket.socket, sink: socket.socket) -> None:
        def receive(size: int) -> bytes:
            if data := source.recv(size):
                self.round_trips += (self._last, direction) == ("request", "response")
                self._last = direction
            return data

        counted: Any = SimpleNamespace(recv=receive)
        super()._carry(direction, counted, sink)


class Office(Site):
    """Its worker reaches PostgreSQL through `relay`. A test uses the `libraries` of one `dialect`."""

    def __init__(
        self, language: str, folder: Path, server: crane.testing.Server, postgres: Postgres, stack: ExitStack
    ) -> None:
        super().__init__(language, folder, server)
        self.postgres = postgres
        self.relay = stack.enter_context(CountingRelay(postgres.url))
        self.admin = stack.enter_context(psycopg.connect(postgres.url, autocommit=True))
        self.dialect = ""
        self.libraries: list[str] = []
        self.worker: subprocess.Popen[bytes] | None = None
        # All libraries share one database, and tests hold several transactions of each.
        self.variables = {"CRANE_MAX_CONNECTIONS": "100"}
        self.settings = {"slots": 64, "workflow_slots": 100}
        self._stack = stack
        (folder / "sqlite.mts").write_text(printed("node:sqlite"))
        (folder / "node_modules").symlink_to(BUILD / "installed/node_modules")
        for orm in ORMS:
            (folder / f"{orm}.mts").write_text(printed(f"const from{orm.title()}"))
        for library in LIBRARIES[language, "postgresql"]:
            self.admin.execute(f"{_SCHEMA.format(library)}; {printed('CREATE TABLE')} RESET ROLE")
        for library in LIBRARIES[language, "sqlite"]:
            self.sql(library, "CREATE TABLE bookings (id integer PRIMARY KEY, claim text)")
            self.sql(library, printed("CREATE TABLE"))

    def serve(self, flow: str = "flow") -> None:
        """Starts a worker unless there is one."""
        if self.worker:
            return
        (ready := self.folder / "ready").unlink(missing_ok=True)
        settings = {"flow": flow, "ready": "ready", "port": self.relay.port, **self.settings}
        is_python = self.language == "python"
        command = [sys.executable, "-m", "transactions.app"] if is_python else ["node", BUILD / "installed/app.mjs"]
        variables = os.environ | {"CRANE_SERVER": self.server.url, "PYTHONPATH": f"{SDKS}/python/src:{SDKS}/tests"}
        variables |= self.variables
        with (self.folder / "log").open("ab") as log:
            process = subprocess.Popen([*command, json.dumps(settings)], cwd=self.folder, env=variables, stderr=log)
        self.worker = self._stack.enter_context(process)
        self._stack.callback(process.kill)
        eventually(lambda: ready.exists() or process.poll() is not None)
        assert ready.exists(), self.log()

    def lose_worker(self, signal: int) -> subprocess.Popen[bytes]:
        """Kills or freezes the worker, and tells the node, so that no lease has to pass."""
        process, self.worker = self.worker, None
        assert process
        sessions = [worker["session"] for worker in self.api("GET", "/workers")]
        process.send_signal(signal)
        os.waitid(os.P_PID, process.pid, os.WEXITED | os.WSTOPPED | os.WNOWAIT)
        for session in sessions:
            self.api("DELETE", f"/workers/{session}")
        return process

    def book(self, *script: str, way: str = "", request: dict[str, Any] | None = None, **options: Any) -> "Runs":
        """Starts a run for each library. By default its transaction has one attempt."""
        input = {"script": script, "options": {"retry": 1, **options}, "way": way}
        cases = {one: self.submit("flow", {"library": one, **input}, **request or {}) for one in self.libraries}
        return Runs(self, cases)

    def sql(self, library: str, statement: str) -> list[Any]:
        """The rows of a statement in the database of a library."""
        if library.endswith(".db"):
            with closing(sqlite3.connect(self.folder / library, timeout=60, isolation_level=None)) as connection:
                return connection.execute(statement).fetchall()
        self.admin.execute(f"SET search_path = {library}")
        cursor = self.admin.execute(statement)
        return cursor.fetchall() if cursor.description else []

    def everywhere(self, statement: str) -> None:
        """Runs a statement for each library, whose name takes the place of `{}`."""
        for library in self.libraries:
            self.sql(library, statement.replace("{}", library))

    def await_locks(self, kind: str, count: int = 1) -> None:
        """Waits until so many sessions of each library wait for such a lock of PostgreSQL."""
        statement = "SELECT usename FROM pg_stat_activity WHERE wait_event = %s GROUP BY 1 HAVING count(*) >= %s"
        seen: set[str] = set()

        def missing() -> set[str]:
            seen.update(name for (name,) in self.admin.execute(statement, [kind, count]))
            return set(self.libraries) - seen

        eventually(missing, self.log, holds=lambda names: not names)

    @contextmanager
    def holding(self, lock: int) -> Generator[None, None, None]:
        """Has an advisory lock of PostgreSQL."""
        self.admin.execute(f"SELECT pg_advisory_lock({lock})")
        try:
            yield
        finally:
            self.admin.execute(f"SELECT pg_advisory_unlock({lock})")

    @contextmanager
    def committing(self, **options: Any) -> Generator["Runs", None, None]:
        """Starts runs, and keeps their transactions in the middle of the commit."""
        if self.dialect == "postgresql":
            with self.holding(1):
                runs = self.book(BOOK, **options)
                self.await_locks("advisory")
                yield runs
            return
        with ExitStack() as stack:
            files = [stack.enter_context((self.folder / library).open("rb")) for library in self.libraries]
            for file in files:
                fcntl.lockf(file, fcntl.LOCK_SH, 510, _PENDING_BYTE + 2)
            runs = self.book("PRAGMA busy_timeout = 60000", BOOK, **options)
            eventually(lambda: all(_is_committing(file.fileno()) for file in files), self.log)
            yield runs


def _is_committing(file: int) -> bool:
    try:
        fcntl.lockf(file, fcntl.LOCK_SH | fcntl.LOCK_NB, 1, _PENDING_BYTE)
    except BlockingIOError:
        return True
    fcntl.lockf(file, fcntl.LOCK_UN, 1, _PENDING_BYTE)
    return False


class Runs:
    """One run for each library. What is asked of them must be the same for all."""

    def __init__(self, office: Office, cases: dict[str, Case]) -> None:
        self.office = office
        self.cases = cases

    def each(self, ask: Callable[[Case], Any]) -> Any:
        return _common({library: ask(case) for library, case in self.cases.items()})

    def sql(self, statement: str) -> list[Any]:
        rows = {one: self.office.sql(one, statement.replace("RUN", case.id)) for one, case in self.cases.items()}
        return _common(rows)

    def reach(self, note: str, times: int = 1) -> None:
        self.each(lambda case: eventually(lambda: case.notes().count(note) >= times, case.describe))

    def open(self, gate: str) -> None:
        self.each(lambda case: case.open(gate))

    def count(self, note: str) -> int:
        return self.each(lambda case: case.notes().count(note))

    def retry(self) -> None:
        self.each(lambda case: bool(case.post("retry")))

    def written(self) -> tuple[int, int]:
        """How many bookings a run has, and how many rows in Crane's table."""
        bookings = "SELECT count(*) FROM bookings WHERE claim = 'RUN'"
        return self.sql(f"SELECT ({bookings}), count(*) FROM crane_transactions WHERE run_id = 'RUN'")[0]

    def warnings(self) -> list[str]:
        """The kinds of a run's warnings."""
        return self.each(lambda case: [one["kind"] for one in case.get().get("warnings", [])])

    def author(self) -> int:
        """The attempt whose result the completed run has."""
        return self.each(Case.result)["attempt"]

    def failure(self, text: str = "") -> tuple[str, int]:
        """The kind of the call's error, which must have this text, and the number of its attempts."""

        def ask(case: Case) -> tuple[str, int]:
            case.end("failed")
            event = [one for one in case.events("step_failed") if one["step"] == "flow.book.1"][-1]
            assert text in event["data"]["error"]["message"], case.describe()
            return event["data"]["error"]["kind"], event["attempt"]

        return self.each(ask)


def _common(answers: dict[str, Any]) -> Any:
    first, *others = answers.values()
    assert all(other == first for other in others), answers
    return first
