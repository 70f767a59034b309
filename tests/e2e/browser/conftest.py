"""The browser and the nodes that the tests share."""

from collections.abc import Iterator
from contextlib import closing

import pytest
from fixtures import Desk, example_model
from kit.browser import Browser
from payments import Office
from tiers import IS_FULL

from console import NOWHERE, Service, Studio


@pytest.fixture
def browser(chromium: Browser) -> Iterator[Browser]:
    yield chromium
    errors = chromium.errors()
    # Loading the console costs more than most tests do. In the short form it stays loaded, with no page of its own, for
    # the next test of the same node.
    if not IS_FULL and chromium.run("return document.querySelector('#top .brand') !== null"):
        chromium.run(f"location.hash = '{NOWHERE}'")
        chromium.until("!document.querySelector('main :is(article, table, a), dialog[open]')")
    else:
        chromium.open("about:blank")
    assert errors == []


@pytest.fixture(scope="session")
def shared_studio() -> Iterator[Studio]:
    with closing(Studio()) as studio:
        yield studio


@pytest.fixture
def studio(shared_studio: Studio) -> Iterator[Studio]:
    """An empty node. Its address is the same in all tests, so that the browser can keep the console."""
    shared_studio.start_empty()
    yield shared_studio
    shared_studio.check_for_panics()


@pytest.fixture
def service() -> Iterator[Service]:
    with Service() as service:
        yield service


@pytest.fixture(scope="session")
def office(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Office]:
    with Office(tmp_path_factory.mktemp("office")) as office:
        yield office


@pytest.fixture(scope="session")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Desk]:
    tiered = "price = { input = 3, output = 15, tiers = [{ above = 200000, input = 6, output = 22.5 }] }"
    with example_model() as url:
        models = "".join(
            f'[models.{name}]\nwire = "openai"\nurl = "{url}/v1"\nmodel = "{name}"\n{price}\n'
            for name, price in [("priced", tiered), ("unpriced", "")]
        )
        with Desk(tmp_path_factory.mktemp("node"), models) as node:
            yield node
