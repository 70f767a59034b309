"""Nodes of the program in CRANE_BIN."""

import functools
import os
import re
import signal
import subprocess

import httpx
from chromium import eventually
from programs import Process

PROGRAM = os.environ["CRANE_BIN"]


@functools.cache
def digest(token):
    command = [PROGRAM, "config", "token", "--stdin"]
    printed = subprocess.run(command, input=token, capture_output=True, text=True, check=True).stdout
    return re.search(r"blake3:\w+", printed)[0]


def static(name, more='role = "admin"'):
    """The table of a static token whose text is its name. Dotted keys of the top level have to come before it."""
    return f'\n[api.tokens.{name}]\nhash = "{digest(name)}"\n{more}\n'


def bearer(token):
    return {"authorization": f"Bearer {token}"} if token else {}


class Site(Process):
    """A `crane serve` in a folder. Paths are relative to /api/v1, and `output` has the log."""

    def __init__(self, stack, folder, settings, *arguments):
        (folder / "crane.toml").write_text(settings)
        # A node may close a connection after it has refused a request without reading its body.
        limits = httpx.Limits(max_keepalive_connections=0)
        self.http = stack.enter_context(httpx.Client(verify=False, timeout=60, limits=limits))
        super().__init__(folder, PROGRAM, "serve", "--listen", "127.0.0.1:0", *arguments)
        stack.callback(self.close)
        self.await_start()

    def await_start(self):
        self.url = self.printed(r"(?m)^[^{\n]*?(http://127\.0\.0\.1:\d+)")
        self.http.base_url = f"{self.url}/api/v1"
        eventually(lambda: self.http.get("/health/ready").is_success, lambda: self.output)

    def restart(self):
        """Kills the node, and starts it with the same data on another port, with a new log."""
        self.close()
        self.log.unlink()
        self.start()
        self.await_start()

    def close(self):
        self.stop(signal.SIGKILL)
        assert '"message":"panic"' not in self.output

    def request(self, token, method, path, headers=None, **options):
        return self.http.request(method, path, headers={**bearer(token), **(headers or {})}, **options)

    def get(self, token, path, **options):
        return self.request(token, "GET", path, **options)

    def post(self, token, path, body=None, **options):
        return self.request(token, "POST", path, json=body, **options)

    def submit(self, token, **body):
        """Starts a run, and returns its id."""
        response = self.post(token, "/runs", body)
        assert response.is_success, response.text
        return response.json()["run_id"]

    def when(self, token, run, *statuses):
        """Waits for one of the statuses, and returns the run."""

        def look():
            return self.get(token, f"/runs/{run}").json()

        return eventually(lambda: (found := look()).get("status") in statuses and found, look)
