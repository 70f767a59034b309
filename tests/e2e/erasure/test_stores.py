"""Nothing of an erased tenant stays in any route or store, and all of another tenant does."""

import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from customers import HOOK_SECRET, command, echo, erase_tenant, parts_with, send, workers
from everywhere import KEPT, Customer, prepare, settings
from kit import Node, Postgres, cluster, eventually
from known import POSTGRESQL_TABLES, assert_known
from racing import large_run, repeating
from search import API, Findings, Routes
from service import Service

GONE, STAYS = "private4f1c", "private9b3e"
VARIABLES = {"HOOK_SECRET": HOOK_SECRET}
REMEMBERING = tuple(f"{API}/{route}" for route in ("tools", "tools/{name}", "models", "subscriptions", "runs/events"))


@pytest.fixture
def model() -> Iterator[Service]:
    with Service() as model:
        yield model


def erase_one_of_two(nodes: list[Node], model: Service) -> tuple[Routes, Findings]:
    """Two customers use everything, and one is erased while it goes on. Returns what the routes show afterwards."""
    routes = Routes(nodes[0])
    with workers(nodes[0]), Service() as first, Service() as second:
        prepare(nodes[0])
        Customer("zenith", STAYS, nodes, routes, model, first).use_everything()
        routes.search(nodes[0], Findings(), only=(f"{API}/runs",))
        routes.unsuspected.update(routes.steps)
        gone = Customer("acme", GONE, nodes, routes, model, second)
        gone.use_everything()
        routes.learn(nodes[0])
        with repeating(nodes, gone.uses_of_runs(large_run(nodes[0], "acme", GONE))):
            job = nodes[-1].api("POST", "/tenants/acme/erase")["run_id"]
            statuses = gone.knock(nodes[-1])
            result = nodes[-1].until(job, "completed")["result"]
        if statuses != {409}:
            # The job was faster, so these runs are rightly those of a new tenant of that name.
            erase_tenant(nodes[-1], "acme")
        assert result["stopped"] >= 5 and result["files"] == 4, result
        if len(nodes) > 1:
            let_forget(nodes, routes)
        found = Findings(GONE, STAYS)
        routes.search(nodes[0], found)
        for node in nodes[1:]:
            routes.search(node, found, only=routes.of_each_node())
    assert_key_is_spent(nodes[0])
    return routes, found


def let_forget(nodes: list[Node], routes: Routes) -> None:
    """The nodes of a cluster clear their memory only after some seconds."""

    def remembered() -> str:
        found = Findings(GONE)
        for node in nodes:
            routes.search(node, found, only=REMEMBERING)
        return found.report(GONE)

    # Longer patience would let the test pass for data that a cache merely ages out.
    eventually(remembered, holds=lambda report: not report, pause=1, patience=30)


def assert_key_is_spent(node: Node) -> None:
    eventually(lambda: send(node, "acme", echo(1), key=f"{GONE}-idempotency-key").status == 410)


def scrub(node: Node) -> Findings:
    """Returns what the files of a node have after a scrub, and starts it again."""
    folder, found = node.folder / "crane-data", Findings(GONE, STAYS)
    node.kill(signal.SIGTERM)
    assert "journal" in parts_with(folder, GONE)
    command(node, "store", "scrub")
    found.read_folder(folder)
    assert "files in large" in found.of[STAYS]["state"], "the search cannot read the rows of threads"
    command(node, "check")
    node.start()
    node.ready()
    eventually(lambda: node.ask("GET", "/runs").status == 200)
    return found


def assert_only_one_is_gone(*searches: Findings) -> None:
    """Reports all that any search has found. The control: each must find every place of the other customer."""
    leaks = Findings(GONE)
    for found in searches:
        for place, where in found.of[GONE].items():
            leaks.of[GONE][place] |= where
    # In a file, the bytes that follow a marker can look like more letters.
    missed = {place for found in searches for place in KEPT if not any(at.startswith(place) for at in found.of[STAYS])}
    assert not missed, f"a search has missed these places of the customer who stays: {sorted(missed)}"
    if report := leaks.report(GONE):
        pytest.fail(f"the erased customer's data from these places are still there:{report}", pytrace=False)


def assert_tables_are_known(database: Postgres) -> None:
    query = "SELECT tablename FROM pg_tables WHERE schemaname = 'crane'"
    tables = subprocess.check_output([database.programs / "psql", "-XAtc", query, database.url], text=True).split()
    assert_known("tables of PostgreSQL", set(tables), POSTGRESQL_TABLES)


def test_embedded(tmp_path: Path, model: Service) -> None:
    with Node(tmp_path, settings(model), VARIABLES) as node:
        routes, shown = erase_one_of_two([node], model)
        stored = scrub(node)
        routes.search(node, shown, only=routes.of_each_node())
        assert_key_is_spent(node)
        assert_only_one_is_gone(shown, stored)


@pytest.mark.long
def test_replicated(tmp_path: Path, model: Service) -> None:
    with cluster(tmp_path, settings(model), VARIABLES) as nodes:
        _, shown = erase_one_of_two(nodes, model)
        stored = [scrub(node) for node in nodes]
        assert_key_is_spent(nodes[0])
        assert_only_one_is_gone(shown, *stored)


@pytest.mark.long
def test_postgresql(tmp_path: Path, model: Service) -> None:
    with (
        Postgres() as database,
        cluster(tmp_path, database.config + settings(model), VARIABLES, names=["node0", "node1"]) as nodes,
    ):
        _, shown = erase_one_of_two(nodes, model)
        dumped = Findings(GONE, STAYS)
        dumped.read_dump(database.url)
        assert_tables_are_known(database)
        assert_only_one_is_gone(shown, dumped)


def test_the_tables_of_postgresql_are_known(tmp_path: Path, model: Service) -> None:
    with Postgres() as database, cluster(tmp_path, database.config + settings(model), VARIABLES, names=["node0"]):
        assert_tables_are_known(database)
