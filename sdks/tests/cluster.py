"""Nodes that share a private PostgreSQL server."""

import json
import time
from contextlib import ExitStack, closing
from http.client import HTTPConnection
from typing import Any

from kit import Postgres, eventually, reserve_port

import crane


class Cluster:
    """A database and the living nodes, by name. It starts without nodes. `config` has further tables for them."""

    def __init__(self, stack: ExitStack, config: str = "") -> None:
        self._config = config
        self._stack = stack
        self._seeds: list[str] = []
        self.database = stack.enter_context(Postgres())
        self.nodes: dict[str, crane.testing.Server] = {}

    def join(self, name: str) -> crane.testing.Server:
        """Starts a node, and waits until it owns shards."""
        self._seeds.append(f"127.0.0.1:{self._stack.enter_context(reserve_port())}")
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
        eventually(
            lambda: {shard.get("owner") for shard in self.get("/cluster")["shards"]} == set(self.nodes), pause=0.5
        )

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
