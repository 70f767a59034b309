"""The labels and the tenant of a run that another run starts. See apps/starting.py and its twin."""

from collections.abc import Iterator
from contextlib import closing
from typing import Any

import pytest

import crane
from harness import COMMANDS
from workflows.sites import Case, Site

ACME = {"customer": "acme", "team": "red"}


@pytest.fixture(scope="module", params=list(COMMANDS))
def site(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    with (
        crane.testing.server(config='[tenants]\nlabel = "customer"') as server,
        closing(Site(request.param, tmp_path_factory.mktemp("starting"), server)) as site,
    ):
        site.spawn("starting", app="starting")
        site.api("PUT", "/plans/stored", {"steps": [{"id": "a", "tool": "echo", "input": {"n": 1}}]})
        yield site


def start(site: Site, where: str, how: str, own: dict[str, str], **options: Any) -> Case:
    return site.submit("starting", {"where": where, "how": how, "options": options}, labels=own)


def labels_of_started(case: Case) -> dict[str, str]:
    return case.site.api("GET", f"/runs/{case.result()}")["labels"]


@pytest.mark.parametrize(
    ("where", "how"),
    [("workflow", "start"), *((where, how) for where in ("step", "tool") for how in ("start", "submit", "stored"))],
)
def test_passes_on_labels_and_tenant(site: Site, where: str, how: str):
    case = start(site, where, how, ACME)
    assert labels_of_started(case) == {**ACME, "started_by": case.id}
    case = start(site, where, how, ACME, labels={"team": "blue"})
    assert labels_of_started(case) == {**ACME, "team": "blue", "started_by": case.id}
    assert labels_of_started(start(site, where, how, ACME, labels={"customer": "globex"})) == {"customer": "globex"}


def test_keeps_tenant_at_limit_of_labels(site: Site):
    full = ACME | {f"l{number}": "x" for number in range(62)}
    assert labels_of_started(start(site, "tool", "submit", full)) == full
    crowded = start(site, "tool", "submit", full, labels={"one": "more"})
    assert labels_of_started(crowded) == {"customer": "acme", "one": "more"}


def test_gives_same_run_for_key_whoever_starts_it(site: Site):
    first = start(site, "step", "submit", ACME, key="shared").result()
    assert start(site, "tool", "submit", {**ACME, "team": "blue"}, key="shared").result() == first
    with site.server.client() as client:
        assert client.submit(workflow="starting_other", labels={"customer": "acme"}, key="shared").run_id == first
    for how, labels in (("submit", {"team": "green"}), ("stored", {})):
        case = site.submit(
            "starting", {"where": "step", "how": how, "options": {"key": "shared", "labels": labels}}, labels=ACME
        )
        assert "409" in str(case.end("failed")["error"])


@pytest.mark.parametrize("own", [ACME, {"team": "red"}], ids=["tenant", "no_tenant"])
@pytest.mark.parametrize("where", ["step", "tool"])
def test_finds_run_that_earlier_release_has_started(site: Site, where: str, own: dict[str, str]):
    key = f"earlier-{where}-{len(own)}"
    with site.server.client() as client:
        earlier = client.submit(workflow="starting_other", key=key)
    assert start(site, where, "retried", own, key=key).result() == earlier.run_id
    tenant = {name: value for name, value in own.items() if name == "customer"}
    assert labels_of_started(start(site, where, "retried", own, key=f"new-{key}")) == tenant
