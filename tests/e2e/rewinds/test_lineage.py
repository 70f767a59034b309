"""Where inheriting ends, and what a seed changes for runs that no rewind concerns."""

import time

import pytest
from estate import SDKS, open_estate
from kit import Node, Postgres, eventually

ECHO = {"id": "a", "tool": "echo", "input": {}}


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


@pytest.mark.long
@pytest.mark.parametrize(("flag", "extent"), [("--rewound", "certain"), ("--", "possible")])
def test_started_runs_behind_a_sleep_as_long_as_the_lost_time_only_look_once(flag, extent):
    with open_estate("embedded") as estate:
        began = time.monotonic()
        for name in ["short", "long"]:
            call = {"depends_on": ["sleep"], "tool": "payment"}
            steps = [
                {"id": "go", "wait": {"signal": "go"}},
                {"id": "sleep", "wait": "${steps.go.output}"},
                {**call, "id": "child", "for_each": [1], "child_runs": True, "input": {"name": f"{name}-child"}},
                {**call, "id": "start", "tool": "python_starter", "input": {"name": f"{name}-start"}},
            ]
            estate.node.until(estate.start(name, plan={"steps": steps}), "waiting")
        estate.back_up()
        estate.restore(flag)
        estate.node.api("POST", "/rewind/clear")
        for name, ms in [("short", 1), ("long", round(1000 * (time.monotonic() - began)))]:
            estate.node.api("POST", f"/runs/{estate.runs[name]}/signals/go", f"{ms}ms")
        for way in ["child", "start"]:
            assert estate.outcome(f"short-{way}") == (1, [extent])
            assert estate.outcome(f"long-{way}") == (1, ["resent" if way == "start" else extent])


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
