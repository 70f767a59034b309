"""Files on each store: in little memory, at any node, and through crashes."""

import hashlib
import os
import random
import subprocess
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, closing
from http.client import HTTPException
from pathlib import Path
from typing import Any

import pytest
from kit import eventually

import crane
from files import nodes
from files.api import Api, path_of
from harness import IS_FULL

pytestmark = pytest.mark.server_rule

MB = 1_000_000
INVERT = bytes(range(255, -1, -1))


def content(megabytes: int) -> Iterator[bytes]:
    block = random.Random(1).randbytes(MB)
    return (block[number:] + block[:number] for number in range(megabytes))


def inverted(parts: Iterable[bytes]) -> Iterator[bytes]:
    return (part.translate(INVERT) for part in parts)


def digest(parts: Iterable[bytes]) -> str:
    hash = hashlib.sha256()
    for part in parts:
        hash.update(part)
    return hash.hexdigest()


def read(api: Api, file: Any, **query: str) -> Iterator[bytes]:
    with api.open("GET", path_of(file, **query)) as response:
        assert response.status == 200, response.read()
        yield from iter(lambda: response.read(MB), b"")


def repeated(transfer: Callable[[], Any]) -> Any:
    """On a busy machine a cluster can lose its leader for a moment. Like any client, this tries again then."""
    for _ in range(5):
        try:
            return transfer()
        except AssertionError as error:
            if '"error_type":"unavailable"' not in str(error):
                raise
        except (ConnectionError, HTTPException):
            pass
        time.sleep(2)
    return transfer()


def through_a_tool(apis: list[Api], megabytes: int) -> tuple[Any, Any]:
    """Uploads a file, has a tool invert it, and downloads the result, each at another node if there is one."""
    client, worker, reader = (apis[number % len(apis)] for number in range(3))
    scan = repeated(lambda: client.store(content(megabytes), name="scan.bin"))
    run = repeated(lambda: client.submit("invert", {"scan": scan}))
    task = repeated(lambda: worker.take("invert"))

    def invert() -> Any:
        parts = inverted(read(worker, task["input"]["scan"], task=task["task"]))
        return worker.store(parts, name="negative.bin", task=task["task"])

    output = repeated(invert)
    repeated(lambda: worker.complete(task, output))
    negative = repeated(lambda: reader.result(run))
    assert negative["$file"]["bytes"] == megabytes * MB
    assert repeated(lambda: digest(read(reader, negative))) == digest(inverted(content(megabytes)))
    return scan, negative


@pytest.mark.timeout(300)
@pytest.mark.parametrize(
    "store", ["embedded", *(pytest.param(store, marks=pytest.mark.long) for store in ("replicated", "postgres"))]
)
def test_50_mb_pass_through_a_tool_in_little_memory_and_outlive_a_crash(store: str, stack: ExitStack, tmp_path: Path):
    if store == "replicated":
        nodes.start(servers := nodes.members(stack, tmp_path, "abc"))
    else:
        servers = nodes.single(stack) if store == "embedded" else nodes.on_postgres(stack)
    apis = [Api(server.url) for server in servers]
    apis[1 % len(apis)].declare("invert")
    eventually(lambda: apis[0].send("GET", "/tools/invert").status == 200)
    # The program's own pages are read from its file as they are needed, and would count as memory.
    through_a_tool(apis, 1)
    memories = [nodes.Memory(server) for server in servers]
    scan, negative = through_a_tool(apis, megabytes := 50 if IS_FULL else 3)
    if not IS_FULL:
        # One upload and one download show how much of a file a node holds.
        large = repeated(lambda: apis[0].store(content(50)))
        assert repeated(lambda: digest(read(apis[-1], large))) == digest(content(50))
    added = [memory.added() / MB for memory in memories]
    print("additional memory in MB:", added)
    assert max(added) < 100

    last = repeated(lambda: apis[0].store(b"acknowledged"))
    for server in servers:
        server.kill()
    nodes.start(servers[:2])
    api = apis[:2][-1]
    assert api.download(last).body == b"acknowledged"
    assert repeated(lambda: digest(read(api, scan))) == digest(content(megabytes))
    assert repeated(lambda: digest(read(api, negative))) == digest(inverted(content(megabytes)))


@pytest.mark.parametrize("end", ["client", "node"])
def test_half_an_upload_leaves_nothing_behind(end: str, stack: ExitStack):
    [server] = nodes.single(stack)
    api = Api(server.url)
    kept = api.store(b"kept")
    whole = nodes.chunks_on_disk(server)
    with closing(api.connect()) as connection:
        connection.request("POST", "/api/v1/files", bytes(3 * MB), {"content-length": str(9 * MB)})
        eventually(lambda: len(nodes.chunks_on_disk(server)) > 2)
        if end == "node":
            server.kill()
            server.start()
    eventually(lambda: nodes.chunks_on_disk(server) == whole)
    assert api.download(kept).body == b"kept"


def test_a_restored_backup_has_the_files(stack: ExitStack, tmp_path: Path):
    def command(*arguments: str | Path) -> str:
        line = [crane.testing.binary(), *arguments]
        environment = {name: value for name, value in os.environ.items() if not name.startswith("CRANE_")}
        return subprocess.run(line, cwd=tmp_path, env=environment, check=True, stdout=subprocess.PIPE, text=True).stdout

    [server] = nodes.single(stack)
    scan = Api(server.url).store(content(2))
    command("store", "backup", tmp_path / "backup", "--server", server.url)
    assert "1 file; nothing is wrong" in command("check", "--data", "backup")
    command("store", "restore", "backup", "--data", "crane-data")
    restored = nodes.Server(tmp_path)
    stack.callback(restored.kill)
    restored.start()
    assert digest(read(Api(restored.url), scan)) == digest(content(2))


@pytest.mark.older
def test_an_upload_does_not_stop_a_member_without_files(
    stack: ExitStack, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
):
    servers = nodes.members(stack, tmp_path, "ab")
    with monkeypatch.context() as patch:
        patch.setenv("CRANE_BIN", os.environ["CRANE_OLD_BIN"])
        nodes.start(servers)
    servers[0].kill()
    servers[0].start()
    nodes.wait_until_ready(servers)
    new, old = (Api(server.url) for server in servers)
    assert "node b has a version of crane without files" in new.upload(b"scan").json(409)["detail"]
    assert old.result(new.submit("echo", {"text": "hi"})) == {"text": "hi"}
    servers[1].kill()
    servers[1].start()
    nodes.wait_until_ready(servers)
    assert old.download(new.store(b"scan")).body == b"scan"
