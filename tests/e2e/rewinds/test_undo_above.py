"""A run that is sent again after a restore asks before a payment that the undo of a run above it can refund."""

import uuid

from kit import Node, eventually
from marking import DATA, lose_data, offline

PLANS = {
    "middle": {"steps": [{"id": "inner", "plan": "paying", "child_runs": True}]},
    "paying": {"steps": [{"id": "pay", "tool": "pay"}]},
}


def resend(node: Node, **options: object) -> str:
    """Starts a run whose grandchild pays, and returns whether that then "pays" or "asks"."""

    def look() -> str | None:
        poll = {"session": uuid.uuid4().hex, "tools": ["pay"], "slots": 1, "wait": "0s"}
        if node.api("POST", "/work", poll)["tasks"]:
            return "pays"
        return "asks" if node.api("GET", "/waits?kind=outcome") else None

    step = {"id": "order", "plan": "middle", "child_runs": True, **options}
    node.api("POST", "/runs", {"plan": {"steps": [step], "plans": PLANS}}, {"idempotency-key": uuid.uuid4().hex})
    return eventually(look)


def test_a_child_knows_of_the_undo_of_its_parents_step() -> None:
    with Node(arguments=["--data", DATA]) as node:
        node.api("PUT", "/tools/pay", {"reconcile": "ask", "timeout": "5m", "lease": "5m"})
        node.stop()
        offline(node, "store", "backup", "backup")
        lose_data(node)
        offline(node, "store", "restore", "backup", "--rewound")
        node.start().ready()
        assert resend(node) == "pays"
        assert resend(node, undo={"tool": "echo"}) == "asks"
