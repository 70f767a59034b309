"""Where inheriting ends, and what a seed changes for runs that no rewind concerns."""

import itertools
import time
from urllib.parse import quote

import pytest
from estate import SDKS, open_estate
from kit import Node, Postgres, eventually

ECHO = {"id": "a", "tool": "echo", "input": {}}
GO = {"id": "go", "wait": {"signal": "go"}}


def test_a_seed_changes_no_event_but_the_first_and_waits_for_the_last_node():
    with Postgres() as database, Node(settings=database.config) as node:

        def events(headers):
            run = node.api("POST", "/runs", {"plan": {"steps": [ECHO]}}, headers)["run_id"]
            node.until(run, "completed")
            return node.api("GET", f"/runs/{run}/events?last=100")

        # An earlier node leaves this column false.
        database.sql("UPDATE crane.nodes SET keeps_additions = false")
        plain = events({})
        headers = {"crane-started-by": plain[0]["run_id"], "crane-reference-seed": "1"}
        early = events(headers | {"idempotency-key": "early"})
        database.sql("UPDATE crane.nodes SET keeps_additions = true")
        assert events(headers | {"idempotency-key": "early"}) == early
        seeded = events(headers)
        assert seeded[0]["data"].pop("reference_seed")
        assert seeded[0]["data"] == early[0]["data"] == plain[0]["data"]
        assert [event["type"] for event in seeded] == [event["type"] for event in plain]


def test_whole_hashes_and_stated_causes_wait_for_the_last_node():
    with Postgres() as database, Node(settings=database.config) as node:
        starter = node.api("POST", "/runs", {"plan": {"steps": [ECHO]}})["run_id"]
        node.api("PUT", "/tools/pay", {})

        def reuse(key):
            """Sends two requests whose hashes end in the same 16 bits."""
            headers = {"crane-started-by": starter, "crane-reference-seed": key, "idempotency-key": key}
            requests = [{"plan": {"steps": [ECHO]}, "input": {"n": n}} for n in (47, 47, 382)]
            return [node.ask("POST", "/runs", request, headers) for request in requests]

        def accepts():
            node.api("POST", "/runs", {"plan": {"steps": [{"id": "a", "tool": "pay"}]}})
            return node.api("POST", "/work", {"tools": ["pay"], "wait": "20s"})["tasks"][0]["accepts"]

        # An earlier node leaves this column 0.
        database.sql("UPDATE crane.nodes SET feature_level = 0")
        # The node has asked when it started, and keeps that answer for a moment.
        eventually(lambda: "cause" not in accepts())
        assert [response.status for response in reuse("early")] == [201, 200, 200]
        assert "cause" not in accepts()

        database.sql("UPDATE crane.nodes SET feature_level = 1")
        keys = (f"late-{number}" for number in itertools.count())
        responses = eventually(lambda: reuse(next(keys)), holds=lambda found: found[-1].status != 200)
        assert [response.status for response in responses] == [201, 200, 409]
        events = node.api("GET", f"/runs/{responses[0].json['run_id']}/events?last=100")
        assert [event["data"] for event in events if event["type"] == "request_hashed"] == [{}]
        eventually(lambda: "cause" in accepts())


@pytest.mark.long
@pytest.mark.parametrize(("flag", "extent"), [("--rewound", "certain"), ("--", "possible")])
def test_only_later_starts_behind_a_sleep_as_long_as_the_lost_time_look_once(flag, extent):
    with open_estate("embedded") as estate:
        began = time.monotonic()
        for name in ["short", "long"]:
            call = {"depends_on": ["sleep"], "tool": "payment"}
            steps = [
                GO,
                {"id": "sleep", "wait": "${steps.go.output}"},
                {**call, "id": "child", "for_each": [1], "child_runs": True, "input": {"name": f"{name}-child"}},
                {**call, "id": "start", "tool": "python_starter", "input": {"name": f"{name}-start"}},
                {"id": "nap", "wait": "1ms", "depends_on": ["start"]},
                {"id": "later", "tool": "python_starter", "input": {"name": f"{name}-later"}, "depends_on": ["nap"]},
            ]
            estate.node.until(estate.start(name, plan={"steps": steps}), "waiting")
        estate.back_up()
        estate.restore(flag)
        estate.node.api("POST", "/rewind/clear")
        for name, ms in [("short", 1), ("long", round(1000 * (time.monotonic() - began)))]:
            estate.node.api("POST", f"/runs/{estate.runs[name]}/signals/go", f"{ms}ms")
        for way in ["child", "start", "later"]:
            assert estate.outcome(f"short-{way}") == (1, [extent])
            assert estate.outcome(f"long-{way}") == (1, ["resent" if way == "later" else extent])


