"""Crane's statements work whatever the function has set, and the commit still sees the function's settings."""

from collections.abc import Iterator
from signal import SIGKILL

import pytest
from kit import eventually

from transactions.office import BOOK, Office, printed

pytestmark = pytest.mark.parametrize("dialect", ["postgresql"])

# The deferred trigger reads through a policy and the search path, and notes under which names it runs.
TENANT = """CREATE ROLE tenant; CREATE SCHEMA acme; GRANT USAGE ON SCHEMA acme TO PUBLIC; SET search_path = acme;
    CREATE TABLE orders (run text); CREATE TABLE seen (run text, author text, secrets int);
    CREATE TABLE secrets AS SELECT unnest(ARRAY['tenant', 'other']) AS owner;
    ALTER TABLE secrets ENABLE ROW LEVEL SECURITY; CREATE POLICY own ON secrets USING (owner = current_user);
    CREATE FUNCTION see() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
        INSERT INTO seen SELECT NEW.run, session_user || ' ' || current_user, count(*) FROM secrets;
        RETURN NULL; END $$;
    CREATE CONSTRAINT TRIGGER see AFTER INSERT ON orders INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION see()"""
ORDER = ("SET LOCAL search_path = acme", "INSERT INTO orders VALUES ('RUN')")


@pytest.fixture
def tenant(office: Office) -> Iterator[None]:
    """Its schema has a table with the name of Crane's."""
    office.admin.execute(f"{TENANT}; {printed('CREATE TABLE')} GRANT ALL ON ALL TABLES IN SCHEMA acme TO PUBLIC")
    office.everywhere("GRANT tenant TO {}")
    yield
    office.admin.execute("DROP SCHEMA acme CASCADE; DROP ROLE tenant")


@pytest.mark.usefixtures("tenant")
def test_the_function_may_set_its_search_path_and_its_role(office: Office) -> None:
    plain = office.book(*ORDER)
    assert (plain.author(), plain.count("called"), plain.written()) == (1, 1, (0, 1))
    # The first change of the role may cost a try, but no attempt.
    assert office.book("SET LOCAL ROLE tenant", *ORDER).author() == 1
    runs = office.book(BOOK, "SET LOCAL ROLE tenant", *ORDER)
    assert (runs.author(), runs.count("called"), runs.written()) == (1, 1, (1, 1))
    assert runs.sql("SELECT split_part(author, ' ', 2), secrets FROM acme.seen WHERE run = 'RUN'") == [("tenant", 1)]
    assert runs.sql("SELECT * FROM acme.crane_transactions") == []


@pytest.fixture
def stray(office: Office) -> Iterator[None]:
    """Each library may write to a second schema, which has no table of Crane's. Tests end with a new worker."""
    office.everywhere("CREATE SCHEMA stray_{} AUTHORIZATION {}")
    office.everywhere("SET ROLE {}; CREATE VIEW stray_{}.bookings AS TABLE bookings; RESET ROLE")
    yield
    office.lose_worker(SIGKILL)
    office.everywhere("DROP SCHEMA stray_{} CASCADE; ALTER ROLE {} RESET ALL")


def restart_with(office: Office, *settings: str) -> None:
    """Kills the worker. Each session of the next one has these settings, as if a pool had lent it so."""
    office.lose_worker(SIGKILL)
    office.everywhere("; ".join(f"ALTER ROLE {{}} SET {one}" for one in settings))
    office.serve()


@pytest.mark.usefixtures("stray")
@pytest.mark.parametrize("isolation", ["read committed", "repeatable read"])
@pytest.mark.short_with(isolation=["repeatable read"])
def test_a_repeat_with_another_search_path_finds_its_row(office: Office, isolation: str) -> None:
    committed = office.book(BOOK, request={"labels": {"after": "wait"}}, retry=3)
    undone = office.book(BOOK, way="undo", request={"labels": {"undo": "wait"}}, retry=10)
    rolled_back = office.book("wait", retry=3)
    for runs, gate in ((committed, "after"), (undone, "after"), (rolled_back, "inside")):
        runs.reach(gate)
    with office.committing(retry=3) as committing:
        restart_with(office, "search_path = stray_{}", f"default_transaction_isolation = '{isolation}'")
        # The repeat has to wait for the commit that is under way.
        waiting = "SELECT count(*) FROM pg_stat_activity WHERE usename = current_schema AND wait_event = 'advisory'"
        eventually(lambda: all(office.sql(one, waiting) >= [(2,)] for one in office.libraries), office.log)
    assert (committed.author(), committing.author(), rolled_back.author()) == (1, 1, 2)
    undone.each(lambda case: bool(case.end("failed")))
    assert [(runs.count("called"), runs.written()) for runs in (committed, undone, committing)] == [(1, (1, 1))] * 3


@pytest.mark.long
@pytest.mark.usefixtures("tenant", "stray")
def test_a_repeat_with_a_role_that_may_not_read_its_row_finds_it(office: Office) -> None:
    committed = office.book(BOOK, request={"labels": {"after": "wait"}}, retry=3)
    rolled_back = office.book("wait", *ORDER, retry=3)
    committed.reach("after")
    rolled_back.reach("inside")
    restart_with(office, "search_path = acme", "role = tenant")
    assert (committed.author(), committed.count("called"), committed.written()) == (1, 1, (1, 1))
    assert rolled_back.author() == 2
    assert rolled_back.sql("SELECT split_part(author, ' ', 2) FROM acme.seen WHERE run = 'RUN'") == [("tenant",)]


@pytest.mark.long
@pytest.mark.usefixtures("tenant")
def test_the_function_may_set_its_user(office: Office) -> None:
    if office.worker:
        office.lose_worker(SIGKILL)
    office.everywhere("ALTER ROLE {} SUPERUSER")
    try:
        runs = office.book(BOOK, "SET LOCAL SESSION AUTHORIZATION tenant", *ORDER)
        assert (runs.author(), runs.count("called"), runs.written()) == (1, 1, (1, 1))
        assert runs.sql("SELECT author, secrets FROM acme.seen WHERE run = 'RUN'") == [("tenant tenant", 1)]
    finally:
        office.everywhere("ALTER ROLE {} NOSUPERUSER")
        office.relay.cut()


def test_the_schema_of_the_table_may_have_any_name(office: Office) -> None:
    schema = '"{} Ä.""%s :id ? $1 \\"'
    office.everywhere(f"ALTER SCHEMA {{}} RENAME TO {schema}; ALTER ROLE {{}} SET search_path = {schema}")
    office.relay.cut()
    try:
        runs = office.book(BOOK, "SET LOCAL search_path = public", retry=3)
        runs.each(lambda case: bool(case.result()))
    finally:
        office.everywhere(f"ALTER SCHEMA {schema} RENAME TO {{}}; ALTER ROLE {{}} RESET ALL")
        office.relay.cut()
    assert (runs.count("called"), runs.written()) == (1, (1, 1))


@pytest.mark.parametrize("rest", [[], [BOOK]], ids=["returns", "goes on"])
def test_an_error_that_is_caught_without_a_savepoint_is_explained(office: Office, rest: list[str]) -> None:
    runs = office.book(BOOK, "catch SELECT 1 / 0", *rest)
    assert (runs.failure("only with a savepoint"), runs.written()) == (("transient", 1), (0, 0))
