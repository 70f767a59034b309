#!/usr/bin/env python3
"""What the chat protocols cost, with a fake provider, the Python SDK of this repository and a node's own store.

    cargo build --profile dist
    python3 benches/chats.py target/dist/crane [--chats N] [--dir DIR] [FIGURE ...]

The provider and the clients are in this process, so they have one clock. Each answer is compared with what the provider
has written. It needs pydantic, PostgreSQL and Linux. One line of JSON a figure. Nothing else should run meanwhile.

A node and a worker with their default settings serve 1,000 chats. For more, the figure `memory` adds what `needs` in
its line names: workers, entries of models, and settings. With `--chats 10000`, `ulimit -Hn` must be above 30,000.
"""

import argparse
import asyncio
import json
import math
import os
import resource
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import AsyncGenerator, AsyncIterator, Callable
from contextlib import ExitStack, asynccontextmanager
from itertools import product
from pathlib import Path
from statistics import median
from typing import Any
from urllib.parse import urlsplit

from threads import KEY, SHARE, show

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "sdks/python/src"))
sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "tests"))
import crane
from kit import Node, Process, Reply, Usage, clusters, eventually
from kit.postgres import Postgres
from kit.wires import chat_chunk, chat_stream, frame

WAYS, PROTOCOLS = ("proxy", "own_agent"), ("ai-sdk", "ag-ui")
# What one worker, one entry of a model and one node take at once by default.
WORKFLOW_SLOTS, MODEL_CALLS, CONNECTIONS = 1_000, 4_096, 10_000
THINKING_SECONDS, WORDS_A_SECOND, PATIENCE_SECONDS = 0.05, 10, 600
worker = crane.Worker()
# The words with which the provider answers each prompt, once.
answers: dict[str, AsyncIterator[str]] = {}


@worker.workflow(thread={"key": KEY["key"]})
async def proxy(key: str, model: str, text: str) -> str:
    """It asks as another framework does."""
    return "".join([word async for word in completion(crane.model_url("openai"), model, text)])


@worker.workflow(thread={"key": KEY["key"]})
async def own_agent(ctx: crane.Flow, key: str, model: str, text: str) -> str:
    return await ctx.agent("reply", model=model, prompt=text)


@worker.workflow(thread={"key": KEY["key"]})
async def reminder(key: str, model: str, text: str) -> str:
    return text


def header(head: str, name: str) -> str:
    return head.partition(f"\r\n{name}:")[2].partition("\r\n")[0].strip()


@asynccontextmanager
async def request(url: str, body: object = None, token: str = "") -> AsyncGenerator[tuple[str, asyncio.StreamReader]]:
    """Sends a request on a connection of its own, and gives the head of the response and the reader of its body."""
    parts, text = urlsplit(url), json.dumps(body) if body else ""
    target = url.partition(parts.netloc)[2]
    lines = [f"{'POST' if body else 'GET'} {target} HTTP/1.1", f"host: {parts.netloc}", "connection: close"]
    lines += ["content-type: application/json", f"content-length: {len(text)}"]
    lines += [f"authorization: Bearer {token}"] if token else []
    reader, writer = await asyncio.open_connection(parts.hostname, parts.port)
    try:
        writer.write("\r\n".join([*lines, "", text]).encode())
        head = (await reader.readuntil(b"\r\n\r\n")).decode()
        if head.split()[1] != "200":
            raise RuntimeError(f"{url}: {head}{await reader.read()!r}")
        yield head, reader
    finally:
        writer.close()


async def document(url: str, body: object = None, token: str = "") -> tuple[str, Any]:
    async with request(url, body, token) as (head, reader):
        return head, json.loads(await reader.read())


async def events(url: str, body: object, token: str = "") -> AsyncGenerator[Any]:
    async with request(url, body, token) as (_, reader):
        rest = b""
        while size := int(await reader.readline(), 16):
            *lines, rest = (rest + (await reader.readexactly(size + 2))[:-2]).split(b"\n")
            for line in lines:
                if line.startswith(b"data: {"):
                    yield json.loads(line[6:])


async def completion(url: str, model: str, prompt: str) -> AsyncIterator[str]:
    body = {"model": model, "stream": True, "messages": [{"role": "user", "content": prompt}]}
    async for event in events(f"{url}/chat/completions", body):
        for choice in event["choices"]:
            if word := choice["delta"].get("content"):
                yield word


