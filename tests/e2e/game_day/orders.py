"""An order, and how a customer places it."""

import time
from contextlib import suppress
from dataclasses import dataclass, field
from http.client import HTTPException
from itertools import count

from kit import eventually, fetch

SDKS = ("python", "typescript")
QUICK = ("step", "tool", "undo", "child")
"""The kinds of orders whose payments return during an outage."""
SLOW = ("slow_tool", "turn", "capped")
"""Those whose payments outlast it."""
SERIAL = ("turn", "capped")
"""Those of which a thread or a cap lets each SDK pay only one at a time."""


@dataclass
class Order:
    sdk: str
    kind: str
    number: int = field(default_factory=count().__next__)
    run_id: str = ""

    @property
    def name(self) -> str:
        return f"{self.sdk}-{self.kind}-{self.number}"

    @property
    def entries(self) -> list[str]:
        """What the ledger must have for it in the end."""
        return [self.name, f"{self.name}/refund"] if self.kind == "undo" else [self.name]

    def place(self, url: str) -> None:
        """Repeats the request, with one idempotency key, until a node has accepted it."""
        workflow = f"{self.sdk}_{'turn' if self.kind == 'turn' else 'order'}"
        request = {"workflow": workflow, "input": {"name": self.name, "kind": self.kind}}

        def send() -> dict[str, str]:
            answer: dict[str, str] = {}
            with suppress(OSError, HTTPException, ValueError):
                answer = fetch(f"{url}/api/v1/runs", request, {"idempotency-key": self.name}).json or {}
            if "run_id" not in answer:
                time.sleep(2)
            return answer

        self.run_id = eventually(send, holds=lambda answer: "run_id" in answer)["run_id"]
