"""Clients and workers behind a real proxy."""

import asyncio
import subprocess
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path

import pytest
from kit import reserve_port

import crane
from forward_proxy import ForwardProxy, forward_proxy

PLAN = [{"id": "a", "tool": "repeat", "input": {"text": "x" * 600_000}}]


@pytest.fixture
def proxy(tmp_path: Path) -> Iterator[ForwardProxy]:
    with forward_proxy(tmp_path) as proxy:
        yield proxy


@pytest.fixture(params=["http", "https"])
def url(request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[str]:
    config = ""
    if request.param == "https":
        make = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key.pem -out cert.pem"
        names = ["-subj", "/CN=crane", "-addext", "subjectAltName=IP:127.0.0.1"]
        subprocess.run([*make.split(), *names], cwd=tmp_path, check=True, capture_output=True)
        config = f'[api]\ntls_cert = "{tmp_path}/cert.pem"\ntls_key = "{tmp_path}/key.pem"\n'
        monkeypatch.setenv("SSL_CERT_FILE", f"{tmp_path}/cert.pem")
    with crane.testing.server(config=config) as server:
        yield server.url


def repeat(text: str) -> str:
    return text * 2


async def result(client: crane.Client) -> object:
    async with client:
        return (await client.wait(await client.submit(PLAN))).result


def test_sends_everything_through_the_proxy(url: str, proxy: ForwardProxy):
    worker, ready = crane.Worker(url, proxy=proxy.url), Future[None]()
    worker.tool(repeat)
    with ThreadPoolExecutor(1) as thread:
        thread.submit(asyncio.run, worker.serve(on_ready=lambda: ready.set_result(None)))
        try:
            ready.result()
            assert proxy.requests()
            with crane.sync.Client(url, proxy=proxy.url) as client:
                run = client.submit(PLAN)
                assert [event.type for event in client.events(run)][-1] == "run_completed"
            assert asyncio.run(result(crane.Client(url, proxy=proxy.url))) == "x" * 1_200_000
        finally:
            worker.stop()
    seen = "\n".join(proxy.requests())
    if url.startswith("https"):
        assert set(proxy.requests()) == {f"CONNECT {url.removeprefix('https://')} HTTP/1.1"}
    else:
        assert seen.count(f"POST {url}/api/v1/runs ") == 2
        assert all(part in seen for part in ("/work ", "/input ", "/output ", "/events"))


def test_reads_the_variable_and_reports_a_wrong_password(
    url: str, proxy: ForwardProxy, monkeypatch: pytest.MonkeyPatch
):
    monkeypatch.setenv("CRANE_PROXY", f"http://me:s3cret@{proxy.address}")
    worker = crane.Worker(url)
    worker.tool(repeat)
    for use in (
        crane.sync.Client(url).list,
        lambda: asyncio.run(crane.Client(url).list()),
        lambda: asyncio.run(worker.serve()),
    ):
        with pytest.raises(crane.ApiError, match=r"check proxy= or CRANE_PROXY \(40[17]") as refusal:
            use()
        assert "s3cret" not in str(refusal.value)
    with crane.sync.Client(url, proxy="") as direct:
        assert direct.list() == []


def test_moves_to_the_next_node_when_the_proxy_cannot_reach_one(url: str, proxy: ForwardProxy):
    with reserve_port() as closed:
        dead = f"{url.rpartition(':')[0]}:{closed}"
        with crane.sync.Client(f"{dead},{url}", proxy=proxy.url) as client:
            assert client.list() == []


def test_names_the_proxy_without_its_password():
    with reserve_port() as closed:
        address = f"127.0.0.1:{closed}"
        with pytest.raises(crane.Unreachable, match=f"through the proxy {address}") as unreachable:
            crane.sync.Client(f"http://{address}", proxy=f"http://me:s3cret@{address}", retry_for=0).list()
    assert "s3cret" not in str(unreachable.value)
    for wrong in ("socks5://me:s3cret@proxy:1080", "me:s3cret@proxy:3128", "http://me:s3cret/x@proxy", "http://"):
        with pytest.raises(ValueError, match="CRANE_PROXY") as invalid:
            crane.Client(proxy=wrong)
        assert "s3cret" not in str(invalid.value)
    with pytest.raises(ValueError, match=r'"socks5://\*\*\*@proxy:1080"'):
        crane.Client(proxy="socks5://me:s3cret@proxy:1080")
