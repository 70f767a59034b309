"""What only Python has: its ORMs, the forms of a database, signatures, and types of results."""

import inspect
import sqlite3
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from typing import Any

import django.conf
import django.db.transaction
import psycopg
import psycopg2
import psycopg_pool
import pytest
from django.db import models
from kit import eventually
from pydantic import BaseModel, PrivateAttr, field_validator
from sqlalchemy import create_engine
from sqlalchemy.ext.asyncio import create_async_engine
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column

import crane
from transactions.office import Office

INSERT = "INSERT INTO bookings (claim) VALUES (?)"


class Base(DeclarativeBase):
    pass


class Booking(Base):
    __tablename__ = "bookings"
    id: Mapped[int] = mapped_column(primary_key=True)
    claim: Mapped[str]


class Price(BaseModel):
    cents: int
    _note: str = PrivateAttr("")

    @field_validator("cents")
    @classmethod
    def from_euros(cls, euros: int) -> int:
        return 100 * euros


@pytest.fixture
def file(tmp_path: Path) -> Path:
    with closing(sqlite3.connect(tmp_path / "app.db")) as db:
        db.execute("CREATE TABLE bookings (id integer PRIMARY KEY, claim text UNIQUE)")
    return tmp_path / "app.db"


def claims(file: Path) -> list[str]:
    with closing(sqlite3.connect(file)) as db:
        return [claim for (claim,) in db.execute("SELECT claim FROM bookings ORDER BY id")]


def run(function: Callable[[], Any]) -> Any:
    worker = crane.Worker()
    flow = worker.workflow(name="flow")(function)
    with crane.testing.server(worker, replay=True):
        return flow.run()


def test_a_session_is_flushed_and_its_error_is_no_unknown_outcome(file: Path) -> None:
    @crane.transaction(create_engine(f"sqlite:///{file}"), retry=1)
    def book(db: Session, claim: str) -> None:
        with db.begin_nested():
            db.add(Booking(claim=f"fee {len(claims(file))}"))
        db.add(Booking(claim=claim))

    def flow() -> None:
        book("taxi")
        with pytest.raises(Exception, match="UNIQUE") as raised:
            book("taxi")
        assert not isinstance(raised.value, crane.OutcomeUnknown)

    run(flow)
    assert claims(file) == ["fee 0", "taxi"]


def test_djangos_models_and_hooks_work_but_not_inside_atomic(file: Path) -> None:
    django.conf.settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": file}})
    django.setup()
    seen: list[list[str]] = []

    class Entry(models.Model):
        claim = models.TextField()

        class Meta:
            app_label = db_table = "bookings"

    @crane.transaction(django.db.connection, retry=1)
    def book(db: Any, claim: str) -> int:
        django.db.transaction.on_commit(lambda: seen.append(claims(file)))
        django.db.transaction.on_commit(lambda: 1 / 0)
        with django.db.transaction.atomic():
            return Entry.objects.create(claim=claim).pk

    @crane.transaction("default", retry=3)
    def rehearse(db: Any, is_nested: bool, goes_on: bool) -> None:
        with django.db.transaction.atomic(savepoint=is_nested):
            Entry.objects.create(claim="rehearsal")
            django.db.transaction.set_rollback(True)
        if goes_on:
            Entry.objects.count()

    def flow() -> int:
        rehearse(True, True)
        for goes_on in (False, True):
            with pytest.raises(crane.Permanent, match="has called set_rollback"):
                rehearse(False, goes_on)
        with django.db.transaction.atomic(), pytest.raises(crane.Permanent, match="inside an open transaction"):
            book("hotel")
        return book("taxi")

    with pytest.warns(crane.ReplayWarning, match="database"), pytest.warns(crane.ReplayWarning, match="failed_hook"):
        assert (run(flow), seen, claims(file)) == (1, [["taxi"]], ["taxi"])


