"""Retention spares runs that a person still has to look into, for 30 more days, and no others with them."""

import secrets
from contextlib import ExitStack

import pytest
from kit import Node, Postgres, cluster, eventually
from kit.clock import Clock
from kit.programs import run_crane
from payments import BOOKED, BROKEN, Bank
from tiers import longer


class Site:
    """Nodes that can be stopped for some days."""

    def __init__(self, stack, folder, store, settings=""):
        self.clock, self.days = Clock(folder / "clock"), 0
        self.database = stack.enter_context(Postgres()) if store == "postgresql" else None
        if self.database:
            self.nodes = [stack.enter_context(Node(settings=self.database.config))]
        elif store == "embedded":
            self.nodes = [stack.enter_context(Node(settings=settings, variables=self.clock.variables))]
        else:
            names = "a" if store == "one member" else "abc"
            self.nodes = stack.enter_context(cluster(None, settings, self.clock.variables, names=names))

    def skip(self, days):
        for node in self.nodes:
            node.stop()
        self.days += days
        self.clock.set(self.days * 24 * 3600)
        if self.database:
            earlier = ", ".join(f"{name} = {name} - interval '{days} days'" for name in ["created_at", "completed_at"])
            self.database.sql(f"UPDATE crane.runs SET {earlier}")
        for node in self.nodes:
            node.start()
        for node in self.nodes:
            node.ready()

    def has_only(self, runs, *names):
        """Waits until the other runs are gone, and checks that these are not."""
        for node in self.nodes:
            for name in runs.keys() - set(names):
                eventually(lambda: node.ask("GET", f"/runs/{runs[name]}").status == 404, lambda: name)  # noqa: B023
            for name in names:
                assert node.ask("GET", f"/runs/{runs[name]}").status == 200, name


def ordinary(bank):
    return bank.node.until(bank.start(BOOKED), "completed")["run_id"]


def settled(node, *, is_contradicted):
    bank = Bank(node, reconcile="ask")
    run, task = bank.start(), bank.end()
    node.api("POST", f"/runs/{run}/steps/pay/answer", {"outcome": "fail"})
    if is_contradicted:
        bank.end(task, output="paid")
    return node.until(run, "failed")["run_id"]


@pytest.mark.parametrize("store", ["embedded", "postgresql", "one member", *longer("three members")])
def test_unchecked_runs_stay_until_they_are_checked_erased_or_too_old(store, tmp_path):
    with ExitStack() as stack:
        site = Site(stack, tmp_path, store)
        node, bank = site.nodes[0], Bank(site.nodes[0])
        keyed = ("POST", "/runs", {"plan": {"steps": [bank.step]}}, {"idempotency-key": "claim-7"})
        runs = {name: bank.failed(bank.start()) for name in ["checked", "withdrawn", "erased", "retried", "answered"]}
        runs["keyed"] = bank.failed(node.api(*keyed)["run_id"])
        runs["undo"] = bank.failed(bank.start_as_undo(), error=BROKEN)
        runs["contradicted"] = settled(node, is_contradicted=True)
        spared = list(runs)
        runs |= {"settled": settled(node, is_contradicted=False), "ordinary": ordinary(bank)}
        runs |= {"raised": bank.failed(bank.start(), error=BROKEN), "assumed": bank.failed(bank.start())}
        node.api("POST", f"/runs/{runs['assumed']}/steps/pay/answer", {"outcome": "assume", "output": 1})
        for withdraw in [False, True]:
            node.api("POST", f"/runs/{runs['withdrawn']}/mark-checked", {"withdraw": withdraw})
        # A search tells the store which runs it need not look at again.
        bank.runs("unknown_outcomes=true")

        site.skip(8)
        site.has_only(runs, *spared)
        assert node.ask(*keyed).status == 200
        # The keyed run lacks the label, and the contradicted one has that of another bank.
        asking = {wait["run_id"] for wait in bank.waits("kind=outcome&all_doubts=true")}
        assert asking == {runs[name] for name in spared if name not in ["keyed", "contradicted"]}
        node.api("POST", f"/runs/{runs['answered']}/steps/pay/answer", {"outcome": "fail"})
        for name in ["checked", "undo"]:
            node.api("POST", f"/runs/{runs[name]}/mark-checked")
        node.until(node.api("POST", f"/runs/{runs['erased']}/erase")["run_id"], "completed")
        node.api("POST", f"/runs/{runs['retried']}/retry", {"assume": {"pay": 1}})
        runs["later"] = ordinary(bank)

        site.skip(28)
        site.has_only(runs, "keyed", "withdrawn", "contradicted")
        assert node.api("GET", f"/runs/{runs['contradicted']}")["late_results"]
        if not site.database:
            node.kill()
            run_crane(node.folder, "check", "--data", "crane-data")
        site.skip(2)
        site.has_only(runs)


@pytest.mark.parametrize("store", longer("embedded", "one member"))
def test_the_limit_of_bytes_comes_first(store, tmp_path):
    with ExitStack() as stack:
        site = Site(stack, tmp_path, store, 'store.retention_bytes = "64MiB"')
        bank = Bank(site.nodes[0])
        runs = {"unchecked": bank.failed(bank.start()), "ordinary": ordinary(bank)}
        site.skip(8)
        site.has_only(runs, "unchecked")
        for _ in range(30):
            run = bank.start()
            bank.end(output=secrets.token_hex(1_500_000))
            bank.node.until(run, "completed")
        site.skip(0)
        site.has_only(runs)
