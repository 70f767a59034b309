"""`crane store copy` through kills, a database that changes data, and what it refuses."""

import itertools
import os
import re
import select
import shutil
import socket
import socketserver
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import pytest
from copying import Target, answers, differences
from kit import PATIENCE, ROOT, Node, Postgres, Process, cluster, eventually, program, reserve_port, run_crane
from tiers import longer

SETTINGS = 'api.public_url = "http://localhost"'
KEY = {"idempotency-key": "order-1"}
PLAN = {
    "steps": [
        {"id": "todo", "tool": "todo_store", "input": {"action": "add", "text": "in-a-${'row'}"}},
        # They take more than one append.
        {"id": "texts", "for_each": ["a", "b"], "tool": "echo", "input": {"text": "${item * 600000}"}},
        {"id": "go", "depends_on": ["todo", "texts"], "wait": {"signal": "go"}},
    ],
    "output": "${steps.texts.output[1].text | length}",
}
ECHO = {"plan": {"steps": [{"id": "a", "tool": "echo"}]}}
SCRIPT = """
import crane

@crane.step(idempotent=False)
def pay() -> None:
    print("paying")

@crane.workflow
def settle(ctx: crane.sync.Flow) -> None:
    pay()
    print("waiting")
    ctx.signal("go")

settle.run()
"""


@dataclass
class Sample:
    """A stopped node's folder with an open run, and what the node has answered."""

    folder: Path
    request: Any
    run: str
    link: str
    answers: dict[str, Any]


@pytest.fixture(scope="module")
def postgres() -> Iterator[Postgres]:
    with Postgres() as server:
        yield server


@pytest.fixture
def target(postgres: Postgres) -> Target:
    return Target(postgres)


@pytest.fixture(scope="module")
def sample(tmp_path_factory: pytest.TempPathFactory) -> Sample:
    with Node(tmp_path_factory.mktemp("sample"), SETTINGS) as node:
        file = node.send("POST", "/api/v1/files?name=a", b"in-a-file" * 100_000).json
        request = {"plan": PLAN, "input": {"file": file, "note": "in-an-event \0"}}
        run = node.api("POST", "/runs", request, KEY)["run_id"]
        node.until(run, "waiting")
        node.api("PUT", "/plans/stored", {"steps": [{"id": "a", "tool": "echo", "input": {"a": "in-a-plan"}}]})
        for value in (1, 2):
            node.api("PUT", f"/runs/{run}/scores/helpful", {"value": value, "comment": "in-a-score"})
        erased = node.api("POST", "/runs?wait=60s", ECHO, {"idempotency-key": "erased"})["run_id"]
        node.crane("runs", "erase", erased)
        link = urlsplit(node.api("POST", f"/runs/{run}/follow", {"ttl": "1d"})["url"]).path
        node.restart()
        return Sample(node.folder, request, run, link, answers(node))


@pytest.fixture
def source(sample: Sample, tmp_path: Path) -> Iterator[Path]:
    yield shutil.copytree(sample.folder, tmp_path / "source")
    shutil.rmtree(tmp_path)


