"""What a node does with the `missing_row` of a rewound transaction, from a worker that has no SDK."""

import json
import uuid
from collections.abc import Iterator
from typing import Any

import pytest
from kit import Node, Received, eventually
from marking import offline

SECRET = 'made-up "key" of the bank'
"""JSON escapes its quotes, so the text of a result does not have it as it stands here."""
TABLE = "ab" * 32
ROW = {"reference": "lost", "created_at": "noon"}


class Transaction:
    """The started transaction of a run's function."""

    def __init__(self, node: Node) -> None:
        self.node, self.session = node, uuid.uuid4().hex
        poll = {"session": self.session, "tools": ["order"], "workflow_slots": 1, "wait": "1s"}
        (self.task,) = eventually(lambda: node.api("POST", "/work", poll)["tasks"])
        call = {"id": "a", "step": "book", "input": {}, "options": {"idempotent": True, "transaction": True}}
        started = self.send(n=1, calls=[call])
        assert '"lost_rows"' in started.text, started.text

    def send(self, **entry: object) -> Received:
        entries = [{"task": self.task["task"], **entry}]
        return self.node.ask("POST", "/work/calls", {"session": self.session, "entries": entries})

    def report(self, **result: object) -> Received:
        return self.send(n=2, results=[{"id": "a", "attempt": 1, **result}])

    def question(self, rows: list[dict[str, str]]) -> str:
        """Reports these rows, and returns what a person is then asked."""
        response = self.report(stopped=True, missing_row={"table": TABLE, "rows": rows})
        assert response.status == 200, response.text

        def find() -> list[Any]:
            waits = self.node.api("GET", "/waits?kind=outcome")
            return [wait for wait in waits if wait["run_id"] == self.task["run_id"]]

        return eventually(find)[0]["outcome"]["error"]


@pytest.fixture(scope="module")
def node() -> Iterator[Node]:
    """Has a rewound run for each test."""
    with Node(settings='secrets.BANK = {env = "BANK"}', variables={"BANK": SECRET}) as node:
        node.api("PUT", "/tools/order", {"workflow": {}, "lease": "5m"})
        for _ in range(2):
            node.api("POST", "/runs", {"workflow": "order", "input": {}})
        node.kill()
        offline(node, "store", "rewound")
        yield node.start().ready()


def test_a_secret_in_the_result_of_a_row_is_masked(node: Node) -> None:
    transaction = Transaction(node)
    results = [json.dumps({"key": SECRET}), f"edited to {SECRET}", '"harmless"']
    rows = [{**ROW, "reference": f"lost{place}", "result": result} for place, result in enumerate(results)]
    assert transaction.question(rows).partition("repeat it: ")[2].split("; ") == [
        'lost0 at noon, result {"key":"***"}',
        "lost1 at noon, result edited to ***",
        'lost2 at noon, result "harmless"',
    ]
    events = node.ask("GET", f"/runs/{transaction.task['run_id']}/events?limit=1000").text
    assert "row_missed" in events and "of the bank" not in events


def test_a_malformed_report_is_refused_and_changes_nothing(node: Node) -> None:
    transaction = Transaction(node)
    not_a_hash = "entries[0].results.missing_row.table: must be 64 hexadecimal digits in lower case"
    malformed: list[tuple[dict[str, object], str]] = [
        ({"stopped": False}, "has missing_row without stopped; add that"),
        ({"output": 1}, "has stopped beside an output or an error; leave one out"),
        ({"missing_row": {"table": "bookings"}}, not_a_hash),
        ({"missing_row": {"table": TABLE.upper()}}, not_a_hash),
        ({"missing_row": {"rows": []}}, "missing field `table`"),
        ({"missing_row": {"table": TABLE, "row": []}}, "unknown field `row`, expected `table` or `rows`"),
        ({"missing_row": {"table": TABLE, "rows": ROW}}, "invalid type: map, expected a sequence"),
        ({"missing_row": {"table": TABLE, "rows": [{"reference": "lost"}]}}, "missing field `created_at`"),
        ({"missing_row": {"table": TABLE, "rows": [{**ROW, "result": 7}]}}, "integer `7`, expected a string"),
    ]
    for change, problem in malformed:
        refusal = transaction.report(**{"stopped": True, "missing_row": {"table": TABLE}, **change})
        assert refusal.status == 422 and problem in refusal.json["detail"], refusal.text
    assert transaction.question([ROW]).endswith(": lost at noon, result in the table")