@pytest.mark.parametrize("way", ["with", "executescript", "execute"])
def test_sqlite3_commits_no_half(file: Path, way: str) -> None:
    @crane.transaction(lambda: sqlite3.connect(file))
    def book(db: sqlite3.Connection) -> None:
        db.execute(INSERT, ["taxi"])
        if way == "with":
            with db:
                pass
        else:
            getattr(db, way)("COMMIT" if way == "execute" else "SELECT 1")

    with pytest.raises(crane.Permanent, match="must not be ended"):
        run(lambda: book())
    assert claims(file) == []


def test_a_session_that_the_function_begins_again_fails_at_once(file: Path) -> None:
    attempts: list[int] = []

    @crane.transaction(create_engine(f"sqlite:///{file}"), retry=3)
    def book(db: Session) -> None:
        attempts.append(crane.current().attempt)
        with db.begin():
            db.add(Booking(claim="taxi"))

    with pytest.raises(crane.Permanent, match="begin_nested"):
        run(lambda: book())
    assert (attempts, claims(file)) == ([1], [])


def test_a_session_that_the_function_closes_writes_nothing(file: Path) -> None:
    @crane.transaction(create_engine(f"sqlite:///{file}"))
    def book(db: Session) -> None:
        with db:
            db.add(Booking(claim="taxi"))

    with pytest.raises(crane.Permanent, match="must not be ended"):
        book()
    assert claims(file) == []


@pytest.mark.parametrize(("language", "dialect"), [("python", "postgresql")])
def test_an_open_transaction_is_refused_and_left_alone(office: Office, file: Path) -> None:
    with closing(sqlite3.connect(file)) as lite, psycopg.connect(office.postgres.url) as server:
        lite.execute(INSERT, ["taxi"])
        server.execute("SELECT 1")
        (session := Session(create_engine("sqlite://"))).begin()
        for database in (lambda: lite, lambda: server, lambda: session):
            with pytest.raises(crane.Permanent, match="inside an open transaction"):
                crane.transaction(database)(lambda db: None)()
        assert lite.in_transaction and session.in_transaction() and server.info.transaction_status.name == "INTRANS"
    with pytest.raises(crane.Permanent, match="without AUTOCOMMIT"):
        crane.transaction(create_engine(office.postgres.url, isolation_level="AUTOCOMMIT"))(lambda db: None)()


@pytest.mark.parametrize(("language", "dialect"), [("python", "postgresql")])
def test_psycopg_may_have_raw_cursors_and_come_from_getconn_but_not_be_version_2(office: Office) -> None:
    url = office.postgres.url.replace("crane@", "psycopg@")

    @crane.transaction(lambda: psycopg.AsyncConnection.connect(url, cursor_factory=psycopg.AsyncRawCursor), retry=1)
    async def echo_async(db: Any, number: int) -> int:
        return (await (await db.execute("SELECT $1::int", [number])).fetchone())[0]

    async def flow() -> int:
        return await echo_async(7)

    assert run(flow) == 7
    with psycopg_pool.ConnectionPool(url, min_size=1, kwargs={"cursor_factory": psycopg.RawCursor}) as pool:

        @crane.transaction(pool.getconn, retry=1)
        def echo(db: Any, number: int) -> int:
            return db.execute("SELECT $1::int", [number]).fetchone()[0]

        assert (run(lambda: echo(1)), pool.get_stats()["pool_available"]) == (1, 1)
        with pytest.raises(TypeError, match=r"pool\.connection"):
            crane.transaction(pool)(lambda db: None)
    with pytest.raises(crane.Permanent, match="of psycopg2; use version 3"):
        crane.transaction(lambda: psycopg2.connect(url))(lambda db: None)()


def test_a_repeat_gets_its_type_from_the_row_without_validating_it_again(file: Path) -> None:
    @crane.transaction(lambda: sqlite3.connect(file))
    def book(db: sqlite3.Connection) -> Price:
        db.execute(INSERT, ["taxi"])
        return Price(cents=7)

    worker = crane.Worker()
    flow = worker.workflow(name="flow")(lambda: book().cents)
    # The second node has lost the run, as after a restore.
    for _ in range(2):
        with crane.testing.server(worker):
            assert flow.options(key="same").run() == 700
    assert claims(file) == ["taxi"]


