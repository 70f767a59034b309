"""What operators and the people who answer see of a rewind, and how it is cleared."""

import uuid
from collections.abc import Iterator
from typing import Any
from urllib.parse import urlsplit

import pytest
from kit import Node, Response, Server, bearer, eventually, token_hash
from kit.programs import run_crane

WARNING = "may have been answered before"
PEOPLE = {
    "olga": 'role = "admin"',
    "otto": 'role = "operate"',
    "app": 'role = "submit"',
    "tess": 'role = "approve", groups = ["finance"]',
    "acme": 'role = "operate", tenant = "acme"',
}
GO = {"id": "go", "wait": {"signal": "go"}}
LATER = {
    "ask": {"wait": {"ask": "Which account?"}},
    "check": {"wait": {"approval": "Fine?", "approvers": {"groups": ["finance"]}}},
    "wire": {"tool": "wire", "input": {"cents": 5}},
    "pay": {"tool": "pay", "input": {"cents": 7}},
}


@pytest.fixture
def office() -> Iterator[Node]:
    tokens = [f'api.tokens.{who} = {{ hash = "{token_hash(who * 12)}", {rights} }}' for who, rights in PEOPLE.items()]
    settings = "\n".join(['tools.http.allow = ["127.0.0.1"]', 'tenants.label = "customer"', *tokens])
    with Node(settings=settings, token="olga" * 12) as node:
        yield node


def start(node: Node, *steps: object) -> str:
    run = node.api("POST", "/runs", {"plan": {"steps": steps}, "labels": {"customer": "acme"}})["run_id"]
    node.until(run, "waiting")
    return run


def mark(node: Node) -> None:
    node.kill()
    run_crane(node.folder, "store", "rewound")
    node.start().ready()


def rewound(node: Node, run: str) -> Any:
    return eventually(lambda: node.api("GET", f"/runs/{run}").get("rewound"))


def listed(node: Node) -> list[str]:
    runs, before = [], ""
    for _ in range(10):
        page = node.ask("GET", f"/rewind/runs?limit=2{before}")
        runs += [run["run_id"] for run in page.json]
        if "x-next" not in page.headers:
            return runs
        before = f"&before={page.headers['x-next']}"
    raise AssertionError(f"the list has no end: {runs}")


def signs(node: Node) -> tuple[object, ...]:
    """Whether health warns, and the metrics for a possible and a certain rewind."""
    metrics = [node.metric(f'crane_store_rewound{{extent="{extent}"}}') for extent in ("possible", "certain")]
    return ("rewind" in node.api("GET", "/health")["checks"], *metrics)


def test_a_rewind_is_shown_until_an_operator_clears_it(office: Node) -> None:
    old = [start(office, GO) for _ in range(3)]
    assert office.api("POST", "/rewind/clear") == {"shown": None, "marks": []}
    assert (signs(office), listed(office)) == ((False, 0, 0), [])
    mark(office)
    new = start(office, GO)
    assert (signs(office), listed(office)) == ((True, 0, 1), old[::-1])
    office.printed("the store is marked as rewound")
    health = office.crane("health")
    assert (health.stdout, "rewound (certain)" in health.stderr) == ("ready\n", True)
    expected = {"marked_at": office.api("GET", "/rewind")["shown"]["at"], "extent": "certain", "cleared": False}
    assert rewound(office, old[0]) == expected
    for view in ("summary", "steps"):
        assert office.api("GET", f"/runs/{old[0]}?view={view}")["rewound"] == expected
    shown = office.crane("runs", "show", old[0])
    assert "deadlines and undos wait" in shown.stdout
    assert f"crane store rewound --clear {old[0]}" in shown.stderr

    one = f"/runs/{old[0]}/clear-rewind"
    for who in ("app", "tess", "acme"):
        assert [office.ask("POST", path, None, bearer(who * 12)).status for path in (one, "/rewind/clear")] == [403] * 2
    assert office.ask("GET", "/rewind/runs", None, bearer("acme" * 12)).status == 403
    for query in ("limit=0", "before=7", f"before={'9' * 19}.{new}"):
        assert office.ask("GET", f"/rewind/runs?{query}").status == 400
    assert office.ask("POST", f"/runs/{uuid.uuid4()}/clear-rewind").status == 404
    assert "rewound" not in office.api("POST", f"/runs/{new}/clear-rewind")
    assert office.api("POST", one, None, bearer("otto" * 12))["rewound"]["cleared"]
    assert (signs(office), listed(office)) == ((True, 0, 1), old[:0:-1])

    assert office.api("POST", "/rewind/clear", None, bearer("otto" * 12))["shown"] is None
    assert (signs(office), listed(office)) == ((False, 0, 0), [])
    eventually(lambda: rewound(office, old[1])["cleared"])
    eventually(
        lambda: {(it["action"], it["subject"]) for it in office.api("GET", "/audit?limit=100") if it["by"] == "otto"},
        holds=lambda found: found == {("clear-rewind", "store"), ("clear-rewind", f"run {old[0]}")},
    )


