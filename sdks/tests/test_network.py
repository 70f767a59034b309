"""Proxies and networks between a worker and its server."""

import asyncio
import random
import shutil
import subprocess
from pathlib import Path

import pytest
from kit import reserve_port

import crane
from harness import IS_FULL, Harness

# Everything but `proxy_pass` only keeps this instance apart from the machine's own.
NGINX = """
daemon off; master_process off; pid nginx.pid;
events {}
http {
    access_log off;
    client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path f; uwsgi_temp_path u; scgi_temp_path s;
    server { listen 127.0.0.1:%d; location / { proxy_pass %s; } }
}
"""


def test_gets_task_again_when_response_is_dropped(system: Harness):
    proxy = system.proxy()
    proxy.drop_first(lambda exchange: exchange.response.get("tasks"))
    worker = system.worker(url=proxy.url)
    worker.open_gate()
    assert system.result(system.submit("once")) == "first"
    proxy.expect(lambda exchange: exchange.response.get("tasks"), count=2)
    assert worker.expect("started")["attempt"] == 1
    worker.expect_nothing_more()


def test_repeats_result_when_acknowledgment_is_dropped(system: Harness):
    proxy = system.proxy()
    proxy.drop_first(lambda exchange: exchange.request["results"])
    system.worker(url=proxy.url)
    run = system.submit("repeat", {"text": "x"})
    first, second, *_ = proxy.expect(lambda exchange: exchange.request["results"], count=2)
    assert first.request["results"] == second.request["results"]
    assert not second.response.get("refused")
    assert system.count(run, "step_completed") == 1


def test_runs_each_step_once_when_many_requests_fail(system: Harness):
    proxy, chance = system.proxy(), random.Random(1)
    proxy.drops = lambda _: chance.random() < 0.15
    proxy.refuses = lambda _: chance.random() < 0.15
    worker = system.worker(url=proxy.url)
    items = [str(number) for number in range(150 if IS_FULL else 60)]
    run = system.submit("repeat", {"text": "${item}"}, for_each=items, max_parallel=20, delivery="at_most_once")
    assert len({worker.expect("started")["step"] for _ in items}) == len(items)
    assert system.result(run) == items
    worker.expect_nothing_more()


@pytest.mark.server_rule
@pytest.mark.only_in("typescript")
def test_repeats_step_when_worker_dies_between_questions(system: Harness):
    proxy = system.proxy()
    proxy.refuses = lambda request: bool(request["holding"])
    first = system.worker(url=proxy.url, lease=4)
    run = system.submit("hold")
    first.expect("started")
    first.kill()
    system.worker("second").open_gate()
    assert system.result(run) == "second"
    assert system.count(run, "step_attempt_lost") == 1


def test_loses_nothing_when_cut_is_shorter_than_lease(system: Harness):
    proxy = system.proxy()
    worker = system.worker(url=proxy.url)
    run = system.submit("hold")
    worker.expect("started")
    proxy.connected.clear()
    worker.open_gate()
    system.event(run, "step_taken")
    proxy.connected.set()
    assert system.result(run) == "first"
    worker.expect_nothing_more()


@pytest.mark.server_rule
def test_stops_old_attempt_when_cut_outlasts_lease(system: Harness):
    proxy = system.proxy()
    first = system.worker(url=proxy.url, lease=4)
    run = system.submit("hold")
    first.expect("started")
    proxy.connected.clear()
    system.worker("second").open_gate()
    assert system.result(run) == "second"
    proxy.connected.set()
    assert first.expect("cancelled")["reason"] != "timeout"


def test_stops_at_deadline_when_network_is_cut(system: Harness):
    proxy = system.proxy()
    worker = system.worker(url=proxy.url)
    system.submit("hold", timeout="2s")
    worker.expect("started")
    proxy.connected.clear()
    assert worker.expect("cancelled")["reason"] == "timeout"


@pytest.mark.parametrize("failure", ["closes", "hangs"])
@pytest.mark.interpreter
def test_moves_to_other_node_when_its_own_fails(system: Harness, failure: str):
    own, other = system.proxy(), system.proxy()
    own.nodes = other.nodes = [own.url, other.url]
    worker = system.worker(url=own.url, lease=15)
    run = system.submit("once")
    worker.expect("started")
    if failure == "hangs":
        own.connected.clear()
    else:
        own.refuses = lambda _: True
    worker.open_gate()
    assert system.result(run) == "first"
    assert system.result(system.submit("once")) == "first"
    other.expect(lambda exchange: exchange.request.get("results"))


@pytest.mark.only_in("python")
def test_works_when_behind_nginx(system: Harness, tmp_path: Path):
    port = system.stack.enter_context(reserve_port())
    (tmp_path / "nginx.conf").write_text(NGINX % (port, system.server.url))
    command = [shutil.which("nginx") or "/usr/sbin/nginx", "-p", str(tmp_path), "-c", "nginx.conf", "-e", "stderr"]
    system.stack.callback(system.stack.enter_context(subprocess.Popen(command)).kill)
    url = f"http://127.0.0.1:{port}"
    system.client = system.stack.enter_context(crane.sync.Client(url))
    worker = system.worker(url=url)

    run = system.submit("hold")
    worker.expect("started")
    system.client.cancel(run)
    assert worker.expect("cancelled")["reason"] == "run_cancelled"

    run = system.submit("repeat", {"text": "x" * 600_000})

    async def follow() -> list[str]:
        async with crane.Client(url) as client:
            return [event.type async for event in client.events(run)]

    assert asyncio.run(follow())[-1] == "run_completed"
    assert len(system.result(run)) == 600_000
    # nginx's own limit also proves that the worker still uses it.
    error = system.client.wait(system.submit("repeat", {"text": "x", "times": 2_000_000})).error
    assert "413 http_error" in str(error)


@pytest.mark.interpreter
def test_connects_by_tls_only_when_certificate_is_trusted(system: Harness, monkeypatch: pytest.MonkeyPatch):
    directory, url = system.server.directory, system.server.url.replace("http:", "https:")
    make = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key.pem -out cert.pem"
    subprocess.run(f"{make} -subj /CN=test -addext subjectAltName=IP:127.0.0.1".split(), cwd=directory, check=True)
    (directory / "crane.toml").write_text('[api]\ntls_cert = "cert.pem"\ntls_key = "key.pem"')
    system.server.kill()
    system.server.start()
    system.spawn(url=url).expect_log("certificate")
    for name in ("SSL_CERT_FILE", "NODE_EXTRA_CA_CERTS"):
        monkeypatch.setenv(name, str(directory / "cert.pem"))
    worker = system.worker(url=url)

    async def repeat() -> str:
        async with crane.Client(url) as client:
            run = await client.submit([{"id": "a", "tool": "repeat", "input": {"text": "x" * 100_000}}])
            return (await client.wait(run)).result

    assert len(asyncio.run(repeat())) == 100_000
    worker.expect("started")
    worker.expect_nothing_more()


def test_starts_at_next_address_when_first_is_dead(system: Harness):
    worker = system.worker(url=f"http://127.0.0.1:1, {system.server.url}")
    worker.open_gate()
    assert system.result(system.submit("quiet"))
