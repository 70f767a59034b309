"""Nodes on one of the three stores, with the worker of growing.py. The benchmark of storage uses them too."""

import signal
from collections.abc import Generator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from http.client import HTTPException
from pathlib import Path
from typing import Any

from growing import prose
from kit import Model, Node, Postgres, Received, Request, eventually, members, program, python_worker, run_crane

STORES = ("embedded", "replicated", "postgresql")
SHAPES = ("state", "assistant", "proxy", "loop")
LOGS = ("journal", "replica")


@dataclass
class Deployment:
    nodes: list[Node]
    database: Postgres | None

    def stop(self, number: int = signal.SIGKILL) -> None:
        for node in self.nodes:
            node.kill(number)

    def start(self) -> None:
        for node in self.nodes:
            node.start()
        for node in self.nodes:
            node.ready()

    def verify(self) -> None:
        """Kills the nodes, and lets `crane check` read all that they have stored."""
        self.stop()
        for node in self.nodes:
            run_crane(node.folder, "check", "--config", "crane.toml", variables=node.variables)

    def api(self, method: str, path: str, body: object = None, key: str = "", *, at: int = 0) -> Any:
        """Repeats a request while the node is down, or shards are moving."""

        def ask() -> Received | None:
            with suppress(OSError, HTTPException):
                return self.nodes[at].ask(method, path, body, {"idempotency-key": key} if key else {})
            return None

        response = eventually(ask, lambda: self.nodes[at].log, holds=lambda it: it and it.status not in (503, 504))
        assert response.status < 300, (path, response.text)
        return response.json

    def finish(self, run: Any) -> str:
        """Waits until a run has completed, and returns its id."""
        path = f"/runs/{run['run_id']}?wait=30s&view=summary"
        if not run.get("completed_at"):
            run = eventually(lambda: self.api("GET", path), holds=lambda it: it.get("completed_at"))
        assert run["status"] == "completed", run
        return run["run_id"]

    def run(self, workflow: str, labels: Mapping[str, str] | None = None, **arguments: object) -> str:
        order = {"workflow": workflow, "input": arguments, "labels": labels or {}}
        return self.finish(self.api("POST", "/runs?wait=30s&view=summary", order, prose(order, 32)))

    def grow(self, shape: str, key: str, turns: int, size: int) -> None:
        """Has a chat or a loop in which each turn adds `size` bytes of text."""
        if shape == "loop":
            self.run(shape, key=key, turns=turns, size=size)
        else:
            for turn in range(turns):
                self.run(shape, key=key, text=prose((key, turn), size // 2))

    def space(self) -> dict[str, int]:
        """Returns the bytes of the database, or those of the first node, which it restarts so that all is in files.

        `stored` is all but the journal, `payloads` is a part of that, and `blocks` is what `stored` takes on the disk.
        `journal` includes a member's log, and is the WAL on PostgreSQL.
        """
        if self.database:
            return space_of_database(self.database)
        self.nodes[0].kill(signal.SIGTERM)
        space = space_of_directory(self.nodes[0].folder / "crane-data")
        self.nodes[0].start().ready()
        return space


def space_of_directory(folder: Path) -> dict[str, int]:
    space = dict.fromkeys(("payloads", "stored", "blocks", "journal"), 0)
    # Hard links count once.
    for path in {path.stat().st_ino: path for path in folder.rglob("*")}.values():
        part, size = path.relative_to(folder).parts[0], path.stat().st_size if path.is_file() else 0
        if part not in LOGS:
            space["payloads"] += size if part == "payloads" else 0
            space["stored"] += size
            space["blocks"] += 512 * path.stat().st_blocks
        elif size:
            # A segment is filled with zeros before its use.
            space["journal"] += len(path.read_bytes().rstrip(b"\0"))
    return space


def space_of_database(database: Postgres) -> dict[str, int]:
    tables = database.sql("SELECT 'crane.' || tablename FROM pg_tables WHERE schemaname = 'crane'").split()
    rows = {table: f"(SELECT coalesce(sum(pg_column_size(t.*)), 0) FROM {table} t)" for table in tables}
    sums = {
        "payloads": [size for table, size in rows.items() if "payload" in table],
        "stored": list(rows.values()),
        "blocks": [f"pg_total_relation_size('{table}')" for table in tables],
        "journal": ["pg_current_wal_insert_lsn() - '0/0'"],
    }
    found = database.sql(f"SELECT {', '.join(' + '.join(terms) for terms in sums.values())}")
    return dict(zip(sums, map(int, found.split("|")), strict=True))


def answer(request: Request) -> str:
    question = request.json["messages"][-1]["content"]
    return prose(question, len(question))


@contextmanager
def deploy(
    store: str, settings: str = "", variables: Mapping[str, str] | None = None, *, path: str = "", count: int = 0
) -> Generator[Deployment]:
    """Starts `count` nodes, by default three on the replicated store and else one. `path` names another program."""
    with ExitStack() as stack:
        database = stack.enter_context(Postgres()) if store == "postgresql" else None
        model = stack.enter_context(Model(answer))
        settings = model.config() + (database.config if database else "") + settings
        if store == "replicated" or count > 1:
            nodes = stack.enter_context(members(None, settings, variables, names="abc"[: count or 3]))
        else:
            nodes = [Node(None, settings, variables, start=False)]
            stack.callback(nodes[0].close)
        for node in nodes:
            node.command[0] = path or program()
        site = Deployment(nodes, database)
        site.start()
        source = Path(__file__).with_name("growing.py").read_text()
        stack.enter_context(python_worker(nodes[0].folder, source, nodes[0].url)).printed("serving")
        yield site
