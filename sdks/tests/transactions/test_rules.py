"""What a transaction's function may do, which calls share a row, and what a transaction costs."""

from signal import SIGKILL

import pytest

from transactions.office import BOOK, ORMS, THRICE, Office, Runs

on_postgres = pytest.mark.parametrize("dialect", ["postgresql"])


@pytest.mark.short_with(dialect=["sqlite"])
def test_equal_calls_write_once_each_without_a_warning(office: Office) -> None:
    runs = office.book("SAVEPOINT own", BOOK, "ROLLBACK TO own", BOOK, way="twice")
    assert (runs.author(), runs.written()) == (1, (2, 2))
    assert not runs.each(lambda case: case.get().get("warnings"))


@pytest.mark.parametrize(("line", "text"), [("raise", "no such claim"), ("SELECT * FROM nowhere", "nowhere")])
@pytest.mark.short_with(line=["raise"], dialect=["sqlite"])
def test_an_error_rolls_back_and_is_retried(office: Office, line: str, text: str) -> None:
    runs = office.book(BOOK, line, retry=THRICE)
    assert (runs.failure(text), runs.count("called"), runs.written()) == (("transient", 3), 3, (0, 0))


@pytest.mark.parametrize(
    ("line", "text"),
    [("call", "is called inside the transaction"), ("nest", "inside an open"), ("unwritable", "so it is rolled back")],
)
@pytest.mark.short_with(dialect=["sqlite"])
def test_a_mistake_fails_at_once_and_writes_nothing(office: Office, line: str, text: str) -> None:
    runs = office.book(BOOK, line, retry=THRICE)
    assert (runs.failure(text), runs.count("other"), runs.written()) == (("permanent", 1), 0, (0, 0))


@pytest.mark.parametrize("line", ["commit()", "rollback()", "hide"])
@pytest.mark.parametrize(
    ("language", "dialect"), [("python", "postgresql"), ("python", "sqlite"), ("typescript", "postgresql")]
)
def test_a_librarys_way_to_end_the_transaction_is_refused(office: Office, line: str) -> None:
    office.libraries = [one for one in office.libraries if one not in ("interface", *ORMS)]
    runs = office.book(BOOK, line, BOOK, retry=THRICE)
    assert (runs.failure("must not be ended"), runs.written()) == (("permanent", 1), (0, 0))


@pytest.mark.parametrize("last", [BOOK, "raise"], ids=["returns", "raises"])
@pytest.mark.parametrize("end", ["COMMIT", "ROLLBACK"])
@pytest.mark.short_with(last=[BOOK])
def test_an_end_that_cannot_be_refused_is_an_unknown_outcome(office: Office, end: str, last: str) -> None:
    office.libraries = [one for one in office.libraries if one != "sqlite3.db"]
    runs = office.book(BOOK, f"/**/ {end}", "BEGIN", last, retry=THRICE)
    assert runs.failure("was ended inside") == ("outcome_unknown", 1)
    assert runs.written() == ((1, 1) if end == "COMMIT" else (0, 0))


@pytest.mark.short_with(dialect=["sqlite"])
def test_a_committed_row_without_a_result_is_an_unknown_outcome_until_it_is_deleted(office: Office) -> None:
    office.libraries = [one for one in office.libraries if one != "sqlite3.db"]
    runs = office.book(BOOK, "/**/ COMMIT", way="no undo")
    assert runs.failure() == ("outcome_unknown", 1)
    runs.retry()
    assert (runs.failure("was ended inside"), runs.count("called")) == (("outcome_unknown", 2), 1)
    runs.sql("DELETE FROM crane_transactions WHERE run_id = 'RUN'")
    runs.retry()
    runs.failure()
    assert runs.count("called") == 2


@pytest.mark.parametrize(("language", "dialect"), [("typescript", "postgresql")])
def test_a_pooled_client_in_an_open_transaction_is_refused(office: Office) -> None:
    office.libraries = ["pg"]
    runs = office.book(BOOK, way="leak")
    assert (runs.failure("inside an open transaction"), runs.written()) == (("permanent", 1), (0, 0))


@pytest.mark.short_with(dialect=["sqlite"])
def test_a_retry_after_an_undo_writes_again(office: Office) -> None:
    runs = office.book(BOOK, way="fail")
    runs.each(lambda case: bool(case.end("failed")))
    runs.open("mended")
    runs.retry()
    assert (runs.author(), runs.count("undone"), runs.written()) == (2, 1, (2, 2))


@pytest.mark.short_with(dialect=["sqlite"])
def test_a_retry_that_changes_the_steps_key_finds_the_row(office: Office) -> None:
    runs = office.book(BOOK, request={"labels": {"raise": "after"}})
    assert (runs.failure("after the commit"), runs.written()) == (("transient", 1), (1, 1))
    runs.retry()
    assert (runs.author(), runs.count("called"), runs.written()) == (1, 1, (1, 1))


@pytest.mark.short_with(dialect=["sqlite"])
def test_a_fork_keeps_a_completed_transaction(office: Office) -> None:
    runs = office.book(BOOK)
    runs.author()
    forks = Runs(office, {one: case.fork(input=case.get()["input"] | {"way": "-"}) for one, case in runs.cases.items()})
    assert (forks.author(), forks.count("called"), forks.written()) == (1, 0, (0, 0))


@on_postgres
def test_the_limits_in_the_database_are_a_minute_unless_its_own_are_stricter(office: Office) -> None:
    office.everywhere("ALTER ROLE {} SET statement_timeout = '50s'; ALTER ROLE {} SET lock_timeout = '2h'")
    office.relay.cut()
    names = ("statement", "lock", "idle_in_transaction_session")
    limits = ", ".join(f"current_setting('{name}_timeout')" for name in names)
    runs = office.book(f"INSERT INTO bookings (claim) VALUES (concat_ws(' ', 'RUN', {limits}))")
    runs.author()
    office.everywhere("ALTER ROLE {} RESET ALL")
    office.relay.cut()
    assert runs.sql("SELECT count(*) FROM bookings WHERE claim = 'RUN 50s 1min 1min'") == [(1,)]


@on_postgres
def test_a_transaction_adds_two_round_trips(office: Office) -> None:
    def round_trips(way: str) -> int:
        before = office.relay.round_trips
        office.book("INSERT INTO bookings (claim) VALUES ('counted')", way=way).author()
        return office.relay.round_trips - before

    if office.worker:
        office.lose_worker(SIGKILL)
    for library in office.libraries:
        office.libraries = [library]
        # The first use of a pool connects, and asyncpg prepares each statement once.
        _, _, plain, protected = map(round_trips, ("", "control", "control", ""))
        assert protected == plain + 2, library
        # These have BEGIN, the statement, COMMIT and SQLAlchemy's ping. So the control has nothing of Crane's.
        assert plain == {"pg": 3, "sqlalchemy": 4}.get(library, plain)
