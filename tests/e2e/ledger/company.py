"""All processes of the ledger test, whose logs are in one folder.

office ──> nodes <── workers ──> bank
                        └──────> books (PostgreSQL)
"""

import sys
from contextlib import ExitStack, closing
from pathlib import Path

from bank import Bank
from books import Books
from kit import Node, Postgres, Process, cluster, npm, token_hash, tool
from kit.ports import reserve_port

HERE = Path(__file__).parent
# The name of a token is also its text.
SETTINGS = f"""
api.tokens.app = {{ hash = "{token_hash("app")}", role = "admin" }}
api.tokens.fay = {{ hash = "{token_hash("fay")}", role = "approve", groups = ["finance"] }}
api.tokens.finn = {{ hash = "{token_hash("finn")}", role = "approve", groups = ["finance"] }}
"""
# The load of a shared machine must not cost a node its lease.
LEASE = 'cluster.lease = "5s"\n'


class Company:
    """Runs until its stack ends. The application or its operator leaves out the protection that `without` names."""

    def __init__(self, stack: ExitStack, folder: Path, database: Postgres, sdk: str, store: str, without: str) -> None:
        self._enter = enter = stack.enter_context
        self.without, self._standby_port = without, enter(reserve_port())
        # The store has a server of its own, so that a fault can take it back without the books.
        self.primary = enter(Postgres()) if store == "postgresql" else None
        self.bank, self.books = enter(Bank()), enter(closing(Books(database)))
        if store == "embedded":
            self.nodes = [enter(Node(folder / "node", SETTINGS, token="app"))]
        else:
            standby = f',127.0.0.1:{self._standby_port}/postgres?target_session_attrs=read-write"'
            own = self.primary.config.replace('/postgres"', standby) if self.primary else ""
            self.nodes = enter(cluster(folder, SETTINGS + LEASE + own, token="app"))

        variables = {"CRANE_SERVER": ",".join(node.url for node in self.nodes), "CRANE_TOKEN": "app"}
        variables |= {"BANK": self.bank.url, "BOOKS": self.books.url, "WITHOUT": without}
        if sdk == "python":
            command = [sys.executable, HERE / "expenses.py"]
        else:
            command = [tool("node", "nodejs"), npm.scripts(HERE) / "expenses.mjs"]
        self.workers = [enter(Process(folder, *command, variables=variables, log=f"worker{n}.log")) for n in (0, 1)]

    def add_standby(self) -> Postgres:
        """Copies the store's server to the second address that the nodes know."""
        return self._enter(Postgres(port=self._standby_port, standby_of=self.primary))
