"""The application's database. No constraint keeps it from booking a claim twice."""

import uuid
from collections import defaultdict
from collections.abc import Callable, Generator
from contextlib import contextmanager

import psycopg
from kit import Postgres

# A deferred trigger runs as part of the commit, which goes on even if its client has died.
SCHEMA = """
CREATE TABLE bookings (claim integer NOT NULL, receipt text NOT NULL);
CREATE FUNCTION pass_gate() RETURNS trigger LANGUAGE plpgsql
    AS 'BEGIN PERFORM pg_advisory_xact_lock_shared(1); RETURN NULL; END';
CREATE CONSTRAINT TRIGGER gate AFTER INSERT ON bookings INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION pass_gate();
"""
AT_THE_GATE = "SELECT 1 FROM pg_locks WHERE NOT granted AND pg_backend_pid() = ANY(pg_blocking_pids(pid))"


class Books:
    """A new database at `url`."""

    def __init__(self, server: Postgres) -> None:
        name = f"books_{uuid.uuid4().hex}"
        server.sql(f"CREATE DATABASE {name}")
        self.url = server.url.removesuffix("postgres") + name
        self._connection = psycopg.connect(self.url, autocommit=True)
        self._connection.execute(SCHEMA)

    def close(self) -> None:
        self._connection.close()

    def receipts(self) -> defaultdict[int, list[str]]:
        """Returns what is booked for each claim."""
        rows = self._connection.execute("SELECT claim, array_agg(receipt) FROM bookings GROUP BY claim")
        return defaultdict(list, rows.fetchall())

    @contextmanager
    def holding(self) -> Generator[Callable[[], bool]]:
        """Holds all bookings in the middle of their commits. Yields whether it holds one."""
        self._connection.execute("SELECT pg_advisory_lock(1)")
        try:
            yield lambda: bool(self._connection.execute(AT_THE_GATE).fetchall())
        finally:
            self._connection.execute("SELECT pg_advisory_unlock(1)")
