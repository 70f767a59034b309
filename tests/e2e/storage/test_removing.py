"""Erasing and retention remove the chunks that only their runs have, and none that others share."""

import signal
from itertools import product
from pathlib import Path

import pytest
from deployments import STORES, Deployment, deploy
from growing import prose
from kit import eventually, run_crane
from kit.clock import Clock
from notebooks import Notebook
from search import Findings
from tiers import longer

GONE, STAYS = "private4f1c", "private9b3e"
CASES = list(product(STORES, ("tenant", "thread", "turn")))


def marked(marker: str) -> str:
    """A text of several chunks. Wherever it is cut, each piece of 30 bytes has a whole marker."""
    return "".join(marker + prose((marker, number), 8) for number in range(600))


def stored_markers(site: Deployment) -> Findings:
    """Searches the database, or each node's files after a scrub."""
    found = Findings(GONE, STAYS)
    if site.database:
        found.read_dump(site.database.url)
        return found
    for node in site.nodes:
        node.kill(signal.SIGTERM)
        run_crane(node.folder, "store", "scrub", variables=node.variables)
        found.read_folder(node.folder / "crane-data")
        node.start().ready()
    return found


@pytest.mark.parametrize(("store", "erased"), [CASES[0], *longer(*CASES[1:])])
def test_one_of_two_that_share_their_text_is_erased(store: str, erased: str) -> None:
    with deploy(store, 'tenants.label = "customer"') as site:
        # What is erased comes first, so that it writes the chunks that both have.
        first = Notebook(site, "a", "acme").grow(2)
        if erased == "turn":
            turn = first.write("first", aside=marked(GONE))
            other, path = first, f"/threads/notes/erase?{first.query}&turn={turn}"
            other.write("second", aside=marked(STAYS))
            del other.arguments[turn]
        else:
            other = Notebook(site, "b", "zenith" if erased == "tenant" else "acme")
            path = "/tenants/acme/erase" if erased == "tenant" else f"/threads/notes/erase?{first.query}"
            first.write(marked(GONE))
            first.grow(2)
            other.grow(2).write(marked(STAYS))
            other.grow(2)
        site.finish(site.api("POST", path))
        other.check()
        found = stored_markers(site)
        assert found.report(STAYS), "the search cannot read the store"
        assert not found.report(GONE)
        other.grow(1).check()
        site.verify()


@pytest.mark.parametrize("store", longer(*STORES))
def test_retention_of_early_turns_leaves_the_later_ones_whole(store: str, tmp_path: Path) -> None:
    clock = Clock(tmp_path / "clock")
    with deploy(store, variables={} if store == "postgresql" else clock.variables, count=1) as site:
        book, (node,) = Notebook(site), site.nodes
        rounds: list[list[str]] = []
        for number, turns in enumerate((6, 3, 0), 1):
            known = len(book.arguments)
            rounds.append(list(book.grow(turns).arguments)[known:])
            node.stop()
            clock.set(number * 5 * 24 * 3600)
            if site.database:
                earlier = ", ".join(f"{name} = {name} - interval '5 days'" for name in ("created_at", "completed_at"))
                site.database.sql(f"UPDATE crane.runs SET {earlier}")
            site.start()
            for run in rounds[-2] if number > 1 else []:
                eventually(lambda run=run: node.ask("GET", f"/runs/{run}").status == 404)
                del book.arguments[run]
            book.check()
        eventually(lambda: site.space()["payloads"], holds=lambda size: size == 0)
        book.grow(2).check()
        site.verify()