@contextmanager
def tapped(postgres: Postgres, change: Callable[[bytes], bytes]) -> Iterator[int]:
    """Yields a port that leads to the server. What clients send goes through `change`; no bytes end the connection."""

    class Handler(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            with socket.create_connection(("127.0.0.1", postgres.port)) as server, suppress(OSError):
                for end in (server, self.request):
                    end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                while ready := select.select([server, self.request], [], [], PATIENCE)[0]:
                    data = ready[0].recv(1 << 22)
                    sink, data = (self.request, data) if ready[0] is server else (server, change(data))
                    if not data:
                        return
                    sink.sendall(data)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as tap:
        threading.Thread(target=tap.serve_forever, args=[0.02], daemon=True).start()
        try:
            yield tap.server_address[1]
        finally:
            tap.shutdown()


def is_killed(source: Path, target: Target, is_last: Callable[[bytes], bool]) -> bool:
    """Starts a copy, and kills it in place of delivering the first of its messages that `is_last`."""
    started = threading.Event()

    def change(data: bytes) -> bytes:
        if not is_last(data):
            return data
        started.wait()
        copy.process.kill()
        return b""

    with tapped(target.postgres, change) as port, Process(source, program(), *target.arguments(port)) as copy:
        started.set()
        assert copy.process.wait(PATIENCE) in (0, -9), copy.log
        return copy.process.returncode != 0


def assert_refused(folder: Path, variables: dict[str, str], reason: str) -> None:
    """No node starts, and neither does the older release that CRANE_OLD_BIN may name."""
    for command in filter(None, [program(), os.environ.get("CRANE_OLD_BIN")]):
        (folder / "log").unlink(missing_ok=True)
        with closing(Node(folder, SETTINGS, variables, command=[command])) as node:
            assert node.process.wait(PATIENCE) == 1
            assert re.search(reason if command == program() else "moved to|schema", node.log), node.log


def assert_whole(sample: Sample, folder: Path, variables: dict[str, str]) -> None:
    with Node(folder, SETTINGS, variables) as node:
        assert list(differences(sample.answers, answers(node))) == []


def test_a_moved_store_goes_on_and_its_source_keeps_its_data(sample: Sample, source: Path, target: Target) -> None:
    copied = target.copy(source, "--log", "info")
    assert "copying 2 runs" in copied.stderr and "copied and verified 2 runs, 1 file and" in copied.stdout
    epoch = re.findall(r'"epoch":"e(\d+)"', copied.stderr)[0]
    assert target.sql(f"SELECT min(epoch) > {epoch}, count(*) > 2 FROM S.journal") == "t|t"
    assert target.sql("SELECT changes FROM S.run_scores") == "2"
    assert_refused(source, {}, "was moved to schema")
    with Node(source, SETTINGS, target.variables) as node:
        assert list(differences(sample.answers, answers(node))) == []
        assert node.api("POST", "/runs", sample.request, KEY)["run_id"] == sample.run
        assert node.ask("POST", "/runs", ECHO, {"idempotency-key": "erased"}).status == 410
        assert "an earlier attempt" in target.copy(source).stdout
        assert "does not have that copy" in Target(target.postgres).copy(source, code=1).stderr
        # The negative control of the comparison.
        target.sql("DELETE FROM S.run_scores")
        assert list(differences(sample.answers, answers(node)))
        node.api("POST", f"/runs/{sample.run}/signals/go", {})
        assert node.until(sample.run, "completed")["result"] == 600_000
        assert node.send("GET", sample.link).status == 200
        eventually(lambda: target.sql("SELECT count(DISTINCT run_id) FROM S.crane_steps") == "2")
    # The way back, which the manual describes.
    mark = source / "crane-data/FORMAT"
    mark.write_text(mark.read_text().splitlines(keepends=True)[0])
    assert_whole(sample, source, {})


@pytest.mark.parametrize("words", [b"ANALYZE", *longer(b"CREATE TABLE runs", b"TRUNCATE", b"b" * 16, b"in-a-file")])
def test_a_killed_copy_starts_over(words: bytes, sample: Sample, source: Path, target: Target) -> None:
    assert is_killed(source, target, lambda data: words in data)
    assert_refused(source, target.variables, "has an unfinished copy")
    assert "unfinished copy of another directory" in target.copy(sample.folder, code=1).stderr
    with Node(source, SETTINGS) as node:
        assert list(differences(sample.answers, answers(node))) == []
        node.api("DELETE", "/plans/stored")
        node.api("POST", f"/runs/{sample.run}/signals/go", {})
        node.until(sample.run, "completed")
    # The second kill comes between the mark of the source and the opening of the target.
    assert is_killed(source, target, lambda data: b"COMMENT ON TABLE migrations" in data)
    assert_refused(source, {}, "was moved to schema")
    assert_refused(source, target.variables, "has an unfinished copy")
    assert "an earlier attempt" in target.copy(source).stdout
    with Node(source, SETTINGS, target.variables) as node:
        assert node.api("GET", f"/runs/{sample.run}")["status"] == "completed"
        assert node.api("GET", "/plans") == []


@pytest.mark.long
def test_kills_at_ever_later_messages_never_leave_two_stores(sample: Sample, source: Path, target: Target) -> None:
    for last in range(0, 5000, 5):
        sent = itertools.count()
        if not is_killed(source, target, lambda _, sent=sent, last=last: next(sent) >= last):
            break
        is_moved = "moved" in (source / "crane-data/FORMAT").read_text()
        if not is_moved and target.sql("SELECT to_regclass('S.migrations')"):
            assert_refused(source, target.variables, "has an unfinished copy")
    assert_refused(source, {}, "was moved to schema")
    assert_whole(sample, source, target.variables)


@pytest.mark.parametrize(
    ("words", "error"),
    [
        (b"in-an-event", "other events"),
        *longer(
            (b"b" * 16, "payload"),
            (b"in-a-file", "fails its checksum"),
            (b"in-a-plan", "other rows"),
            (b"in-a-score", "other scores"),
        ),
    ],
)
def test_a_copy_that_differs_moves_nothing(words: bytes, error: str, source: Path, target: Target) -> None:
    with tapped(target.postgres, lambda data: data.replace(words, words.upper())) as port:
        assert error in target.copy(source, port=port, code=1).stderr
    assert_refused(source, target.variables, "has an unfinished copy")
    run_crane(source, "check")


def test_what_cannot_be_copied_gets_a_clear_error(source: Path, target: Target) -> None:
    with Node(source, SETTINGS) as node:
        assert "stop that node" in target.copy(source, code=1).stderr
        node.crane("store", "backup", "backup")
    assert "is a backup" in target.copy(source, "--data", "backup", code=1).stderr
    assert "does not exist" in target.copy(source, "--data", "missing", code=1).stderr
    with reserve_port() as port:
        assert "not available" in target.copy(source, port=port, code=1).stderr
    assert "--allow-unsafe" in run_crane(source, *target.arguments()[:-1], code=1).stderr
    assert "hidden" not in run_crane(source, "store", "copy", "--to", "password=hidden port=x", code=2).stderr
    for table in ("orders", "migrations"):
        target.sql(f"CREATE SCHEMA {target.schema}; CREATE TABLE S.{table} (id int)")
        assert f"is not empty: it has the table or view {table}" in target.copy(source, code=1).stderr
        target.sql(f"DROP TABLE S.{table}; DROP SCHEMA {target.schema}")
    with Node(variables=target.variables):
        assert "is not empty" in target.copy(source, code=1).stderr
    run_crane(source, "check")


@pytest.mark.long
def test_the_owner_of_an_empty_schema_needs_no_other_right(sample: Sample, source: Path, target: Target) -> None:
    target.sql(f"CREATE USER {target.schema}; CREATE SCHEMA AUTHORIZATION {target.schema}")
    url = target.postgres.url.replace("crane@", f"{target.schema}@")
    variables = target.variables | {"CRANE__STORE__URL": url}
    run_crane(source, "store", "copy", "--to", url, variables=variables)
    assert_whole(sample, source, variables)


def test_the_open_run_of_a_killed_script_is_finished_as_the_warning_says(tmp_path: Path, target: Target) -> None:
    (tmp_path / "app.py").write_text(SCRIPT)
    command, variables = [sys.executable, "-u", "app.py"], {"PYTHONPATH": str(ROOT / "sdks/python/src")}
    with Process(tmp_path, *command, variables=variables) as script:
        script.printed("waiting")
        run = run_crane(tmp_path, "runs", "list", "-o", "ids").stdout.strip()

    def copy() -> str | None:
        # The embedded node ends a moment after its script.
        ended = run_crane(tmp_path, *target.arguments(), code=None)
        return None if ended.returncode else ended.stderr

    warning = eventually(copy)
    assert 'the script "app" has not finished' in warning and f"1 open run:\n  {run}\n" in warning
    assert 'the script "app" has not finished' in target.copy(tmp_path).stderr
    variables |= dict(re.findall(r"(CRANE_\w+)=(\S+)", warning))
    with Node(variables=target.variables) as node:
        node.api("POST", f"/runs/{run}/signals/go")
        with Process(tmp_path, *command, variables=variables | {"CRANE_SERVER": node.url}):
            node.until(run, "completed")
        assert len(node.api("GET", "/runs")) == 1
    assert script.log.count("paying") == 1


def test_the_mark_of_a_rewind_moves_too(sample: Sample, source: Path, target: Target) -> None:
    run_crane(source, "store", "rewound")
    target.copy(source)
    assert target.sql("SELECT count(*) FROM S.migrations WHERE name = 'rewound'") == "1"
    with Node(source, SETTINGS, target.variables) as node:
        assert [mark["extent"] for mark in node.api("GET", "/rewind")["marks"]] == ["certain"]
        eventually(lambda: node.api("GET", f"/runs/{sample.run}").get("rewound"))


@pytest.mark.long
@pytest.mark.parametrize("is_rewound", [False, True])
def test_a_member_moves_only_when_it_is_the_last(is_rewound: bool, target: Target, tmp_path: Path) -> None:
    with cluster(tmp_path, names=["a", "b"]) as (first, _):
        first.kill()
        assert "crane cluster remove" in target.copy(first.folder, code=1).stderr
        first.start().ready()
        eventually(lambda: first.crane("cluster", "remove", "b", code=None).returncode == 0)
        run = eventually(lambda: first.ask("POST", "/runs", ECHO, KEY).json.get("run_id"))
        first.kill()
        if is_rewound:
            run_crane(first.folder, "store", "rewound")
        target.copy(first.folder)
        assert_refused(first.folder, first.variables, "was moved to schema")
    with Node(variables=target.variables) as node:
        node.until(run, "completed")
        assert bool(node.api("GET", "/rewind")["shown"]) == is_rewound


@pytest.mark.long
def test_many_runs_and_threads_and_large_values_move(target: Target, tmp_path: Path) -> None:
    """Runs and rows fill several pages, and some values need several statements."""
    states = {str(number): "x" * (2_000_000 if number < 3 else number) for number in range(1100)}
    large = {"text": "y" * 9_000_000}
    with Node(tmp_path, 'limits.request_bytes = "16MiB"') as node:
        node.api("PUT", "/tools/chat", {"workflow": {"thread": {"key": "${input.key}"}}})
        for key, state in states.items():
            node.api("PUT", f"/threads/chat/state?key={key}&wait=60s", {"state": state})
        request = {"plan": {"steps": [{"id": "a", "tool": "echo", "input": {"text": "${input.text}"}}]}, "input": large}
        run = node.api("POST", "/runs?wait=60s", request)["run_id"]
    assert "1101 runs" in target.copy(tmp_path).stdout
    with Node(variables=target.variables) as node:
        assert {key: node.api("GET", f"/threads/chat?key={key}")["state"] for key in states} == states
        assert node.api("GET", f"/runs/{run}/result") == large
