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
    """Runs until its stack ends. The application leaves out the protection that `without` names."""

    def __init__(self, stack: ExitStack, folder: Path, database: Postgres, sdk: str, store: str, without: str) -> None:
        enter = stack.enter_context
        self.bank, self.books = enter(Bank()), enter(closing(Books(database)))
        if store == "embedded":
            self.nodes = [enter(Node(folder / "node", SETTINGS, token="app"))]
        else:
            # The store has a server of its own, so that a fault can take it back without the books.
            own = enter(Postgres()).config if store == "postgresql" else ""
            self.nodes = enter(cluster(folder, SETTINGS + LEASE + own, token="app"))

        variables = {"CRANE_SERVER": ",".join(node.url for node in self.nodes), "CRANE_TOKEN": "app"}
        variables |= {"BANK": self.bank.url, "BOOKS": self.books.url, "WITHOUT": without}
        if sdk == "python":
            command = [sys.executable, HERE / "expenses.py"]
        else:
            command = [tool("node", "nodejs"), npm.scripts(HERE) / "expenses.mjs"]
        self.workers = [enter(Process(folder, *command, variables=variables, log=f"worker{n}.log")) for n in (0, 1)]
