"""Transactions after the restore of a backup of Crane's store. The application's databases stay as they are.

A restore takes a while, so one test has runs for all situations, and a function below follows each of them.
"""

import json
import os
import sqlite3
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Any

import psycopg
import pytest
from kit import Postgres, eventually

import crane
from harness import BUILD, SDKS
from transactions.office import printed
from workflows.sites import Case, Site

LIBRARIES = {
    "python": ["sqlalchemy", "sqlalchemy.db", "asyncpg", "django", "psycopg", "sqlite3.db"],
    "typescript": ["pg", "interface.db"],
}
WATCHED = {"sqlalchemy", "sqlalchemy.db", "asyncpg", "pg", "interface.db"}
"""The libraries whose statements the workers note."""

# The backup is made at the wait for `go`, and the lost time ends at that for `more`. A label with `*` has a new UUID.
SCRIPTS = {
    "same": ["a", "wait go", "b", "c", "wait more", "d e f", "g"],
    "changed": ["a", "wait go", "b*", "c", "d*", "wait more", "e*"],
    "repeated": ["wait go", "a*", "wait more", "other", "b"],
    "failed": ["wait go", "a*"],
    "child": ["wait go", "child", "a*"],
}


class Bookkeeper(Site):
    """A node that can be restored, a worker, and their databases."""

    def __init__(self, language: str, folder: Path, stack: ExitStack) -> None:
        (folder / "node").mkdir()
        super().__init__(language, folder, crane.testing.Server(folder / "node"))
        stack.callback(self.server.kill)
        stack.callback(self.close)
        self.server.start()
        postgres = stack.enter_context(Postgres())
        self.admin = stack.enter_context(psycopg.connect(postgres.url, autocommit=True))
        table = "CREATE TABLE bookings (run text, label text)"
        self.admin.execute(f"CREATE ROLE books LOGIN; CREATE SCHEMA AUTHORIZATION books; SET ROLE books; {table}")
        for file in ("books.db", "other.db"):
            self.sql(file, table)
        (folder / "sqlite.mts").write_text(printed("node:sqlite"))

    def serve(self, flow: str = "flow") -> None:
        if flow in self.workers:
            return
        (ready := self.folder / "ready").unlink(missing_ok=True)
        settings = {"flow": flow, "ready": "ready", "slots": 64, "workflow_slots": 100, "port": self.admin.info.port}
        python = [sys.executable, "-m", "transactions.rewound_app"]
        command = python if self.language == "python" else ["node", str(BUILD / "installed/rewound_app.mjs")]
        variables = os.environ | {"CRANE_SERVER": self.server.url, "PYTHONPATH": f"{SDKS}/python/src:{SDKS}/tests"}
        with (self.folder / "log").open("ab") as log:
            process = subprocess.Popen([*command, json.dumps(settings)], cwd=self.folder, env=variables, stderr=log)
        self.workers[flow] = process
        eventually(lambda: ready.exists() or process.poll() is not None)
        assert ready.exists(), self.log()

    def kill_all(self) -> None:
        """Kills the worker and the node, and lets neither wait for the worker's lease."""
        self.sessions["flow"] += [worker["session"] for worker in self.api("GET", "/workers")]
        self.kill()
        self.server.kill()

    def start_all(self) -> None:
        self.server.start()
        for session in self.sessions["flow"]:
            self.api("DELETE", f"/workers/{session}")
        self.serve()

    def store(self, *words: str) -> None:
        variables = os.environ | {"CRANE_SERVER": self.server.url}
        subprocess.run([crane.testing.binary(), "store", *words], cwd=self.server.directory, env=variables, check=True)

    def restore(self) -> None:
        self.kill_all()
        (self.server.directory / "crane-data").rename(self.server.directory / "old")
        self.store("restore", str(self.folder / "backup"), "--data", "crane-data", "--rewound")
        self.start_all()

    def begin(self, library: str, script: list[str], key: str) -> Case:
        with self.server.client() as client:
            run = client.submit(workflow="flow", input={"library": library, "script": script}, key=f"{library}-{key}")
        return Case(self, self.api("GET", f"/runs/{run.run_id}"), "flow")

    def sql(self, library: str, statement: str) -> list[Any]:
        if not library.endswith(".db"):
            return self.admin.execute(statement).fetchall()
        file = self.folder / (library if library == "other.db" else "books.db")
        with closing(sqlite3.connect(file, timeout=60, isolation_level=None)) as connection:
            return connection.execute(statement).fetchall()

    def booked(self, library: str, run: str) -> str:
        rows = self.sql(library, f"SELECT label FROM bookings WHERE run = '{run}'")
        return " ".join(sorted(label for (label,) in rows))

    def question(self, case: Case, step: str) -> dict[str, Any]:
        """Waits until a person is asked about this call."""

        def find() -> dict[str, Any] | None:
            waits = self.api("GET", "/waits?kind=outcome&limit=100")
            return next((one for one in waits if (one["run_id"], one["step"]) == (case.id, f"flow.{step}")), None)

        return eventually(find, case.describe)["outcome"]

    def decide(self, case: Case, step: str, outcome: str, **output: object) -> None:
        self.question(case, step)
        case.post(f"steps/flow.{step}/answer", {"outcome": outcome, **output})


@pytest.fixture
def site(language: str, tmp_path: Path) -> Iterator[Bookkeeper]:
    with ExitStack() as stack:
        site = Bookkeeper(language, tmp_path, stack)
        yield site
        print(site.log()[-3000:])


