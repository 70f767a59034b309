"""Deadlines and undos wait for the clearing, which wakes the runs of all nodes."""

import json
from datetime import datetime, timezone
from urllib.parse import quote

import pytest
from kit import Node, Postgres, cluster, eventually, run_crane, wait_for_owners
from teller import open_teller

GO = {"id": "go", "wait": {"signal": "go"}}
DECIDE = {"id": "decide", "wait": {"approval": "Pay?"}, "timeout": "1ms", "depends_on": ["go"]}


def listed(node):
    runs, query = [], ""
    for _ in range(100):
        page = node.ask("GET", f"/rewind/runs?limit=2{query}")
        runs += [run["run_id"] for run in page.json]
        if "x-next" not in page.headers:
            break
        query = f"&before={quote(page.headers['x-next'])}"
    return sorted(runs)


def start(node):
    return node.api("POST", "/runs", {"plan": {"steps": [GO, DECIDE]}})["run_id"]


def is_rewound(node, run):
    return node.ask("GET", f"/runs/{run}").json.get("rewound")


def test_a_deadline_and_an_undo_wait_until_their_run_or_the_store_is_cleared():
    with open_teller() as teller:
        node = teller.node
        booked = {"id": "book", "tool": "echo", "undo": teller.http("undo", delivery="at_least_once")}
        teller.plan("deadline", GO, DECIDE)
        teller.plan(
            "undo",
            booked,
            GO,
            {"id": "fail", "tool": "fail", "depends_on": ["go", "book"], "retry": {"max_attempts": 1}},
        )
        inner = {"id": "inner", "plan": "inner", "child_runs": True, "depends_on": ["go"]}
        teller.plan("parent", GO, inner, plans={"inner": {"steps": [{**DECIDE, "depends_on": []}]}})
        teller.back_up()
        teller.restore("--rewound")
        start(node)
        eventually(lambda: all(is_rewound(node, run) for run in teller.runs.values()))
        for name in teller.runs:
            teller.go(name)
        waits = eventually(lambda: node.api("GET", "/waits?kind=approval"), holds=lambda found: len(found) == 2)
        assert listed(node) == sorted({*teller.runs.values(), *(wait["run_id"] for wait in waits)})

        for _ in range(2):
            node.api("POST", f"/runs/{teller.runs['parent']}/clear-rewind")
            assert teller.ended("parent")["status"] == "failed"
        assert listed(node) == sorted(teller.runs[name] for name in ["deadline", "undo"])
        assert not teller.bank.asked

        # This leaves what a crash right after the clearing does: no run has heard of it.
        node.kill()
        run_crane(node.folder, "store", "rewound", "--clear", "--data", "data")
        node.start().ready()
        assert [teller.ended(name)["status"] for name in ["deadline", "undo"]] == ["failed", "failed"]
        assert (listed(node), teller.bank.paid) == ([], {"undo": 1})


@pytest.mark.long
def test_an_approval_that_has_expired_since_the_backup_can_still_be_given():
    with open_teller() as teller:
        teller.plan(
            "late", {**DECIDE, "timeout": "10s", "depends_on": []}, teller.http("late", id="pay", depends_on=["decide"])
        )
        teller.wait("late", "approval")
        teller.back_up()
        assert teller.ended("late")["status"] == "failed"
        teller.restore("--rewound")
        teller.node.crane("runs", "approve", teller.runs["late"])
        assert teller.wait("late")["step"] == "pay"


@pytest.mark.long
def test_all_nodes_follow_a_clearing_and_a_dead_ones_runs_too():
    with Postgres() as database:
        with Node(settings=database.config) as node:
            runs = sorted(start(node) for _ in range(20))
            node.stop()
            run_crane(node.folder, "store", "rewound", "--config", "crane.toml")
        with cluster(None, database.config) as nodes:
            wait_for_owners(nodes, evenly=True)
            for run in runs:
                nodes[0].api("POST", f"/runs/{run}/signals/go", {})
            assert listed(nodes[1]) == runs
            nodes[2].kill()
            nodes[0].api("POST", "/rewind/clear")
            eventually(
                lambda: len(nodes[1].api("GET", "/runs?status=failed&limit=100")),
                lambda: nodes[0].log + nodes[1].log,
                holds=lambda failed: failed == len(runs),
            )


def mark(database, extent):
    """Marks the store beside running nodes, as one of them would."""
    marks = json.dumps({"marks": [{"at": datetime.now(timezone.utc).isoformat(), "extent": extent, "cause": "a test"}]})
    database.sql(f"INSERT INTO crane.table_rows VALUES ('crane.rewinds.1', -1, 'marks', '{marks}')")


@pytest.mark.long
def test_a_node_that_lives_through_a_rewind_stores_its_key_and_declarations_again():
    with Postgres() as database, Node(settings=database.config) as node:
        node.api("PUT", "/tools/pay", {"idempotent": False})
        node.api("POST", "/work", {"session": "first", "tools": ["pay"], "wait": "1ms"})
        run, rows = start(node), "FROM crane.table_rows WHERE name IN ('crane.links', 'crane.tools')"
        before = database.sql(f"SELECT * {rows} ORDER BY 1, 3")
        database.sql(f"DELETE {rows}")
        mark(database, "certain")
        eventually(lambda: is_rewound(node, run))
        eventually(lambda: database.sql(f"SELECT * {rows} ORDER BY 1, 3"), holds=lambda after: after == before)


@pytest.mark.long
def test_runs_get_a_possible_mark_only_when_the_last_older_node_is_gone():
    with Postgres() as database, Node(settings=database.config) as node:
        first, second = start(node), start(node)
        # An earlier node leaves this column false.
        older = "BEGIN NEW.keeps_additions = false; RETURN NEW; END"
        database.sql(f"CREATE FUNCTION older() RETURNS trigger LANGUAGE plpgsql AS '{older}'")
        database.sql(
            "CREATE TRIGGER older BEFORE INSERT OR UPDATE ON crane.nodes FOR EACH ROW EXECUTE FUNCTION older()"
        )
        node.stop()
        mark(database, "possible")
        node.start().ready()
        node.api("POST", f"/runs/{first}/signals/go", {})
        assert not node.until(first, "failed").get("rewound")
        database.sql("DROP FUNCTION older CASCADE; UPDATE crane.nodes SET keeps_additions = true")
        eventually(lambda: is_rewound(node, second))
