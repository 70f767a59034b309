"""All processes of a game day, whose logs are in one folder.

customers ──> nginx ──> three nodes <── Prometheus
                ^
             workers ──> ledger
"""

import sys
from collections.abc import Generator, Iterable
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

import firewall
from kit import Node, Process, eventually, members, npm, reserve_port, tool, wait_for_owners
from ledger import Ledger
from nginx import Nginx
from orders import SDKS, Order
from prometheus import Prometheus
from tiers import IS_FULL

HERE = Path(__file__).parent
TIMEOUT = 30 if IS_FULL else 15
"""The seconds that a tool has. The full form has Crane's default, as for the leases."""
OUTAGE = 40 if IS_FULL else 20
"""The seconds of a long outage: more than that timeout, and than a task's lease of 15 s."""
# The short form shares its machine, whose load must not cost a node its lease.
LEASE = "" if IS_FULL else 'cluster.lease = "8s"\n'


class Deployment:
    """Runs until its stack ends. Without the settings of a `store`, the nodes replicate theirs."""

    def __init__(self, stack: ExitStack, folder: Path, store: str = "") -> None:
        enter = stack.enter_context
        self.stack, self.folder = stack, folder
        self.orders: list[Order] = []
        self.runs: dict[str, Any] = {}
        """The orders' runs, as they were last read."""
        self.ledger = enter(Ledger())
        self.nodes = enter(members(folder, LEASE + store))
        for node in self.nodes:
            node.command[:0] = enter(firewall.machine(node.port))
            node.start()
        self.nginx = enter(Nginx(folder, self.nodes, {name: enter(reserve_port()) for name in (*SDKS, "customers")}))

        workers_machine = enter(reserve_port())
        self._behind_firewall = enter(firewall.machine(workers_machine))
        enter(firewall.blocked([node.port for node in self.nodes], workers_machine))
        self.prometheus = enter(Prometheus(folder, self.nodes, enter(reserve_port())))
        self.settle()
        for sdk in SDKS:
            self.nodes[0].api("PUT", f"/caps/{sdk}", {"on": [f"{sdk}_capped"], "parallel": 1})
        self.workers = self.start_workers("old")
        self.prometheus.catch_up()
        # Every node should own some of the payments.
        eventually(lambda: all(node.metric("crane_shards_owned") >= 64 for node in self.nodes), pause=2)

    def start_workers(self, generation: str) -> list[Process]:
        """Starts a worker of each SDK, and waits until they serve."""
        commands = [sys.executable, HERE / "shop.py"], [tool("node", "nodejs"), npm.scripts(HERE) / "shop.mjs"]
        workers = []
        for sdk, command in zip(SDKS, commands, strict=True):
            variables = {"CRANE_SERVER": self.nginx.url(sdk), "LEDGER": self.ledger.url, "TIMEOUT": f"{TIMEOUT}s"}
            log = f"{sdk}-{generation}.log"
            worker = Process(self.folder, *self._behind_firewall, *command, variables=variables, log=log)
            workers.append(self.stack.enter_context(worker))

        def all_serve() -> bool:
            for worker in workers:
                worker.check_alive()
            listed = self.nodes[-1].ask("GET", "/workers").text
            return all(f':{worker.process.pid}"' in listed for worker in workers)

        eventually(all_serve, pause=0.5)
        return workers

    def settle(self) -> None:
        """Waits until all nodes are ready and have shards; in the full form, equally many."""
        wait_for_owners([node.ready(pause=0.5) for node in self.nodes], evenly=IS_FULL)

    @contextmanager
    def cut_off(self, isolated: Iterable[Node]) -> Generator[None]:
        """Separates each of these nodes from all others. nginx, Prometheus and the database still reach it."""
        with ExitStack() as stack:
            for node in isolated:
                for other in set(self.nodes) - {node}:
                    stack.enter_context(firewall.blocked(_ports(other), node.port))
                    stack.enter_context(firewall.blocked(_ports(node), other.port))
            yield


def _ports(node: Node) -> list[int]:
    return [node.port, int(node.variables["CRANE__CLUSTER__LISTEN"].rpartition(":")[2])]
