"""The tests of one process share a node for each language, and its workers."""

import os
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from functools import cache
from pathlib import Path

import pytest

import crane
from workflows.provider import Provider
from workflows.sites import PATIENCE_SECONDS, Site


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Lets the waits of these tests run out first, because they describe the run that hangs."""
    for item in items:
        if item.path.parent == Path(__file__).parent:
            item.add_marker(pytest.mark.timeout(2 * PATIENCE_SECONDS))


@pytest.fixture
def earlier() -> Path:
    """A folder with `crane` and `sdks` of the release 40949179, in which today's twins of the apps are built."""
    if not (folder := os.environ.get("CRANE_EARLIER")):
        pytest.fail("CRANE_EARLIER is not set; run `.ci/sdks` with CRANE_OLD_BIN, which prepares that release")
    return Path(folder or "")


@pytest.fixture(scope="session")
def provider() -> Iterator[Provider]:
    with Provider() as provider:
        yield provider


@pytest.fixture(scope="session")
def sites(provider: Provider, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Callable[[str], Site]]:
    with ExitStack() as stack:

        @cache
        def site(language: str) -> Site:
            server = crane.testing.Server(tmp_path_factory.mktemp("node"))
            (server.directory / "crane.toml").write_text(provider.config())
            stack.callback(server.kill)
            server.start()
            site = Site(language, tmp_path_factory.mktemp(language), server)
            stack.callback(site.close)
            return site

        yield site


@pytest.fixture
def site(sites: Callable[[str], Site], language: str) -> Iterator[Site]:
    site = sites(language)
    (site.folder / "log").write_text("")
    yield site
    print(site.log()[-4000:])
    site.tidy()
