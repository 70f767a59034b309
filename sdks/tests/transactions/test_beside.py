"""What a transaction's function does beside its transaction: requests to Crane, and writes on other connections."""

import json
import os
import re
import subprocess
import sys
import uuid
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from functools import cache
from pathlib import Path
from typing import Any

import psycopg
import pytest
from kit import Postgres, eventually

import crane
from harness import BUILD, SDKS
from workflows.sites import Case, Site

REQUEST, WRITE = "request_in_transaction", "write_beside_transaction"
INSERT = "INSERT INTO bookings VALUES ('taxi')"


class Shop(Site):
    """A node with the worker of beside.py or beside.mjs."""

    def __init__(self, language: str, folder: Path, server: crane.testing.Server, url: str) -> None:
        super().__init__(language, folder, server)
        self.url = url
        self.worker: subprocess.Popen[bytes] | None = None

    def serve(self, flow: str = "flow") -> None:
        if self.worker:
            return
        (ready := self.folder / "ready").unlink(missing_ok=True)
        settings = {"flow": "flow", "ready": "ready", "slots": 64, "workflow_slots": 100, "url": self.url}
        command = self.choose([sys.executable, "-m", "transactions.beside"], ["node", BUILD / "installed/beside.mjs"])
        variables = os.environ | {"CRANE_SERVER": self.server.url, "PYTHONPATH": f"{SDKS}/python/src:{SDKS}/tests"}
        with (self.folder / "log").open("ab") as log:
            process = subprocess.Popen([*command, json.dumps(settings)], cwd=self.folder, env=variables, stderr=log)
        self.worker = process
        eventually(lambda: ready.exists() or process.poll() is not None)
        assert ready.exists(), self.log()

    def close(self) -> None:
        if self.worker:
            self.worker.kill()
            self.worker.wait()
        self.worker = None

    def lose_worker(self) -> None:
        """Replaces the worker, and tells the node, so that no lease has to pass."""
        sessions = [worker["session"] for worker in self.api("GET", "/workers")]
        self.close()
        for session in sessions:
            self.api("DELETE", f"/workers/{session}")
        self.serve()

    def choose(self, python: Any, typescript: Any) -> Any:
        return python if self.language == "python" else typescript

    def book(self, *tries: list[str], library: str = "") -> Case:
        """Starts a run of a tenant, whose transaction follows the next script in each try."""
        return self.submit("flow", {"library": library, "tries": tries}, labels={"customer": "acme", "team": "red"})

    def with_conflicts(self, *script: str, library: str = "") -> Case:
        """Starts a run whose transaction follows a script three times."""
        return self.book([*script, "conflict"], [*script, "conflict"], [*script], library=library)

    def listener(self) -> Case:
        return self.submit("listener", {}, labels={"customer": "acme"})

    def started_by(self, case: Case) -> list[Any]:
        return self.api("GET", f"/runs?label=started_by={case.id}&limit=100")


@pytest.fixture(scope="session")
def shops(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Callable[[str], Shop]]:
    with Postgres() as postgres, ExitStack() as stack:
        with psycopg.connect(postgres.url) as admin:
            admin.execute("CREATE TABLE bookings (claim text)")

        @cache
        def shop(language: str) -> Shop:
            server = crane.testing.Server(tmp_path_factory.mktemp("node"))
            (server.directory / "crane.toml").write_text('tenants.label = "customer"')
            stack.callback(server.kill)
            server.start()
            stack.callback((made := Shop(language, tmp_path_factory.mktemp(language), server, postgres.url)).close)
            return made

        yield shop


@pytest.fixture
def shop(shops: Callable[[str], Shop], language: str) -> Iterator[Shop]:
    shop = shops(language)
    (shop.folder / "log").write_text("")
    yield shop
    print(shop.log()[-3000:])
    shop.tidy()


def got(case: Case, status: str = "completed") -> dict[str, list[str]]:
    """Once the run has ended: what each line of its scripts has returned, in all tries."""
    case.end(status)
    results = defaultdict[str, list[str]](list)
    for entry in case.site.journal()[case.id]:
        if "line" in entry:
            results[entry["line"].strip()].append(entry["got"])
    return results


def warned(case: Case, kind: str) -> list[str]:
    """The messages of a completed run's warnings, which must all be of one kind."""
    warnings = case.end("completed").get("warnings", [])
    assert {one["kind"] for one in warnings} <= {kind}, warnings
    return [one["message"] for one in warnings]


def test_each_way_to_start_a_run_starts_one_and_warns(shop: Shop) -> None:
    shop.api("PUT", "/plans/nap", {"steps": [{"id": "nap", "wait": {"signal": "go"}}]})
    (source := shop.submit("payout", {"text": "a"}, labels={"customer": "acme"})).result()
    lines = ["start a", "submit a", "submit_yaml", "run_plan nap", "start_with_file a", f"fork {source.id}"]
    lines += [f"message {uuid.uuid4()}", f"set_state {uuid.uuid4()}"]
    lines += shop.choose(["start_in_thread a", "start_in_job a"], ["start_in_task a"])
    cases = {line: shop.with_conflicts(line) for line in lines}
    for line in shop.choose(["start_async a", "submit_async a", "start_in_task a"], []):
        cases[line] = shop.with_conflicts(line, library="async_psycopg")
    for line, case in cases.items():
        first, *later = got(case)[line]
        assert later == [first, first], line
        (message,) = warned(case, REQUEST)
        assert message.startswith('transaction "book" ') and message.endswith("transaction, into the workflow")
        assert line.startswith(("start_in_job", "start_in_task")) or re.search(r"beside\.(py|mjs):\d+", message), (
            message
        )