@pytest.mark.long
def test_the_runs_of_a_fork_have_references_of_their_own():
    with open_estate("embedded") as estate:
        for name in [f"{sdk}-{way}" for sdk in SDKS for way in ["child", "start"]]:
            sdk, way = name.split("-")
            source = estate.start(name, workflow=f"{sdk}_family", input={"way": way, "name": name})
            eventually(lambda run=source: estate.events(run, "step_waiting"))
            for run in [source, estate.node.api("POST", f"/runs/{source}/fork", {})["run_id"]]:
                estate.node.api("POST", f"/runs/{run}/signals/ada", {})
            assert estate.outcome(f"{name}-ada", 2) == (2, [])
            assert len(set(estate.bank.paid[f"{name}-ada"])) == 2


@pytest.mark.long
def test_the_first_start_of_a_function_is_checked_behind_a_sleep_that_the_lost_time_has_not_taken():
    with open_estate("embedded") as estate:
        began, ways = time.monotonic(), ["start", "step"]
        for way in ways:
            estate.node.until(estate.start(way, workflow="monthly", input={"way": way}), "waiting")
        estate.back_up()
        for way in ways:
            estate.signal(way, "go")
            estate.payers(f"{way}-first")
        estate.restore()
        estate.node.api("POST", "/rewind/clear")
        for run in estate.runs.values():
            estate.node.api("POST", f"/runs/{run}/signals/go", f"{round(1000 * (time.monotonic() - began))}ms")
        for way in ways:
            assert estate.outcome(f"{way}-first") == (1, ["certain"])
            estate.signal(way, "next")
            assert estate.outcome(f"{way}-later") == (1, ["resent"])


def asks_or_pays(estate, name):
    """Hurries the look-ups of a case until a person is asked, or it is paid again."""

    def look():
        for run in list(estate.bank.callers[name]):
            for step in estate.node.api("GET", f"/runs/{run}/steps"):
                if (step.get("in_doubt") or {}).get("looks"):
                    estate.node.ask("POST", f"/runs/{run}/steps/{quote(step['id'], safe='')}/try-now")
        asks = any(wait["labels"]["case"] == name for wait in estate.node.api("GET", "/waits?kind=outcome"))
        return "pays" if len(estate.bank.paid[name]) > 1 else asks and "asks"

    return eventually(look, lambda: name, pause=0.5)


with_control = pytest.mark.parametrize(("flag", "expected"), [("--rewound", "asks"), ("--nothing-lost", "pays")])


@pytest.mark.long
@with_control
def test_a_fork_asks_about_a_payment_that_its_own_reference_cannot_find(flag, expected):
    calls = {
        "blind": {"tool": "blind_payment"},
        "own": {"tool": "payment"},
        "child": {"tool": "payment", "for_each": [1], "child_runs": True},
        "started": {"tool": "python_starter"},
    }
    with open_estate("embedded") as estate:
        for name, call in calls.items():
            steps = [GO, {"id": "pay", "depends_on": ["go"], "input": {"name": name}, **call}]
            estate.node.until(estate.start(name, plan={"steps": steps}), "waiting")
        estate.back_up()
        for name in calls:
            estate.signal(name, "go")
            estate.payers(name)
        estate.restore(flag)
        for name in calls:
            estate.runs[name] = estate.node.api("POST", f"/runs/{estate.runs[name]}/fork", {})["run_id"]
            estate.signal(name, "go")
        assert {name: asks_or_pays(estate, name) for name in calls} == dict.fromkeys(calls, expected)


@pytest.mark.long
@with_control
def test_a_sleep_that_is_skipped_again_keeps_its_calls_in_doubt(flag, expected):
    call = {"id": "pay", "tool": "blind_payment", "input": {"name": "early"}, "depends_on": ["sleep"]}
    with open_estate("embedded") as estate:
        run = estate.start("early", plan={"steps": [{"id": "sleep", "wait": "1d"}, call]})
        estate.node.until(run, "waiting")
        estate.back_up()
        estate.node.crane("runs", "skip-timer", run)
        estate.payers("early")
        estate.restore(flag)
        estate.node.crane("runs", "skip-timer", run)
        assert asks_or_pays(estate, "early") == expected
