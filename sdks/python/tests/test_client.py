"""Both clients against a real server. They share their methods, so only connections are tested twice."""

import asyncio
import json
import os
import socket
import socketserver
import threading
from collections.abc import Iterator
from pathlib import Path
from urllib.request import urlopen

import pytest

import crane
from crane._client.text import fresh
from crane.sync import Client
from crane.testing import Server

ECHO = [{"id": "a", "tool": "echo", "input": {"n": "${input.n}"}}]
SIGNAL = [{"id": "a", "wait": {"signal": "go"}}]
YAML = """
input: { n: ü }
steps:
  - { id: a, tool: echo, input: { n: "${input.n}" } }
"""


@pytest.fixture(scope="module")
def server() -> Iterator[Server]:
    with crane.testing.server() as server:
        yield server


@pytest.fixture
def client(server: Server) -> Iterator[Client]:
    with server.client() as client:
        yield client


def test_has_same_methods_when_synchronous():
    assert {name for name in dir(Client) if name[0] != "_"} == {name for name in dir(crane.Client) if name[0] != "_"}


def test_returns_same_run_when_key_is_repeated(client: Client):
    run = client.submit(ECHO, input={"n": 1}, key="k", wait=60)
    assert run.result == client.output(run, "a") == client.input(run.run_id, "a") == {"n": 1}
    assert client.submit({"steps": ECHO}, input={"n": 1}, key="k").run_id == run.run_id
    with pytest.raises(crane.ApiError) as refusal:
        client.submit(ECHO, input={"n": 2}, key="k")
    assert (refusal.value.status, refusal.value.error_type) == (409, "conflict")


def test_lists_pages_when_filtered(client: Client):
    labels = {"list": "a&b c"}
    ids = [client.submit(prompt="calculate 1 + 1", labels=labels, wait=60).run_id for _ in range(3)]
    page = client.list(labels=labels, status="completed", limit=2)
    assert [run.run_id for run in page + client.list(labels=labels, before=page[-1])] == ids[::-1]


def test_continues_run_when_waits_are_answered(client: Client):
    waits = {"yes": {"approval": "Pay?"}, "no": {"approval": "Ship?"}, "who": {"ask": "Who?"}}
    run = client.submit([{"id": id, "wait": wait} for id, wait in waits.items()], labels={"test": "waits"})
    next(event for event in client.events(run) if (event.type, event.step) == ("step_waiting", "who"))
    assert [wait.text for wait in client.waits(kind="ask", labels={"test": "waits"})] == ["Who?"]
    client.approve(run, "yes", comment="fine")
    client.answer(run, "who", "Ada")
    client.reject(run, "no")
    yes, no, who = client.wait(run).execution_log
    assert (yes.output["comment"], no.status, who.output) == ("fine", "failed", "Ada")


def test_follows_all_rounds_when_run_was_retried(client: Client):
    run = client.submit(SIGNAL)
    with pytest.raises(TimeoutError):
        client.wait(run, timeout=0.1)
    cancelled = client.wait(client.cancel(run))
    client.retry(run)
    client.signal(run, "go", 7)
    assert client.wait(cancelled).result == 7
    types = [event.type for event in client.events(run)]
    assert "run_cancelled" in types and types[-1] == "run_completed"
    assert next(client.events(run, after=cancelled.seq)).type == "run_reopened"


def test_yields_each_event_once_when_node_restarts(server: Server, client: Client):
    run = client.submit(SIGNAL)
    events = client.events(run)
    first = next(events)

    async def follow() -> list[crane.Event]:
        async with crane.Client(server.url) as client:
            seen: list[crane.Event] = []
            async for event in client.events(run):
                seen.append(event)
                if event.type == "step_waiting":
                    server.kill()
                    server.start()
                    await client.signal(run, "go")
            return seen

    seen = asyncio.run(follow())
    assert seen == [first, *events]
    assert [event.seq for event in seen] == list(range(1, client.wait(run).seq + 1))


def test_keeps_responses_apart_when_used_concurrently(server: Server):
    async def echo(client: crane.Client, n: int) -> int:
        return len((await client.wait(await client.submit(ECHO, input={"n": "x" * n}))).result["n"])

    async def main() -> None:
        async with crane.Client(server.url) as client:
            sizes = [*range(30), 300_000]
            assert await asyncio.gather(*(echo(client, n) for n in sizes)) == sizes
            with pytest.raises(TimeoutError):
                await client.wait(await client.submit(SIGNAL), timeout=0.1)
            with pytest.raises(crane.ApiError, match="run_not_found"):
                await anext(client.events("unknown"))

    asyncio.run(main())


