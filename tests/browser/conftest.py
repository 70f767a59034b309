"""One browser and one node for all tests. `.ci/browser` runs them."""

import runpy
import signal
from collections.abc import Iterator

import pytest
from chromium import Browser
from programs import ROOT, Node, Process, serving


@pytest.fixture(scope="session")
def chromium(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Browser]:
    folder = tmp_path_factory.mktemp("browser")
    driver = Process(folder, "env", f"HOME={folder}", "chromedriver", "--port=0")
    try:
        port = driver.printed(r"successfully on port (\d+)")
        browser = Browser(f"http://127.0.0.1:{port}", tmp_path_factory.mktemp("downloads"))
        yield browser
        browser.send("", method="DELETE")
    finally:
        driver.stop(signal.SIGKILL)


@pytest.fixture
def browser(chromium: Browser) -> Iterator[Browser]:
    yield chromium
    errors = chromium.errors()
    chromium.open("about:blank")
    assert errors == []


@pytest.fixture(scope="session")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    with serving(runpy.run_path(str(ROOT / "examples/chat/fake_model.py"))["Model"]) as url:
        models = "".join(
            f'[models.{name}]\nwire = "openai"\nurl = "{url}/v1"\nmodel = "{name}"\n{price}\n'
            for name, price in [("priced", "price = { input = 3, output = 15 }"), ("unpriced", "")]
        )
        node = Node(tmp_path_factory.mktemp("node"), models)
        yield node
        node.stop()