def test_a_later_try_waits_for_the_same_run(shop: Shop) -> None:
    cases = {"run a": shop.with_conflicts("run a")}
    cases |= {"run_async a": shop.with_conflicts("run_async a", library="async_psycopg")} if shop.choose(1, 0) else {}
    for line, case in cases.items():
        assert got(case)[line] == ["a", "a", "a"]
        (run,) = shop.started_by(case)
        assert run["labels"] == {"customer": "acme", "team": "red", "started_by": case.id}


def test_a_transaction_that_waits_for_a_run_leaves_its_permit_to_that_run(shop: Shop) -> None:
    """The transaction of `entry` begins only while no other one counts."""
    ways = {"run_entry": "", "await_entry": ""}
    ways |= shop.choose({"run_entry_async": "async_psycopg", "run_entry_in_thread": "django"}, {})
    cases = {line: shop.book([line], library=library) for line, library in ways.items()}
    undone = shop.book(["run_entry"], library="undo")
    for line, case in cases.items():
        assert got(case) == {line: ["entered"]}
        assert not case.events("step_failed")
    assert got(undone, "failed") == {"run_entry": ["entered"]}


def test_equal_requests_are_counted_in_any_order(shop: Shop) -> None:
    first = ["start a", "start b", "start a", "start_later 1h", "start_later 2h"]
    case = shop.book([*first, "conflict"], ["start_later 2h", "start_later 1h", "start b", "start c", *["start a"] * 3])
    runs = got(case)
    assert {line: len(set(ids)) for line, ids in runs.items()} == dict.fromkeys([*first, "start c"], 1) | {"start a": 3}
    assert len(shop.started_by(case)) == 7


def test_two_calls_of_a_transaction_send_their_own_requests(shop: Shop) -> None:
    assert len(set(got(shop.book(["start a"], ["start a"], library="twice"))["start a"])) == 2


def test_no_request_is_repeated_after_an_error_a_kill_or_a_retry(shop: Shop) -> None:
    listener = shop.listener()
    script = ["start a", "submit b", f"signal {listener.id}"]
    case = shop.book([*script, "hang"], [*script, "raise"], [*script, "fail"], script)
    case.reach("hangs")
    shop.lose_worker()
    case.end("failed")
    case.post("retry")
    assert len(got(case)["start a"]) == 4
    assert (len(shop.started_by(case)), len(listener.events("signal_received"))) == (2, 1)


def test_the_key_of_the_user_wins(shop: Shop) -> None:
    line = f"start_with_key {uuid.uuid4()}"
    cases = [shop.book([line, line]), shop.book([line])]
    assert len({run for case in cases for run in got(case)[line]}) == 1
    assert len(warned(cases[0], REQUEST)) == 1


def test_a_start_from_before_the_upgrade_is_not_repeated(shops: Callable[[str], Shop]) -> None:
    shop = shops("python")
    case = shop.book(["start_as_before a", "raise"], ["start a", "start a", "conflict"], ["start a"] * 2)
    runs = got(case)
    assert runs["start a"][::2] == runs["start_as_before a"] * 2
    assert len(shop.started_by(case)) == 2


def test_each_signal_arrives_once(shop: Shop) -> None:
    ways = {"signal": "", "client_signal": ""} | shop.choose({"signal_async": "async_psycopg"}, {})
    for way, library in ways.items():
        listener = shop.listener()
        line = f"{way} {listener.id}"
        (message,) = warned(shop.with_conflicts(line, line, library=library), REQUEST)
        assert "sends a signal" in message and len(listener.events("signal_received")) == 2


def test_a_later_try_may_signal_a_run_that_the_signal_has_ended(shop: Shop) -> None:
    listener = shop.listener()
    assert got(shop.with_conflicts(f"end {listener.id}")) == {f"end {listener.id}": [listener.id] * 3}


def test_a_later_try_finds_its_cancel_done(shop: Shop) -> None:
    ways = {"cancel": "", "client_cancel": ""} | shop.choose({"cancel_async": "async_psycopg"}, {})
    for way, library in ways.items():
        listener = shop.listener()
        (message,) = warned(shop.with_conflicts(f"{way} {listener.id}", library=library), REQUEST)
        assert "cancels a run" in message and listener.end("cancelled")
    (completed := shop.submit("payout", {"text": "a"})).result()
    case = shop.with_conflicts(f"cancel {completed.id}")
    assert not got(case, "failed") and "409" in case.describe()


