"""What applications use: files, streamed text, fixed arguments, traces of errors, and plans with own tools."""

import asyncio
import io
import os
import subprocess
import sys
import tracemalloc
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from pydantic import BaseModel, TypeAdapter

import crane
from crane._http.transport import Incoming
from crane.sync import Client

pytestmark = pytest.mark.server_rule

worker = crane.Worker()
uploads: list[str] = []
# They need more than one request.
PIECES = [f"{n:110}😀" for n in range(2000)]
VALUE = {"$file": {"id": "0" * 32, "name": "a.pdf", "type": "application/pdf", "bytes": 3}}


class Folder(BaseModel):
    pages: list[crane.File]
    cover: crane.File | str | None = None


@worker.tool
def shout(text: crane.File) -> crane.File:
    return crane.File.from_bytes(text.read().upper(), f"loud {text.name}")


@crane.step
async def joined(folder: Folder) -> crane.File:
    return await crane.File.from_bytes_async(b"".join([await page.read_async() for page in folder.pages]), "all.txt")


@worker.workflow
async def binding(ctx: crane.Flow, first: crane.File) -> Folder:
    second = crane.File.from_bytes(b" world", "second.txt")
    uploads.append(second.id)
    return Folder(pages=[await ctx.call(shout, await joined(Folder(pages=[first, second])))], cover="none")


@worker.tool
def count(signal: str, ctx: crane.Context) -> None:
    while not os.path.exists(signal):
        ctx.wait_cancelled(0.01)
    for piece in PIECES:
        ctx.text(piece)


@crane.step
def counting(signal: str) -> None:
    crane.testing.call(count, crane.Context(on_text=crane.current().text), signal=signal)


@worker.workflow
def streaming(signal: str) -> None:
    counting(signal)


@worker.tool
def total(ctx: crane.Context) -> int:
    for n in range(100):
        ctx.logger.info("line %d %s", n, "é" * 200)
    raise crane.Permanent("x" * 30_000) from KeyError("total")


@crane.step(retry=1)
def subtotal() -> int:
    crane.current().logger.info("looking it up")
    return dict[str, int]()["subtotal"]


@worker.workflow
def adding() -> int:
    return subtotal()


@pytest.fixture(scope="module")
def client() -> Iterator[Client]:
    config = '[limits]\npayload_bytes = "9MiB"'
    with crane.testing.server(worker, config=config, replay=True) as server, server.client() as client:
        yield client


def test_a_file_is_its_value_in_json():
    file = crane.File(VALUE)
    folder = Folder.model_validate_json(Folder(pages=[file], cover=file).model_dump_json())
    assert (folder.pages, folder.cover, folder.model_dump()["pages"]) == ([file], file, [VALUE])
    assert TypeAdapter(crane.File).json_schema()["required"] == ["$file"]
    with pytest.raises(crane.Permanent, match="text: .*upload the content first"):
        crane.testing.call(shout, text="scan.pdf")


def test_files_pass_through_workflows_steps_and_tools(client: Client, tmp_path: Path):
    (path := tmp_path / "first ü.txt").write_bytes(b"hello")
    first = crane.File.from_path(path)
    assert (first.name, first.type.partition(";")[0], first.bytes) == ("first ü.txt", "text/plain", 5)
    [page] = binding.run(first).pages
    page.save(path)
    assert (page.name, path.read_bytes()) == ("loud all.txt", b"HELLO WORLD")
    assert len(uploads) > 1 and len(set(uploads)) == 1
    with pytest.raises(crane.ApiError, match="404"):
        crane.File(VALUE).save(path)
    assert path.read_bytes() == b"HELLO WORLD"


def test_a_large_file_streams_and_survives_a_broken_connection(
    client: Client, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
):
    (path := tmp_path / "large.bin").write_bytes(os.urandom(8_000_000))
    read, reads = Incoming.read, iter(range(10_000))

    async def breaking(incoming: Incoming) -> bytes:
        if next(reads) == 3:
            raise crane.Unreachable("the node", ConnectionResetError())
        return await read(incoming)

    monkeypatch.setattr(Incoming, "read", breaking)
    tracemalloc.start()
    client.upload(path).save(tmp_path / "copy")
    peak = tracemalloc.get_traced_memory()[1]
    tracemalloc.stop()
    assert peak < 4_000_000 and (tmp_path / "copy").read_bytes() == path.read_bytes()


def test_the_async_client_uploads_and_hears_why_it_cannot(client: Client):
    async def main() -> None:
        async with crane.Client() as own:
            file = await own.upload(io.BytesIO(b"x" * 3_000_000), name="a", type="image/png")
            assert sum([len(piece) async for piece in own.download(file.to_json())]) == file.bytes == 3_000_000
            assert (await own.upload(b"")).read() == b""
            with pytest.raises(crane.ApiError, match="payload_bytes"):
                await own.upload(bytes(20_000_000))

    asyncio.run(main())


def test_only_parameters_can_be_fixed_for_an_agent():
    with pytest.raises(TypeError, match='cannot fix "user" of tool "count"; its parameters are signal'):
        count.for_agent(input={"user": "ada"})


@pytest.mark.parametrize("kind", ["tool", "step"])
def test_streamed_text_arrives_whole_before_the_end(client: Client, tmp_path: Path, kind: str):
    signal = tmp_path / "followed"
    run = client.submit([count.step("a", signal=str(signal))]) if kind == "tool" else streaming.start(str(signal))
    text = ""
    for item in client.stream(run):
        signal.touch()
        if isinstance(item, crane.Delta):
            text += item.text
        elif item.type == "step_completed":
            break
    assert text == "".join(PIECES)


def test_a_failed_attempt_keeps_its_traceback_and_its_last_lines(client: Client):
    def trace(run: Any, step: str) -> Any:
        events = [event for event in client.events(run) if event.step == step]
        return next(event.data for event in events if "log" in event.data)

    tool = trace(client.submit([total.step("a")]), "a")
    assert tool["log"][-1].startswith("INFO line 99 é") and tool["traceback"].rstrip().endswith("xxx")
    step = trace(adding.start(), "adding.subtotal.1")
    assert step["log"] == ["INFO looking it up"] and '()["subtotal"]' in step["traceback"]


def test_storing_a_plan_declares_the_tools_that_the_server_lacks(client: Client):
    later = crane.Worker()
    fresh = later.tool(lambda: 1, name="fresh")
    later.tool(lambda: 1, name="unnamed")
    later.tool(lambda: 1, name="total", description="Must not replace the one that is served.")
    client.put_plan("early", [fresh.step("a"), total.step("b")])
    assert client.submit(plan_name="early").status != "failed"
    assert "x" * 100 in str(client.wait(client.submit([total.step("a")])).error)
    with pytest.raises(crane.ApiError, match="unnamed"):
        client.submit([{"id": "a", "tool": "unnamed"}])


def test_a_killed_program_that_uploads_again_joins_its_run(tmp_path: Path):
    (tmp_path / "app.py").write_text("""
import os, crane
worker, client = crane.Worker(), crane.sync.Client()

@worker.workflow
def size(file: crane.File) -> int:
    return len(file.read())

print(size.run(crane.File.from_path("app.py")) > 0, len(client.list()), flush=True)
if not os.path.exists("killed"):
    open("killed", "w").close()
    os.kill(os.getpid(), 9)
""")
    environment = {name: value for name, value in os.environ.items() if name != "CRANE_SERVER"}
    for _ in range(2):
        ended = subprocess.run([sys.executable, "app.py"], cwd=tmp_path, env=environment, capture_output=True)
        assert ended.stdout == b"True 1\n", ended.stderr
