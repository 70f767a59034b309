"""What a step knows about the effect of a call that has failed, and about its cause."""

import asyncio
import ftplib
import http.client
import smtplib
import socket
import struct
import subprocess
import threading
import urllib.request
from collections.abc import Callable, Generator, Iterator
from contextlib import contextmanager, suppress
from typing import Any

import aiohttp
import httpx
import pytest
import requests
import urllib3
from exceptiongroup import ExceptionGroup
from kit import reserve_port
from pydantic import BaseModel, field_serializer

import crane

pytestmark = pytest.mark.interpreter

worker = crane.Worker()
keys: list[str] = []
action: list[Callable[[], object]] = []


class Receipt:
    pass


class Fussy(BaseModel):
    id: int = 1

    @field_serializer("id")
    def _write(self, _: int) -> int:
        raise crane.Transient("not now")


def throw(error: BaseException, cause: BaseException | None = None) -> Any:
    raise error from cause


@worker.tool(idempotent=False, breaker={"failures_in_a_row": 0, "minimum_calls": 1000})
def pay(ctx: crane.Context) -> Any:
    keys.append(ctx.key)
    return action[-1]()


@worker.tool
def refund() -> None:
    keys.append("refund")


@worker.tool
def unwritable() -> Any:
    return Receipt()


@pytest.fixture(scope="module")
def client() -> Iterator[crane.sync.Client]:
    with crane.testing.server(worker, config='[limits]\npayload_bytes = "2MiB"') as server, server.client() as client:
        yield client


def error_of(client: crane.sync.Client, act: Callable[[], object]) -> dict[str, str]:
    action.append(act)
    events = client.events(client.submit([pay.step("a")]))
    return [event.data["error"] for event in events if event.type == "step_failed"][0]


def nested(depth: int) -> object:
    return [nested(depth - 1)] if depth else 1


def cycle() -> object:
    value: list[object] = []
    value.append(value)
    return value


UNUSABLE: dict[str, tuple[Callable[[], object], str]] = {
    "object": (lambda: {"paid": [Receipt()]}, "output.paid[0] is a Receipt"),
    "bytes": (lambda: {"pdf": b"\xff"}, "output.pdf has binary bytes, which JSON cannot hold; use a crane.File"),
    "cycle": (cycle, "contains itself"),
    "serializer": (Fussy, "not now"),
    "iterator": (lambda: map(throw, [crane.Transient("not now")]), "not now"),
    "large": (lambda: "x" * 3_000_000, "cannot send its 3000002 bytes"),
    "deep": (lambda: nested(200), "recursion limit"),
}


@pytest.mark.parametrize("kind", UNUSABLE)
def test_counts_a_call_that_has_returned(client: crane.sync.Client, kind: str):
    act, message = UNUSABLE[kind]
    keys.clear()
    action.append(act)
    run = client.wait(client.submit([pay.step("a").options(undo=refund.as_undo())]))
    assert message in str(run.error) and "invalid output" in str(run.error)
    assert keys[1:] == ["refund"]

    keys.clear()
    run = client.wait(client.submit([pay.step("a")]))
    assert run.unknown_outcomes == ["a"]
    with pytest.raises(crane.ApiError, match="repeat"):
        client.retry(run)
    action.append(lambda: "paid")
    assert client.wait(client.retry(run, repeat=["a"])).result == "paid"
    assert keys == [keys[0]] * 2


def test_does_not_count_a_call_that_has_raised(client: crane.sync.Client):
    keys.clear()
    action.append(lambda: throw(crane.Permanent("declined")))
    run = client.wait(client.submit([pay.step("a").options(undo=refund.as_undo())]))
    client.wait(client.retry(run))
    assert len(set(keys)) == 2 and "refund" not in keys


def test_keeps_the_breaker_closed_when_outputs_are_invalid(client: crane.sync.Client):
    for _ in range(12):
        run = client.wait(client.submit([unwritable.step("a").options(start_within="3s")]))
        assert "invalid output" in str(run.error)


HEAD = b"HTTP/1.1 200 OK\r\n"
REPLIES = {
    "silence": None,
    "close": b"",
    "reset": b"",
    "chunk": HEAD + b"Transfer-Encoding: chunked\r\n\r\n2\r\nok\r\n",
    "length": HEAD + b"Content-Length: 9\r\n\r\nok",
}


