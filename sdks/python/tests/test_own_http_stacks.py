"""A model's client that `instrument` does not reach gets one warning, whose advice works."""

import json
import urllib.request
from collections.abc import Awaitable, Callable, Iterator
from contextlib import ExitStack

import httpx
import pytest
import requests.adapters
import urllib3
from replays import Way, pause
from scripted_model import Model

import crane

BODY = json.dumps({"model": "m", "stream": True, "messages": [{"role": "user", "content": "hi"}]}).encode()
JSON = {"content-type": "application/json"}


@pytest.fixture(scope="module")
def way(model: Model) -> Iterator[Way]:
    """Its provider has a name, as real ones do."""
    crane.instrument()
    with ExitStack() as stack:
        yield Way(stack, model.config().replace("127.0.0.1", "localhost"), replay=True)


async def with_urllib(url: str) -> bytes:
    with urllib.request.urlopen(urllib.request.Request(url, BODY, JSON)) as response:
        return response.read()


async def with_urllib3(url: str) -> bytes:
    return urllib3.request("POST", url, body=BODY, headers=JSON).data


async def with_adapter(url: str) -> bytes:
    return requests.adapters.HTTPAdapter().send(requests.Request("POST", url, JSON, data=BODY).prepare()).content


async def with_transport(url: str) -> bytes:
    with httpx.HTTPTransport(verify=False) as transport:
        return transport.handle_request(httpx.Request("POST", url, headers=JSON, content=BODY)).read()


async def with_async_transport(url: str) -> bytes:
    async with httpx.AsyncHTTPTransport(verify=False) as transport:
        response = await transport.handle_async_request(httpx.Request("POST", url, headers=JSON, content=BODY))
        return await response.aread()


STACKS = [with_urllib, with_urllib3, with_adapter, with_transport, with_async_transport]


@pytest.mark.parametrize("send", STACKS)
@pytest.mark.parametrize("advice", [None, "model_url", "in a step"])
def test_warning_and_its_advice(way: Way, model: Model, send: Callable[[str], Awaitable[bytes]], advice: str | None):
    async def ask() -> bool:
        base = crane.model_url("openai") if advice == "model_url" else model.base_url.replace("127.0.0.1", "localhost")
        return b"said" in await send(f"{base}/chat/completions")

    async def program(_: object):
        has_answer = await (crane.step(ask) if advice == "in a step" else ask)()
        pause()
        return has_answer

    model.requests.clear()
    seen = way.check(program, True, warns="" if advice else "unrecorded_io")
    assert (len(model.requests) == 1) == bool(advice)
    if not advice:
        (message,) = (one.message for one in seen.run.warnings or ())
        assert all(part in message for part in (__file__, "model_url", "in a step")) and "instrument" not in message