async def make_pass(node: Node, way: str, key: str, model: str = "fake0") -> str:
    body = {"workflow": way, "input": {"key": key, "model": model}, "ttl": "2h"}
    return (await document(f"{node.url}/api/v1/passes", body))[1]["token"]


async def reply(node: Node, token: str, protocol: str, text: str) -> AsyncIterator[str]:
    """Sends a message as a page does, and returns the pieces of the answer."""
    message = {"id": text, "role": "user"}
    body: dict[str, object] = {"id": "chat", "messages": [message | {"parts": [{"type": "text", "text": text}]}]}
    if protocol == "ag-ui":
        body = {"threadId": "chat", "runId": text, "messages": [message | {"content": text}]}
    last = None
    async for last in events(f"{node.url}/chat/{protocol}", body, token):
        if last["type"] in ("text-delta", "TEXT_MESSAGE_CONTENT"):
            yield last["delta"]
    if not last or last["type"] not in ("finish", "RUN_FINISHED") or last.get("finishReason") == "error":
        raise RuntimeError(f"the answer to {text!r} has ended with {last}")


async def provide(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    def write(event: bytes) -> None:
        writer.write(b"%x\r\n%b\r\n" % (len(event), event))

    head = (await reader.readuntil(b"\r\n\r\n")).decode()
    body = json.loads(await reader.readexactly(int(header(head, "content-length"))))
    writer.write(b"HTTP/1.1 200 OK\r\ncontent-type: text/event-stream\r\ntransfer-encoding: chunked\r\n")
    writer.write(b"connection: close\r\n\r\n")
    async for word in answers.pop(body["messages"][-1]["content"]):
        write(frame(chat_chunk({"role": "assistant", "content": word})))
    write(b"".join(chat_stream(Reply(usage=Usage(10, 10)))))
    writer.write(b"0\r\n\r\n")
    writer.close()


@asynccontextmanager
async def started(
    nodes: int = 1, workers: int = 1, models: int = 1, settings: str = ""
) -> AsyncGenerator[tuple[list[Node], str]]:
    """Nodes with this file as their workers, and the address of their provider."""
    async with await asyncio.start_server(provide, "127.0.0.1", 0, backlog=4096) as server:
        provider = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}/v1"
        for name in (f"fake{number}" for number in range(models)):
            settings += f'\nmodels.{name} = {{ wire = "openai", model = "{name}", url = "{provider}" }}'
        with ExitStack() as stack:
            if nodes > 1:
                made = stack.enter_context(
                    clusters.cluster(settings=settings, names=[f"n{number}" for number in range(nodes)])
                )
            else:
                made = [stack.enter_context(Node(settings=settings, variables={"CRANE__NODE__NAME": "n0"}))]
            variables = {"CRANE_SERVER": ",".join(node.url for node in made)}
            for _ in range(workers):
                stack.enter_context(Process(made[0].folder, sys.executable, __file__, "--worker", variables=variables))
            eventually(
                lambda: made[0].ask("GET", "/workers"), holds=lambda got: got.status == 200 and len(got.json) == workers
            )
            yield made, provider


def spread(times: list[float]) -> dict[str, float]:
    high = sorted(times)[math.ceil(0.99 * len(times)) - 1]
    return {"samples": len(times), "median_ms": round(median(times), 2), "p99_ms": round(high, 2)}


async def first_word(prompt: str, words: AsyncIterator[str], meanwhile: Callable[[], object] = str) -> float:
    """The milliseconds from the provider's first word to its arrival. The others follow it after `meanwhile`."""
    arrived, written = asyncio.Event(), 0.0

    async def answer() -> AsyncIterator[str]:
        nonlocal written
        await asyncio.sleep(THINKING_SECONDS)
        written = time.perf_counter()
        yield "Hello"
        await arrived.wait()
        yield " again"

    answers[prompt] = answer()
    text = await asyncio.wait_for(anext(words), PATIENCE_SECONDS)
    took = 1000 * (time.perf_counter() - written)
    meanwhile()
    arrived.set()
    text += "".join([word async for word in words])
    assert text == "Hello again", text
    return took


