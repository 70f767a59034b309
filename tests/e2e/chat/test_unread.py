"""Clients and workers that ask for large values and do not read them."""

import json
import select
import socket
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from http.client import HTTPConnection

import pytest
from h2.connection import H2Connection
from h2.events import DataReceived, Event, ResponseReceived, StreamEnded, StreamReset
from h2.settings import SettingCodes
from kit import Node, eventually
from tiers import longer

MIB = 1 << 20
HELD = "crane_memory_held_bytes"
LARGE = 'limits.request_bytes = "16MiB"\n'


def echoed(node: Node, size: int, steps: int = 1) -> str:
    plan = {"steps": [{"id": f"s{n}", "tool": "echo", "input": {"text": "${input.text}"}} for n in range(steps)]}
    run = node.api("POST", "/runs", {"plan": plan, "input": {"text": "x" * size}})["run_id"]
    eventually(lambda: node.api("GET", f"/runs/{run}?view=summary")["status"] == "completed")
    return run


def task_input(node: Node, size: int) -> str:
    node.api("PUT", "/tools/take", {"description": "Takes a text.", "lease": "10m"})
    plan = {"steps": [{"id": "a", "tool": "take", "timeout": "10m", "input": {"text": "${input.text}"}}]}
    node.api("POST", "/runs", {"plan": plan, "input": {"text": "x" * size}})
    task = node.api("POST", "/work", {"tools": ["take"], "wait": "30s"})["tasks"][0]["task"]
    return f"/work/{task}/input"


@pytest.mark.long
@pytest.mark.parametrize("route", ["run", "download", "task"])
def test_idle_readers_stay_within_the_limit_and_stop_no_worker(route: str) -> None:
    limit, size = 64 * MIB, 9_000_000
    settings = f'limits.memory_bytes = {limit}\n[api]\nrequest_timeout = "10m"\nwrite_timeout = "10m"\n'
    with Node(settings=LARGE + settings) as node, ExitStack() as stack:
        path = task = task_input(node, size)
        if route != "task":
            path = f"/runs/{echoed(node, size // 9, 4)}" if route == "run" else f"/runs/{echoed(node, size)}/result"
        idle = [HTTPConnection(node.address, timeout=120) for _ in range(24)]
        for connection in idle:
            stack.callback(connection.close)
            connection.request("GET", "/api/v1" + path)
        eventually(lambda: len(select.select([connection.sock for connection in idle], [], [], 0)[0]) >= 2)
        # It needs memory too, and so ends after all readers that are in the queue.
        echoed(node, 600_000)
        eventually(lambda: node.metric("crane_memory_waiters") == 0)
        assert node.metric(HELD) <= limit
        if route != "task":
            assert len(node.api("GET", task)["text"]) == size

        def read(connection: HTTPConnection) -> int:
            for _ in range(10):
                response = connection.getresponse()
                length = len(response.read())
                if (route, response.status) != ("task", 503):
                    return length
                connection.request("GET", "/api/v1" + path)
            raise AssertionError("the worker does not get its input")

        with ThreadPoolExecutor(len(idle)) as pool:
            assert min(pool.map(read, idle)) > size


class Http2:
    """A connection whose streams begin with a shut window."""

    def __init__(self, wire: socket.socket) -> None:
        self.wire, self.state = wire, H2Connection()
        self.state.initiate_connection()
        self.state.update_settings({SettingCodes.INITIAL_WINDOW_SIZE: 0})
        self.state.increment_flow_control_window(64 * MIB)
        self.events = self.receive()

    def receive(self) -> Iterator[Event]:
        while data := self.wire.recv(MIB):
            yield from self.state.receive_data(data)

    def get(self, path: str, encoding: str = "identity") -> int:
        stream = self.state.get_next_available_stream_id()
        head = {":method": "GET", ":scheme": "http", ":authority": "localhost", ":path": "/api/v1" + path}
        self.state.send_headers(stream, [*head.items(), ("accept-encoding", encoding)], end_stream=True)
        self.wire.sendall(self.state.data_to_send())
        response = next(event for event in self.events if isinstance(event, ResponseReceived))
        assert (b":status", b"200") in response.headers
        return stream

    def read(self, stream: int) -> bytes | None:
        """Opens the window, and returns the body unless the stream is reset."""
        self.state.increment_flow_control_window(16 * MIB, stream)
        self.wire.sendall(self.state.data_to_send())
        body = bytearray()
        for event in self.events:
            if isinstance(event, DataReceived):
                body += event.data
            elif isinstance(event, StreamEnded | StreamReset):
                return bytes(body) if isinstance(event, StreamEnded) else None
        raise AssertionError("the node has closed the connection")


def connect(node: Node) -> socket.socket:
    host, port = node.address.split(":")
    return socket.create_connection((host, int(port)), timeout=60)


@pytest.mark.parametrize(("size", "encoding"), [(MIB, "identity"), *longer((9 * MIB, "identity"), (9 * MIB, "gzip"))])
def test_a_shut_window_loses_its_response_and_keeps_its_connection(size: int, encoding: str) -> None:
    with Node(settings=LARGE + '[api]\nwrite_timeout = "200ms"\nidle_timeout = "1h"\nheader_timeout = "1h"\n') as node:
        run = echoed(node, size)
        with connect(node) as wire:
            client = Http2(wire)
            stream = client.get(f"/runs/{run}/result", encoding)
            eventually(lambda: node.metric(HELD) == 0)
            assert client.read(stream) is None
            assert client.read(client.get("/health/live"))


@pytest.mark.parametrize("size", [MIB, *longer(4 * MIB - len('{"text":""}'), 9 * MIB)])
def test_a_window_that_opens_in_time_gets_all(size: int) -> None:
    with Node(settings=LARGE) as node:
        run = echoed(node, size)
        with connect(node) as wire:
            client = Http2(wire)
            assert json.loads(client.read(client.get(f"/runs/{run}/result")) or "") == {"text": "x" * size}


@pytest.mark.long
def test_an_upload_at_64_kbit_per_second_is_not_cut_off_by_default() -> None:
    body = json.dumps({"plan": {"steps": [{"id": "a", "tool": "echo"}]}}).encode().ljust(200_000)
    with Node() as node, ExitStack() as stack:
        connection = HTTPConnection(node.address, timeout=60)
        stack.callback(connection.close)
        headers = {"content-type": "application/json", "content-length": str(len(body))}
        connection.request("POST", "/api/v1/runs", b"", headers)
        for at in range(0, len(body), 4_000):
            assert not select.select([connection.sock], [], [], 0.5)[0], connection.getresponse().read()
            connection.send(body[at : at + 4_000])
        assert connection.getresponse().status == 201
