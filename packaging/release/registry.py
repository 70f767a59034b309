"""An npm registry on loopback, with just enough of the protocol for `npm publish` and `npm install`."""

import base64
import hashlib
import io
import json
import tarfile
import threading
from collections.abc import Generator, Iterable
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path


def documents(url: str, tarball: bytes) -> dict[str, bytes]:
    """Returns what the registry serves for a package, by path."""
    with tarfile.open(fileobj=io.BytesIO(tarball)) as archive:
        file = archive.extractfile("package/package.json")
        assert file
        manifest = json.load(file)
    name, version = manifest["name"], manifest["version"]
    path = f"/{name}/-/{name}-{version}.tgz"
    digest = base64.b64encode(hashlib.sha512(tarball).digest()).decode()
    manifest["dist"] = {"tarball": url + path, "integrity": f"sha512-{digest}"}
    index = {"name": name, "dist-tags": {"latest": version}, "versions": {version: manifest}}
    return {f"/{name}": json.dumps(index).encode(), path: tarball}


@contextmanager
def serve(packages: Iterable[Path]) -> Generator[str]:
    """Serves these packages and those that are published to it, and yields its URL."""
    served: dict[str, bytes] = {}

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.respond(200 if self.path in served else 404, served.get(self.path, b"{}"))

        def do_PUT(self) -> None:
            request = json.loads(self.rfile.read(int(self.headers["content-length"])))
            if self.path in served:
                return self.respond(403, b'{"error": "this version is published already"}')
            for attachment in request["_attachments"].values():
                served.update(documents(url, base64.b64decode(attachment["data"])))
            self.respond(200, b"{}")

        def respond(self, status: int, body: bytes) -> None:
            self.send_response(status)
            self.send_header("content-length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, format: str, *args: object) -> None:
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        url = f"http://127.0.0.1:{server.server_port}"
        for package in packages:
            served.update(documents(url, package.read_bytes()))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield url
        finally:
            server.shutdown()
