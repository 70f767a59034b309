"""A node with people in several roles, and the worker of payments_worker.py."""

from pathlib import Path
from typing import Any

from fixtures import start_worker, wait_for_tool
from kit import Node, eventually, token_hash

PEOPLE = {
    "admin": 'role = "admin"',
    "reader": 'role = "read"',
    "ada": 'role = "approve", groups = ["finance"]',
    "grace": 'role = "approve", groups = ["finance"]',
    "acme": 'role = "operate", tenant = "acme", starts = ["careless", "settle"]',
}


def token(name: str) -> str:
    return f"the-secret-token-of-{name}"


class Office(Node):
    def __init__(self, folder: Path) -> None:
        tokens = [f'api.tokens.{who} = {{ hash = "{token_hash(token(who))}", {PEOPLE[who]} }}' for who in PEOPLE]
        super().__init__(folder, "\n".join(['tenants.label = "customer"', *tokens]), token=token("admin"))
        worker = start_worker(self.ready(), Path(__file__).with_name("payments_worker.py"))
        self.resources.enter_context(worker)
        for name in ("settle", "careless", "expense", "wire"):
            wait_for_tool(self, name, worker)

    def page(self, address: str, who: str = "admin") -> str:
        return f"{self.url}/#/{address}{'&' if '?' in address else '?'}token={token(who)}"

    def claim(self, workflow: str, claim: str, **labels: str) -> str:
        request = {"workflow": workflow, "input": {"claim": claim}, "labels": {"claim": claim, **labels}}
        return self.api("POST", "/runs", request)["run_id"]

    def payments(self, claim: str) -> list[str]:
        """The reference of each payment that the bank has made."""
        return (self.folder / claim).read_text().split()

    def question(self, run: str) -> Any:
        """Hurries the look-ups of a run's call until a person is asked."""

        def look() -> Any:
            found = [wait for wait in self.api("GET", "/waits?kind=outcome") if wait["run_id"] == run]
            if not found:
                self.ask("POST", f"/runs/{run}/skip-timer", {})
            return found

        return eventually(look, pause=0.02)[0]