def test_a_restore_without_a_flag_warns_operators_and_changes_no_question(office: Node) -> None:
    run = start(office, {"id": "ask", **LATER["ask"]})
    waits = office.api("GET", "/waits")
    office.crane("store", "backup", office.folder / "backup")
    office.kill()
    (office.folder / "crane-data").rename(office.folder / "lost")
    run_crane(office.folder, "store", "restore", "backup")
    office.start().ready()
    assert rewound(office, run)["extent"] == "possible"
    assert (signs(office), office.api("GET", "/waits")) == ((True, 1, 0), waits)
    assert office.crane("health").stdout == "ready\n"


def test_only_the_questions_of_a_rewound_run_have_the_warning(office: Node) -> None:
    office.api("PUT", "/tools/pay", {"idempotent": False})
    office.api("PUT", "/tools/wire", {"approve": {"text": "Wire it?"}})
    steps = [GO, *({"id": name, "depends_on": ["go"], **step} for name, step in LATER.items())]
    old = start(office, *steps)
    mark(office)
    new = start(office, *steps)
    told = {}

    def receive(request: Any) -> Response:
        data = request.json["data"]
        told[data["run_id"], data["step"]] = data
        return Response(200)

    with Server(receive) as server:
        subscription = {"url": server.url, "events": ["wait.opened", "outcome.asked"], "links": True}
        office.api("PUT", "/subscriptions/people", subscription)
        for run in (old, new):
            office.api("POST", f"/runs/{run}/signals/go", {})
        eventually(lambda: len(told) == 7)
    # Clearing brings no lost answer back.
    office.api("POST", f"/runs/{old}/clear-rewind")
    waits = {(wait["run_id"], wait["step"]): wait for wait in office.api("GET", "/waits?outcomes=true")}
    inbox = {wait["run_id"]: wait for wait in office.api("GET", "/waits", None, bearer("tess" * 12))}
    for run in (old, new):
        texts = [told[place]["text"] for place in told if place[0] == run]
        texts += [waits[place].get("warning", "") for place in told if place[0] == run]
        texts += [inbox[run].get("warning", ""), office.ask("GET", f"/runs/{run}/steps/ask").text]
        for step in ("ask", "wire"):
            texts.append(office.send("GET", urlsplit(told[run, step]["link"]).path, None, {"accept": "text/html"}).text)
        assert [text.count(WARNING) for text in texts] == [int(run == old)] * len(texts)
        assert office.crane("runs", "show", run).stdout.count(WARNING) == (3 if run == old else 0)
    assert office.crane("waits").stdout.count(WARNING) == 4
    assert waits[old, "ask"]["text"] == "Which account?"
    assert waits[old, "pay"]["text"].startswith("Was pay already called")
    assert waits[old, "pay"]["outcome"]["rewound"]
