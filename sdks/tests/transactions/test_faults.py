"""A transaction writes once, whatever becomes of its worker and its database."""

from signal import SIGCONT, SIGKILL, SIGSTOP

import pytest
from kit import eventually

from transactions.office import BOOK, THRICE, Office, Runs

on_postgres = pytest.mark.parametrize("dialect", ["postgresql"])

# The first attempt must get to its commit within this time, also on a busy machine.
TIMEOUT = "3s"
AFTER = {"labels": {"after": "wait"}}


def await_doubt(runs: Runs) -> None:
    """Waits until each call has found that the database does not answer."""
    log = runs.office.log
    runs.each(lambda case: eventually(lambda: f"{case.id} may have committed" in log() or case.events("step_failed")))
    assert runs.each(lambda case: case.events("step_failed")) == []


def test_a_kill_before_or_after_the_commit_writes_once_where_a_step_writes_twice(office: Office) -> None:
    after = office.book(BOOK, request=AFTER)
    after.reach("after")
    control = office.book(BOOK, way="control", request=AFTER, retry=10)
    control.reach("after")
    before = office.book(BOOK, "wait")
    before.reach("inside")
    office.lose_worker(SIGKILL)
    office.serve()
    assert (before.author(), before.written()) == (2, (1, 1))
    assert (after.author(), after.written(), after.count("called")) == (1, (1, 1), 1)
    assert (control.author() > 1, control.written()) == (True, (2, 0))


@pytest.mark.parametrize("dialect", ["sqlite"])
def test_a_kill_during_a_commit_of_sqlite_writes_once(office: Office) -> None:
    with office.committing() as runs:
        office.lose_worker(SIGKILL)
    office.serve()
    assert (runs.author(), runs.written()) == (2, (1, 1))


@on_postgres
def test_after_a_kill_during_the_commit_the_repeat_waits_for_the_database_and_the_commit(office: Office) -> None:
    with office.committing() as runs:
        control = office.book(BOOK, way="control", retry={"max_attempts": 100, "max": "1s"})
        office.await_locks("advisory", 2)
        office.lose_worker(SIGKILL)
        office.relay.refuse()
        office.serve()
        await_doubt(runs)
        office.relay.restore()
        office.await_locks("transactionid")
        assert runs.sql("SELECT 1 FROM crane_transactions WHERE run_id = 'RUN' FOR UPDATE") == []
    assert (runs.author(), runs.written(), runs.count("called"), runs.count("undone")) == (1, (1, 1), 1, 0)
    control.each(lambda case: bool(case.result()))
    assert control.written() == (2, 0)


@on_postgres
@pytest.mark.parametrize("commits", [True, False])
@pytest.mark.short_with(commits=[True])
def test_a_commit_without_an_answer_is_settled_within_the_attempt(office: Office, commits: bool) -> None:
    with office.committing() as runs:
        office.relay.refuse()
        await_doubt(runs)
        if not commits:
            office.admin.execute("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE wait_event = 'advisory'")
    office.relay.restore()
    assert (runs.author(), runs.written(), runs.count("called")) == (1, (1, 1), 1 if commits else 2)
    for library, case in runs.cases.items():
        # With an adapter, a lost answer looks like a hook whose own connection breaks.
        is_warned = commits and office.language == "typescript" and library != "pg"
        assert [one["kind"] for one in case.get().get("warnings", [])] == ["failed_hook"] * is_warned


@on_postgres
@pytest.mark.long
def test_the_timeout_does_not_fail_a_commit_although_it_fails_that_of_a_step(office: Office) -> None:
    with office.committing(timeout=TIMEOUT) as runs:
        control = office.book(BOOK, way="control", timeout=TIMEOUT)
        await_doubt(runs)
        office.await_locks("transactionid")
        control.each(lambda case: bool(case.expect("book.1", "failed")))
    assert (control.failure(), control.count("undone")) == (("timeout", 1), 1)
    assert (runs.author(), runs.written(), runs.count("called"), runs.count("undone")) == (1, (1, 1), 1, 0)


@pytest.mark.long
@pytest.mark.parametrize(("language", "dialect"), [("python", "sqlite")])
def test_the_timeout_does_not_fail_a_commit_of_sqlite(office: Office) -> None:
    with office.committing(timeout=TIMEOUT) as runs:
        assert office.book(BOOK, timeout=TIMEOUT).failure() == ("timeout", 1)
    assert (runs.author(), runs.written(), runs.count("undone")) == (1, (1, 1), 0)


@pytest.mark.long
@on_postgres
def test_a_silent_database_is_awaited_for_several_timeouts(office: Office) -> None:
    with office.committing(timeout=TIMEOUT) as runs:
        office.relay.hang()
    await_doubt(runs)
    fresh = office.book(BOOK, way="no undo", timeout=TIMEOUT, retry=2)
    assert fresh.failure() == ("timeout", 2)
    office.relay.restore()
    assert (runs.author(), runs.written(), runs.count("called"), fresh.written()) == (1, (1, 1), 1, (0, 0))