@pytest.mark.parametrize("verb", ["stop", "erase"])
def test_a_later_try_spares_the_message_that_an_earlier_one_has_sent(shop: Shop, verb: str) -> None:
    topic = str(uuid.uuid4())
    shop.submit("chat", {"topic": topic}, labels={"customer": "acme"}).cancel()
    script = [f"{verb} {topic}", f"message {topic}"]
    case = shop.book([*script, "conflict"], [*script, "raise"], [*script, "fail"], script)
    case.end("failed")
    case.post("retry")
    (turn,) = set(got(case)[script[1]])
    assert shop.api("GET", f"/runs/{turn}")["status"] in ("pending", "running", "waiting")
    assert any(f"{verb}s a thread" in message for message in warned(case, REQUEST))


def test_an_undo_repeats_no_request(shop: Shop) -> None:
    case = shop.book(["start a", "raise"], ["start a"], library="undo")
    first, second = got(case, "failed")["start a"]
    assert first == second and 'transaction "unbook" starts a run at ' in shop.log()


def test_reads_and_ordinary_steps_get_no_warning(shop: Shop) -> None:
    write = f"{shop.choose('engine', 'pool')} {INSERT}"
    cases = [shop.book([f"get {shop.listener().id}"]), shop.book(["start a", write], library="step")]
    assert [warned(case, REQUEST) for case in cases] == [[], []]


def others(shop: Shop) -> list[tuple[str, str]]:
    """Each way to another connection, with a library for the transaction itself."""
    if shop.language == "typescript":
        ways = [(way, "pg") for way in ("pool", "config", "lent", "client", "drizzle", "kysely")]
        return [*ways, ("drizzle", "drizzle"), ("kysely", "kysely")]
    ways = [(way, "sqlalchemy") for way in ("engine", "psycopg2", "alias", "thread")]
    ways += [(way, "async_sqlalchemy") for way in ("async_engine", "asyncpg")]
    ways += [("async_psycopg", "async_psycopg"), ("alias", "django"), ("psycopg", "psycopg"), ("composed", "psycopg")]
    return ways


def test_a_write_through_another_connection_warns(shop: Shop) -> None:
    ways = others(shop) + shop.choose([("copy", "psycopg")], [])
    for way, case in {way: shop.book([f"{way[0]} {INSERT}"], library=way[1]) for way in ways}.items():
        messages = warned(case, WRITE)
        assert len(messages) == 1, (way, messages)
        assert messages[0].startswith('transaction "book" wrote through another connection')
        assert "node_modules" not in messages[0], (way, messages)
        assert "drizzle" in way or re.search(r"beside\.(py|mjs):\d+", messages[0]), (way, messages)


def test_its_own_writes_and_the_reads_of_other_connections_do_not_warn(shop: Shop) -> None:
    read = "SELECT claim, replace(claim, 'a', '; delete from') FROM bookings"
    for way, library in others(shop):
        script = [f"own {INSERT}", f"{way} {read}", f"own {INSERT}"]
        case = shop.with_conflicts(*script, library=library)
        assert warned(case, WRITE) == [], (way, library)


def test_a_hook_after_the_commit_may_write(shops: Callable[[str], Shop]) -> None:
    shop, claim = shops("python"), uuid.uuid4()
    assert warned(shop.book([f"on_commit INSERT INTO bookings VALUES ('{claim}')"], library="django"), WRITE) == []
    with psycopg.connect(shop.url) as db:
        assert db.execute("SELECT count(*) FROM bookings WHERE claim = %s", [str(claim)]).fetchone() == (1,)


def test_an_undo_logs_a_write_beside_it(shop: Shop) -> None:
    assert got(shop.book([f"own {INSERT}"], library="undo"), "failed") and "another connection" not in shop.log()
    shop.book([f"{shop.choose('alias', 'pool')} {INSERT}"], library="undo").end("failed")
    assert 'transaction "unbook" wrote through another connection at ' in shop.log()


def test_writes_are_told_from_reads(shop: Shop) -> None:
    writes = [
        "/* note */ -- it's one\n insert\ninto \"bookings\" VALUES ('a')",
        'UPDATE "public"."bookings" SET claim = 1 WHERE false',
        "SELECT E'it\\'s'; DELETE FROM bookings WHERE false",
        "WITH gone AS (DELETE FROM bookings WHERE false RETURNING 1) SELECT 1",
        "WITH one AS (SELECT 'a') INSERT INTO bookings SELECT * FROM one",
        "MERGE INTO bookings USING (SELECT 1) one ON false WHEN MATCHED THEN DELETE",
    ]
    reads = [
        "SELECT * FROM (SELECT * FROM bookings WHERE false) one FOR UPDATE SKIP LOCKED",
        'SELECT 1 AS "(update it)", $a$ $$; DELETE FROM bookings $a$ -- ; DELETE FROM bookings',
        "EXPLAIN INSERT INTO bookings VALUES ('a')",
        "SET statement_timeout = 0; SHOW search_path",
    ]
    cases = {one: shop.book([f"{shop.choose('psycopg', 'pool')} {one}"]) for one in writes + reads}
    assert [one for one, case in cases.items() if warned(case, WRITE)] == writes
