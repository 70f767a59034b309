"""A private PostgreSQL server, and nodes that share it."""

import json
import os
import pwd
import signal
import subprocess
import tempfile
import time
from contextlib import ExitStack, closing
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

import pytest

import crane
from harness import eventually, reserve_port


def postgres_programs() -> Path:
    """Returns the directory of the newest PostgreSQL, or skips the test."""
    found = [path.parent for path in Path("/usr/lib/postgresql").glob("*/bin/initdb")]
    if not found:
        assert os.environ.get("CRANE_REQUIRE_ALL") != "1", "PostgreSQL is not installed and CRANE_REQUIRE_ALL=1 is set"
        pytest.skip("PostgreSQL is not installed")
    return max(found, key=lambda path: float(path.parent.name))


class Postgres:
    """A running server on loopback, which ends with the stack."""

    def __init__(self, stack: ExitStack) -> None:
        self._stack = stack
        self._programs = postgres_programs()
        self._directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="crane-postgres-"))
        self._port = str(stack.enter_context(reserve_port()).getsockname()[1])
        self.url = f"postgres://crane@127.0.0.1:{self._port}/postgres"
        # PostgreSQL refuses to run as root.
        self._user = pwd.getpwnam("nobody").pw_uid if os.geteuid() == 0 else os.geteuid()
        os.chown(self._directory, self._user, -1)
        assert self._spawn("initdb", "-U", "crane", "-A", "trust", "-E", "UTF8", "--no-locale", "-N", ".").wait() == 0
        self.start()

    def start(self) -> None:
        """Starts the server, with the same address and data as before, and waits until it accepts connections."""
        address = ["-h", "127.0.0.1", "-p", self._port]
        # Only processes crash here, so fsync (-F turns it off) would add nothing but the delays of a busy disk.
        self._process = self._spawn("postgres", "-D", ".", "-k", "", "-F", *address)
        self._stack.callback(self.kill)

        def is_ready() -> bool:
            assert self._process.poll() is None, "PostgreSQL did not start"
            return self._spawn("pg_isready", "-q", "-d", self.url).wait() == 0

        eventually(is_ready)

    def kill(self) -> None:
        """Ends the server and its children as a crash does."""
        self._process.send_signal(signal.SIGQUIT)
        self._process.wait()

    def _spawn(self, program: str, *arguments: str) -> subprocess.Popen[bytes]:
        return subprocess.Popen([self._programs / program, *arguments], cwd=self._directory, user=self._user, env={})


class Cluster:
    """A database and the living nodes, by name. It starts without nodes. `config` has further tables for them."""

    def __init__(self, stack: ExitStack, config: str = "") -> None:
        self._config = config
        self._stack = stack
        self._seeds: list[str] = []
        self.database = Postgres(stack)
        self.nodes: dict[str, crane.testing.Server] = {}

    def join(self, name: str) -> crane.testing.Server:
        """Starts a node, and waits until it owns shards."""
        self._seeds.append(f"127.0.0.1:{self._stack.enter_context(reserve_port()).getsockname()[1]}")
        config = f"""
            node = {{ name = "{name}", drain_timeout = "1s" }}
            store = {{ url = "{self.database.url}", allow_unsafe = true }}
            cluster = {{ listen = "{self._seeds[-1]}", seeds = {json.dumps(self._seeds)} }}
        """
        node = self.nodes[name] = self._stack.enter_context(crane.testing.server(config=config + self._config))
        self._stack.callback(lambda: print(f"node {name}:", (node.directory / "log").read_text()[-4000:]))
        self.wait_for_owners()
        return node

    def kill(self, name: str) -> None:
        """Ends a node as a crash does."""
        self.nodes.pop(name).kill()

    def wait_for_owners(self) -> None:
        """Waits until each shard has a living owner, and each node has a shard."""
        eventually(lambda: {shard.get("owner") for shard in self.get("/cluster")["shards"]} == set(self.nodes), 0.5)

    def get(self, path: str) -> Any:
        """Returns the oldest node's response. Waits while it is unavailable, as it can be when shards move."""
        address = next(iter(self.nodes.values())).url.removeprefix("http://")
        while True:
            with closing(HTTPConnection(address)) as connection:
                connection.request("GET", f"/api/v1{path}", headers={"accept": "application/json"})
                response = connection.getresponse()
                if response.status != 503:
                    assert response.status == 200, response.read()
                    return json.load(response)
            time.sleep(0.5)
