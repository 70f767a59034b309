"""Every GET route gives curl, requests, httpx and fetch the same body: compressed or not, on HTTP/1.1 and HTTP/2.

CRANE_BIN is the program. The routes come from its OpenAPI document, so a new one cannot be forgotten.
"""

import base64
import json
import os
import random
import re
import ssl
import subprocess
import threading
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer

import httpx
import pytest
from clients import by_requests, variants

API = "/api/v1"
# These contain counters or times, which change from one request to the next.
CHANGING = re.compile(r"/(metrics|health|cluster|supervision|stats|workers|tools|tenants)\b")


class Model(BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers["content-length"]))
        choice = {"index": 0, "delta": {"content": "done"}, "finish_reason": "stop"}
        self.send_response(200)
        self.send_header("content-type", "text/event-stream")
        self.end_headers()
        self.wfile.write(f"data: {json.dumps({'choices': [choice]})}\n\ndata: [DONE]\n\n".encode())


@contextmanager
def node(folder, tls):
    """Yields the URL of a node with a model. Its certificate is cert.pem."""
    certificate = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key.pem -out cert.pem"
    names = "-subj /CN=node -addext subjectAltName=IP:127.0.0.1"
    subprocess.run(["openssl", *certificate.split(), *names.split()], cwd=folder, check=True, capture_output=True)
    model = HTTPServer(("127.0.0.1", 0), Model)
    threading.Thread(target=model.serve_forever, daemon=True).start()
    settings = f'models.m = {{ wire = "openai", url = "http://127.0.0.1:{model.server_port}", model = "m" }}\n'
    settings += 'tenants.label = "customer"\n'
    (folder / "crane.toml").write_text(settings + 'api = { tls_cert = "cert.pem", tls_key = "key.pem" }\n' * tls)
    command = [os.environ["CRANE_BIN"], "serve", "--listen", "127.0.0.1:0"]
    with (
        (folder / "log").open("w") as log,
        subprocess.Popen(command, cwd=folder, stdout=subprocess.PIPE, stderr=log, text=True) as process,
    ):
        try:
            yield next(found[0] for line in process.stdout if (found := re.search(r"https?://[\d.:]+", line)))
        finally:
            process.kill()
            model.shutdown()
    assert '"message":"panic"' not in (folder / "log").read_text()


