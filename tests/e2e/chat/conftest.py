"""One model, one node and one process of clients for all tests. Each test has its own threads."""

import zlib
from contextlib import ExitStack

import pytest
from tiers import IS_FULL

pytest.register_assert_rewrite("pages", "shop", "visits")

from model import ScriptedModel  # noqa: E402
from pages import CLIENTS, Clients  # noqa: E402
from shop import AGENTS, Shop, tokens  # noqa: E402

BOTH_PROTOCOLS = {"test_streams", "test_passes", "test_guardrails", "test_crashes"}
"""The modules that test what a protocol sends, hides or replays."""


def pytest_generate_tests(metafunc):
    """Gives `client` each client and `agent` each agent, unless the test does.

    In the short form, a test gets AG-UI or one version of the AI SDK, which its name decides, and agents alternate. The
    tests of `BOTH_PROTOCOLS` get both.
    """
    given = {name.strip() for mark in metafunc.definition.iter_markers("parametrize") for name in names_of(mark)}
    wanted = {"client", "agent"} & set(metafunc.fixturenames) - given
    first = zlib.crc32(metafunc.function.__name__.encode())
    clients = CLIENTS if IS_FULL else [CLIENTS[first // 2 % 2], "ag-ui"]
    pairs = [(client, AGENTS[number % 2]) for number, client in enumerate(clients, first)]
    if not IS_FULL and metafunc.module.__name__ not in BOTH_PROTOCOLS:
        pairs = [pairs[first // 4 % 2]]
    if IS_FULL or "agent" not in wanted:
        for name in sorted(wanted):
            metafunc.parametrize(name, [client for client, _ in pairs] if name == "client" else AGENTS)
    elif "client" in wanted:
        metafunc.parametrize(("client", "agent"), pairs)
    else:
        metafunc.parametrize("agent", [AGENTS[first % 2]])


def names_of(mark):
    return mark.args[0].split(",") if isinstance(mark.args[0], str) else mark.args[0]


@pytest.fixture(scope="session")
def model():
    with ScriptedModel() as model:
        yield model


@pytest.fixture(scope="session")
def clients():
    with ExitStack() as stack:
        yield Clients(stack)


@pytest.fixture(scope="session")
def shop(model, clients):
    """The shared node. A test that kills a node or a worker makes a `Shop` of its own."""
    config = 'limits.payload_bytes = "1MiB"\nbudgets.labels.payer.usd_per_day = 0.005\n'
    with ExitStack() as stack:
        yield Shop(stack, model, clients, config=tokens() + config)


@pytest.fixture(autouse=True)
def no_warnings_and_no_leaks(model, clients):
    yield
    found = clients.close_pages()
    model.release()
    assert found == []