@on_postgres
@pytest.mark.parametrize("is_killed", [False, True])
@pytest.mark.long
def test_a_failure_elsewhere_undoes_nothing_before_the_commit_is_settled(office: Office, is_killed: bool) -> None:
    with office.committing(way="sibling") as runs:
        runs.open("sibling")
        runs.each(lambda case: bool(case.expect("sibling.1", "failed")))
        if is_killed:
            office.lose_worker(SIGKILL)
            office.serve()
            office.await_locks("transactionid")
        assert runs.count("undone") == 0
    runs.each(lambda case: bool(case.end("failed")))
    assert runs.each(lambda case: "flow.book.1" in [one["step"] for one in case.events("step_completed")])
    assert (runs.written(), runs.count("undone")) == ((1, 1), 1)


@pytest.mark.long
def test_a_lost_call_that_its_workflow_gives_up_is_settled_without_writing(office: Office) -> None:
    runs = office.book(BOOK, "wait", way="sibling")
    runs.reach("inside")
    runs.open("sibling")
    runs.each(lambda case: bool(case.expect("sibling.1", "failed")))
    office.lose_worker(SIGKILL)
    office.serve()
    assert runs.failure("has stopped waiting") == ("permanent", 2)
    assert (runs.written(), runs.count("called"), runs.count("undone")) == ((0, 0), 1, 0)


@on_postgres
@pytest.mark.long
def test_a_frozen_worker_blocks_its_repeat_only_until_the_timeout_and_never_commits(office: Office) -> None:
    idle = office.book(BOOK, "wait", timeout=TIMEOUT)
    # PostgreSQL's limit also does not apply to a session that has got only a part of a statement.
    busy = office.book("SET LOCAL idle_in_transaction_session_timeout = 0", BOOK, "wait", timeout=TIMEOUT)
    idle.reach("inside")
    busy.reach("inside")
    frozen = office.lose_worker(SIGSTOP)
    office.serve()
    assert (idle.author(), busy.author()) == (2, 2)
    frozen.send_signal(SIGCONT)
    for runs in (idle, busy):
        runs.open("inside")
        runs.reach("returned", 2)
        assert runs.written() == (1, 1)
    frozen.terminate()
    frozen.wait()


@pytest.mark.short_with(dialect=["postgresql"])
def test_a_function_that_outlives_its_timeout_commits_nothing(office: Office) -> None:
    # An undo would wait for the function, so the run could not end first.
    runs = office.book(BOOK, "wait", way="no undo", timeout="500ms")
    assert runs.failure() == ("timeout", 1)
    runs.open("inside")
    runs.reach("returned")
    assert runs.written() == (0, 0)


@on_postgres
@pytest.mark.long
def test_the_timeout_ends_a_wait_for_a_lock_also_in_the_database(office: Office) -> None:
    with office.holding(2):
        assert office.book("SELECT pg_advisory_xact_lock(2)", timeout="500ms").failure() == ("timeout", 1)
        eventually(lambda: not office.admin.execute("SELECT 1 FROM pg_locks WHERE NOT granted").fetchall())


@on_postgres
@pytest.mark.long
def test_a_call_that_has_sent_no_commit_fails_without_its_database(office: Office) -> None:
    office.relay.refuse()
    runs = office.book(BOOK, retry=THRICE)
    assert runs.failure() == ("transient", 3)
    runs.retry()
    assert runs.failure() == ("transient", 6)
    office.relay.restore()
    runs.retry()
    assert (runs.author(), runs.written()) == (7, (1, 1))


@on_postgres
@pytest.mark.long
def test_a_deadlock_uses_up_no_attempt(office: Office) -> None:
    locks = [f"SELECT pg_advisory_xact_lock(hashtext(current_user), {number})" for number in (1, 2)]
    both = [office.book(BOOK, first, "wait", second) for first, second in (locks, locks[::-1])]
    for runs in both:
        runs.reach("inside")
    for runs in both:
        runs.open("inside")
    assert [(runs.author(), runs.written()) for runs in both] == [(1, (1, 1))] * 2
    assert all(sum(runs.cases[one].notes().count("called") for runs in both) > 2 for one in office.libraries)


@on_postgres
def test_a_serialization_failure_uses_up_no_attempt(office: Office) -> None:
    office.everywhere("ALTER ROLE {} SET default_transaction_isolation = serializable")
    office.relay.cut()
    try:
        both = [office.book("SELECT count(*) FROM bookings", BOOK, "wait") for _ in range(2)]
        for runs in both:
            runs.reach("inside")
        for runs in both:
            runs.open("inside")
        assert [(runs.author(), runs.written()) for runs in both] == [(1, (1, 1))] * 2
        assert all(sum(runs.cases[one].notes().count("called") for runs in both) > 2 for one in office.libraries)
    finally:
        office.everywhere("ALTER ROLE {} RESET ALL")
        office.relay.cut()
