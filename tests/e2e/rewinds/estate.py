"""One node or three, with the workers of heirs.py and heirs.mjs, and a bank that knows which run has asked it."""

import shutil
import sys
from collections import defaultdict
from collections.abc import Generator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

from kit import Node, Postgres, Process, Request, Response, Server, eventually, npm, run_crane, tool
from kit.clusters import cluster, wait_for_owners

HERE = Path(__file__).parent
SECRET = "what the sender signs with"
SETTINGS = 'tenants.label = "customer"\nsecrets.HOOK = { env = "HOOK_SECRET", hooks = ["hooked"] }\n'
SDKS = ["python", "typescript"]


class Bank(Server):
    """It pays whoever asks. By the payee's name, it keeps the references of payments and the runs that have asked."""

    def __init__(self) -> None:
        self.paid, self.callers = defaultdict[str, list[str]](list), defaultdict[str, set[str]](set)
        super().__init__(self.respond)

    def respond(self, request: Request) -> Response:
        name, reference = request.json["name"], request.json["reference"]
        if request.path == "/pay":
            self.paid[name].append(reference)
        self.callers[name].add(request.json["run"])
        return Response.json(name if reference in self.paid[name] else None)


class Estate:
    def __init__(self, nodes: list[Node], bank: Bank, database: Postgres | None) -> None:
        self.nodes, self.node, self.bank, self.database = nodes, nodes[0], bank, database
        self.runs: dict[str, str] = {}
        self.workers: list[Process] = []
        self.lost_callers: dict[str, set[str]] = {}
        self.dump = ""

    def start(self, name: str, key: str | None = None, **request: object) -> str:
        body, headers = {"labels": {"customer": "acme", "case": name}, **request}, {"idempotency-key": key}
        self.runs[name] = self.node.api("POST", "/runs", body, headers if key else {})["run_id"]
        return self.runs[name]

    def signal(self, name: str, signal: str) -> None:
        self.node.api("POST", f"/runs/{self.runs[name]}/signals/{signal}", {})

    def events(self, run: str, kind: str) -> list[Any]:
        return [
            event["data"] for event in self.node.api("GET", f"/runs/{run}/events?last=100") if event["type"] == kind
        ]

    def payers(self, name: str, count: int = 1) -> list[str]:
        """Waits for the ends of the runs that have asked the bank about a name since the restore."""
        runs = eventually(lambda: list(self.bank.callers[name]), lambda: name, holds=lambda runs: len(runs) == count)
        for run in runs:
            assert self.node.until(run, "completed", "failed")["error"] is None
        return runs

    def outcome(self, name: str, count: int = 1) -> tuple[int, list[str]]:
        """Returns how often a name was paid, and the extents of the rewinds of those runs."""
        extents = [data["extent"] for run in self.payers(name, count) for data in self.events(run, "run_rewound")]
        return len(self.bank.paid[name]), extents

    def back_up(self) -> None:
        if self.database:
            self.dump = self.database.dump("--clean")
        else:
            run_crane(self.node.folder, "store", "backup", self.node.folder / "backup", "--data", "data")

    def restore(self, flag: str = "--rewound") -> None:
        for process in [*self.workers, *self.nodes]:
            process.kill()
        if self.database:
            self.database.load(self.dump)
            run_crane(self.node.folder, "store", "rewound", "--store", self.database.url)
        else:
            shutil.rmtree(self.node.folder / "data")
            run_crane(self.node.folder, "store", "restore", "backup", "--data", "data", flag)
        self.lost_callers = dict(self.bank.callers)
        self.bank.callers.clear()
        for node in [node.start() for node in self.nodes]:
            node.ready()
        self.hire()

    def hire(self) -> None:
        if self.database:
            wait_for_owners(self.nodes)
        for worker in self.workers:
            worker.start()
        for sdk, worker in zip(SDKS, self.workers, strict=True):
            eventually(
                lambda it=worker, name=f"{sdk}_family": (
                    it.check_alive() or name in self.node.ask("GET", "/workers").text
                )
            )


@contextmanager
def open_estate(store: str) -> Generator[Estate, None, None]:
    with ExitStack() as stack:
        bank, variables = stack.enter_context(Bank()), {"HOOK_SECRET": SECRET}
        if database := stack.enter_context(Postgres()) if store == "postgres" else None:
            nodes = stack.enter_context(cluster(settings=SETTINGS + database.config, variables=variables))
        else:
            nodes = [stack.enter_context(Node(settings=SETTINGS, variables=variables, arguments=["--data", "data"]))]
        estate, variables = Estate(nodes, bank, database), {"CRANE_SERVER": nodes[0].url, "BANK": bank.url}
        for program, script in [(sys.executable, HERE / "heirs.py"), (tool("node"), npm.scripts(HERE) / "heirs.mjs")]:
            worker = Process(
                nodes[0].folder, program, script, variables=variables, log=f"{script.name}.log", start=False
            )
            estate.workers.append(stack.enter_context(worker))
        estate.hire()
        yield estate