@pytest.mark.long
def test_a_run_with_the_key_of_a_removed_one_finds_the_rows_of_equal_calls(file: Path) -> None:
    @crane.transaction(lambda: sqlite3.connect(file), retry=1)
    def book(db: sqlite3.Connection, claim: str) -> int | None:
        return db.execute(INSERT, [claim]).lastrowid

    worker = crane.Worker()
    flow = worker.workflow(name="flow")(lambda all: [book(claim) for claim in all]).options(key="same")
    with crane.testing.server(worker, config='store.retention_age = "1s"') as server:
        flow.start(["100"])
        eventually(lambda: not server.client().list())
        flow.start(["200", "100", "300"])
        eventually(lambda: not server.client().list())
    assert claims(file) == ["100", "200", "300"]


def test_it_is_a_step_without_the_parameter_of_the_database(file: Path) -> None:
    class Books:
        @crane.transaction(lambda: sqlite3.connect(file), approve=crane.Approve(when=lambda claim: claim == "yacht"))
        def book(self, db: sqlite3.Connection, claim: str) -> str:
            db.execute(INSERT, [claim])
            return claim

    book, worker = Books().book, crane.Worker()
    assert str(inspect.signature(book)) == "(claim: str) -> str"
    assert book("plain") == "plain"
    flow = worker.workflow(name="flow")(lambda claim: book(claim=claim))
    with crane.testing.server(worker) as server:
        assert flow.run("taxi") == "taxi"
        server.approve(handle := flow.start("yacht"))
        assert handle.result() == "yacht"
        with pytest.raises(RuntimeError, match="outside of a workflow"):
            book("refused")
        book.function("on purpose")
        server.stub(book, lambda claim: f"no {claim}")
        assert flow.run("stub") == "no stub"
    assert claims(file) == ["plain", "taxi", "yacht", "on purpose"]


async def awaited(db: object) -> None:
    pass


@pytest.mark.parametrize(
    ("define", "text"),
    [
        (lambda: crane.transaction(awaited), "write @crane.transaction"),
        (lambda: crane.transaction("postgresql://ada:secret@db")(awaited), "is a connection string"),
        (lambda: crane.transaction(sqlite3.connect(":memory:"))(awaited), "a function that returns a new connection"),
        (lambda: crane.transaction("default")(awaited), "with `def`"),
        (lambda: crane.transaction(create_async_engine("sqlite+aiosqlite://"))(lambda db: 1), "with `async def`"),
        (lambda: crane.transaction("default")(lambda: 1), "add `db`"),
        (lambda: crane.transaction("default")(lambda db: 1).options(max_connections=1), "unknown option"),
        (lambda: crane.transaction("default", idempotent=False), "unknown option"),
        (lambda: crane.transaction("default")(lambda db: 1).options(pure=True), "is a transaction"),
    ],
)
def test_a_wrong_definition_says_what_to_do(define: Callable[[], object], text: str) -> None:
    with pytest.raises(TypeError, match=text) as raised:
        define()
    assert "secret" not in str(raised.value)


def test_a_renamed_transaction_holds_its_run(file: Path) -> None:
    def book(db: sqlite3.Connection) -> None:
        db.execute(INSERT, [names[-1]])

    worker, names = crane.Worker(), ["book"]

    @worker.workflow
    def flow() -> None:
        crane.transaction(lambda: sqlite3.connect(file), name=names[-1])(book)()
        raise crane.Permanent("to be retried")

    with crane.testing.server(worker) as server, server.client() as client:
        failed = client.wait(flow.start())
        names.append("enter")
        client.retry(failed)
        eventually(lambda: client.waits() or claims(file)[1:])
        assert claims(file) == ["book"]