async def first_words(count: int) -> None:
    """The kinds of clients take turns, and all ask the first node."""
    times: defaultdict[tuple[str, str, str], list[float]] = defaultdict(list)
    async with started(count) as ((node, *_), provider):

        async def sample(way: str, protocol: str, key: str) -> None:
            owners: list[str] = []

            def find_owner() -> None:
                run = node.api("GET", f"/threads/{way}?key={key}")["running"]["run_id"]
                owners.append(node.api("GET", f"/runs/{run}").get("node") or "n0")

            took = await first_word(key, reply(node, await make_pass(node, way, key), protocol, key), find_owner)
            times[way, protocol, "the owner" if owners == ["n0"] else "another node"].append(took)

        for number in range(math.ceil(300 * SHARE)):
            took = await first_word("direct", completion(provider, "fake0", "direct"))
            times["direct", "openai", "the provider"].append(took)
            for way, protocol in product(WAYS, PROTOCOLS):
                await sample(way, protocol, f"{protocol}-{number}")
    for (way, protocol, asked), own in sorted(times.items()):
        show(figure="first word", nodes=count, way=way, protocol=protocol, asked=asked, **spread(own))


async def first(_: Any) -> None:
    await first_words(1)


async def cluster(_: Any) -> None:
    await first_words(3)


def resident(node: Node, field: str) -> float:
    """In MB, with the pages of the program itself."""
    return round(node.memory(field) / 1e6, 1)


async def crowd(node: Node, way: str, chats: int, models: int) -> None:
    """No answer gets its second word before all clients have their first, and none ends before all have their last."""
    count, opening = 1 + math.ceil(200 * SHARE), asyncio.Semaphore(64)
    all_began, all_read = asyncio.Event(), asyncio.Event()
    began, read, idle = list[float](), list[float](), resident(node, "VmRSS")

    async def answer(words: list[str], offset: float) -> AsyncIterator[str]:
        yield words[0]
        await all_began.wait()
        for place, word in enumerate(words[1:]):
            await asyncio.sleep(began[-1] + (place + offset) / WORDS_A_SECOND - time.perf_counter())
            yield word
        await all_read.wait()

    def arrive(times: list[float], everybody: asyncio.Event) -> None:
        times.append(time.perf_counter())
        if len(times) == chats:
            everybody.set()

    async def client(number: int) -> None:
        key, words = f"chat{number}", [f"{number}.{place} " for place in range(count)]
        answers[key], whole = answer(words, number / chats), "".join(words)
        async with opening:
            pieces = reply(node, await make_pass(node, way, key, f"fake{number % models}"), PROTOCOLS[number % 2], key)
            text = await anext(pieces)
        arrive(began, all_began)
        async for piece in pieces:
            text += piece
            if text == whole:
                arrive(read, all_read)
            assert whole.startswith(text), f"{key} has got {text!r}"
        assert text == whole, f"{key} has got {text!r}"

    try:
        await asyncio.wait_for(asyncio.gather(*map(client, range(chats))), PATIENCE_SECONDS)
    except asyncio.TimeoutError:
        raise TimeoutError(f"of {chats} chats, {len(began)} have their first word and {len(read)} their last") from None
    rate = round(chats * (count - 1) / (read[-1] - began[-1]))
    figures = {"idle_mb": idle, "peak_mb": resident(node, "VmHWM"), "words": count, "words_a_second": rate}
    show(figure="memory", way=way, chats=chats, **figures)


async def memory(arguments: Any) -> None:
    """A node holds a connection to the page and one to the provider, and for the proxy a third one to the worker."""
    chats: int = arguments.chats
    _, allowed = resource.getrlimit(resource.RLIMIT_NOFILE)
    if allowed < (files := 3 * chats + 500):
        sys.exit(f"{chats} chats need {files} open files, but the limit is {allowed}; raise it with ulimit -n")
    resource.setrlimit(resource.RLIMIT_NOFILE, (allowed, allowed))
    workers, models = math.ceil(chats / WORKFLOW_SLOTS), math.ceil(chats / MODEL_CALLS)
    room = 2 * chats + 200
    settings = f"api.max_connections = {room}\nlimits.active_runs = {room}" if room > CONNECTIONS else ""
    show(figure="memory", needs={"workers": workers, "models": models, "settings": settings.splitlines()})
    for way in WAYS:
        async with started(1, workers, models, settings) as ((node,), _):
            await crowd(node, way, chats, models)