def fill(client, count, size):
    """Makes `count` of each thing that has a list, and values of `size` bytes. Returns the parameters of paths."""

    def send(method, path, body):
        response = client.request(method, API + path, json=body)
        assert response.is_success, response.text
        return response.json()

    text = random.Random(1).randbytes(size // 2).hex() + "é😀"
    for n in range(count):
        question = {"id": "q", "wait": {"approval": text[:2000]}}
        send("PUT", f"/tools/t{n}", {"description": text[:200], "input_schema": {"type": "object"}})
        send("PUT", f"/caps/t{n}", {"on": ["model:unused"], "rate": "500/1m"})
        send("PUT", f"/plans/t{n}", {"final_goal": text[:200], "schedule": {"every": "999h"}, "steps": [question]})
        send("PUT", f"/subscriptions/t{n}", {"plan": f"t{n}", "events": ["run.outcome_unknown"]})
        send("POST", "/runs", {"plan": {"steps": [question]}})
        send("PUT", f"/threads/t0/state?key=k{n}&wait=60s", {"state": text if n == 0 else n})
    steps = [
        {"id": "a", "tool": "agent", "input": {"prompt": text[:30_000], "tools": ["echo"]}},
        {"id": "each", "for_each": list(range(count)), "tool": "echo", "input": {"text": text[:200]}},
        {"id": "b", "tool": "echo", "input": {"text": "${input.text}"}},
    ]
    plan = {"steps": steps, "output": "${steps.b.output}"}
    run = send("POST", "/runs?wait=60s", {"plan": plan, "input": {"text": text}})
    assert run["status"] == "completed", run
    given = {"text": "${input.text}", "link": "${signals.q.url}"}
    steps = [question, {"id": "w", "tool": "t0", "timeout": "1h", "input": given}]
    send("POST", "/runs", {"plan": {"steps": steps}, "input": {"text": text}})
    [task] = send("POST", "/work", {"tools": ["t0"], "wait": "60s"})["tasks"]
    # The run stops changing once the node has recorded who holds the task.
    with client.stream("GET", f"{API}/runs/{task['run_id']}/events") as events:
        assert any("step_taken" in line for line in events.iter_lines())
    link = client.get(f"{API}/work/{task['task']}/input").json()["link"]
    file = client.post(f"{API}/files?name=a.txt", content=text).json()["$file"]["id"]
    follow = send("POST", f"/runs/{run['run_id']}/follow", {"ttl": "1h"})["url"].rpartition("/")[2]
    values = {"id": run["run_id"], "name": "t0", "task": task["task"], "token": link.rpartition("/")[2], "file": file}
    # A comparison has each value several times, so it gets a smaller run.
    source = send("POST", "/runs?wait=60s", {"plan": {"steps": plan["steps"][2:]}, "input": {"text": text[:20_000]}})
    evaluation = send("POST", "/evals?wait=60s", {"runs": [source["run_id"]]})
    values |= {**evaluation["result"]["cases"][0], "follow": follow, "evaluation": evaluation["run_id"]}
    send("PUT", "/tools/chat", {"workflow": {"thread": {"key": "k"}}})
    token = send("POST", "/passes", {"workflow": "chat", "ttl": "1h"})["token"]
    return {**values, "pass": token, "attachment": chat(client, token, text)}


def chat(client, token, text):
    """Sends a message with a file, and stops its turn, which has no worker. Returns the id of the file."""
    headers = {"authorization": f"Bearer {token}"}
    content = "data:text/plain;base64," + base64.b64encode(text.encode()).decode()
    parts = [{"type": "file", "mediaType": "text/plain", "url": content}, {"type": "text", "text": text}]
    body = {"message": {"id": "m", "role": "user", "parts": parts}}
    with client.stream("POST", "/chat/ai-sdk", json=body, headers=headers) as response:
        assert client.post("/chat/stop", json={"turn": "m"}, headers=headers).json() == {"stopped": True}
        assert response.read().endswith(b"data: [DONE]\n\n")
    messages = client.get("/chat/messages?format=ai-sdk", headers=headers)
    return re.search(r"/chat/files/(\w+)", messages.text)[1]


@contextmanager
def workers(client, count):
    """Keeps sessions of workers alive."""
    done = threading.Event()

    def visit():
        for n in range(count):
            client.post(f"{API}/work", json={"worker": f"w{n}", "session": f"s{n}", "tools": ["t0"], "slots": 0})

    def keep_visiting():
        while not done.wait(1):
            visit()

    visit()
    thread = threading.Thread(target=keep_visiting)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()


def requests_for(client, values):
    paths = client.get(f"{API}/openapi.json").json()["paths"]
    for path in [*(path for path, methods in paths.items() if "get" in methods), "/", "/console/js/main.js"]:
        address = "a" if path.endswith("/messages") else "b"
        named = path.replace("/chat/files/{id}", "/chat/files/{attachment}")
        named = named.replace("/files/{id}", "/files/{file}").replace("/follow/{token}", "/follow/{follow}")
        named = named.replace("{id}/case", "{source}/case").replace("{id}/comparison", "{replay}/comparison")
        named = named.replace("/evals/{id}", "/evals/{evaluation}")
        url = str(client.base_url) + named.format(**values, address=address)
        given = {"accept": "*/*"}
        if path.startswith("/chat/"):
            given["authorization"] = f"Bearer {values['pass']}"
        if path == "/chat/messages":
            yield f"{url}?format=ag-ui", given, False
            url += "?format=ai-sdk"
        if "/threads/" in path:
            url += "?key=k0"
        if path.endswith("/audit"):
            # Each export of a case adds an entry.
            url += "?before=" + client.get(url, params={"limit": 1}).headers["x-next"]
        if path.endswith("/runs/events"):
            yield url, given, True
            continue
        yield url, given, False
        if path.endswith("/events"):
            yield url, {"accept": "application/json"}, False
        if path.endswith(("/runs", "/waits")):
            yield f"{url}?limit=100", given, False


def comparable(url, body):
    if "/answer/" in url:
        return re.sub(rb"[0-9a-f]{32}", b"nonce", body)
    return sorted(re.sub(rb"\d[\d.e+-]*", b"0", body).splitlines()) if CHANGING.search(url) else body


def compare(asked, authority, tls):
    # The first request of each route adds lines to the metrics.
    for _ in range(2):
        expected = list(by_requests(asked, authority, False, False))
    for ask, gzip, http2 in variants(tls):
        received = list(ask(asked, authority, gzip, http2))
        for (url, given, _), got, plain in zip(asked, received, expected, strict=True):
            what = f"{url} as {given['accept']}, {ask.__name__}, {gzip=}, {http2=}"
            assert (got.status, got.is_http2) == (200, http2), what
            is_equal = comparable(url, got.body) == comparable(url, plain.body)
            assert is_equal, what
        assert any(got.is_compressed for got in received) == gzip


@pytest.mark.parametrize("tls", [False, True])
@pytest.mark.parametrize(("count", "size"), [(1, 10), (100, 1_200_000)])
def test_all_clients_get_equal_bodies(tmp_path, tls, count, size):
    authority = str(tmp_path / "cert.pem")
    with (
        node(tmp_path, tls) as url,
        httpx.Client(base_url=url, verify=ssl.create_default_context(cafile=authority), timeout=90) as client,
    ):
        asked = list(requests_for(client, fill(client, count, size)))
        with workers(client, min(count, 10)):
            compare(asked, authority, tls)
