"""Many readers of large messages, and clients that read or send slowly."""

import json
import select
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from http.client import HTTPConnection, HTTPResponse
from pathlib import Path

import pytest
from kit import Node, Process, bearer, eventually
from shop import message
from tiers import longer

MIB = 1 << 20
SCALES = {"small": (128 * MIB, 4_000_000, 40), "full": (1024 * MIB, 30_000_000, 60)}
"""The limit of memory, the bytes of a message, and its readers."""
HELD = "crane_memory_held_bytes"


@contextmanager
def serving(settings: str) -> Iterator[Node]:
    app = Path(__file__).with_name("large_app.py")
    with (
        Node(settings=settings) as node,
        Process(node.folder, sys.executable, app, variables={"CRANE_SERVER": node.url}, log="worker") as worker,
    ):
        worker.printed("serving")
        yield node


def posted(size: int) -> bytes:
    return json.dumps({"messages": [message("x" * size, "first")]}).encode()


class Talk:
    """A thread, whose connections stay open until the end of `stack`."""

    def __init__(self, stack: ExitStack, node: Node, key: str) -> None:
        self.stack, self.node, self.key = stack, node, key
        self.token = node.api("POST", "/passes", {"workflow": "talk", "input": {"chat": key}})["token"]

    def begin(self, path: str, body: bytes | None = None, length: int = 0) -> HTTPConnection:
        """Sends a request, or the start of one whose body has `length` bytes."""
        headers = {"content-type": "application/json", "content-length": str(length or len(body or b""))}
        headers.update(bearer(self.token) if path.startswith("/chat/") else {})
        connection = HTTPConnection(self.node.address, timeout=600)
        self.stack.callback(connection.close)
        connection.request("GET" if body is None else "POST", path, body, headers)
        return connection

    def ask(self, path: str, body: bytes | None = None) -> HTTPResponse:
        response = self.begin(path, body).getresponse()
        assert response.status == 200, response.read()
        return response

    def say(self, size: int) -> str:
        """Sends its only message, and returns the run when that is at rest."""
        self.ask("/chat/ai-sdk", posted(size))
        run = self.node.api("GET", f"/threads/talk/turns?key={self.key}")["turns"][0]["run_id"]
        self.node.until(run, "waiting" if self.key == "open" else "completed")
        return run


@pytest.fixture
def stack() -> Iterator[ExitStack]:
    with ExitStack() as stack:
        yield stack


def patient(limit: int) -> str:
    return f'limits.memory_bytes = {limit}\n[api]\nrequest_timeout = "10m"\nwrite_timeout = "10m"\n'


@pytest.mark.parametrize(
    ("scale", "key", "route"),
    [
        ("small", "open", "resume"),
        *longer(*(("small", "open", route) for route in ("messages", "thread", "snapshot"))),
        *longer(*(("small", "echo", route) for route in ("thread", "resume", "follow"))),
        *longer(*(("small", "ended", route) for route in ("again", "input", "case"))),
        *longer(*(("full", "ended", route) for route in ("messages", "turns", "snapshot", "again"))),
    ],
)
def test_many_readers_stay_within_the_limit(stack: ExitStack, scale: str, key: str, route: str) -> None:
    limit, size, readers = SCALES[scale]
    node = stack.enter_context(serving(patient(limit)))
    with ExitStack() as sending:
        run = Talk(sending, node, key).say(size)
    # The allocator would hide a part of the growth in what it has kept from the message.
    node.restart()
    talk = Talk(stack, node, key)
    path, body, least = {
        "messages": ("/chat/messages", None, size),
        "snapshot": ("/chat/ag-ui", b'{"messages": []}', size),
        "resume": ("/chat/ai-sdk/any/stream", None, size if key == "echo" else 1),
        "again": ("/chat/ai-sdk", posted(size), 1),
        "thread": (f"/api/v1/threads/talk?key={key}", None, size),
        "turns": (f"/api/v1/threads/talk/turns?key={key}", None, size),
        "input": (f"/api/v1/runs/{run}/input", None, size),
        "case": (f"/api/v1/runs/{run}/case", None, size),
        "follow": ("/follow/" + node.api("POST", f"/runs/{run}/follow", {})["url"].split("/")[-1], None, size),
    }[route]

    def read(_: int) -> None:
        response = talk.ask(path, body)
        assert sum(len(response.read(min(MIB, least - at))) for at in range(0, least, MIB)) == least
        while key != "open" and response.read(MIB):
            pass

    before, began = node.memory(), time.monotonic()
    Path(f"/proc/{node.process.pid}/clear_refs").write_text("5")
    with ThreadPoolExecutor(readers) as pool:
        list(pool.map(read, range(readers)))
    growth = node.memory("VmHWM") - before
    print(f"{key} {route}: {before // MIB} + {growth // MIB} MiB in {time.monotonic() - began:.1f} s")
    assert growth <= limit