async def pages(_: Any) -> None:
    """A short chat and a long one take turns. Each turn is a model call that answers with 500 bytes."""
    text, lengths = "word " * 100, {"short": math.ceil(100 * SHARE), "long": math.ceil(10_000 * SHARE)}

    async def answer() -> AsyncIterator[str]:
        yield text

    async with started() as ((node,), _):
        url, tokens = (
            f"{node.url}/chat/messages?format=ai-sdk",
            {k: await make_pass(node, "own_agent", k) for k in lengths},
        )
        for key, turns in lengths.items():
            for prompt in map(str, range(turns)):
                answers[prompt] = answer()
                assert "".join([word async for word in reply(node, tokens[key], "ai-sdk", prompt)]) == text
        times: defaultdict[tuple[str, str], list[float]] = defaultdict(list)

        async def page(key: str, which: str, before: str = "") -> tuple[str, list[str]]:
            began = time.perf_counter()
            head, messages = await document(url + (before and f"&before={before}"), token=tokens[key])
            times[key, which].append(1000 * (time.perf_counter() - began))
            return header(head, "x-next"), [message["parts"][-1]["text"] for message in messages]

        for key in list(lengths) * math.ceil(200 * SHARE):
            await page(key, "the latest")
        for key, turns in lengths.items():
            before, texts = await page(key, "each")
            while before:
                before, older = await page(key, "each", before)
                texts[:0] = older
            assert texts == [own for number in range(turns) for own in (str(number), text)]
    for (key, which), own in times.items():
        show(figure="pages", turns=lengths[key], page=which, **spread(own))


async def reminders(sender: Node, reader: Node, count: int) -> dict[str, float]:
    """The time from the request that starts a turn until a page that follows the updates has its answer."""
    times: list[float] = []
    for key in map(str, range(count)):
        token = await make_pass(reader, "reminder", key)
        stream = events(f"{reader.url}/chat/updates", None, token)
        await anext(stream)
        # The turns begin at all points of the nodes' rounds.
        await asyncio.sleep(0.2 + 0.2 * len(times) / count)
        began = time.perf_counter()
        sender.api("POST", "/runs", {"workflow": "reminder", "input": {"key": key, "model": "", "text": "Wake up"}})
        messages = None
        while "Wake up" not in str(messages):
            await asyncio.wait_for(anext(stream), PATIENCE_SECONDS)
            _, messages = await document(f"{reader.url}/chat/messages", token=token)
        times.append(1000 * (time.perf_counter() - began))
        await stream.aclose()
    return spread(times)


async def updates(_: Any) -> None:
    with Postgres(durable=True) as database:
        for store, settings in {"replicated": "", "postgres": database.config}.items():
            async with started(3, settings=settings) as (nodes, _):
                clusters.wait_for_owners(nodes, evenly=True)
                show(figure="updates", store=store, **await reminders(nodes[0], nodes[1], math.ceil(100 * SHARE)))


async def idle(_: Any) -> None:
    """Each page has a thread and a connection of its own, and the node has its default settings."""
    _, allowed = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (allowed, allowed))
    async with started() as ((node,), _):
        before, streams, seconds = resident(node, "VmRSS"), list[AsyncGenerator[Any]](), 30 * SHARE
        for number in range(math.ceil(5_000 * SHARE)):
            streams.append(events(f"{node.url}/chat/updates", None, await make_pass(node, "reminder", f"idle{number}")))
            await anext(streams[-1])
        used = node.processor_seconds()
        await asyncio.sleep(seconds)
        cores = round((node.processor_seconds() - used) / seconds, 3)
        times = await reminders(node, node, math.ceil(50 * SHARE))
        assert node.metric("crane_event_stream_subscribers") >= len(streams)
        show(figure="idle", pages=len(streams), before_mb=before, peak_mb=resident(node, "VmHWM"), cores=cores, **times)
        for stream in streams:
            await stream.aclose()


def main() -> None:
    figures = {figure.__name__: figure for figure in (first, cluster, memory, pages, updates, idle)}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program")
    parser.add_argument("figures", nargs="*", metavar="|".join(figures))
    parser.add_argument("--chats", type=int, default=math.ceil(1_000 * SHARE), help="that stream at once (1,000)")
    parser.add_argument("--dir", default="/var/tmp", help="on the disk to measure (/var/tmp)")
    arguments = parser.parse_intermixed_args()
    os.environ["CRANE_BIN"] = os.path.abspath(arguments.program)
    tempfile.tempdir = arguments.dir
    for name in arguments.figures or figures:
        if name not in figures:
            parser.error(f"unknown figure {name!r}")
        asyncio.run(figures[name](arguments))


if __name__ == "__main__":
    if sys.argv[1:] == ["--worker"]:
        worker.run()
    else:
        main()
