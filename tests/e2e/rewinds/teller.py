"""A bank that pays whoever asks, and a node whose store can be set back while its workers live on."""

import shutil
import sys
import threading
from collections import Counter
from collections.abc import Generator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any
from urllib.parse import quote

from kit import (
    PATIENCE,
    Call,
    Model,
    Node,
    Process,
    Reply,
    Request,
    Response,
    Server,
    eventually,
    npm,
    run_crane,
    tool,
)

HERE = Path(__file__).parent
SDKS = ["python", "typescript"]


class Bank(Server):
    """It holds the payments to names that end in "slow" until it `is_open`."""

    def __init__(self) -> None:
        self.asked, self.paid, self.is_open = Counter[str](), Counter[str](), threading.Event()
        self.receipts: dict[str, str] = {}
        super().__init__(self.respond)

    def respond(self, request: Request) -> Response:
        name, reference = request.json.get("name"), request.json.get("reference")
        if request.path == "/pay":
            self.asked[name] += 1
            assert not name.endswith("slow") or self.is_open.wait(PATIENCE)
            self.receipts[reference] = name
            self.paid[name] += 1
        return Response.json(name or self.receipts.get(reference))


def clerk(request: Request) -> str | Reply:
    """A model that calls its tool for the name in the prompt."""
    last = request.json["messages"][-1]
    if last["role"] == "tool":
        return last["content"].strip('"')
    return Reply(calls=[Call(request.json["tools"][0]["function"]["name"], {"name": last["content"]})])


class Teller:
    def __init__(self, node: Node, bank: Bank) -> None:
        self.node, self.bank = node, bank
        self.runs: dict[str, str] = {}

    def hire(self, sdk: str) -> Process:
        """Starts a worker, whose tools and workflows have the name of its SDK in theirs."""
        is_python, node = sdk == "python", self.node
        command = [sys.executable, HERE / "till.py"] if is_python else [tool("node"), npm.scripts(HERE) / "till.mjs"]
        variables = {"CRANE_SERVER": node.url, "BANK": self.bank.url}
        worker = node.resources.enter_context(Process(node.folder, *command, variables=variables, log=f"{sdk}.log"))
        self.meet(sdk)
        return worker

    def meet(self, sdk: str) -> None:
        """Waits until the node has heard a worker."""
        log = self.node.folder / f"{sdk}.log"
        eventually(lambda: f"{sdk}_order" in self.node.ask("GET", "/workers").text, log.read_text)

    def order(self, sdk: str, way: str, suffix: str = "") -> str:
        """Starts a workflow that waits for `go`, and returns the name that it pays."""
        name = f"{sdk}-{way}{suffix}"
        request = {"workflow": f"{sdk}_order", "input": {"way": way, "name": name}}
        self.runs[name] = self.node.api("POST", "/runs", request)["run_id"]
        return name

    def plan(self, name: str, *steps: object, **plan: object) -> None:
        self.runs[name] = self.node.api("POST", "/runs", {"plan": {"steps": steps, **plan}})["run_id"]

    def http(self, name: str, **more: object) -> dict[str, object]:
        """Returns a call that pays."""
        request = {"method": "POST", "url": f"{self.bank.url}/pay", "json": {"name": name}}
        return {"tool": "http", "input": request, "delivery": "at_most_once", **more}

    def go(self, name: str, signal: str = "go") -> None:
        self.node.api("POST", f"/runs/{self.runs[name]}/signals/{signal}", {})

    def show(self, name: str) -> Any:
        return self.node.api("GET", f"/runs/{self.runs[name]}")

    def outline(self, name: str) -> str:
        return name + self.node.crane("runs", "events", self.runs[name]).stdout

    def ended(self, name: str) -> Any:
        return self.node.until(self.runs[name], "completed", "failed", "cancelled")

    def wait(self, name: str, kind: str = "outcome") -> Any:
        """Returns the next wait of a run. It fails if the run ends instead."""

        def look() -> list[Any]:
            assert (run := self.show(name))["status"] in ("pending", "running", "waiting"), run
            return [it for it in self.node.api("GET", f"/waits?kind={kind}&limit=100") if it["run_id"] == run["run_id"]]

        return eventually(look, lambda: self.outline(name))[0]

    def answer(self, name: str, outcome: str, **more: object) -> str:
        """Answers the question about a call, and returns the refusal if there is one."""
        path = f"/runs/{self.runs[name]}/steps/{quote(self.wait(name)['step'], safe='')}/answer"
        response = self.node.ask("POST", path, {"outcome": outcome, **more})
        return "" if response.status < 300 else response.text

    def repeat(self, name: str) -> None:
        """Orders a call again, as soon as the node has heard all workers."""
        eventually(lambda: self.answer(name, "repeat"), holds=lambda refusal: not refusal)

    def look_again(self, name: str) -> Any:
        """Spares a call in doubt the pause before its next look-up, and returns the doubt so far."""
        steps = f"/runs/{self.runs[name]}/steps"
        for step in self.node.api("GET", steps):
            if doubt := step.get("in_doubt"):
                if doubt["looks"]:
                    self.node.ask("POST", f"{steps}/{quote(step['id'], safe='')}/try-now")
                return doubt
        return None

    def reconciled(self, name: str) -> Any:
        """Returns a run when it has ended."""
        eventually(
            lambda: not self.look_again(name) and self.show(name)["completed_at"], lambda: self.outline(name), pause=1
        )
        return self.show(name)

    def back_up(self) -> None:
        run_crane(self.node.folder, "store", "backup", self.node.folder / "backup", "--data", "data")

    def restore(self, *flags: str) -> None:
        self.node.kill()
        shutil.rmtree(self.node.folder / "data")
        run_crane(self.node.folder, "store", "restore", "backup", "--data", "data", *flags)
        self.node.start().ready()


@contextmanager
def open_teller(settings: str = "") -> Generator[Teller, None, None]:
    with ExitStack() as stack:
        bank, model = stack.enter_context(Bank()), stack.enter_context(Model(clerk))
        stack.callback(bank.is_open.set)
        settings = f'{model.config()}\ntools.http.allow = ["127.0.0.1"]\n{settings}'
        yield Teller(stack.enter_context(Node(settings=settings, arguments=["--data", "data"])), bank)
