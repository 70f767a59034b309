"""Many transactions at once, in a database that allows 20 connections."""

import os
import threading
from collections.abc import Generator, Iterator
from contextlib import ExitStack, contextmanager

import psycopg
import pytest
from kit import Postgres, eventually

import crane
from transactions.office import BOOK, ORMS, Office, Runs

# Different functions and pools, which lead to one database.
LIBRARIES = {"python": ["psycopg", "async_psycopg", "django"], "typescript": ["pg", "interface"]}
GATE = "SELECT pg_advisory_xact_lock_shared(2)"
PERMITS = 8
SLOTS = 1000


@pytest.fixture
def office(language: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Office]:
    """Its worker has the default limit."""
    with Postgres() as postgres, ExitStack() as stack:
        server = crane.testing.Server(tmp_path_factory.mktemp("node"))
        stack.callback(server.kill)
        server.start()
        office = Office(language, tmp_path_factory.mktemp(language), server, postgres, stack)
        office.libraries, office.variables = LIBRARIES[language], {}
        office.settings["workflow_slots"] = SLOTS
        office.admin.execute("CREATE ROLE application LOGIN; ALTER DATABASE postgres CONNECTION LIMIT 20")
        yield office
        print(office.log()[-3000:])


@contextmanager
def application(office: Office) -> Generator[list[str], None, None]:
    """Connects again and again, and collects the errors."""
    errors, ended = list[str](), threading.Event()

    def connect() -> None:
        while not ended.wait(0.05):
            try:
                psycopg.connect(office.postgres.url, user="application").close()
            except psycopg.OperationalError as error:
                errors.append(str(error))

    (thread := threading.Thread(target=connect)).start()
    try:
        yield errors
    finally:
        ended.set()
        thread.join()


def crowd(office: Office, count: int) -> list[Runs]:
    """Starts at least so many runs, and waits until the worker has the transaction of each that fits its slots."""
    groups = [office.book(GATE, BOOK, timeout="10m") for _ in range(0, count, len(office.libraries))]
    for runs in groups[: SLOTS // len(office.libraries) - 1]:
        await_start(runs)
    return groups


def await_start(runs: Runs) -> None:
    runs.each(lambda case: bool(case.expect("book.1", "running")))


def await_gate(office: Office, count: int) -> None:
    waiting = "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND NOT granted"
    eventually(lambda: office.admin.execute(waiting).fetchall(), office.log, holds=lambda rows: rows == [(count,)])


def calls(groups: list[Runs]) -> int:
    return sum(case.notes().count("called") for runs in groups for case in runs.cases.values())


@pytest.mark.timeout(900)
@pytest.mark.parametrize("count", [30, pytest.param(2000, marks=pytest.mark.long)])
def test_no_run_of_a_burst_fails_and_the_application_can_still_connect(office: Office, count: int) -> None:
    with application(office) as errors:
        with office.holding(2):
            groups = crowd(office, count)
            await_gate(office, PERMITS)
            assert calls(groups) == PERMITS
            assert office.worker and len(os.listdir(f"/proc/{office.worker.pid}/task")) < 50
        assert {(runs.author(), runs.written()) for runs in groups} == {(1, (1, 1))}
    assert errors == []


@pytest.mark.long
def test_without_the_limit_the_application_is_refused_but_no_attempt_is_used(office: Office) -> None:
    office.variables = {"CRANE_MAX_CONNECTIONS": "1000"}
    with application(office) as errors, office.holding(2):
        groups = crowd(office, 60)
        eventually(lambda: errors and "waits for a free connection" in office.log(), office.log)
    assert {(runs.author(), runs.written()) for runs in groups} == {(1, (1, 1))}


@pytest.mark.long
@pytest.mark.parametrize("language", ["typescript"])
@pytest.mark.parametrize("orm", ORMS)
def test_an_orm_keeps_the_limit_and_waits_for_a_database_that_allows_less(office: Office, orm: str) -> None:
    office.libraries = [orm]
    office.admin.execute(f"ALTER ROLE {orm} CONNECTION LIMIT 3")
    with office.holding(2):
        groups = crowd(office, 30)
        eventually(lambda: "waits for a free connection" in office.log(), office.log)
        office.admin.execute(f"ALTER ROLE {orm} CONNECTION LIMIT -1")
        await_gate(office, PERMITS)
        assert calls(groups) == PERMITS
    assert {(runs.author(), runs.written()) for runs in groups} == {(1, (1, 1))}


@pytest.mark.long
def test_the_wait_for_a_permit_has_no_timeout_and_ends_at_a_cancel_or_a_stop(office: Office) -> None:
    office.libraries = office.libraries[:1]
    with office.holding(2):
        first = crowd(office, PERMITS)
        await_gate(office, PERMITS)
        patient, cancelled = office.book(BOOK, timeout="2s"), office.book(BOOK, way="no undo")
        await_start(patient)
        await_start(cancelled)
        cancelled.each(lambda case: case.cancel())
        cancelled.each(lambda case: bool(case.end("cancelled")))
        # The timeout of a step that has begun later passes meanwhile.
        control = office.book("wait", way="control", timeout="3s")
        control.each(lambda case: bool(case.expect("book.1", "failed")))
        control.open("inside")
        stopped, office.worker = office.worker, None
        assert stopped
        stopped.terminate()
        office.serve()
        assert (patient.author(), stopped.poll()) == (2, None)
    assert {(runs.author(), runs.written()) for runs in first} == {(1, (1, 1))}
    assert (patient.written(), cancelled.count("called")) == ((1, 1), 0)


@pytest.mark.long
@pytest.mark.parametrize("pool_seconds", [1, 600])
def test_the_wait_for_a_pool_uses_neither_an_attempt_nor_the_timeout(office: Office, pool_seconds: int) -> None:
    office.settings["pool_seconds"] = pool_seconds
    office.libraries = ["sqlalchemy", "pool"] if office.language == "python" else office.libraries
    with office.holding(2):
        first = office.book(GATE, BOOK)
        first.reach("called")
        second = office.book(BOOK, timeout="3s")
        second.each(lambda case: eventually(lambda: f"{case.id} waits for a free" in office.log(), case.describe))
    assert [(runs.author(), runs.written()) for runs in (first, second)] == [(1, (1, 1))] * 2
