"""Ends the open runs of tests/stores/01e03355.tar.gz, and checks that the shop has paid and booked each claim once.

tests/e2e/rewinds does the same after it has copied that store into PostgreSQL.
"""

import json
import sqlite3
from contextlib import closing
from pathlib import Path
from typing import Any

from kit import ROOT, Received, bearer, eventually, fetch

KEPT = json.loads((ROOT / "tests/stores/01e03355.json").read_text())
"""The `settled` runs are in a snapshot, the `fresh` ones only in the journal, and the `rewound` ones were restored."""
IDS = KEPT["ids"]
APPLICATION = (Path(__file__).parent / "01e03355/shop.py").read_text()
CODE_VERSION = "v2"


def both(*kinds: str) -> list[str]:
    return [f"{age}-{kind}" for age in ("settled", "fresh") for kind in kinds]


UNPAID = ["rewound-settled", "rewound-fresh", *both("large", "inherits")]
FOUND = ["rewound-paid", "fresh-cut", *both("unclear", "unclear2", "lost")]
"""The claims whose payment only a look-up can find."""
ASKED = both("unclear", "unclear2-child")
"""The runs that ask a person, although a look-up would find their payments by now."""
CLAIMS = sorted([*KEPT["bank"], *UNPAID])
CALLS = [
    *(f"pay {claim}" for claim in UNPAID),
    *(f"book {claim}" for claim in CLAIMS if claim not in KEPT["booked"]),
    *(f"wire {claim}" for claim in both("wire")),
    *(f"give {claim}" for claim in both("tool")),
    *(f"release {claim}" for claim in both("cancelled")),
]
"""All that the worker has left to do."""


class Shop:
    """A node with the store, and the folder in which the application finds its bank and its books."""

    def __init__(self, url: str, folder: Path) -> None:
        self.url, self.folder = url, folder

    def ask(self, path: str, body: object = None, by: str = "shop") -> Received:
        """Sends a request, which is a POST if it has a body."""
        headers = {"content-type": "application/json", "accept": "application/json", **bearer(KEPT["tokens"][by])}
        return fetch(f"{self.url}/api/v1{path}", None if body is None else json.dumps(body), headers)

    def api(self, path: str, body: object = None, by: str = "shop") -> Any:
        response = self.ask(path, body, by)
        assert response.status < 300, (path, response.text)
        return response.json

    def act(self, name: str, action: str, body: object = None, by: str = "shop") -> None:
        self.api(f"/runs/{IDS[name]}/{action}", {} if body is None else body, by)

    def repeat(self, name: str, step: str) -> None:
        """A node that has just started refuses this, until a worker that still runs the call would have said so."""
        path = f"/runs/{IDS[name]}/steps/{step}/answer"
        eventually(lambda: self.ask(path, {"outcome": "repeat"}), holds=lambda response: response.status < 300)

    def result(self, name: str) -> Any:
        run = eventually(lambda: self.api(f"/runs/{IDS[name]}"), holds=lambda run: run["completed_at"])
        assert run["status"] == "completed", run
        return run["result"]

    def name_the_day(self, name: str) -> None:
        """Answers the last question of `settle`, once the run has paid and booked."""
        eventually(
            lambda: self.api(f"/runs/{IDS[name]}"),
            holds=lambda run: (run.get("waiting_for") or {}).get("kind") == "ask",
        )
        self.act(name, "steps/settle.ask.1/answer", "Monday")

    def events(self, name: str) -> list[Any]:
        return self.api(f"/runs/{IDS[name]}/events?limit=1000")

    def looked_up(self) -> list[str]:
        """Those of `ASKED` whose call was looked up after their question."""
        types = {name: [event["type"] for event in self.events(name)] for name in ASKED}
        return [name for name, its in types.items() if "look_up_started" in its[its.index("outcome_asked") :]]

    def paid(self) -> list[str]:
        return sorted(line.split()[0] for line in (self.folder / "bank.txt").read_text().splitlines())

    def booked(self) -> dict[int, str]:
        with closing(sqlite3.connect(self.folder / "books.db")) as books:
            return dict(books.execute("SELECT id, claim FROM bookings"))


def continue_runs(shop: Shop) -> None:
    """Needs a worker with the application, and a model that repeats its messages."""
    _answer_waits(shop)
    runs = {claim: f"{claim}-child" if f"{claim}-child" in IDS else claim for claim in CLAIMS}
    for name in runs.values():
        shop.name_the_day(name)
    for claim in CLAIMS:
        payment, booking, day = shop.result(claim)
        expected = f"{'found' if claim in FOUND else 'paid'} {claim}"
        assert (payment, shop.booked()[booking], day) == (expected, claim, "Monday")
    for age, cents in [("settled", 100), ("fresh", 150)]:
        assert shop.result(f"{age}-held") == [f"charged {cents}", "yes"]
        assert shop.result(f"{age}-wire") == [f"reserved {age}-wire", f"wired {age}-wire"]
        assert shop.result(f"{age}-refused") == [f"reserved {age}-refused", "by hand"]
        assert shop.result(f"{age}-tool") == "gave 900"
        assert shop.result(f"{age}-diary").startswith("15 so far")
        assert all(text in shop.result(f"{age}-talk") for text in ("Explain", "Repeat", "More"))
    assert shop.paid() == sorted(shop.booked().values()) == CLAIMS
    assert shop.looked_up() == ASKED
    _undo_cancelled_runs(shop)


def _undo_cancelled_runs(shop: Shop) -> None:
    """People may have settled these runs by hand, so nothing is settled or undone in them until somebody orders it."""
    paths = {name: f"/runs/{IDS[name]}" for name in both("cancelled")}
    for name, path in paths.items():
        run = shop.api(path)
        assert (run["undos_kept_back"], run["unknown_outcomes"]) == (True, ["transfer.wire.1"])
        assert "late_settlements" not in run and shop.events(name)[-1]["type"] == "run_cancelled"
        shop.act(name, "undo")
    eventually(lambda: all(shop.api(path).get("undo", {}).get("completed") for path in paths.values()))


def _answer_waits(shop: Shop) -> None:
    for name in ["rewound-paid", *both("large", "inherits-child")]:
        shop.act(name, "steps/settle.pay.1/approve", by="fay")
    for age in ("settled", "fresh"):
        shop.act(f"{age}-held", "steps/order:code/answer", "keep")
        shop.act(f"{age}-held", "signals/delivered", "yes")
        shop.act(f"{age}-refused", "steps/transfer.wire.1/answer", {"outcome": "assume", "output": "by hand"})
        shop.act(f"{age}-tool", "steps/gift/approve", by="ada")
        shop.act(f"{age}-diary", "signals/go")
        shop.act(f"{age}-talk", "skip-timer")
    for name in ["rewound-settled", "rewound-fresh"]:
        shop.repeat(name, "settle.pay.1")
    for name in both("wire"):
        shop.repeat(name, "transfer.wire.1")
    # A look-up fails at once without a worker, so the worker must have shown itself.
    eventually(lambda: "rewound-fresh" in shop.booked().values())
    # The store is two days old, so an automatic look-up would have been due at the start.
    assert shop.looked_up() == []
    for name in ASKED:
        shop.act(name, "steps/settle.pay.1/try-now")
    # The node looks for this one by itself, but only for a minute. The request is refused if it has found it.
    shop.ask(f"/runs/{IDS['fresh-cut']}/steps/settle.pay.1/try-now", {})
