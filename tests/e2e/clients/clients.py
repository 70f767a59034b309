"""Ordinary HTTP clients. Each gets a list of requests, and returns a Received for each.

A request is a URL, its headers, and whether its response is endless. Of such a response a client reads the first event.
"""

import base64
import json
import ssl
import subprocess
import tempfile
from pathlib import Path
from typing import NamedTuple

import httpx
import requests
from kit import tool


class Received(NamedTuple):
    status: int
    is_compressed: bool
    is_http2: bool
    body: bytes


def read(pieces, endless):
    body = b""
    for piece in pieces:
        body += piece
        if endless and b"\n\n" in body:
            return body.partition(b"\n\n")[0]
    return body


def headers(given, gzip):
    """Leaves it to the client which encodings it accepts by default."""
    return given | ({} if gzip else {"accept-encoding": "identity"})


def by_curl(asked, authority, gzip, http2):
    for url, given, endless in asked:
        with tempfile.NamedTemporaryFile("r") as head:
            command = [tool("curl"), "-sSN", "-m", "60", "--cacert", authority, "-D", head.name]
            command += [word for name, value in given.items() for word in ("-H", f"{name}: {value}")]
            version = "--http2" if url.startswith("https") else "--http2-prior-knowledge"
            command += [version if http2 else "--http1.1", *["--compressed"] * gzip, url]
            with subprocess.Popen(command, stdout=subprocess.PIPE) as curl:
                body = read(iter(curl.stdout.read1, b""), endless)
                if endless:
                    curl.kill()
            assert endless or curl.returncode == 0, url
            text = head.read().lower()
            yield Received(int(text.split()[1]), "content-encoding: gzip" in text, text.startswith("http/2"), body)


def by_requests(asked, authority, gzip, _http2):
    with requests.Session() as session:
        for url, given, endless in asked:
            with session.get(url, headers=headers(given, gzip), verify=authority, stream=True, timeout=60) as got:
                body = read(got.iter_content(None), endless)
                yield Received(got.status_code, "content-encoding" in got.headers, got.raw.version == 20, body)


def by_httpx(asked, authority, gzip, http2):
    trusted = ssl.create_default_context(cafile=authority)
    with httpx.Client(http1=not http2, http2=http2, verify=trusted, timeout=60) as client:
        for url, given, endless in asked:
            with client.stream("GET", url, headers=headers(given, gzip)) as got:
                body = read(got.iter_bytes(), endless)
                yield Received(got.status_code, "content-encoding" in got.headers, got.http_version == "HTTP/2", body)


def by_fetch(asked, authority, gzip, http2):
    job = {"authority": Path(authority).read_text(), "http2": http2}
    job["asked"] = [(url, headers(given, gzip), endless) for url, given, endless in asked]
    program = Path(__file__).with_name("fetch.mjs")
    for line in subprocess.check_output(
        [tool("node", "nodejs"), program], input=json.dumps(job), text=True, timeout=600
    ).splitlines():
        *head, body = json.loads(line)
        yield Received(*head, base64.b64decode(body))


def variants(tls):
    """Yields each client with each way in which it can ask: whether it accepts gzip, and whether it uses HTTP/2."""
    for gzip in (False, True):
        for client in (by_curl, by_requests, by_httpx, by_fetch):
            yield client, gzip, False
        for client in [by_curl, by_httpx] + [by_fetch] * tls:
            yield client, gzip, True