@pytest.mark.parametrize("is_large", [False, True])
@pytest.mark.short_with(is_large=[False])
def test_a_rewound_run_books_nothing_twice_unasked(site: Bookkeeper, is_large: bool) -> None:
    """The large form has all libraries, and kills worker and node while the questions are open."""
    site.serve()
    libraries = LIBRARIES[site.language][: None if is_large else 2]
    runs = {one: {name: site.begin(one, script, name) for name, script in SCRIPTS.items()} for one in libraries}
    cases = [case for own in runs.values() for case in own.values()]
    for case in cases:
        await_signal(case, "go")
    site.store("backup", str(site.folder / "backup"))

    for case in cases:
        case.signal("go")
    for library, own in runs.items():
        own["lost"] = site.begin(library, ["a", "b*"], "lost")
        for name, case in own.items():
            _ = await_signal(case, "more") if "wait more" in SCRIPTS.get(name, ()) else case.result()
    assert not any({"searched", "identified"} & set(case.notes()) for case in cases)

    site.restore()
    for case in cases:
        case.signal("go")
        case.signal("more")
    for library, own in runs.items():
        assert site.begin(library, ["a", "b*"], "lost").id == own["lost"].id
        follow_same_arguments(site, library, own["same"])
        site.question(own["changed"], "book.2")

    if is_large:
        site.kill_all()
        site.start_all()
    for library, own in runs.items():
        follow_changed_arguments(site, library, own["changed"])
        follow_repeat(site, library, own["repeated"])
        follow_failure(site, library, own["failed"])
        follow_child(site, library, own["child"])
        follow_lost_run(site, library, own["lost"])


@pytest.mark.long
def test_a_rewound_run_finds_its_row_with_another_search_path(site: Bookkeeper) -> None:
    site.serve()
    library = LIBRARIES[site.language][0]
    case = site.begin(library, ["wait go", "a"], "stray")
    await_signal(case, "go")
    site.store("backup", str(site.folder / "backup"))
    case.signal("go")
    case.result()
    site.admin.execute("RESET ROLE; CREATE SCHEMA stray AUTHORIZATION books; SET ROLE books")
    site.admin.execute("CREATE VIEW stray.bookings AS TABLE bookings; ALTER ROLE books SET search_path = stray")
    site.restore()
    case.signal("go")
    assert (case.result(), site.booked(library, case.id)) == (["a"], "a")


def await_signal(case: Case, name: str) -> None:
    def is_waiting() -> bool:
        assert case.summary()["status"] != "failed", case.describe()
        return any(
            (wait["run_id"], wait["text"]) == (case.id, name)
            for wait in case.site.api("GET", "/waits?kind=signal&limit=100")
        )

    eventually(is_waiting, case.describe)


def follow_same_arguments(site: Bookkeeper, library: str, case: Case) -> None:
    """Two lost transactions find their rows, and three new ones at the same time share one search."""
    assert case.result() == list("abcdefg")
    assert site.booked(library, case.id) == "a b c d e f g"
    assert not case.events("outcome_asked")
    assert case.notes().count("searched") == (library in WATCHED)


def follow_changed_arguments(site: Bookkeeper, library: str, case: Case) -> None:
    """Each lost row is asked about, and once all are accounted for, a new transaction is not."""
    shown = site.question(case, "book.2")["error"]
    statement = f"SELECT reference, result FROM crane_transactions WHERE run_id = '{case.id}'"
    rows = site.sql(library, statement)
    assert sorted(result for reference, result in rows if reference in shown) == ['"b*"', '"c"', '"d*"']
    assert 'result "b*"' in shown

    site.decide(case, "book.2", "assume", output=7)
    eventually(lambda: case.events("assumption_refused"), case.describe)
    site.decide(case, "book.2", "assume", output="b*")
    assert site.question(case, "book.4")["error"].count(", result ") == 1
    site.decide(case, "book.4", "assume", output="d*")
    assert case.result() == ["a", "b*", "c", "d*", "e*"]
    assert site.booked(library, case.id) == "a b* c d* e*"
    assert case.notes().count("b*") == 1
    assert case.notes().count("searched") == (library in WATCHED)


def follow_repeat(site: Bookkeeper, library: str, case: Case) -> None:
    """A repeat books again, and leaves the row lost. That concerns no other database."""
    site.decide(case, "book.1", "repeat")
    site.decide(case, "book.3", "repeat")
    assert case.result() == ["a*", "other", "b"]
    assert (site.booked(library, case.id), site.booked("other.db", case.id)) == ("a* a* b", "other")
    assert len(case.events("outcome_asked")) == 2


def follow_failure(site: Bookkeeper, library: str, case: Case) -> None:
    site.decide(case, "book.1", "fail")
    case.end("failed")
    assert site.booked(library, case.id) == "a*"
    assert site.sql(library, f"SELECT count(*) FROM crane_transactions WHERE run_id = '{case.id}'") == [(1,)]


def follow_child(site: Bookkeeper, library: str, case: Case) -> None:
    id = eventually(lambda: case.events("child_requested"), case.describe)[0]["data"]["child_run"]
    eventually(lambda: site.api("GET", f"/runs?view=summary&id_prefix={id}"))
    site.decide(Case(site, site.api("GET", f"/runs/{id}"), "flow"), "book.1", "assume", output="a*")
    assert case.result() == ["a*"]
    assert site.booked(library, id) == "a*"


def follow_lost_run(site: Bookkeeper, library: str, case: Case) -> None:
    """The backup lacks this run, which was sent again with its key."""
    site.decide(case, "book.2", "assume", output="b*")
    assert case.result() == ["a", "b*"]
    assert site.booked(library, case.id) == "a b*"