@contextmanager
def service(talk: Callable[[socket.socket], object]) -> Generator[int, None, None]:
    """Serves one connection, and yields the port."""

    def serve() -> None:
        with suppress(OSError), listener.accept()[0] as connection:
            talk(connection)

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=serve, daemon=True).start()
        yield listener.getsockname()[1]


def by_http_client(url: str, timeout: float) -> object:
    connection = http.client.HTTPConnection(url.removeprefix("http://"), timeout=timeout)
    connection.request("POST", "/")
    return connection.getresponse().read()


async def by_aiohttp(url: str, timeout: float) -> object:
    async with aiohttp.ClientSession(timeout=aiohttp.ClientTimeout(sock_read=timeout)) as session:
        return await (await session.post(url)).read()


LIBRARIES: dict[str, Callable[[str, float], object]] = {
    "http.client": by_http_client,
    "urllib": lambda url, timeout: urllib.request.urlopen(url, b"", timeout).read(),
    "urllib3": lambda url, timeout: urllib3.PoolManager().request("POST", url, timeout=timeout).data,
    "requests": lambda url, timeout: requests.post(url, timeout=timeout).text,
    "httpx": lambda url, timeout: httpx.post(url, timeout=timeout, verify=False).text,
    "aiohttp": lambda url, timeout: asyncio.run(by_aiohttp(url, timeout)),
}


@pytest.mark.parametrize("library", LIBRARIES)
def test_knows_when_a_request_got_no_answer(client: crane.sync.Client, library: str, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setenv("no_proxy", "*")

    def kind(port: int, timeout: float = 60) -> str:
        return error_of(client, lambda: LIBRARIES[library](f"http://127.0.0.1:{port}", timeout))["kind"]

    for how, reply in REPLIES.items():

        def talk(connection: socket.socket, how: str = how, reply: bytes | None = reply) -> None:
            connection.recv(9999)
            if how == "reset":
                connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            connection.recv(1) if reply is None else connection.sendall(reply)

        with service(talk) as port:
            assert kind(port, 0.05 if reply is None else 60) == "outcome_unknown", how
    with reserve_port() as closed:
        assert kind(closed) == "transient"


def test_knows_when_other_protocols_got_no_answer(client: crane.sync.Client):
    def mail_server(connection: socket.socket) -> None:
        connection.sendall(b"220 hello\r\n")
        for reply in (b"250 ok", b"250 ok", b"250 ok", b"354 go on"):
            connection.recv(9999)
            connection.sendall(reply + b"\r\n")
        connection.recv(9999)

    def mail(port: int) -> object:
        return smtplib.SMTP("127.0.0.1", port, local_hostname="localhost").sendmail("a@b.c", "d@e.f", "hi")

    with service(mail_server) as port:
        error = error_of(client, lambda: mail(port))
    assert (error["kind"], "SMTPServerDisconnected" in error["message"]) == ("outcome_unknown", True)
    with service(lambda _: None) as port:
        assert error_of(client, lambda: ftplib.FTP().connect("127.0.0.1", port))["kind"] == "outcome_unknown"
    assert error_of(client, lambda: subprocess.run(["sleep", "100"], timeout=0.01))["kind"] == "outcome_unknown"
    killed = ["sh", "-c", "kill -9 $$"]
    assert error_of(client, lambda: subprocess.run(killed, check=True))["kind"] == "outcome_unknown"
    assert error_of(client, lambda: subprocess.run(["false"], check=True))["kind"] == "transient"
    assert error_of(client, lambda: throw(EOFError()))["kind"] == "transient"


def test_reports_members_and_causes(client: crane.sync.Client):
    def group(*members: Exception) -> dict[str, str]:
        return error_of(client, lambda: throw(ExceptionGroup("tasks", members)))

    declined = crane.Permanent("declined")
    error = group(KeyError("customer"), declined)
    assert error["kind"] == "transient"
    assert error["message"].endswith("[KeyError: 'customer'; Permanent: declined]")
    assert group(declined, ExceptionGroup("inner", [crane.Permanent("blocked")]))["kind"] == "permanent"
    assert group(declined, crane.OutcomeUnknown("no receipt"))["kind"] == "outcome_unknown"
    error = error_of(client, lambda: throw(RuntimeError("charge failed"), KeyError("bank")))
    assert error["message"] == "RuntimeError: charge failed; caused by KeyError: 'bank'"
    error = error_of(client, lambda: throw(crane.Permanent("declined \udce9"), TimeoutError("slow")))
    assert (error["kind"], error["message"]) == ("permanent", "declined \ufffd; caused by TimeoutError: slow")
