"""All tests share the provider and the warm processes, and most of them share a node."""

import gc
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

import crane
from frameworks.lab import TRIES_ALL_POINTS, Lab, tally
from frameworks.provider import KEY, Provider
from frameworks.ways import Way
from frameworks.workers import APPS, Launcher, environment
from workflows.sites import PATIENCE_SECONDS

# Importing a framework makes millions of objects and hardly any garbage.
gc.set_threshold(100_000)

# It needs an environment of its own, and runs when it is named.
collect_ignore = ["test_more_frameworks.py"]

SETTINGS = """
    [limits]
    request_bytes = "2MiB"
    payload_bytes = "2MiB"
    [budgets.labels.customer]
    usd_per_day = 0.25
"""


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Lets the waits of these tests run out first, because they describe the run that hangs."""
    for item in items:
        if item.path.parent == Path(__file__).parent:
            item.add_marker(pytest.mark.timeout(3000 if TRIES_ALL_POINTS else 2 * PATIENCE_SECONDS))


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    for (crash, what), number in sorted(tally.items()):
        terminalreporter.write_line(f"{crash}: {number} {what}")


@pytest.fixture(scope="session")
def provider() -> Iterator[Provider]:
    with Provider() as provider:
        yield provider


@pytest.fixture(scope="session")
def config(provider: Provider, tmp_path_factory: pytest.TempPathFactory) -> str:
    key = tmp_path_factory.mktemp("secrets") / "key"
    key.write_text(KEY)
    return SETTINGS + provider.models(key)


@pytest.fixture(scope="session")
def launcher(provider: Provider, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Launcher]:
    with ExitStack() as stack:
        yield Launcher(tmp_path_factory.mktemp("workers"), provider, 2 if TRIES_ALL_POINTS else 1, stack)


@pytest.fixture(scope="session")
def node(config: str) -> Iterator[crane.testing.Server]:
    with crane.testing.server(config=config) as node:
        yield node


@pytest.fixture(scope="session")
def mcp(provider: Provider, tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    variables = environment(tmp_path_factory.mktemp("mcp")) | {"PROVIDER": provider.url}
    command = [sys.executable, APPS / "mcp_server.py"]
    with subprocess.Popen(command, env=variables, stdout=subprocess.PIPE, text=True) as server:
        assert server.stdout
        yield server.stdout.readline().strip()
        server.kill()


@pytest.fixture
def lab(provider: Provider, launcher: Launcher, node: crane.testing.Server) -> Iterator[Lab]:
    with closing(Lab(provider, launcher, node)) as lab:
        yield lab


@pytest.fixture(scope="module", params=["undisturbed", "replayed"])
def way(
    request: pytest.FixtureRequest, provider: Provider, config: str, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Way]:
    with ExitStack() as stack:
        yield Way(stack, provider, config, tmp_path_factory.mktemp("home"), request.param == "replayed")
