"""The routes of files: types, names, ranges, errors, and who may use them."""

import re
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any
from urllib.parse import unquote

import pytest

import crane
from files.api import Api, path_of

pytestmark = pytest.mark.server_rule

LIMIT = 2 << 20
ROLES = {"admin": "admin", "reader": "read", "client": "submit", "worker": "work"}
UNKNOWN = {"$file": {"id": "0" * 32, "name": "gone.pdf", "type": "application/pdf", "bytes": 1}}


def token(name: str) -> str:
    return f"{name}-0123456789abcdef0123456789abcdef"


def entry(name: str, role: str, more: str = "") -> str:
    """Returns the line of a token in the settings."""
    command = [crane.testing.binary(), "config", "token", "--stdin"]
    printed = subprocess.run(command, input=token(name), check=True, capture_output=True, text=True).stdout
    hash = re.findall("blake3:[0-9a-f]{64}", printed)[0]
    return f'{name} = {{ hash = "{hash}", role = "{role}"{more} }}'


@pytest.fixture(scope="module")
def url(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    server = crane.testing.Server(tmp_path_factory.mktemp("node"))
    tokens = [*(entry(name, role) for name, role in ROLES.items()), entry("other", "work", ', tools = ["other"]')]
    lines = ["[limits]", f"payload_bytes = {LIMIT}", "[api.tokens]", *tokens]
    (server.directory / "crane.toml").write_text("\n".join(lines))
    server.start()
    yield server.url
    server.kill()


@pytest.fixture
def api(url: str) -> Api:
    return Api(url, token("admin"))


def test_an_upload_returns_the_value_of_its_file(api: Api):
    reply = api.upload(b"%PDF-1.7", "application/pdf", name="scan.pdf")
    id = reply.json(201)["$file"]["id"]
    assert reply.json(201) == {"$file": {"id": id, "name": "scan.pdf", "type": "application/pdf", "bytes": 8}}
    assert reply.headers["location"] == f"/api/v1/files/{id}"
    for content in [b"", b"x" * LIMIT]:
        download = api.download(api.store(content, "text/plain"), {"accept-encoding": "gzip"})
        assert (download.body, download.headers["content-length"]) == (content, str(len(content)))


@pytest.mark.parametrize(
    ("given", "name", "type"),
    [
        (None, "Scan.PDF", "application/pdf"),
        ("application/x-www-form-urlencoded", "a.png", "image/png"),
        ("application/octet-stream", "a", "application/octet-stream"),
        ('Text/CSV; header=present; charset="Latin1"', "a.pdf", "text/csv; charset=latin1"),
    ],
)
def test_the_type_comes_from_the_header_or_the_name(api: Api, given: str | None, name: str, type: str):
    file = api.store(b"x", given, name=name)
    assert (file["$file"]["type"], api.download(file).headers["content-type"]) == (type, type)


@pytest.mark.parametrize(
    "type",
    ["text/html", "image/svg+xml", "application/xhtml+xml", "text/xml", "text/javascript", "multipart/x-mixed-replace"],
)
def test_no_file_is_served_as_a_page_or_a_script(api: Api, type: str):
    file = api.store(b"<script>alert(1)</script>", type, name="picture.png")
    headers = api.download(file).headers
    assert file["$file"]["type"] == type
    assert headers["content-type"] == "application/octet-stream"
    assert headers["content-disposition"].startswith("attachment;")
    assert headers["content-security-policy"].startswith("sandbox;")
    assert headers["x-content-type-options"] == "nosniff"


def test_a_name_stays_text_in_the_headers(api: Api):
    name = 'März "1"; filename=a.html%0d\\ 請求書.png'
    file = api.store(b"x", name=name)
    assert file["$file"]["name"] == name
    kind, plain, full = api.download(file).headers["content-disposition"].split("; ")
    assert (kind, plain) == ("inline", 'filename="M_rz _1__ filename_a.html_0d_ ___.png"')
    assert unquote(full) == "filename*=UTF-8''" + name.replace("\\", "_")


def test_a_range_is_returned(api: Api):
    content = bytes(range(256)) * 4096
    file, size = api.store(content), len(content)
    for asked, part in [
        ("786000-787000", slice(786000, 787001)),
        ("5-", slice(5, size)),
        ("-3", slice(size - 3, size)),
    ]:
        reply = api.download(file, {"range": f"bytes={asked}"})
        assert (reply.status, reply.body) == (206, content[part])
        assert reply.headers["content-range"] == f"bytes {part.start}-{part.stop - 1}/{size}"
    assert api.download(file, {"range": f"bytes={size}-"}).status == 416
    assert api.download(file, {"range": "bytes=0-1,5-6"}).body == content
    assert api.send("HEAD", path_of(file)).headers["content-length"] == str(size)


def test_bad_requests_get_clear_errors(api: Api):
    for reply, status, words in [
        (api.upload(bytes(LIMIT + 1)), 413, "raise limits.payload_bytes"),
        (api.upload(iter([bytes(LIMIT), b"!"])), 413, f"larger than {LIMIT} bytes"),
        (api.upload(b"x", "pdf"), 415, 'invalid content-type "pdf"'),
        (api.upload(b"x", "multipart/form-data; boundary=x"), 415, "--data-binary"),
        (api.upload(b"x", name="a\r\nset-cookie: b"), 400, "control characters"),
        (api.upload(b"x", name="ü" * 128), 400, "has 256 bytes"),
        (api.upload(b"x", task="t-1"), 404, "unknown task"),
        (api.download(UNKNOWN), 404, "upload it again"),
        (api.send("GET", "/files/scan.pdf"), 404, "32 hexadecimal digits"),
    ]:
        assert words in reply.json(status)["detail"]


def test_roles_decide_who_uploads_and_who_reads(api: Api, url: str):
    file = api.store(b"x")
    for name, upload, download in [("reader", 403, 200), ("client", 201, 200), ("worker", 201, 403), ("", 401, 401)]:
        caller = Api(url, name and token(name))
        assert (caller.upload(b"x").status, caller.download(file).status) == (upload, download), name


def test_a_worker_reads_only_the_files_of_its_tasks(api: Api, url: str):
    worker, other = Api(url, token("worker")), Api(url, token("other"))
    worker.declare("read")
    own, foreign = api.store(b"own"), api.store(b"foreign")
    api.result(api.submit("echo", {"scan": foreign}))
    run = api.submit("read", {"scan": own})
    task = worker.take("read")
    name: str = task["task"]
    made = worker.store(b"made", task=name)
    assert [worker.download(file, task=name).body for file in (own, made)] == [b"own", b"made"]
    for file in (foreign, UNKNOWN):
        assert "does not name the file" in worker.download(file, task=name).json(403)["detail"]
    assert other.download(own, task=name).status == other.upload(b"x", task=name).status == 403
    altered = name[:-1] + ("0" if name[-1] != "0" else "1")
    assert worker.download(own, task=altered).status == 404
    worker.complete(task, made)
    assert api.download(api.result(run)).body == b"made"
    # The task has no input any more, so only the run's claim on the file allows this.
    assert worker.download(own, task=name).body == b"own"


def test_a_worker_reads_the_file_of_a_dry_run(api: Api, url: str):
    worker = Api(url, token("worker"))
    worker.declare("tried")
    session = {"session": "s", "tools": ["tried"], "wait": "1ms"}
    worker.call("POST", "/work", session).json()
    with ThreadPoolExecutor(1) as thread:
        trial = thread.submit(api.call, "POST", "/tools/tried/test", {"scan": api.store(b"scan")})
        task: Any = worker.call("POST", "/work", {**session, "wait": "20s"}).json()["tasks"][0]
        worker.complete(task, worker.download(task["input"]["scan"], task=task["task"]).body.decode())
        assert b'"scan"' in trial.result().body