@pytest.mark.parametrize(("key", "error"), [(None, crane.Unreachable), ("k", crane.ApiError)])
def test_repeats_submission_only_when_it_has_a_key(key: str | None, error: type[Exception]):
    responses = [b"", b"HTTP/1.1 418 Second\r\ncontent-length: 0\r\n\r\n"]

    class Handler(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            while self.rfile.read(1) not in b"}":
                pass
            self.wfile.write(responses.pop(0))

    with socketserver.TCPServer(("127.0.0.1", 0), Handler) as fake:
        threading.Thread(target=fake.serve_forever, args=[0.05], daemon=True).start()
        with pytest.raises(error):
            Client(f"http://127.0.0.1:{fake.server_address[1]}").submit(prompt="p", key=key)
        fake.shutdown()


def test_keeps_steps_when_forked(client: Client):
    source = client.submit(ECHO, input={"n": 1}, wait=60)
    assert client.preview_fork(source, plan=ECHO).kept == client.preview_fork(source, from_="a").called == ["a"]
    fork = client.fork(source, input={"n": 2}, wait=60)
    assert (fork.forked_from, fork.result) == (source.run_id, {"n": 2})


def test_refuses_fork_when_unknown_outcome_is_not_named(client: Client):
    pay = {"id": "pay", "tool": "sleep", "input": {"milliseconds": 600_000}, "timeout": "10ms"}
    source = client.submit([{**pay, "delivery": "at_most_once"}], wait=60)
    with pytest.raises(crane.ApiError) as refused:
        client.fork(source, refuse_unknown_outcomes=True)
    assert (refused.value.status, refused.value.details["unknown_outcomes"]) == (409, ["pay"])
    fork = client.fork(source, refuse_unknown_outcomes=True, repeat=["pay"])
    assert [run.run_id for run in client.list(forked_from=source)] == [fork.run_id]
    assert [run.run_id for run in client.list(id_prefix=source.run_id[:30])] == [source.run_id]


def test_cancels_in_bulk_when_count_matches(client: Client):
    run = client.submit(SIGNAL, labels={"many": "yes"})
    matching = {"labels": run.labels}
    action = client.bulk("cancel", matching, expect=client.preview_bulk("cancel", matching).count)
    assert client.wait(action).result["results"] == [{"run_id": run.run_id, "ok": True}]


def test_pauses_and_undoes_when_run_has_child(client: Client):
    @crane.Worker().tool
    def echo(n: int) -> int:
        return n

    book = echo.step("book", n=1).options(for_each=[1], child_runs=True, undo=echo.as_undo(n="${output.n}"))
    run = client.submit([book, {**SIGNAL[0], "depends_on": ["book"]}])
    next(event for event in client.events(run) if event.step == "a")
    assert [child.parent for child in client.list(parent=run)] == [run.run_id]
    waits = [client.pause(run).waiting_for, client.resume(run).waiting_for]
    assert [wait and wait.kind for wait in waits] == ["paused", "signal"]
    client.wait(client.cancel(run))
    assert client.output(next(iter(client.list(parent=run))), "book.0:undo") == {"n": 1}
    with pytest.raises(crane.ApiError, match="undo"):
        client.undo(run)


def test_runs_plan_when_it_is_yaml(server: Server, client: Client, tmp_path: Path):
    file = tmp_path / "plan.yaml"
    file.write_bytes(YAML.encode())
    for plan in (YAML, file):
        assert client.submit(plan, wait=60).result == {"n": "ü"}
        client.put_plan("yaml", plan)
        assert client.submit(plan_name="yaml", input={"n": 2}, wait=60).result == {"n": 2}

    async def submit() -> crane.Run:
        async with crane.Client(server.url) as client:
            return await client.submit(file, key="yaml")

    assert asyncio.run(submit()).run_id == client.submit(YAML, key="yaml").run_id


def test_says_what_to_do_when_yaml_cannot_be_sent(client: Client):
    with pytest.raises(TypeError, match=r"input and labels .* put_plan"):
        client.submit(YAML, input={"n": 1}, labels={"a": "b"})
    with pytest.raises(ValueError, match="Path"):
        client.put_plan("yaml", "steps.yaml")
    with pytest.raises(TypeError, match="cannot fork"):
        client.fork("any", plan=YAML)  # pyright: ignore[reportArgumentType]


def test_lists_run_when_paused_matches(client: Client):
    labels = {"test": "paused"}
    paused, other = client.pause(client.submit(SIGNAL, labels=labels)), client.submit(SIGNAL, labels=labels)
    assert [run.run_id for run in client.list(labels=labels, paused=True)] == [paused.run_id]
    assert [run.run_id for run in client.list(labels=labels, paused=False)] == [other.run_id]


def test_refuses_reply_when_step_has_asked_again(client: Client):
    labels = {"test": "since"}
    run = client.submit([{"id": "a", "wait": {"approval": "Pay?"}}], labels=labels)

    def question(after: int) -> crane.OpenWait:
        next(event for event in client.events(run, after=after) if event.type == "step_waiting")
        return client.waits(labels=labels)[0]

    first = question(0)
    client.reject(run, "a", since=first.since)
    failed = client.wait(run)
    client.retry(run)
    second = question(failed.seq)
    with pytest.raises(crane.ApiError, match="409"):
        client.approve(first, "a")
    with pytest.raises(crane.ApiError, match="409"):
        client.answer(run, "a", {"approved": True}, since=first.since)
    client.approve(second, "a")
    assert client.wait(run).status == "completed"


@pytest.mark.parametrize("first", [429, 503])
@pytest.mark.parametrize("since", [None, "2030-01-01T00:00:00.000001Z"])
def test_repeats_approval_only_when_that_is_safe(first: int, since: str | None):
    statuses = [first, 418]

    class Handler(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            while self.rfile.read(1) not in b"}":
                pass
            self.wfile.write(b"HTTP/1.1 %d No\r\ncontent-length: 0\r\n\r\n" % statuses.pop(0))

    with socketserver.TCPServer(("127.0.0.1", 0), Handler) as fake:
        threading.Thread(target=fake.serve_forever, args=[0.05], daemon=True).start()
        with pytest.raises(crane.ApiError) as refusal:
            Client(f"http://127.0.0.1:{fake.server_address[1]}").approve("run", "a", since=since)
        fake.shutdown()
    assert refusal.value.status == (418 if since or first == 429 else first)


def test_repeats_unsafe_tool_only_when_told_to():
    worker, keys = crane.Worker(), list[str]()

    @worker.tool(idempotent=False)
    def pay(ctx: crane.Context) -> None:
        keys.append(ctx.key)
        raise ConnectionRefusedError

    step = {"id": "a", "tool": "pay", "retry": {"max_attempts": 2, "initial": "1h", "max": "1h"}}
    with crane.testing.server(worker) as server, server.client() as client:
        run = client.submit([step], wait=60)
        assert (run.status, len(keys)) == ("failed", 1)
        client.wait(client.retry(run))
        assert len(keys) == len(set(keys)) == 2

        run = client.submit([{**step, "delivery": "at_least_once"}])
        next(event for event in client.events(run) if event.type == "step_attempt_failed")
        client.wait(client.try_now(run, "a"))
        assert keys[2:] == [keys[2]] * 2


def test_moves_to_next_address_and_repeats_only_what_is_safe(server: Server):
    class Closes(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            self.request.recv(65536)

    with socketserver.TCPServer(("127.0.0.1", 0), Closes) as fake:
        threading.Thread(target=fake.serve_forever, args=[0.05], daemon=True).start()
        dead, losing = f"http://127.0.0.1:1, {server.url}", f"http://127.0.0.1:{fake.server_address[1]},{server.url}"
        for urls, retry_for in [(dead, 0), (losing, 15)]:
            with Client(urls, retry_for=retry_for) as client:
                run = client.submit(ECHO, input={"n": 1}, key=f"next-{retry_for}")
            with Client(urls, retry_for=retry_for) as client:
                assert list(client.events(run))[-1].type == "run_completed"
        with Client(losing) as client, pytest.raises(crane.Unreachable):
            client.try_now("run", "a")
        fake.shutdown()


def test_labels_worker_with_host_and_process_id():
    worker = crane.Worker()

    @worker.tool
    def nothing() -> None:
        pass

    with crane.testing.server(worker) as server, server.client() as client:
        client.wait(client.submit([{"id": "a", "tool": "nothing"}]))
        with urlopen(f"{server.url}/api/v1/workers") as response:
            assert json.load(response)[0]["worker"].endswith(f"@{socket.gethostname()}:{os.getpid()}")


def test_drops_known_text_when_reconnected():
    delta = crane.Delta.model_validate({"step": "a", "attempt": 1, "from": 0, "text": "😀ab"})
    assert fresh(delta, {"a": 2})
    assert (delta.from_, delta.text) == (2, "b")
