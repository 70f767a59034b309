"""Notifications and evaluations may be repeated anyway, so a rewind does not put them in doubt."""

import threading

from kit import Response, Server, eventually
from teller import open_teller


def test_an_open_delivery_continues_without_a_person():
    is_up = threading.Event()
    with open_teller() as teller, Server(lambda _: Response(204 if is_up.is_set() else 503, b"", {})) as receiver:
        node = teller.node
        node.api("PUT", "/subscriptions/ended", {"url": receiver.url, "events": ["run.completed"]})
        teller.plan("reported", {"id": "a", "tool": "echo"})
        (delivery,) = eventually(lambda: node.api("GET", "/runs?label=subscription=ended"))
        teller.back_up()
        teller.restore("--rewound")
        path = f"/runs/{delivery['run_id']}"
        eventually(lambda: node.api("GET", path).get("rewound"))
        is_up.set()

        def is_delivered():
            assert not node.api("GET", "/waits?kind=outcome")
            node.ask("POST", f"{path}/skip-timer", {})
            return node.api("GET", path)["status"] == "completed"

        eventually(is_delivered, lambda: node.api("GET", path))


def test_an_open_evaluation_ends_without_a_person():
    with open_teller() as teller:
        node = teller.node
        teller.plan("case", {"id": "a", "tool": "echo"})
        teller.ended("case")
        call = teller.http("slow", id="a", delivery="at_least_once", retry={"max_attempts": 3})
        request = {"runs": [teller.runs["case"]], "scorers": [{"steps": [call], "output": {"good": 1}}]}
        teller.runs["evaluation"] = node.api("POST", "/evals", request)["run_id"]
        eventually(lambda: teller.bank.asked["slow"])
        teller.back_up()
        teller.restore("--rewound")
        teller.bank.is_open.set()

        def report():
            assert not node.api("GET", "/waits?kind=outcome")
            return teller.show("evaluation")["result"]

        assert eventually(report, lambda: teller.outline("evaluation"))["counts"]["same"] == 1
