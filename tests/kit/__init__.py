"""What the Python tests and benchmarks share. It needs only the standard library of Python 3.10.

    with Model(lambda request: "Hello") as model, Node(settings=model.config()) as node:
        run = node.api("POST", "/runs", {"plan": {"steps": [{"id": "a", "tool": "llm", "input": {"prompt": "Hi"}}]}})
        node.until(run["run_id"], "completed")

All servers listen on free ports of loopback, and end with their `with` block.
"""

from .clusters import cluster, members, wait_for_owners
from .model import Model
from .node import Node
from .ports import reserve_port
from .postgres import Postgres
from .process import Process
from .programs import ROOT, program, run_crane, token_hash, tool
from .relay import Relay
from .waiting import PATIENCE, eventually
from .web_client import Received, bearer, fetch
from .web_server import Request, Response, Server
from .wires import Call, Reply, Usage
from .workers import python_worker

__all__ = [
    "PATIENCE",
    "ROOT",
    "Call",
    "Model",
    "Node",
    "Postgres",
    "Process",
    "Received",
    "Relay",
    "Reply",
    "Request",
    "Response",
    "Server",
    "Usage",
    "bearer",
    "cluster",
    "eventually",
    "fetch",
    "members",
    "program",
    "python_worker",
    "reserve_port",
    "run_crane",
    "token_hash",
    "tool",
    "wait_for_owners",
]
