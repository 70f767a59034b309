"""The browser and the nodes that the tests share."""

from collections.abc import Iterator

import pytest
from fixtures import Desk, example_model
from kit.browser import Browser
from payments import Office


@pytest.fixture
def browser(chromium: Browser) -> Iterator[Browser]:
    yield chromium
    errors = chromium.errors()
    chromium.open("about:blank")
    assert errors == []


@pytest.fixture(scope="session")
def office(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Office]:
    with Office(tmp_path_factory.mktemp("office")) as office:
        yield office


@pytest.fixture(scope="session")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Desk]:
    with example_model() as url:
        models = "".join(
            f'[models.{name}]\nwire = "openai"\nurl = "{url}/v1"\nmodel = "{name}"\n{price}\n'
            for name, price in [("priced", "price = { input = 3, output = 15 }"), ("unpriced", "")]
        )
        with Desk(tmp_path_factory.mktemp("node"), models) as node:
            yield node