def echo(node: Node, size: int) -> None:
    plan = {"steps": [{"id": "a", "tool": "echo", "input": {"text": "${input.text}"}}]}
    run = node.api("POST", "/runs", {"plan": plan, "input": {"text": "y" * size}})["run_id"]
    node.until(run, "completed")
    assert len(node.api("GET", f"/runs/{run}/result")["text"]) == size


def test_idle_readers_and_slow_senders_hold_up_no_run_and_no_smaller_chat(stack: ExitStack) -> None:
    # A response must be larger than the buffers of a socket.
    limit, size = 96 * MIB, 7 * MIB
    node = stack.enter_context(serving(patient(limit)))
    large, smaller, slow = (Talk(stack, node, key) for key in ("large", "smaller", "slow"))
    large.say(size)
    idle = [large.begin("/chat/messages") for _ in range(16)]

    def answered() -> int:
        return len(select.select([connection.sock for connection in idle], [], [], 0)[0])

    eventually(lambda: answered() >= 4)
    body = posted(size)
    sender = slow.begin("/chat/ai-sdk", body[:-1], len(body))
    echo(node, 600_000)
    smaller.say(600_000)
    assert len(smaller.ask("/chat/messages").read()) > 600_000
    assert answered() * size < limit * 2 / 3

    with ThreadPoolExecutor(len(idle)) as pool:
        assert min(pool.map(lambda connection: len(connection.getresponse().read()), idle)) > size
    sender.send(body[-1:])
    assert b"thanks" in sender.getresponse().read()


@pytest.mark.long
def test_slow_senders_beyond_their_share_make_way(stack: ExitStack) -> None:
    node = stack.enter_context(
        serving('limits.memory_bytes = "16MiB"\n[api]\nrequest_timeout = "5s"\nbody_timeout = "10m"')
    )
    talk, body = Talk(stack, node, "slow"), posted(5 * MIB)
    first = talk.begin("/chat/ai-sdk", body[:-1], len(body))
    eventually(lambda: node.metric(HELD) == len(body))
    second = talk.begin("/chat/ai-sdk", body[:-1], len(body))
    eventually(lambda: node.metric(HELD) > 16 * MIB)
    echo(node, 600_000)
    assert b"another slow upload" in second.getresponse().read()
    first.send(body[-1:])
    assert b"thanks" in first.getresponse().read()


def test_an_upload_may_outlast_the_timeout_unless_it_stalls_or_drips(stack: ExitStack) -> None:
    node = stack.enter_context(serving('[api]\nrequest_timeout = "4s"\nbody_timeout = "4s"\nbody_rate = 1000\n'))

    def upload(key: str, path: str, body: bytes, first: int, piece: int) -> int:
        """Sends the `first` bytes at once, and then ten pieces a second until it has a response."""
        connection = Talk(stack, node, key).begin(path, body[:first], len(body))
        for number in range(600):
            if select.select([connection.sock], [], [], 0.1)[0]:
                return connection.getresponse().status
            with suppress(ConnectionError):
                connection.send(body[first + number * piece :][:piece])
        raise AssertionError(f"the upload {key} has no response")

    file = {"type": "file", "mediaType": "image/jpeg", "url": "data:image/jpeg;base64," + "A" * 900_000}
    photo = json.dumps({"messages": [message("my receipt", parts=[file])]}).encode()
    run = json.dumps({"workflow": "talk", "input": {"chat": "run", "text": "x" * 900_000}}).encode()
    words = json.dumps({"messages": [{"id": "first", "role": "user", "content": "x" * 90_000}]}).encode()
    cases = {
        "photo": (200, "/chat/ai-sdk", photo, 0, 20_000),
        "small": (200, "/chat/ag-ui", words, 0, 2_000),
        "run": (201, "/api/v1/runs", run, 0, 20_000),
        "file": (201, "/api/v1/files", photo, 0, 20_000),
        "stalled": (400, "/chat/ai-sdk", photo, 800_000, 0),
        "dripping": (400, "/chat/ai-sdk", photo, 0, 1),
        "dripping-later": (400, "/chat/ai-sdk", photo, 800_000, 1),
    }
    with ThreadPoolExecutor(len(cases)) as pool:
        statuses = dict(zip(cases, pool.map(lambda key: upload(key, *cases[key][1:]), cases), strict=True))
    assert statuses == {key: case[0] for key, case in cases.items()}
