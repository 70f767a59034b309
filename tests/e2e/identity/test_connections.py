"""No caller can take all connections of a node."""

import socket
from contextlib import ExitStack
from http.client import HTTPConnection

import httpx
import pytest
from bound_site import CHAT, ok, put
from kit import PATIENCE, bearer, eventually
from sites import static

# The node keeps a quarter of its places. Guests get half of those for short requests.
PLACES, FOR_STREAMS, FOR_GUESTS, OF_ONE_PASS = 32, 24, 28, 6


@pytest.fixture
def site(start_site):
    settings = f'[api]\nmax_connections = {PLACES}\nbody_timeout = "1h"\nrequest_timeout = "1h"\n'
    site = start_site(settings + static("root"))
    put(site, "/tools/chat", CHAT)
    return site


def make_pass(site, key):
    return ok(site.post("root", "/passes", {"workflow": "chat", "input": {"key": str(key)}}))["token"]


def listen(stack, site, token):
    """Opens a stream on a connection of its own, and returns its status."""
    connection = HTTPConnection(site.address, timeout=PATIENCE)
    stack.callback(connection.close)
    connection.request("GET", "/chat/updates", headers=bearer(token))
    # Closing the connection alone would leave its socket to the response.
    return stack.enter_context(connection.getresponse()).status


def connect(stack, site):
    host, _, port = site.address.rpartition(":")
    return stack.enter_context(socket.create_connection((host, int(port)), PATIENCE))


def stop(site, token):
    return site.post(token, f"{site.url}/chat/stop", {"turn": "none"}).status_code


def test_streams_slow_bodies_and_idle_sockets_leave_room_for_health_tokens_and_workers(site):
    first, *others = (make_pass(site, key) for key in range(PLACES))
    with ExitStack() as pages:
        statuses = [listen(pages, site, first) for _ in range(PLACES + 8)]
        assert statuses == [200] * OF_ONE_PASS + [429] * (PLACES + 8 - OF_ONE_PASS)
        statuses = [listen(pages, site, token) for token in others]
        assert statuses.count(200) == FOR_STREAMS - OF_ONE_PASS
        assert set(statuses) == {200, 429}
        assert stop(site, first) == 404

        head = f"POST /chat/stop HTTP/1.1\r\nhost: localhost\r\nauthorization: Bearer {first}\r\n"
        for _ in range(PLACES):
            connect(pages, site).sendall(
                f"{head}content-type: application/json\r\ncontent-length: 9\r\n\r\n{{".encode()
            )
        eventually(lambda: stop(site, first) == 429)
        for _ in range(PLACES):
            connect(pages, site)

        assert site.get("nobody", "/health/live").status_code == 200
        ok(site.get("root", "/runs"))
        ok(site.post("root", "/work", {"tools": ["chat"], "wait": "1ms"}))
    with ExitStack() as pages:
        eventually(lambda: listen(pages, site, first) == 200)


def test_the_streams_of_http2_count_for_their_pass_and_as_one_connection(site):
    tokens = [make_pass(site, key) for key in range(FOR_GUESTS // OF_ONE_PASS + 2)]
    with httpx.Client(http1=False, http2=True, timeout=PATIENCE) as client, ExitStack() as pages:
        for token in tokens:
            url, headers = f"{site.url}/chat/updates", bearer(token)
            streams = [client.stream("GET", url, headers=headers) for _ in range(OF_ONE_PASS + 1)]
            assert [pages.enter_context(stream).status_code for stream in streams] == [200] * OF_ONE_PASS + [429]
