"""Nodes on each kind of store, and what they use of memory and disk."""

import json
import re
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

from kit import eventually, reserve_port

import crane
from cluster import Cluster
from files.api import Api

Server = crane.testing.Server


def single(stack: ExitStack) -> list[Server]:
    return [stack.enter_context(crane.testing.server())]


def on_postgres(stack: ExitStack) -> list[Server]:
    cluster = Cluster(stack)
    return [cluster.join(name) for name in "ab"]


def members(stack: ExitStack, root: Path, names: str) -> list[Server]:
    """Returns the members of a replicated store, none of which is started."""
    seeds = [f"127.0.0.1:{stack.enter_context(reserve_port())}" for _ in names]
    nodes = [Server(root / name) for name in names]
    for node, address in zip(nodes, seeds, strict=True):
        node.directory.mkdir()
        (node.directory / "crane.toml").write_text(f"""
            node = {{ name = "{node.directory.name}" }}
            cluster = {{ listen = "{address}", seeds = {json.dumps(seeds)} }}
        """)
        node.url = f"http://127.0.0.1:{stack.enter_context(reserve_port())}"
        stack.callback(node.kill)
    return nodes


def start(nodes: list[Server]) -> None:
    """Starts nodes at the same time, since members wait for each other."""
    with ThreadPoolExecutor(len(nodes)) as threads:
        list(threads.map(Server.start, nodes))
    wait_until_ready(nodes)


def wait_until_ready(nodes: list[Server]) -> None:
    eventually(lambda: all(Api(node.url).send("GET", "/health/ready").status == 200 for node in nodes))


def chunks_on_disk(node: Server) -> list[Path]:
    return list((node.directory / "crane-data/payloads/files").glob("*/*/*"))


class Memory:
    """The resident memory that a node has needed since this was made."""

    def __init__(self, node: Server) -> None:
        process = node._process  # pyright: ignore[reportPrivateUsage]
        assert process
        self._directory = Path(f"/proc/{process.pid}")
        # Resets the peak.
        (self._directory / "clear_refs").write_text("5")
        self._before = self._bytes("VmRSS")

    def added(self) -> int:
        """Returns the peak, less the memory at the start."""
        return self._bytes("VmHWM") - self._before

    def _bytes(self, name: str) -> int:
        found = re.search(rf"{name}:\s*(\d+) kB", (self._directory / "status").read_text())
        assert found
        return int(found[1]) * 1024
